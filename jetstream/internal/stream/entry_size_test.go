package stream

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

// An event that concerns every pending message does not make a Raft entry that grows with their number. One that is too large
// would stop the leader's replica, and then that of each successor. [J-170]
func TestEntriesDoNotGrowWithPendingMessages(t *testing.T) {
	const (
		numConsumers, numMessages = 8, maxStateChanges / 4
		ackWait                   = 1000 * time.Hour // that of addPushConsumer
		step                      = 2 * ackWait
	)
	purge := func(p store.Purge) func(*bench) {
		return func(b *bench) { b.run(func() { b.call(func() { b.stream.StartPurge(p) }) }) }
	}
	giveUp := func(b *bench) {
		time.Sleep(ackWait) // fake time
		b.runTimers()
	}
	stepClock := func(d time.Duration) func(*bench) {
		return func(b *bench) {
			b.stream.followClockStep(d)
			b.runTimers()
		}
	}
	for name, c := range map[string]struct {
		prepare, event func(*bench)
		maxBytes       int
		numPending     int
		timeShift      time.Duration
	}{
		"purge":                   {event: purge(store.Purge{}), maxBytes: 1000},
		"purge of all but one":    {event: purge(store.Purge{Keep: 1}), maxBytes: 1000, numPending: 1},
		"max_deliver":             {event: giveUp, maxBytes: 5 * maxStateChanges},
		"purge after max_deliver": {prepare: giveUp, event: purge(store.Purge{}), maxBytes: 1000},
		"clock step":              {event: stepClock(step), maxBytes: 20 * maxStateChanges, numPending: numMessages, timeShift: step},
		"clock step back":         {event: stepClock(-time.Hour), maxBytes: 20 * maxStateChanges, numPending: numMessages, timeShift: -time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newRemovalBench(t, api.StreamConfig{Replicas: 3, Retention: api.InterestRetention})
				for i := range numConsumers {
					b.addPushConsumer(t, api.ConsumerConfig{Durable: fmt.Sprint("C", i), MaxDeliver: 1}, numMessages)
				}
				b.fill(numMessages, "", func(int) string { return "s.a" })
				b.deliver()
				wantTime := time.Now().Add(c.timeShift).UnixNano()
				b.replicate(t)
				if c.prepare != nil {
					c.prepare(b)
				}
				if err := b.commit(); err != nil {
					t.Fatal(err)
				}

				c.event(b)
				for _, entry := range b.changes {
					if limit := min(c.maxBytes, journal.MaxEntryBytes); len(entry.bytes) > limit {
						t.Errorf("an entry has %d bytes, want at most %d", len(entry.bytes), limit)
					}
				}
				if err := b.commit(); err != nil {
					t.Fatal(err)
				}
				for name, leader := range b.stream.consumers {
					follower, err := b.follower().Messages.Consumer(name)
					if st := leader.State(); err != nil || st.NumPending() != c.numPending || !follower.State().Equal(st) {
						t.Fatalf("%s has %d pending messages, want %d, also on the follower: %v", name, st.NumPending(), c.numPending, err)
					}
					for p := range follower.State().EachPending {
						if p.Time != wantTime {
							t.Fatalf("%s has the delivery %+v, want the time %d", name, p, wantTime)
						}
					}
				}
			})
		})
	}
}

// runTimers lets a few milliseconds of fake time pass, with one turn in each.
func (b *bench) runTimers() {
	for range 5 {
		b.stream.clock.UpdateTimelines()
		b.stream.clock.FireDueTimers()
		b.stream.commitTurn()
		time.Sleep(time.Millisecond)
	}
}
