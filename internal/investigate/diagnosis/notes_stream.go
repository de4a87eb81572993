package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// refusalProblemAge is how long a refusal is a problem if no later publish shows whether the stream has room again.
const refusalProblemAge = 5 * time.Minute

// minReusedIDs is the number of lost duplicates from which the fault is not that of a single publish.
const minReusedIDs = 3

// StartupWindow is how soon after the start of its server a stream must be created for the start to be a likely reason.
const StartupWindow = time.Minute

// StreamFacts is what is known about a stream itself.
type StreamFacts struct {
	Name     string
	Now      time.Time
	LastSeq  uint64
	Refusals []PublishRefusal
	HasRoom  bool // neither max_msgs nor max_bytes can refuse the next message
	// Unclaimed counts those of the Messages of a work queue that match the filter of none of its consumers.
	Messages, Unclaimed uint64
	// MemorySince is when the server started, if the messages are only in its memory. Created is then set too.
	MemorySince, Created time.Time
}

// PublishRefusal describes the publishes that a stream has not stored for one reason.
type PublishRefusal struct {
	Reason      drops.Reason
	Error       *api.Error // that the last publisher got; nil if there was none
	Count       uint64
	First, Last time.Time
	LastSeq     uint64       // the stream's, at the last refusal
	Example     drops.Record // the latest record of the history; its Detail and From are used
	IsRedacted  bool         // Example lacks something, because the asker has no permit
	// Lost counts the duplicates that are known to be no retries, and LastLost is the time of the last.
	Lost     uint64
	LastLost time.Time
}

// IsFull reports whether the stream refuses messages for want of room under its own max_msgs or max_bytes.
func (f *StreamFacts) IsFull() bool {
	return slices.ContainsFunc(f.Refusals, func(r PublishRefusal) bool { return r.isAtStreamLimit() && f.isCurrent(&r) })
}

func (r *PublishRefusal) isAtStreamLimit() bool {
	return r.Error != nil && drops.IsStreamFull(r.Error.Description)
}

// isCurrent reports whether the refusal is recent, and the stream has neither stored a message nor got room since.
func (f *StreamFacts) isCurrent(r *PublishRefusal) bool {
	return r.LastSeq == f.LastSeq && f.Now.Sub(r.Last) < refusalProblemAge && !(f.HasRoom && r.isAtStreamLimit())
}

const unclaimedRemedy = "Add a consumer for their subjects. One that gets a wider filter does not go back to the messages that it has passed."

// NoteStream returns the notes about a stream. showsMessages is set if the asker may see the headers of its messages.
// [I-3] [I-15]
func NoteStream(f *StreamFacts, showsMessages bool) (notes []api.Note) {
	for i := range f.Refusals {
		if r := &f.Refusals[i]; f.Now.Sub(r.Last) < RoutineMemory {
			notes = append(notes, noteRefusal(f, r, showsMessages))
		}
	}
	if n := f.Unclaimed; n > 0 {
		notes = append(notes, api.Note{
			Kind: api.NoteUnclaimed, Text: fmt.Sprintf("the stream is a work queue, and has %s that no consumer's filter matches.", countMessages(n)),
			Remedy: unclaimedRemedy,
		})
	}
	if age := f.Now.Sub(f.MemorySince); !f.MemorySince.IsZero() && age < RoutineMemory && f.Created.Sub(f.MemorySince) < StartupWindow {
		text := fmt.Sprintf("the stream has memory storage, and its server started %s ago.", wording.Duration(age))
		if f.Created.After(f.MemorySince) {
			text += " It was created just after that. If it existed before, its messages are gone, and its sequences began again."
		} else {
			text += " A restart empties such a stream."
		}
		notes = append(notes, api.Note{Kind: api.NoteMemory, Text: text, Remedy: "To keep messages across a restart, use file storage."})
	}
	return notes
}

// pastTense rewrites what a refusal says about a limit, which may have been raised since.
var pastTense = strings.NewReplacer(" is ", " was ", " are ", " were ", " takes ", " took ")

func noteRefusal(f *StreamFacts, r *PublishRefusal, showsMessages bool) api.Note {
	n, x := api.Note{Kind: api.NoteRefused, Remedy: drops.Remedy(r.Reason.String(), &r.Example)}, &r.Example
	n.Redacted = r.IsRedacted
	when := wording.Duration(f.Now.Sub(r.Last)) + " ago"
	if r.Count > 1 {
		when = fmt.Sprintf("in the last %s, last %s", wording.Duration(f.Now.Sub(r.First)), when)
	}
	verb, why := "refused", x.Detail
	switch {
	case r.Reason == drops.Duplicate:
		n.Kind = api.NoteDuplicates
		verb = "discarded"
		why = "the Nats-Msg-Id had occurred within the duplicate_window"
		if x.IsOtherMessage() {
			why += ". At least one was no retry: " + x.Detail
		} else if x.Detail == drops.DuplicateSame {
			n.Remedy = ""
		}
	case r.Reason == drops.StreamNoInterest:
		n.Kind = api.NoteNoInterest
		verb = "discarded"
		why = "it has interest retention, and no consumer's filter matched"
	case r.Error != nil:
		why = cmp.Or(why, r.Error.Description)
		n.Remedy = drops.Remedy(r.Reason.String(), &drops.Record{Stream: f.Name, Detail: why})
	}
	if at := strings.IndexAny(why, `:"`); at > 0 && r.Reason == drops.StreamRefused && !showsMessages { // headers may follow
		why, n.Redacted = strings.TrimSpace(why[:at]), true
	}
	isForLackOfRoom := r.Reason == drops.StreamLimits && !x.IsTooLarge()
	if isForLackOfRoom {
		why = pastTense.Replace(why)
	}
	n.Text = fmt.Sprintf("the stream %s %s %s: %s.", verb, countMessages(r.Count), when, plainSentence(why))
	if from := x.From; from != nil && from.Kind == "Client" && from.Name+from.User != "" {
		n.Text += " The client" + identify(&api.ClientIdentity{Name: from.Name, User: from.User}) + choose(r.Count == 1, " sent it.", " sent one of them.")
	}
	// Other refusals are due to the message, and a publisher may well expect them.
	isSealed := r.Error != nil && *r.Error == *api.ErrStreamSealed
	n.Problem = (isForLackOfRoom || isSealed) && f.isCurrent(r)
	if n.Problem {
		n.Text += " The stream has stored nothing since."
		if r.isAtStreamLimit() && f.Unclaimed > f.Messages/2 { // a higher limit would fill up too
			n.Text += fmt.Sprintf(" No consumer's filter matches %s of its %s.", wording.Thousands(f.Unclaimed), countMessages(f.Messages))
			n.Remedy = unclaimedRemedy
		}
	}
	if isForLackOfRoom && r.LastSeq != f.LastSeq {
		n.Text += " The stream has stored messages since."
		n.Remedy = "If it happens again: " + n.Remedy
	} else if f.HasRoom && r.isAtStreamLimit() {
		n.Text += " The stream has room again."
		n.Remedy = "If it happens again: " + n.Remedy
	}
	if x.IsOtherMessage() {
		n.Problem = r.Lost >= minReusedIDs && f.Now.Sub(r.LastLost) < lossProblemAge
	}
	return n
}
