package stream

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

// The ack waits that a leader moves have to fit into one entry. A larger one would stop its replica, and then that of each
// successor, which finds the same times. [J-170]
func TestMovedAckWaitsFitIntoEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRemovalBench(t, api.StreamConfig{})
		names := []string{"A", "B", "C"}
		for _, name := range names {
			b.addPushConsumer(t, api.ConsumerConfig{Durable: name}, -1)
		}
		b.replicate(t)
		s := b.stream
		for _, name := range names {
			c, err := s.Messages.Consumer(name)
			if err != nil {
				t.Fatal(err)
			}
			for seq := uint64(1); seq <= 750_000; seq++ {
				c.State().Deliver(store.Delivery{ConsumerSeq: seq, StreamSeq: seq, Time: s.clock.Now(), Count: 1}, false)
			}
		}
		b.changes = nil
		s.followClockStep(-time.Hour)
		s.mustCommit = true
		s.commitTurn()
		if len(b.changes) != 1 {
			t.Fatalf("%d entries, want 1", len(b.changes))
		}
		if size := len(b.changes[0].bytes); size > journal.MaxEntryBytes {
			t.Errorf("the entry has %d bytes, want at most %d", size, journal.MaxEntryBytes)
		}
	})
}
