package stream

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// countingStore counts the calls of NumPending.
type countingStore struct {
	store.TimedStream
	numCalls int
}

func (s *countingStore) NumPending(f *store.Filter, from uint64) uint64 {
	s.numCalls++
	return s.TimedStream.NumPending(f, from)
}

// After a large purge, the consumers that were past it do not count their messages again, and the others count once if
// their filters match nearly the same subjects. The counts are exact. [I-11] [J-36]
func TestRecountsAfterLargePurge(t *testing.T) {
	const numMessages, purgeSeq = 3 * store.MaxListedRemovals, 2 * store.MaxListedRemovals
	const numUnlike = 3 // the other sets are like one of the first three
	filterSets := [][]string{{"s.0.>"}, {"s.*.1"}, {"s.1.*", "s.2.3"}, {"s.0.>", "s.*.5"}, {"s.own.>", "s.0.>"}, {"s.1.*"}, {"s.1.*", "s.2.4", "s.0.4"}}
	for _, storage := range []api.Storage{api.MemoryStorage, api.FileStorage} {
		cfg := &api.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Storage: storage}
		if err := cfg.Prepare(&api.StreamEnv{Account: api.Unlimited, MaxPayload: 1 << 20}, false); err != nil {
			t.Fatal(err)
		}
		b := newBench(t, cfg)
		defer b.stop()
		s, counter := b.stream, &countingStore{TimedStream: b.stream.Messages}
		s.consumerEnv.Messages = counter
		call := func(f func() error) {
			b.turn(action{do: func(b *bench) {
				b.call(func() {
					if err := f(); err != nil {
						t.Error(err)
					}
				})
			}})
		}
		publish := func(n int) {
			b.turn(action{do: func(b *bench) {
				for i := range n {
					b.publish(fmt.Sprintf("s.%d.%d", i%3, i%500), "", "", "")
				}
			}})
		}
		setConsumer := func(name string, start uint64, filters []string) {
			call(func() (err error) {
				next := &api.ConsumerConfig{
					Durable: name, AckPolicy: api.AckExplicit, FilterSubjects: filters, DeliverPolicy: api.DeliverByStartSequence, OptStartSeq: start,
				}
				if err := next.Prepare(&api.ConsumerEnv{Stream: cfg}, false); err != nil {
					return err
				}
				if c := s.Consumer(name); c == nil {
					_, err = s.AddConsumer(name, next)
				} else if err := s.UpdateConsumer(c, next); err != nil {
					return err
				}
				return err
			})
		}
		check := func(name string) {
			call(func() error {
				c, want := s.Consumer(name), uint64(0)
				var m store.Record
				for seq := max(c.NextSeq(), s.Messages.State().FirstSeq); seq <= s.lastSeq; seq++ {
					if s.Messages.Load(seq, &m) == nil && c.MatchesSubject(m.Subject) {
						want++
					}
				}
				if got := c.Info().NumPending; got != want {
					return fmt.Errorf("%v: %s has %d pending messages, want %d", storage, name, got, want)
				}
				return nil
			})
		}
		purge := func(p store.Purge) { call(func() error { _, err := s.Purge(p); return err }) }

		for s.lastSeq < numMessages {
			publish(512)
		}
		var names []string
		for i, filters := range filterSets {
			for _, start := range []uint64{1, 100, purgeSeq - 1, purgeSeq, purgeSeq + 1, numMessages - 100, numMessages + 10} {
				names = append(names, fmt.Sprintf("c%d_%d", i, start))
				setConsumer(names[len(names)-1], start, filters)
				check(names[len(names)-1])
			}
		}
		purge(store.Purge{Seq: purgeSeq})
		counter.numCalls = 0
		for _, name := range names {
			check(name)
			publish(10)
		}
		if counter.numCalls > numUnlike {
			t.Errorf("%v: %d consumers with %d sets of filters counted %d times", storage, len(names), len(filterSets), counter.numCalls)
		}

		// A count is of no use to others once its consumer is deleted or has other filters, or if it has another
		// position.
		for range 40 {
			publish(512)
		}
		purge(store.Purge{Filter: "s.*.*", Seq: numMessages + purgeSeq})
		check("c0_1")
		check("c1_1")
		call(func() error { return s.DeleteConsumer(s.Consumer("c0_1")) })
		setConsumer("c1_1", 1, filterSets[0])
		check("c1_1")
		publish(100)
		for _, name := range names[1:] {
			check(name)
		}
		late := s.lastSeq + 5000
		setConsumer("late", late, []string{"s.*.*"})
		setConsumer("early", 1, []string{"s.*.*"})
		for range 60 {
			publish(512)
		}
		purge(store.Purge{Filter: "s.0.*"})
		check("early")
		check("late")
	}
}
