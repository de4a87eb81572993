package stream

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/queue"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	sizeTestConsumers = 10
	sizeTestAckWait   = 1000 * time.Hour // that of addPushConsumer
)

// sizeTestLimit returns the limit on the changes in one entry. It is the real one only in make growth.
func sizeTestLimit() int {
	if os.Getenv("MIDGE_GROWTH") != "" {
		return maxStateChanges
	}
	return 200
}

// newSizeBench returns a replicated stream whose consumers together wait for ten times as many acknowledgements as one
// entry may change. The messages alternate between s.0 and s.1.
func newSizeBench(t *testing.T) *bench {
	t.Helper()
	b := newRemovalBench(t, api.StreamConfig{Replicas: 3, Retention: api.InterestRetention})
	b.stream.Env.maxStateChanges = sizeTestLimit()
	for i := range sizeTestConsumers {
		b.addPushConsumer(t, api.ConsumerConfig{Durable: fmt.Sprint("C", i), MaxDeliver: 1}, sizeTestLimit())
	}
	b.fill(sizeTestLimit(), "", func(i int) string { return fmt.Sprint("s.", i%2) })
	b.deliver()
	b.replicate(t)
	return b
}

// settle runs and commits turns for some milliseconds of fake time, and returns the size of the largest entry.
func (b *bench) settle(t *testing.T) (maxBytes int) {
	t.Helper()
	for range 40 + sizeTestLimit()/deliveryBudget {
		b.run(func() {})
		b.stream.runConsumerDeliveries(deliveryBudget)
		b.stream.continueRemovals()
		b.stream.mustCommit = true
		b.stream.commitTurn()
		for _, entry := range b.changes {
			maxBytes = max(maxBytes, len(entry.bytes))
		}
		if err := b.commit(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond) // fake time
	}
	return maxBytes
}

// checkUnacked checks how many messages each consumer lists as pending and as given up, also on the follower.
func (b *bench) checkUnacked(t *testing.T, numPending, numGivenUp int) {
	t.Helper()
	for name, leader := range b.stream.consumers {
		st := leader.State()
		if st.NumPending() != numPending || len(st.Redelivered) != numGivenUp {
			t.Fatalf("%s has %d pending and %d given up, want %d and %d", name, st.NumPending(), len(st.Redelivered), numPending, numGivenUp)
		}
		if follower, err := b.follower().Messages.Consumer(name); err != nil || !follower.State().Equal(st) {
			t.Fatalf("%s differs on the follower: %v", name, err)
		}
	}
}

func purgeEvent(p store.Purge) func(*bench) {
	return func(b *bench) { b.run(func() { b.call(func() { b.stream.PreparePurge(p)() }) }) }
}

func eachConsumerEvent(do func(*Stream, *consumer.Consumer)) func(*bench) {
	return func(b *bench) {
		for _, c := range b.stream.SortedConsumers() {
			do(b.stream, c)
		}
	}
}

func giveUpEvent(*bench) { time.Sleep(sizeTestAckWait) } // fake time

// An event that concerns every unacknowledged message does not make a Raft entry that grows with their number. [JC-191]
func TestEntriesDoNotGrowWithUnackedMessages(t *testing.T) {
	n := sizeTestLimit()
	rollup := func(b *bench) { b.fill(1, rollupHeader, func(int) string { return "s.1" }) }
	lowerLimit := func(b *bench) {
		old, next := b.stream.Config(), *b.stream.Config()
		next.MaxMsgs = int64(n / 2)
		if err := b.stream.configure(&next); err != nil || b.stream.remover.updateLimits(old) != nil {
			t.Error("the limit is not lowered")
		}
	}
	deleteHalf := func(b *bench) {
		for seq := 2; seq <= n; seq += 2 {
			b.stream.remover.removeMessage(uint64(seq), store.CauseMaxAge)
		}
		b.stream.remover.notifyRemoved()
	}
	reset := eachConsumerEvent(func(_ *Stream, c *consumer.Consumer) { _, _ = c.Reset(1) }) // the state shows the result
	for name, c := range map[string]struct {
		event   func(*bench)
		numLeft int // of the first messages
		numNew  int
	}{
		"purge":                {event: purgeEvent(store.Purge{})},
		"purge of all but one": {event: purgeEvent(store.Purge{Keep: 1}), numLeft: 1},
		"purge of a half":      {event: purgeEvent(store.Purge{Keep: uint64(n / 2)}), numLeft: n / 2},
		"purge of a subject":   {event: purgeEvent(store.Purge{Filter: "s.1"}), numLeft: n / 2},
		"purge beyond the end": {event: purgeEvent(store.Purge{Seq: uint64(2 * n)})},
		"rollup":               {event: rollup, numLeft: n / 2, numNew: 1},
		"lower limit":          {event: lowerLimit, numLeft: n / 2},
		"expiry":               {event: deleteHalf, numLeft: n / 2},
		"reset":                {event: reset, numNew: n},
		"delete":               {event: eachConsumerEvent(func(s *Stream, c *consumer.Consumer) { s.RemoveConsumer(c, true) })},
	} {
		for _, hasGivenUp := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, given up: %v", name, hasGivenUp), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := newSizeBench(t)
					numPending, numGivenUp := c.numLeft+c.numNew, 0
					if hasGivenUp {
						giveUpEvent(b)
						checkEntrySize(t, b.settle(t), 5*n)
						numPending, numGivenUp = c.numNew, c.numLeft
					}
					c.event(b)
					bytesPerChange := 5
					if c.numNew > 1 {
						bytesPerChange = 28 // a delivery has a time, and a consumer ends its round of them
					}
					checkEntrySize(t, b.settle(t), bytesPerChange*n+300)
					b.checkUnacked(t, numPending, numGivenUp)
				})
			})
		}
	}
}

func checkEntrySize(t *testing.T, size, limit int) {
	t.Helper()
	if size > limit {
		t.Errorf("an entry has %d bytes, want at most %d", size, limit)
	}
}

// A step of the clock moves every pending delivery, in entries of limited size. [J-170] [JC-191]
func TestEntriesDoNotGrowWithClockSteps(t *testing.T) {
	for _, step := range []time.Duration{2 * sizeTestAckWait, -time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			b := newSizeBench(t)
			want := time.Now().Add(step).UnixNano()
			b.stream.followClockStep(step)
			checkEntrySize(t, b.settle(t), 20*sizeTestLimit())
			b.checkUnacked(t, sizeTestLimit(), 0)
			for name, c := range b.stream.consumers {
				for p := range c.State().EachPending {
					if p.Time != want {
						t.Fatalf("%s has the delivery %+v, want the time %d", name, p, want)
					}
				}
			}
		})
	}
}

// Consumers report a purge at once, and a new leader finishes what its predecessor has deferred. [JC-191]
func TestDeferredRemovalsSurviveTheLeader(t *testing.T) {
	for _, hasGivenUp := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := newSizeBench(t)
			numPending, numGivenUp := sizeTestLimit()/2, 0
			if hasGivenUp {
				giveUpEvent(b)
				b.settle(t)
				numPending, numGivenUp = numGivenUp, numPending
			}
			if _, err := b.stream.Purge(store.Purge{Filter: "s.1"}); err != nil {
				t.Fatal(err)
			}
			for name, c := range b.stream.consumers {
				if got := c.Info().NumAckPending; got != numPending {
					t.Errorf("%s reports %d pending messages, want %d", name, got, numPending)
				}
			}
			if err := b.commit(); err != nil {
				t.Fatal(err)
			}
			if err := b.stepDownAndElect(true); err != nil {
				t.Fatal(err)
			}
			checkEntrySize(t, b.settle(t), 5*sizeTestLimit()+300)
			b.checkUnacked(t, numPending, numGivenUp)
		})
	}
}

// A consumer that a purge moves on does not log the messages that it has given up. [JC-191]
func TestAdvanceAfterPurgeIsSmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSizeBench(t)
		giveUpEvent(b)
		for b.settle(t); len(b.stream.ends.list) > 0; { // the history's records of the give-ups take further entries
			b.settle(t)
		}
		next := b.stream.lastSeq + 100
		for _, c := range b.stream.consumers {
			c.AdvanceAfterPurge("", next, nil)
			if st := c.State(); st.Delivered.Stream != next-1 || st.AckFloor != st.Delivered {
				t.Errorf("delivered %v and ack floor %v, want both before %d", st.Delivered, st.AckFloor, next)
			}
		}
		checkEntrySize(t, b.settle(t), 300)
		b.checkUnacked(t, 0, sizeTestLimit())
	})
}

// One acknowledgement of very many scattered messages removes them in steps, also across a change of leader. [JC-191]
func TestEntriesDoNotGrowWithCumulativeAck(t *testing.T) {
	n := 3 * stepMessages
	if os.Getenv("MIDGE_GROWTH") != "" {
		n = 10 * stepMessages
	}
	for _, retention := range []api.Retention{api.InterestRetention, api.WorkQueueRetention} {
		synctest.Test(t, func(t *testing.T) {
			b := newRemovalBench(t, api.StreamConfig{Replicas: 3, Retention: retention})
			b.addPushConsumer(t, api.ConsumerConfig{Durable: "OTHER", FilterSubject: "s.0"}, 1)
			cfg := *b.stream.Consumer("OTHER").Config()
			cfg.Durable = "ALL"
			cfg.Name = "ALL"
			cfg.FilterSubject = "s.1"
			cfg.AckPolicy = api.AckAll
			cfg.MaxAckPending = n + 1
			if _, err := b.stream.AddConsumer("ALL", &cfg); err != nil {
				t.Fatal(err)
			}
			ackSubject := ""
			b.watch = func(m *core.Msg) {
				if tokens, _ := acksubject.Parse(m.Reply); tokens.ConsumerSeq == uint64(n) {
					ackSubject = string(m.Reply)
				}
			}
			b.fill(2*n+2, "", func(i int) string { return fmt.Sprint("s.", i%2) })
			b.deliver()
			b.replicate(t)
			b.run(func() { b.publish(ackSubject, "_INBOX.1", "", "") })
			checkEntrySize(t, len(b.changes[0].bytes), 300)
			if err := b.commit(); err != nil {
				t.Fatal(err)
			}
			if err := b.stepDownAndElect(retention == api.WorkQueueRetention); err != nil {
				t.Fatal(err)
			}
			checkEntrySize(t, b.settle(t), 3*stepMessages)
			for _, s := range b.replicas {
				others, own := s.Messages.SubjectState("s.0").Messages, s.Messages.SubjectState("s.1").Messages
				if others != uint64(n+1) || own != 1 {
					t.Errorf("%v: %d messages of the other consumer and %d of its own are left, want %d and 1", retention, others, own, n+1)
				}
			}
		})
	}
}

// Schedules that are due at once fire in several entries. [JC-191]
func TestEntriesDoNotGrowWithDueSchedules(t *testing.T) {
	const size = maxTurnBytes / 10
	numSchedules := uint64(25)
	if os.Getenv("MIDGE_GROWTH") != "" {
		numSchedules = 100
	}
	synctest.Test(t, func(t *testing.T) {
		b := newRemovalBench(t, api.StreamConfig{Replicas: 3, AllowMsgSchedules: true})
		at := time.Now().Add(time.Minute).UTC().Format(time.RFC3339)
		header := api.HeaderVersion + "\r\nNats-Schedule: @at " + at + "\r\nNats-Schedule-Target: s.target\r\n\r\n"
		for i := range numSchedules {
			b.run(func() { b.publish(fmt.Sprint("s.due.", i), "", header, strings.Repeat("x", size)) })
		}
		b.replicate(t)
		time.Sleep(2 * time.Minute) // fake time
		checkEntrySize(t, b.settle(t), maxTurnBytes+2*size)
		if got := b.follower().Messages.SubjectState("s.target").Messages; got != numSchedules {
			t.Errorf("%d schedules have fired, want %d", got, numSchedules)
		}
	})
}

// Once the commit is full, a purge does no work for each message that a consumer has given up. [JC-191]
func TestPurgeDoesNotListGivenUpMessages(t *testing.T) {
	const n, numConsumers = 60_000, 4
	synctest.Test(t, func(t *testing.T) {
		b := newRemovalBench(t, api.StreamConfig{Replicas: 3})
		b.fill(n, "", func(int) string { return "s.0" })
		end := store.SeqPair{Consumer: 2 * n, Stream: n}
		givenUp := store.ConsumerState{Delivered: end, AckFloor: end, Redelivered: make(map[uint64]uint64)}
		for seq := range uint64(n) {
			givenUp.Redelivered[seq+1] = 2
		}
		for i := range numConsumers {
			cfg := api.ConsumerConfig{Durable: fmt.Sprint("C", i), MaxDeliver: 2, DeliverPolicy: api.DeliverNew}
			state, err := b.stream.Messages.Consumer(b.addPushConsumer(t, cfg, 1).Name())
			if err != nil {
				t.Fatal(err)
			}
			b.stream.Propose(state, consumer.StateChange{Kind: consumer.Reset, State: &givenUp})
		}
		b.replicate(t)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if _, err := b.stream.Purge(store.Purge{Keep: 1000}); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		if size := after.TotalAlloc - before.TotalAlloc; size > 8*n*numConsumers {
			t.Errorf("the purge allocates %d bytes", size)
		}
		for name, c := range b.stream.consumers {
			if got := c.Info().NumRedelivered; got != 1000 {
				t.Errorf("%s reports %d redelivered messages, want 1000", name, got)
			}
		}
		checkEntrySize(t, b.settle(t), 5*maxStateChanges)
		b.checkUnacked(t, 0, 1000)
	})
}

// What a mirror has stored without acknowledging it is removed from an interest stream in steps. [JC-191]
func TestEntriesDoNotGrowWithSourcedRange(t *testing.T) {
	const n = 6 * stepMessages
	synctest.Test(t, func(t *testing.T) {
		b := newRemovalBench(t, api.StreamConfig{Replicas: 3, Retention: api.InterestRetention})
		b.addPushConsumer(t, api.ConsumerConfig{Durable: "OTHER", FilterSubject: "s.0"}, 1)
		b.addPushConsumer(t, api.ConsumerConfig{Durable: "MIRROR", FilterSubject: "s.1"}, 1)
		b.fill(n+2, "", func(i int) string { return fmt.Sprint("s.", i%2) })
		b.replicate(t)
		c := b.stream.Consumer("MIRROR")
		if _, err := c.Reset(n + 1); err != nil {
			t.Fatal(err)
		}
		b.stream.AckSourcedRange(c, 1, n+1)
		checkEntrySize(t, b.settle(t), 3*stepMessages)
		follower := b.follower().Messages
		if others, own := follower.SubjectState("s.0").Messages, follower.SubjectState("s.1").Messages; others != n/2+1 || own != 1 {
			t.Errorf("%d messages of the other consumer and %d of its own are left, want %d and 1", others, own, n/2+1)
		}
	})
}

// Atomic batches that together exceed an entry are committed in turns of their own. [JC-191]
func TestLargeBatchesDoNotShareATurn(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{Replicas: 3, AllowAtomicPublish: true})
	b.replicate(t)
	s := b.stream
	send := func(id string, seq int, more string) {
		b.publish("s.0", "", fmt.Sprintf("%s\r\nNats-Batch-Id: %s\r\nNats-Batch-Sequence: %d\r\n%s\r\n", api.HeaderVersion, id, seq, more), "x")
	}
	ids := []string{"a", "b", "c"}
	for _, id := range ids {
		b.run(func() { send(id, 1, "") })
	}
	s.groupEvents = queue.New[func()](1)
	s.batcher.stagedBytes += maxMessageBytes // as if they were large
	for _, id := range ids {
		send(id, 2, "")
		send(id, 3, "Nats-Batch-Commit: 1\r\n")
	}
	for range ids {
		s.input = s.inbox.take(turnInput{}, s.turnByteLimit())
		if len(s.input.items) != 2 {
			t.Fatalf("a turn takes %d messages, want the 2 of one batch", len(s.input.items))
		}
	}
}
