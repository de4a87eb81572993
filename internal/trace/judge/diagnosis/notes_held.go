package diagnosis

// This file has the notes about messages that a consumer's clients hold, or that it has left behind in its stream.
// [I-15]

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// longHold is how long a client may hold a message in silence before that is noted.
	longHold = time.Minute
	// longAckWait is the remaining ack wait from which it is worth saying that messages wait for it.
	longAckWait = 5 * time.Second
)

// Hold describes the unacknowledged messages that one client has, together with the oldest.
type Hold struct {
	Count      int
	Seq        uint64    // of the oldest
	Since, Due time.Time // when its ack wait began, and when it ends
	Delivered  time.Time // if that is known, and reports of progress have restarted the ack wait since
	Client     *api.ClientIdentity
	IsKnown    bool // it is known that one client has them, although its name may be hidden
	HasLeft    bool
}

// awaitsLongAckWait reports whether the oldest unacknowledged message waits for the end of a long ack wait, with a
// client that shows no sign of working on it for the given time.
func (f *Facts) awaitsLongAckWait(silence time.Duration) bool {
	h := &f.Hold
	return h.Count > 0 && h.Due.Sub(f.Now) >= longAckWait && (h.HasLeft || f.since(h.Since) >= silence)
}

// isHoarded reports whether one client has all unacknowledged messages, while others ask in vain.
func (f *Facts) isHoarded() bool {
	h := &f.Hold
	return h.IsKnown && h.Count == f.Unacked && h.Count > 1 && f.UnservedPulls > 0
}

func describeHold(f *Facts) (text, remedy string) {
	h, setting := &f.Hold, nameAckWait(f)
	silence := fmt.Sprintf("message %d has had no answer for %s, and is delivered again only in %s (%s).",
		h.Seq, wording.Duration(f.since(h.Since)), wording.Duration(h.Due.Sub(f.Now)), describeAckWait(f))
	if !h.IsKnown {
		return silence, "Check whether a client hangs. Lower " + setting +
			", so that another gets its messages sooner, and report progress (+WPI) during long work."
	}
	remedy = choose(h.HasLeft, "Let clients NAK what they hold before they stop.",
		"Check whether that client hangs, or fails to acknowledge; a restart does not free its messages.")
	return describeHolder(f) + " " + wording.Capitalize(silence), remedy + " Lower " + setting +
		", so that another client gets them sooner, and fetch fewer at a time."
}

// describeHolder returns a sentence about the client of f.Hold.
func describeHolder(f *Facts) string {
	h := &f.Hold
	text := "the client" + identify(h.Client) + choose(h.HasLeft, " has disconnected with ", " holds ")
	if h.Count < f.Unacked || h.Count == 1 {
		return text + countMessages(h.Count) + "."
	}
	text += "all " + wording.Thousands(h.Count) + " unacknowledged messages"
	if n := f.UnservedPulls; n > 0 {
		text += ", while " + choose(n == 1, "a pull request with another inbox gets", wording.Thousands(n)+" pull requests with other inboxes get") + " none"
	}
	return text + "."
}

// nameAckWait returns the setting that decides how long the consumer waits for an acknowledgement.
func nameAckWait(f *Facts) string {
	return choose(len(f.Config.BackOff) > 0, "the times in backoff (they override ack_wait)", "ack_wait")
}

func describeAckWait(f *Facts) string {
	if b := f.Config.BackOff; len(b) > 0 {
		var steps []string
		for _, d := range b {
			steps = append(steps, d.String())
		}
		return "backoff " + listSome(steps)
	}
	return "ack_wait " + f.Config.AckWait.String()
}

func noteHold(f *Facts) api.Note {
	n := api.Note{Kind: api.NoteHeld}
	switch {
	case f.awaitsLongAckWait(longHold):
		n.Text, n.Remedy = describeHold(f)
	case f.isHoarded():
		n.Text, n.Remedy = describeHolder(f), "To share the work, let each client fetch fewer messages at a time."
	}
	return n
}

// noteProgressReports is no cause, because a long job looks the same as one that hangs while its client goes on
// reporting.
func noteProgressReports(f *Facts) api.Note {
	h := &f.Hold
	if h.Delivered.IsZero() || h.HasLeft || f.since(h.Delivered) <= f.Config.AckWait {
		return api.Note{}
	}
	return api.Note{
		Kind: api.NoteInProgress,
		Text: fmt.Sprintf("the client%s has had message %d for %s, and has only reported it in progress, last %s. A long job looks the same as one that hangs.",
			identify(h.Client), h.Seq, wording.Duration(f.since(h.Delivered)), f.ago(h.Since)),
		Remedy: "If no job takes that long, restart that client, and let it stop reporting progress after a time limit.",
	}
}

// plainNakText and plainNakRemedy are for a client that expects backoff to delay what it refuses.
const (
	plainNakText   = " A NAK without a delay has the message delivered again at once: backoff applies only to timeouts."
	plainNakRemedy = "Let the client NAK with a delay, or not answer, so that backoff applies."
)

func noteGivenUp(f *Facts) api.Note {
	e := &f.GivenUpLately
	count := f.countGivenUp()
	if count == 0 {
		return api.Note{}
	}
	n := api.Note{Kind: api.NoteGivenUp, Seq: max(e.Seq, f.LastGivenUpStored), Remedy: "Find out why the client fails on them."}
	n.Text = "max_deliver made it give up " + countMessages(count) + "."
	if e.Count > 0 {
		all := *e
		all.Count, all.IsPartial = count, false
		n.Text, n.Seq = "max_deliver made it give up "+all.describe(f)+".", e.Seq
	}
	if e.IsByPlainNak && len(f.Config.BackOff) > 0 {
		n.Text, n.Remedy = n.Text+plainNakText, plainNakRemedy
	}
	n.Problem = f.isFullOfGivenUp()
	if n.Problem {
		n.Text += fmt.Sprintf(" The stream is full and refuses new messages, and %s of the %s that it keeps were given up.",
			wording.Thousands(f.GivenUpStored), wording.Thousands(f.StreamMessages))
	}
	if f.Failed != nil && f.Failed.Retrying == f.Failed.Total {
		n.Remedy = "A retry is under way, and ends when a client has acknowledged them."
	} else {
		n.Remedy += " " + SuggestRetry(plain(f.Stream), plain(f.Consumer))
	}
	return n
}

// SuggestRetry returns the sentence with the commands that list and repair a consumer's failed messages.
func SuggestRetry(stream, consumer string) string {
	names := shell.Quote(stream) + " " + shell.Quote(consumer)
	return fmt.Sprintf("midge failed %s lists them, and midge retry %[1]s --all delivers them again.", names)
}

func (f *Facts) isOnWorkQueue() bool {
	return f.StreamConfig != nil && f.StreamConfig.Retention == api.WorkQueueRetention
}

// isFullOfGivenUp reports whether the stream has no room for another message, mostly because it keeps the given-up
// ones.
func (f *Facts) isFullOfGivenUp() bool {
	s := f.StreamConfig
	refusesWhenFull := s != nil && f.RemovesConsumed && s.Discard == api.DiscardNew
	isMostlyGivenUp := f.StreamMessages != 0 && uint64(f.GivenUpStored) > f.StreamMessages/2
	if !refusesWhenFull || !isMostlyGivenUp {
		return false
	}
	return (s.MaxMsgs > 0 && f.StreamMessages >= uint64(s.MaxMsgs)) || (s.MaxBytes > 0 && f.StreamBytes+f.StreamBytes/f.StreamMessages > uint64(s.MaxBytes))
}

// resetCommand returns the command that has a consumer deliver all that its work queue still has.
func resetCommand(f *Facts) string {
	return fmt.Sprintf("nats consumer reset %s %s --sequence %d", shell.Quote(plain(f.Stream)), shell.Quote(plain(f.Consumer)), f.StreamFirstSeq)
}

func noteStranded(f *Facts) api.Note {
	if f.Stranded == 0 {
		return api.Note{}
	}
	return api.Note{
		Kind: api.NoteStranded, Problem: true,
		Text: fmt.Sprintf("the work queue has %s that no consumer will get: this one had moved on before its filter matched, or a reset has skipped ahead.",
			countMessages(f.Stranded)),
		Remedy: "Have it go back, which also repeats the unacknowledged messages: " + resetCommand(f),
	}
}
