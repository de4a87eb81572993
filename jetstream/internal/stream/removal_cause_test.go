package stream

import (
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// onBothStores runs a test on a file stream and on a memory stream, with a fake clock.
func onBothStores(t *testing.T, cfg api.StreamConfig, test func(t *testing.T, b *bench)) {
	for _, inMemory := range []bool{false, true} {
		t.Run(fmt.Sprint("in memory ", inMemory), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newRemovalBench(t, cfg)
				old := b.stream
				if inMemory {
					old.StopServing()
					b.stream = New(old.Env, old.Config(), old.Created, "")
					b.stream.busy.Lock()
					for _, err := range []error{old.Messages.Close(), b.stream.Open(old.Config()), b.stream.Serve()} {
						if err != nil {
							t.Fatal(err)
						}
					}
				}
				test(t, b)
			})
		})
	}
}

// callAndFinish runs fn as an API request, and then the steps of the removals that it starts.
func (b *bench) callAndFinish(fn func()) {
	b.run(func() { b.call(fn) })
	for b.stream.hasRemovalWork() {
		b.stream.continueRemovals()
	}
}

func (b *bench) changeConfig(t *testing.T, change func(c *api.StreamConfig)) {
	next := *b.stream.Config()
	change(&next)
	b.callAndFinish(func() {
		if err := b.stream.Reconfigure(&next); err != nil {
			t.Error(err)
		}
	})
}

func (b *bench) passTime(d time.Duration) {
	<-time.After(d)
	b.run(func() {})
}

func (b *bench) countDrops() map[string]int64 {
	counts := make(map[string]int64)
	if l := b.account.Drops(); l != nil {
		l.AddCountsTo(counts)
	}
	return counts
}

func alternate(i int) string { return fmt.Sprint("s.", i%2) }

var alice = &api.RemovalRequester{Kind: "Client", User: "alice"}

func purgeAsAlice(p store.Purge) func(*testing.T, *bench) {
	return func(_ *testing.T, b *bench) {
		b.callAndFinish(func() { b.stream.AttributeRemovals(alice, func() { b.stream.PreparePurge(p)() }) })
	}
}

func publishOne(subj, header, payload string) func(*testing.T, *bench) {
	return func(_ *testing.T, b *bench) { b.run(func() { b.publish(subj, "", header, payload) }) }
}

func lowerTo(change func(c *api.StreamConfig)) func(*testing.T, *bench) {
	return func(t *testing.T, b *bench) { b.changeConfig(t, change) }
}

func passOneMinute(_ *testing.T, b *bench) { b.passTime(time.Minute) }

const (
	rollupAllHeader = "NATS/1.0\r\nNats-Rollup: all\r\n\r\n"
	manyToRemove    = 3 * stepMessages
)

// removalCases start with n messages, alternately on s.0 and s.1.
var removalCases = map[string]struct {
	cfg    api.StreamConfig
	n      int
	header string
	remove func(t *testing.T, b *bench)
	want   api.RemovalCause
}{
	"max_age":             {api.StreamConfig{MaxAge: time.Minute}, 10, "", passOneMinute, api.RemovedByMaxAge},
	"max_age before ttl":  {api.StreamConfig{MaxAge: time.Second}, 10, "NATS/1.0\r\nNats-TTL: 5\r\n\r\n", passOneMinute, api.RemovedByMaxAge},
	"ttl":                 {api.StreamConfig{}, 10, "NATS/1.0\r\nNats-TTL: 1\r\n\r\n", passOneMinute, api.RemovedByTTL},
	"ttl before max_age":  {api.StreamConfig{MaxAge: 5 * time.Second}, 10, "NATS/1.0\r\nNats-TTL: 1\r\n\r\n", passOneMinute, api.RemovedByTTL},
	"max_msgs":            {api.StreamConfig{MaxMsgs: 10}, 10, "", publishOne("s.0", "", ""), api.RemovedByMaxMsgs},
	"max_bytes":           {api.StreamConfig{MaxBytes: 1000, MaxMsgs: 100}, 10, "", publishOne("s.0", "", strings.Repeat("x", 900)), api.RemovedByMaxBytes},
	"max_bytes, many":     {api.StreamConfig{MaxBytes: 900_000}, manyToRemove, "", publishOne("s.0", "", strings.Repeat("x", 890_000)), api.RemovedByMaxBytes},
	"per subject":         {api.StreamConfig{MaxMsgsPerSubject: 5}, 10, "", publishOne("s.1", "", ""), api.RemovedByMaxMsgsPerSubject},
	"one per subject":     {api.StreamConfig{MaxMsgsPerSubject: 1}, 2, "", publishOne("s.1", "", ""), api.RemovedByMaxMsgsPerSubject},
	"rollup":              {api.StreamConfig{}, 10, "", publishOne("s.0", rollupHeader, ""), api.RemovedByRollup},
	"rollup of one":       {api.StreamConfig{MaxMsgsPerSubject: 1}, 2, "", publishOne("s.1", rollupHeader, ""), api.RemovedByRollup},
	"rollup, many":        {api.StreamConfig{}, manyToRemove, "", publishOne("s.0", rollupHeader, ""), api.RemovedByRollup},
	"rollup of all":       {api.StreamConfig{}, 10, "", publishOne("s.0", rollupAllHeader, ""), api.RemovedByRollup},
	"rollup of all, many": {api.StreamConfig{}, manyToRemove, "", publishOne("s.0", rollupAllHeader, ""), api.RemovedByRollup},
	"purge":               {api.StreamConfig{}, 10, "", purgeAsAlice(store.Purge{}), api.RemovedByPurge},
	"purge, many":         {api.StreamConfig{}, manyToRemove, "", purgeAsAlice(store.Purge{}), api.RemovedByPurge},
	"purge filter":        {api.StreamConfig{}, 10, "", purgeAsAlice(store.Purge{Filter: "s.0"}), api.RemovedByPurge},
	"purge filter, many":  {api.StreamConfig{}, manyToRemove, "", purgeAsAlice(store.Purge{Filter: "s.0"}), api.RemovedByPurge},
	"purge keep":          {api.StreamConfig{}, 10, "", purgeAsAlice(store.Purge{Keep: 2}), api.RemovedByPurge},
	"purge keep, many":    {api.StreamConfig{}, manyToRemove, "", purgeAsAlice(store.Purge{Keep: 2}), api.RemovedByPurge},
	"lower max_msgs":      {api.StreamConfig{}, manyToRemove, "", lowerTo(func(c *api.StreamConfig) { c.MaxMsgs = 2 }), api.RemovedByMaxMsgs},
	"lower max_bytes":     {api.StreamConfig{}, 10, "", lowerTo(func(c *api.StreamConfig) { c.MaxBytes = 100 }), api.RemovedByMaxBytes},
	"lower max_age":       {api.StreamConfig{}, 10, "", lowerTo(func(c *api.StreamConfig) { c.MaxAge = 1 }), api.RemovedByMaxAge},
	"lower per subject":   {api.StreamConfig{}, 10, "", lowerTo(func(c *api.StreamConfig) { c.MaxMsgsPerSubject = 1 }), api.RemovedByMaxMsgsPerSubject},
	"lower per subject, many": {
		api.StreamConfig{}, manyToRemove, "", lowerTo(func(c *api.StreamConfig) { c.MaxMsgsPerSubject = 1 }), api.RemovedByMaxMsgsPerSubject,
	},
}

// Each removal is recorded with its cause, time, requester and consumers. It does not claim a message that was deleted
// earlier. It counts as a drop only if a limit takes a message from a consumer. [I-22] [I-33]
func TestRemovalCauses(t *testing.T) {
	const numDelivered = 3
	for name, c := range removalCases {
		for _, hasConsumer := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/consumer %v", name, hasConsumer), func(t *testing.T) {
				onBothStores(t, c.cfg, func(t *testing.T, b *bench) {
					s, deleted := b.stream, uint64(c.n/2)
					b.fill(c.n, c.header, alternate)
					b.callAndFinish(func() { _ = s.DeleteMsg(deleted, false) }) // checked below
					b.fill(1, c.header, func(int) string { return alternate(int(deleted) - 1) })
					unacked := map[uint64]bool{}
					if hasConsumer {
						for p := range b.addPushConsumer(t, api.ConsumerConfig{Durable: "C"}, numDelivered).State().EachPending {
							unacked[p.StreamSeq] = true
						}
					}
					<-time.After(time.Millisecond)
					c.remove(t, b)
					b.callAndFinish(func() {})
					numRemoved := int64(0)
					for seq := uint64(1); seq <= s.lastSeq; seq++ {
						want := api.Removal{RemovedBy: c.want, RemovedAt: time.Now().UTC()}
						switch {
						case s.Messages.Load(seq, &s.scratch) == nil:
							want = api.Removal{RemovedBy: api.RemovedByUnknown, UnhandledIncomplete: true}
						case seq == deleted:
							want = api.Removal{RemovedBy: api.RemovedByDelete, RemovedAt: s.Created.UTC()}
						default:
							numRemoved++
							if c.want == api.RemovedByPurge {
								want.RequestedBy = alice
							}
							if unacked[seq] {
								want.Unhandled = []api.UnhandledConsumer{{Name: "C", State: api.UnhandledUnacknowledged}}
							} else if hasConsumer {
								want.Unhandled = []api.UnhandledConsumer{{Name: "C", State: api.UnhandledWaiting}}
							}
						}
						got := s.RemovalOf(seq)
						if want.RemovedBy == api.RemovedByRollup && got.Rollup != nil { // a rollup in steps is not named
							want.Rollup = &api.RollupMessage{Seq: s.lastSeq}
						}
						if !reflect.DeepEqual(got, want) {
							t.Fatalf("the removal of %d is %+v, want %+v", seq, got, want)
						}
					}
					wantDrops := map[string]int64{}
					switch {
					case !hasConsumer || c.want == api.RemovedByPurge || c.want == api.RemovedByRollup:
					case c.want == api.RemovedByMaxAge || c.want == api.RemovedByTTL:
						wantDrops[drops.Expired.String()] = numRemoved
					default:
						wantDrops[drops.StreamLimits.String()] = numRemoved
					}
					if got := b.countDrops(); numRemoved == 0 || !maps.Equal(got, wantDrops) {
						t.Errorf("%d messages were removed and %v dropped, want %v", numRemoved, got, wantDrops)
					}
				})
			})
		}
	}
}

// An acknowledgement, a termination and the deletion of the last consumer all end the retention of a message. [I-22]
func TestRemovalByRetention(t *testing.T) {
	for _, retention := range []api.Retention{api.InterestRetention, api.WorkQueueRetention} {
		onBothStores(t, api.StreamConfig{Retention: retention}, func(t *testing.T, b *bench) {
			s := b.stream
			c := b.addPushConsumer(t, api.ConsumerConfig{Durable: "C"}, 10)
			b.fill(3, "", alternate)
			b.deliver()
			b.run(func() {
				b.publish("$JS.ACK.S.C.1.1.1.0.0", "", "", "+ACK")
				b.publish("$JS.ACK.S.C.1.2.2.0.0", "", "", "+TERM")
			})
			b.callAndFinish(func() { s.RemoveConsumer(c, true) })
			want := []api.RemovalCause{api.RemovedByAck, api.RemovedByAck, api.RemovedByAck}
			if retention == api.WorkQueueRetention { // which keeps the message for the next consumer
				want[2] = api.RemovedByUnknown
			}
			for i, cause := range want {
				if got := s.RemovalOf(uint64(i + 1)); got.RemovedBy != cause || got.Unhandled != nil {
					t.Errorf("%v: the removal of %d is %+v, want %s", retention, i+1, got, cause)
				}
			}
		})
	}
}

// A purge names a consumer with a filter only for the messages that match. If it is too large to know the subjects, it
// says so.
func TestPurgeAndFilteredConsumers(t *testing.T) {
	for n, want := range map[int][2]api.UnhandledState{10: {api.UnhandledWaiting, ""}, 2000: {api.UnhandledIfMatching, api.UnhandledIfMatching}} {
		onBothStores(t, api.StreamConfig{}, func(t *testing.T, b *bench) {
			b.fill(n, "", alternate)
			b.addPushConsumer(t, api.ConsumerConfig{Durable: "BEHIND", FilterSubject: "s.0"}, 1)
			b.addPushConsumer(t, api.ConsumerConfig{Durable: "OTHER", FilterSubject: "s.other"}, 1)
			purgeAsAlice(store.Purge{})(t, b)
			for i, state := range want {
				var list []api.UnhandledConsumer
				if state != "" {
					list = append(list, api.UnhandledConsumer{Name: "BEHIND", State: state})
				}
				if got := b.stream.RemovalOf(uint64(5 + i)); !reflect.DeepEqual(got.Unhandled, list) {
					t.Errorf("of %d messages, the removal of %d is %+v", n, 5+i, got)
				}
			}
		})
	}
}

// A new leader knows nothing of removals that were not saved, and a rollback leaves no record of those that it undoes.
// [I-22]
func TestRemovalsOfEarlierTermsAreUnknown(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{})
	b.fill(10, "", alternate)
	b.replicate(t)
	b.callAndFinish(func() { _ = b.stream.DeleteMsg(4, false) }) // checked below
	if err := b.commit(); err != nil {
		t.Fatal(err)
	}
	b.callAndFinish(func() { _ = b.stream.DeleteMsg(6, false) }) // rolled back
	if n := len(b.follower().remover.list.Spans()); n > 0 {
		t.Errorf("the follower keeps %d spans", n)
	}
	if err := b.stepDownAndElect(false); err != nil {
		t.Fatal(err)
	}
	purgeAsAlice(store.Purge{})(t, b)
	for seq, want := range map[uint64]api.RemovalCause{3: api.RemovedByPurge, 4: api.RemovedByUnknown, 6: api.RemovedByPurge} {
		if got := b.stream.RemovalOf(seq); got.RemovedBy != want {
			t.Errorf("the removal of %d is %+v, want %s", seq, got, want)
		}
	}
	b.stream.handleCommitFailure(store.ErrFull)
	if got := b.stream.RemovalOf(3); got.RemovedBy != api.RemovedByUnknown {
		t.Errorf("after a failed commit, the removal is %+v", got)
	}
}

// Evictions allocate nothing, however many consumers lose the messages, and the record names a bounded number of them.
// [I-33]
func TestEvictionAllocs(t *testing.T) {
	for _, numConsumers := range []int{0, 1, 200} {
		synctest.Test(t, func(t *testing.T) { // time stands still, so the history of drops soon takes no more records
			b := newRemovalBench(t, api.StreamConfig{})
			s := b.stream
			for i := range numConsumers {
				b.addPushConsumer(t, api.ConsumerConfig{Durable: fmt.Sprint("C", i)}, 1)
			}
			seq := uint64(0)
			subj := []byte("s.0")
			header := []byte("NATS/1.0\r\nNats-Msg-Id: 1\r\n\r\n")
			evict := func() {
				s.remover.list.SetCause(store.CauseMaxMsgs)
				for range 1000 {
					seq++
					s.remover.list.AddWithHeader(seq, subj, header)
				}
				s.remover.notifyRemovedAfter(1000)
			}
			for range 10 {
				evict()
			}
			if n := testing.AllocsPerRun(5, evict); n != 0 {
				t.Errorf("with %d consumers, 1,000 evictions allocate %v times", numConsumers, n)
			}
			got := s.RemovalOf(seq)
			if len(got.Unhandled) != min(numConsumers, maxUnhandledPerSet) || got.UnhandledIncomplete != (numConsumers > maxUnhandledPerSet) {
				t.Errorf("with %d consumers, the removal is %+v", numConsumers, got)
			}
			if n := len(s.remover.history.logs[store.CauseMaxMsgs].ranges); n != 1 {
				t.Errorf("with %d consumers, there are %d ranges", numConsumers, n)
			}
			b.expectDropped(t, drops.StreamLimits, int64(seq)*int64(min(numConsumers, 1)))
		})
	}
}

// A purge does not pass each of its messages to each of many consumers.
func TestPurgeListsFewerMessagesForManyConsumers(t *testing.T) {
	onBothStores(t, api.StreamConfig{}, func(t *testing.T, b *bench) {
		b.fill(1000, "", alternate)
		for i := range 200 {
			b.addPushConsumer(t, api.ConsumerConfig{Durable: fmt.Sprint("C", i)}, 1)
		}
		b.callAndFinish(func() {
			_, err := b.stream.remover.storeForRemoval(store.CausePurge).Purge(store.Purge{})
			if n := b.stream.remover.list.Len(); err != nil || n > 0 {
				t.Errorf("%d removals are listed: %v", n, err)
			}
			b.stream.remover.notifyPurged("")
		})
		if got := b.stream.RemovalOf(500); got.RemovedBy != api.RemovedByPurge || len(got.Unhandled) == 0 {
			t.Errorf("the removal is %+v", got)
		}
	})
}

// A message that a failed commit has brought back is counted once. [I-33]
func TestFailedCommitCountsEvictionOnce(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{MaxMsgs: 2})
	b.fill(2, "", alternate)
	b.addPushConsumer(t, api.ConsumerConfig{Durable: "C"}, 1)
	b.setDiskFull(true)
	b.send("s.0", "", "refused")
	b.setDiskFull(false)
	b.send("s.0", "", "evicts the first")
	b.send("s.0", "", "evicts the second")
	if first := b.stream.Messages.State().FirstSeq; first != 3 {
		t.Fatalf("the first sequence is %d", first)
	}
	b.expectDropped(t, drops.StreamLimits, 3)
}

// The same holds for the limits that do not remove the oldest message. [I-33]
func TestFailedCommitCountsScatteredLossOnce(t *testing.T) {
	t.Run("max_msgs_per_subject", func(t *testing.T) {
		b := newRemovalBench(t, api.StreamConfig{MaxMsgsPerSubject: 1})
		b.fill(2, "", alternate)
		b.addPushConsumer(t, api.ConsumerConfig{Durable: "C"}, 1)
		b.setDiskFull(true)
		b.send("s.1", "", "refused")
		b.setDiskFull(false)
		b.send("s.1", "", "replaces the second")
		b.send("s.0", "", "replaces the first")
		b.expectDropped(t, drops.StreamLimits, 3)
	})
	t.Run("ttl", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := newRemovalBench(t, api.StreamConfig{})
			b.fill(2, "NATS/1.0\r\nNats-TTL: 1\r\n\r\n", alternate)
			b.addPushConsumer(t, api.ConsumerConfig{Durable: "C"}, 1)
			for _, isFull := range []bool{true, true, false} {
				b.setDiskFull(isFull)
				b.passTime(2 * time.Second)
			}
			if n := b.stream.Messages.State().Messages; n != 0 {
				t.Fatalf("%d messages are left", n)
			}
			b.expectDropped(t, drops.Expired, 2)
		})
	})
}
