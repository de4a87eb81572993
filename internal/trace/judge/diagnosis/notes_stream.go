package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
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
	// IsDrained is set if the stream has consumers, and removes what they have acknowledged.
	IsDrained, AllowsSchedules bool
	// Unclaimed counts those of the Messages of a work queue that match the filter of none of its consumers, and are no
	// schedules.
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

func (r *PublishRefusal) is(err *api.Error) bool { return r.Error != nil && r.Error.Is(err) }

func (r *PublishRefusal) isAtStreamLimit() bool {
	return r.Error != nil && drops.IsStreamFull(r.Error.Description)
}

// isCurrent reports whether the refusal is recent, and the stream has neither stored a message nor got room since.
func (f *StreamFacts) isCurrent(r *PublishRefusal) bool {
	return r.LastSeq == f.LastSeq && f.Now.Sub(r.Last) < refusalProblemAge && !(f.HasRoom && r.isAtStreamLimit())
}

// MakesRoom reports whether the consumers make room in a full stream. Its refusals are then the back pressure that it
// is configured for. A consumer that stops is a finding of its own.
func (f *StreamFacts) MakesRoom() bool { return f.IsDrained && !f.isMostlyUnclaimed() }

func (f *StreamFacts) isMostlyUnclaimed() bool { return f.Unclaimed > f.Messages/2 }

func remedyForUnclaimed(f *StreamFacts) string {
	return "Add a consumer for their subjects. One that gets a wider filter does not go back to the messages that it has passed." +
		choose(f.AllowsSchedules, " Keep the subjects of schedules and of their sources out of its filter: an acknowledgement would remove them.", "")
}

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
			Remedy: remedyForUnclaimed(f),
		})
	}
	if age := f.Now.Sub(f.MemorySince); !f.MemorySince.IsZero() && age < RoutineMemory && f.Created.Sub(f.MemorySince) < StartupWindow {
		text := fmt.Sprintf("the stream has memory storage, and its server started %s ago.", wording.Duration(age))
		if f.Created.After(f.MemorySince) {
			text += " It was created just after that. If it existed before, its messages are gone, and its sequences began again."
		} else {
			text += " A restart empties such a stream."
		}
		notes = append(notes, api.Note{
			Kind: api.NoteMemory, Text: text,
			Remedy: "To keep messages across a restart, use file storage. That takes a new stream, so copy the messages before you delete this one.",
		})
	}
	return notes
}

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
		} else if x.IsRetry() {
			n.Remedy = ""
		}
	case r.Reason == drops.StreamNoInterest:
		n.Kind = api.NoteNoInterest
		verb = "discarded"
		why = "it has interest retention, and no consumer's filter matched"
	case r.Error != nil:
		why = cmp.Or(why, r.Error.Description)
		kind := cmp.Or(x.ErrorKind, drops.Classify(trace.JetStreamType, r.Error.Description).Kind) // the history may have taken no example
		n.Remedy = drops.Remedy(r.Reason.String(), &drops.Record{Stream: f.Name, ErrorKind: kind})
	}
	description := cmp.Or(r.Error, &api.Error{Description: why}).Description // without an error, why is that of the trace
	if r.Reason == drops.StreamRefused && !showsMessages {
		if at := strings.IndexAny(description, `:"`); at > 0 { // nats-server's errors may go on to quote headers
			description = strings.TrimSpace(description[:at])
		}
		why, n.Redacted = description, n.Redacted || why != description
	}
	isForLackOfRoom := r.Reason == drops.StreamLimits && !r.is(api.ErrStreamMessageExceedsMaximum)
	if isForLackOfRoom { // the limit may have been raised since
		when += ". At that time"
	}
	n.Text = fmt.Sprintf("the stream %s %s %s: %s.", verb, countMessages(r.Count), when, plainSentence(why))
	if from := x.From; from != nil && from.Kind == "Client" && from.Name+from.User != "" {
		n.Text += " The client" + identify(&api.ClientIdentity{Name: from.Name, User: from.User}) + choose(r.Count == 1, " sent it.", " sent one of them.")
	}
	// Other refusals are due to the message, and a publisher may well expect them.
	isSubjectFull := r.Error != nil && drops.IsSubjectFull(r.Error.Description)
	if r.isAtStreamLimit() && f.MakesRoom() {
		n.Text += " That is back pressure: the consumers make room."
		n.Remedy = "Let the publishers retry what is refused. For larger bursts, raise the limit."
		return n
	}
	n.Problem = (isForLackOfRoom || r.is(api.ErrStreamSealed)) && !isSubjectFull && f.isCurrent(r)
	if n.Problem {
		n.Text += " The stream has stored nothing since."
		if r.isAtStreamLimit() && f.isMostlyUnclaimed() { // a higher limit would fill up too
			n.Text += fmt.Sprintf(" No consumer's filter matches %s of its %s.", wording.Thousands(f.Unclaimed), countMessages(f.Messages))
			n.Remedy = remedyForUnclaimed(f)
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
