package stream

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// A stream with many consumers looks up those that a purge with a wildcard concerns. The lookup follows their changes.
func TestWildcardPurgeAdvancesOverlappingAmongManyConsumers(t *testing.T) {
	for _, retention := range []api.Retention{api.LimitsRetention, api.WorkQueueRetention} {
		cfg := &api.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Storage: api.MemoryStorage, Retention: retention}
		if err := cfg.Prepare(&api.StreamEnv{Account: api.Unlimited, MaxPayload: 1 << 20}, false); err != nil {
			t.Fatal(err)
		}
		b := newBench(t, cfg)
		defer b.stop()
		s := b.stream
		call := func(f func() error) {
			b.turn(action{do: func(b *bench) {
				b.call(func() {
					if err := f(); err != nil {
						t.Error(err)
					}
				})
			}})
		}
		setFilter := func(name, filter string) {
			call(func() error {
				next := &api.ConsumerConfig{Durable: name, AckPolicy: api.AckExplicit, FilterSubject: filter}
				if err := next.Prepare(&api.ConsumerEnv{Stream: cfg}, false); err != nil {
					return err
				}
				if s.Consumer(name) == nil {
					_, err := s.AddConsumer(name, next)
					return err
				}
				if err := s.UpdateConsumer(s.Consumer(name), next); err != nil {
					return err
				}
				return nil
			})
		}
		expectAdvanced := func(want map[string]bool) {
			t.Helper()
			b.turn(action{do: func(b *bench) { b.publish("s.purged.x", "", "", "") }})
			call(func() error { _, err := s.Purge(store.Purge{Filter: "s.purged.*"}); return err })
			for name, c := range s.consumers {
				if got := c.State().Delivered.Stream == s.lastSeq; got != want[name] {
					t.Errorf("%v: consumer %s has advanced: %v", retention, name, got)
				}
			}
		}
		for i := 0; !s.hasManyConsumers(); i++ {
			setFilter(fmt.Sprint("idle", i), fmt.Sprint("s.idle.", i))
		}
		setFilter("deleted", "s.purged.a")
		setFilter("changed", "s.purged.b")
		setFilter("wild", "s.*.c")
		expectAdvanced(map[string]bool{"deleted": true, "changed": true, "wild": true})

		call(func() error { return s.DeleteConsumer(s.Consumer("deleted")) })
		setFilter("changed", "s.other.b")
		setFilter("idle0", "s.purged.d")
		setFilter("new", "s.purged.e")
		expectAdvanced(map[string]bool{"wild": true, "idle0": true, "new": true})
	}
}
