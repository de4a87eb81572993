package consumer

import (
	"testing"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/memory"
)

// newConsumerWithAttempts returns a bare consumer that has delivered each of n messages count times.
func newConsumerWithAttempts(n, count uint64) *Consumer {
	c, to := newBareConsumer(), &core.ClientIdentity{Name: "anna", ConnID: 7}
	c.env.Account = new(core.Account)
	c.name = "c"
	c.startSeq = 1
	c.env.Messages = memory.Open(store.Limits{}, 1)
	for seq := uint64(1); seq <= n; seq++ {
		c.deliverBare(seq, to)
		for d := uint64(2); d <= count; d++ {
			c.endAttempt(seq, attemptRefused, 0)
			c.beginAttempt(delivery{seq, d})
			c.recordReceiver(seq, false, to, 0)
			c.state.Deliver(store.Delivery{ConsumerSeq: seq, StreamSeq: seq, Count: d}, false)
		}
	}
	return c
}

// [I-90]
func TestAttemptsAreBounded(t *testing.T) {
	c := newConsumerWithAttempts(maxAttemptLists+5, maxAttemptsPerList+2)
	g := &c.attempts
	if len(g.lists) != maxAttemptLists || len(g.bySeq) != maxAttemptLists || g.forgottenUpTo != 5 {
		t.Errorf("%d lists, %d in the index, forgotten up to %d", len(g.lists), len(g.bySeq), g.forgottenUpTo)
	}
	if l := g.bySeq[6].attempts; len(l) != maxAttemptsPerList || l[0].delivery != 1 || l[1].delivery != 4 {
		t.Errorf("want the first attempt and the last ones, got %+v", l)
	}

	const maxBytes = 4 << 10
	text := c.AppendOutcomes(nil, maxBytes)
	saved, ok := parseOutcomes(text)
	if !ok || len(text) > maxBytes {
		t.Fatalf("%d bytes, valid: %v", len(text), ok)
	}
	if got := saved.attempts.forgottenUpTo + uint64(len(saved.attempts.lists)); got != maxAttemptLists+5 {
		t.Errorf("%d messages are kept or known to be forgotten", got)
	}
	if id := saved.attempts.bySeq[maxAttemptLists+5].last().client; *id != (core.ClientIdentity{Name: "anna"}) {
		t.Errorf("the client is %+v, want its name without its connection", id)
	}
}

// [I-90]
func TestLongestAttemptIsKept(t *testing.T) {
	var l attemptList
	for n := uint64(1); n <= 30; n++ {
		l.add(attempt{delivery: n, start: 1, ended: 2, end: attemptRefused})
		if n == 12 {
			l.last().ended = 2000
		}
	}
	if l.find(1) == nil || l.find(12) == nil || l.find(23) == nil || len(l.attempts) != maxAttemptsPerList {
		t.Errorf("want the first, the longest and the last ones, got %+v", l.attempts)
	}
}

// The deliveries that went to an inbox before its new subscriber was known are not put down to the old one. [I-90]
func TestUnnameClient(t *testing.T) {
	c, old := newBareConsumer(), &core.ClientIdentity{Name: "anna"}
	c.holders.runs = []deliveryRun{{1, 1, 10, old}, {2, 3, 20, old}}
	c.unnameClient(old, 20)
	if c.findHolder(1) != old || c.findHolder(3) != nil {
		t.Errorf("the runs are %+v", c.holders.runs)
	}
}

// After a crash, the saved outcomes are old. What was finished since then is not taken for acknowledged. [I-91]
func TestRecallOldOutcomes(t *testing.T) {
	c := newConsumerWithAttempts(4, 1)
	c.state.Ack(1, false)
	c.state.Ack(3, false)
	c.env.SavedOutcomes = map[string][]byte{"c": c.AppendOutcomes(nil, 1<<10)}
	c.deliverBare(5, nil)
	c.deliverBare(6, nil)
	c.state.Ack(2, false)
	c.state.Ack(6, false)

	c.outcomes.beginTerm(c)
	c.recallOutcomes()
	for i, want := range []bool{false, true, false, false, false, true} {
		if got := c.outcomes.unknown.mayHave(uint64(i + 1)); got != want {
			t.Errorf("message %d is unknown: %v", i+1, got)
		}
	}
}

// After a crash, a trouble may have ended since it was saved. A loss stays one. [I-12]
func TestRecallOldEvidence(t *testing.T) {
	for _, hasMoved := range []bool{false, true} {
		c := newConsumerWithEvidence()
		c.env.SavedOutcomes = map[string][]byte{"c": c.AppendOutcomes(nil, 1<<10)}
		if hasMoved {
			c.state.Ack(1, false)
		}
		c.evidence, c.incidents = evidence{}, nil
		c.recallOutcomes()
		if c.incidents == nil || (c.evidence.troubles == nil) != hasMoved {
			t.Errorf("moved: %v, incidents %+v, troubles %+v", hasMoved, c.incidents, c.evidence.troubles)
		}
	}
}

func newConsumerWithEvidence() *Consumer {
	c := newConsumerWithAttempts(3, 2)
	c.RecordLoss("max_msgs", false, 4, 1, 0)
	c.recordLateAck(2, 1, true)
	return c
}

func FuzzOutcomes(f *testing.F) {
	f.Add(newConsumerWithEvidence().AppendOutcomes(nil, 1<<10))
	f.Add(newConsumerWithAttempts(3, 2).AppendOutcomes(nil, 1<<10))
	f.Fuzz(func(t *testing.T, text []byte) {
		c := newConsumerWithAttempts(3, 2)
		c.env.SavedOutcomes = map[string][]byte{"c": text}
		c.recallOutcomes()
		if _, ok := parseOutcomes(c.AppendOutcomes(nil, 1<<20)); !ok {
			t.Error("the outcomes cannot be read after they were saved again")
		}
	})
}

// A delivery that waits for its commit can time out before it is sent. It still gets its client. [I-90]
func TestFirstAttemptThatEndsUnsentIsNamed(t *testing.T) {
	c, to := newConsumerWithAttempts(0, 0), &core.ClientIdentity{Name: "anna"}
	c.recordAdvance(1)
	c.state.Deliver(store.Delivery{ConsumerSeq: 1, StreamSeq: 1, Count: 1}, false)
	c.endAttempt(1, attemptTimedOut, 0)
	c.recordReceiver(1, true, to, 0)
	if got := c.findHolder(1); got != to {
		t.Errorf("the client is %+v, want %+v", got, to)
	}
}
