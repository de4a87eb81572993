package finder

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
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

// claimFirstMention reports whether this is the first call for a topic, so that a line that holds for many messages is
// written once.
func (t *resultText) claimFirstMention(topic string) bool {
	if slices.Contains(t.mentioned, topic) {
		return false
	}
	t.mentioned = append(t.mentioned, topic)
	return true
}

func (t *resultText) writeMissingCopy(c *outcome.MissingCopy) {
	text, remedy := c.Describe(t.clock)
	t.writeIndented(text)
	t.writeRemedy(4, remedy)
	if c.Source == nil {
		return
	}
	for _, n := range c.Source.Notes {
		t.writeIndented("  Note: " + wording.Escape(n.Text))
		t.writeRemedy(4, wording.Escape(n.Remedy))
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

// writeIndented writes a line below a message or drop, unless text is empty.
func (t *resultText) writeIndented(text string) {
	if text != "" {
		t.WriteString("  " + text + "\n")
	}
}
