package core

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/protocol"
)

func TestSubscriptionsAreRefusedWhileMemoryIsFull(t *testing.T) {
	b := newBench(t)
	c := b.join(KindClient, "")
	c.sub("a 1")
	memlimit.SizeBuffers(1 << 30)
	defer memlimit.SizeBuffers(memlimit.None)
	memlimit.GuardHeap(1 << 10)
	refusal, repetition := c.trySub("b 2"), c.trySub("a 1")
	memlimit.GuardHeap(memlimit.None)
	if refusal != protocol.ErrMaxSubscriptions || repetition != nil || !b.log.Has("New subscriptions are refused") {
		t.Errorf("a new subscription: %v; a known one: %v; the log: %s", refusal, repetition, b.log)
	}
	c.sub("b 2")
}

// Requests that a service leaves unanswered stay within the budget, and give it back when they expire.
func TestPendingResponsesShareBudget(t *testing.T) {
	const limit = 4 << 20
	memlimit.SizeBuffers(limit)
	defer memlimit.SizeBuffers(memlimit.None)
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		b.importService("svc", "", &Export{ResponseThreshold: time.Minute})
		svc, asker := b.join(KindClient, "EXP"), b.join(KindClient, "IMP")
		svc.sub("svc 1")
		for range 5000 {
			asker.pubInBatch("svc", "inbox", "")
			asker.Publisher().EndBatch()
		}
		if n, used := svc.Account().PendingResponses(), responseBudget.Used(); n < 1000 || used == 0 || used > limit/8 {
			t.Errorf("%d requests are pending in %d bytes", n, used)
		}
		advanceClock(2 * time.Minute)
		if used := responseBudget.Used(); used != 0 {
			t.Errorf("%d bytes are not given back", used)
		}
	})
}
