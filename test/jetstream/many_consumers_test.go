package jetstream_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A stream with many consumers finds those of a message through an index. Counts and retention must not differ. [J-27]
func TestInterestStreamWithManyConsumers(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		ctx, js := open(t, harness.StartEmbedded(t, withStreams(t)))
		stream := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{
			Name: "S", Subjects: []string{"s.>"}, Retention: jetstream.InterestPolicy, Storage: jetstream.MemoryStorage,
		}))
		create := func(name string, filters ...string) jetstream.Consumer {
			return must[jetstream.Consumer](t)(stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: name, FilterSubjects: filters}))
		}
		for i := range 200 {
			create(fmt.Sprint("idle", i), fmt.Sprint("s.idle.", i))
		}
		steps := []struct {
			consumer      jetstream.Consumer
			pending, left uint64
		}{{create("all"), 3, 2}, {create("one", "s.a.1"), 1, 2}, {create("two", "s.a.*", "s.b"), 2, 0}}
		for _, subject := range []string{"s.a.1", "s.b", "s.c"} {
			must[*jetstream.PubAck](t)(js.Publish(ctx, subject, nil))
		}
		for _, step := range steps {
			info := must[*jetstream.ConsumerInfo](t)(step.consumer.Info(ctx))
			for range info.NumPending {
				check(t, must[jetstream.Msg](t)(step.consumer.Next()).DoubleAck(ctx))
			}
			if left := must[*jetstream.StreamInfo](t)(stream.Info(ctx)).State.Msgs; info.NumPending != step.pending || left != step.left {
				t.Errorf("consumer %s had %d pending and left %d, want %d and %d", info.Name, info.NumPending, left, step.pending, step.left)
			}
		}
	})
}
