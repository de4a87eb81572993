package jetstream_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The direct consumer of a mirror ends with its leader, and leaves no state in the origin's replicas.
func TestDirectConsumerLeavesNoState(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		origin := s.create(jetstream.StreamConfig{Name: "S", Replicas: 3}, 1)
		mirror := s.create(jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}}, 0)
		harness.WaitUntil(t, "the mirror has the message", func() bool {
			info, err := mirror.Info(t.Context())
			return err == nil && info.State.Msgs == 1
		})
		must[jetstream.Consumer](t)(origin.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C"}))
		must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), "S", nil))
		for i := range s.servers {
			s.await("all entries are applied", func() error {
				if n := s.readJsz(i).Messages; n != 2 && n != 4 { // one server has the mirror too
					return fmt.Errorf("N%d has %d messages", i+1, n)
				}
				return nil
			})
			if n := s.readJsz(i).Consumers; n != 1 {
				t.Errorf("N%d has %d consumers, want 1", i+1, n)
			}
		}
	})
}
