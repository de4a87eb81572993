package stream

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/failover"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// A recovered acknowledgement that is older than its consumer is ignored, unless the consumer's creation lies in the future and the
// acknowledgement fits its delivery. [JC-147] [J-171]
func TestRecoveredAckForConsumerFromTheFuture(t *testing.T) {
	for _, c := range []struct {
		createdIn               time.Duration
		consumerSeq, numPending int
	}{{-time.Hour, 1, 0}, {0, 1, 1}, {time.Hour, 1, 0}, {time.Hour, 7, 1}} {
		synctest.Test(t, func(t *testing.T) {
			b := newRemovalBench(t, api.StreamConfig{})
			b.fill(1, "", func(int) string { return "s.a" })
			s, now := b.stream, time.Now()
			cfg := api.ConsumerConfig{Durable: "C", AckPolicy: api.AckExplicit}
			if err := cfg.Prepare(&api.ConsumerEnv{Stream: s.Config()}, false); err != nil {
				t.Fatal(err)
			}
			var st store.ConsumerState
			st.Deliver(store.Delivery{ConsumerSeq: 1, StreamSeq: 1, Time: now.UnixNano(), Count: 1}, false)
			if err := s.RestoreConsumer(&layout.ConsumerMeta{Name: "C", Created: now.Add(c.createdIn), Config: &cfg}, st); err != nil {
				t.Fatal(err)
			}
			subject := fmt.Appendf(nil, "$JS.ACK.S.C.1.1.%d.%d.0", c.consumerSeq, now.UnixNano())
			s.RecoverAcks([]failover.Ack{{Subject: subject, SentAt: now.Add(-time.Second).UnixNano()}})
			if got := s.consumers["C"].State().NumPending(); got != c.numPending {
				t.Errorf("%+v: %d messages are pending", c, got)
			}
		})
	}
}
