package finder

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// This file has the lines of midge find that give the cause of a state.

// writeConsumerCause writes what midge explain says about a consumer that is not healthy, once for all its messages. It
// returns the remedy for what it has written. [I-1]
func (t *resultText) writeConsumerCause(m *Message, c *api.ConsumerMessageState, indent int) (remedy string) {
	s := t.result.StuckConsumer(m.Stream, c.Name)
	if s == nil || !NeedsCause(c) || !t.claimFirstMention("consumer "+m.Stream+" "+c.Name) {
		return ""
	}
	fmt.Fprintf(t, "%*sThe consumer %s (%s): %s\n", indent, "", diagnosis.Verdict(s), wording.Text(string(s.Cause)), wording.Escape(s.Text))
	return wording.Escape(s.Remedy)
}

// writeLackOfConsumers points out a message that looks well only because no consumer is listed against it.
func (t *resultText) writeLackOfConsumers(m *Message) {
	mayHaveHad := func(c api.ConsumerMessageState) bool {
		return c.State != api.StateFiltered && c.State != api.StateBeforeStart
	}
	const byChange = "Deleting a consumer, or changing its filter, removes what only it needed. So does its inactive_threshold."
	if !m.ListsAllConsumers() || m.HasFired() || slices.ContainsFunc(m.Consumers, mayHaveHad) {
		if m.mayBeAbandoned() {
			t.writeIndented("A consumer may have left it unacknowledged. " + byChange)
		}
		return
	}
	needsConsumer := m.State == api.MessageStored && m.CopyOf == nil && !drops.IsBucket(m.Stream)
	switch {
	case m.Removal != nil && m.RemovedBy == api.RemovedByAck:
		t.writeIndented("None of the present consumers has handled it. " + byChange)
	case needsConsumer && len(m.Consumers) == 0 && t.claimFirstMention("consumers of "+m.Stream):
		t.writeIndented("The stream has no consumer.")
	}
}

// claimFirstMention reports whether this is the first call for a topic, so that a line that holds for many messages is
// written once.
func (t *resultText) claimFirstMention(topic string) bool {
	if slices.Contains(t.mentioned, topic) {
		return false
	}
	t.mentioned = append(t.mentioned, topic)
	return true
}

func (t *resultText) writeMissingCopy(c *MissingCopy) {
	if c.Discarded != nil || len(c.Filters) > 0 || c.BeforeStart {
		fmt.Fprintf(t, "  Stream %s has no copy", wording.Text(c.Stream))
	} else { // it may have had one
		fmt.Fprintf(t, "  No copy was found in stream %s", wording.Text(c.Stream))
	}
	switch {
	case c.Discarded != nil:
		d := c.Discarded
		fmt.Fprintf(t, ": it discarded the copy at %s (%s): %s.\n", t.clock(d.Time), wording.Text(d.Reason), d.Explain())
		t.writeRemedy(4, drops.Remedy(d.Reason, &d.Record))
	case len(c.Filters) > 0:
		fmt.Fprintf(t, ": the message does not match its filter %s.\n", wording.ListFunc(c.Filters, wording.Text))
	case c.BeforeStart:
		t.WriteString(": the message lies before its opt_start_seq or opt_start_time.\n")
	case c.Source != nil:
		t.WriteString(": " + wording.Escape(c.Source.Text) + "\n")
		t.writeRemedy(4, wording.Escape(c.Source.Remedy))
		for _, n := range c.Source.Notes {
			t.writeIndented("  Note: " + wording.Escape(n.Text))
			t.writeRemedy(4, wording.Escape(n.Remedy))
		}
	default:
		t.WriteString(". It may not have taken one yet, or have removed it.\n")
	}
}

// writeStalledSources writes what midge explain says about the mirrors and sources that may have kept a message out.
// [I-1]
func (t *resultText) writeStalledSources() {
	stalled := t.result.Stalled
	for i := range min(len(stalled), wording.MaxListed) {
		for _, n := range diagnosis.NoteSources(stalled[i : i+1]) {
			t.writeIndented(wording.Text(stalled[i].Stream) + ": " + wording.Escape(n.Text))
			t.writeRemedy(4, wording.Escape(n.Remedy))
		}
	}
	if n := len(stalled) - wording.MaxListed; n > 0 {
		t.writeIndented(fmt.Sprintf("And %d more; see midge explain --all-streams.", n))
	}
}

// describeSubjectHint returns a sentence about the stream that a subject was meant for, or "". droppedAt is zero if
// nothing was found on the subject.
func (t *resultText) describeSubjectHint(subj string, droppedAt time.Time) string {
	i := slices.IndexFunc(t.result.SubjectHints, func(h SubjectHint) bool { return h.Subject == subj })
	if i < 0 {
		return ""
	}
	h := &t.result.SubjectHints[i]
	stream, filter := "stream "+wording.Text(h.Stream), wording.Text(h.StreamSubject)
	if t.result.IsImported {
		stream += " of the other account"
	}
	var caveat string
	if droppedAt.IsZero() { // a record has the subject after the mapping
		caveat = " If a mapping changes it, search for the result."
	}
	switch {
	case h.Stream == "":
		return "No stream has this subject." + caveat
	case !h.Matches:
		return fmt.Sprintf("No stream has this subject; the nearest is %s, of %s.%s", filter, stream, caveat)
	case droppedAt.IsZero() && h.StoredAs != "":
		return fmt.Sprintf("The subject_transform of %s stores this subject as %s. Search for that.", stream, wording.Text(h.StoredAs))
	case droppedAt.IsZero():
		return ""
	case h.Created.After(droppedAt):
		return fmt.Sprintf("It matches %s of %s, which was created later, at %s.", filter, stream, t.clock(h.Created))
	case t.result.IsImported:
		return fmt.Sprintf("It matches %s of %s, but was dropped in this account.", filter, stream)
	}
	return fmt.Sprintf("It matches %s of %s now. The stream may have got that subject later, or been out of reach.", filter, stream)
}

// writeIndented writes a line below a message or drop, unless text is empty.
func (t *resultText) writeIndented(text string) {
	if text != "" {
		t.WriteString("  " + text + "\n")
	}
}
