package jetstream_test

import (
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A leader that loses its majority during a consumer request says so, and does not blame its resources. [JC-23]
func TestConsumerRequestLosesItsLeader(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		st := s.create(jetstream.StreamConfig{Name: "S", Replicas: 2}, 1)
		must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C"}))
		pair := s.awaitPeers("S", 2)
		s.stop(indexOf(pair[1]))
		if a := s.request(s.conns[indexOf(pair[0])], "CONSUMER.DELETE.S.C", ""); a.code() != 10008 {
			t.Errorf("the response is %+v, want error 10008", a.Error)
		}
	})
}

// A backup ends with a temporary status if its stream is closed and still exists, and with a final one if the stream
// is deleted. [J-120]
func TestBackupIsInterrupted(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 2, 0)
		config := jetstream.StreamConfig{Name: "S"}
		s.create(config, 0)
		nc, js := s.client()
		noise := make([]byte, 16<<10) // does not compress, so the backup waits for its first chunk's acknowledgement
		rand.Read(noise)
		must[*jetstream.PubAck](t)(js.Publish(t.Context(), "S", noise))
		expectStatus := func(want string, interrupt func()) {
			t.Helper()
			sub := must[*nats.Subscription](t)(nc.SubscribeSync(nats.NewInbox()))
			s.expectCode(nc, "STREAM.SNAPSHOT.S", fmt.Sprintf(`{"deliver_subject":%q,"chunk_size":1024,"window_size":1024}`, sub.Subject), 0)
			must[*nats.Msg](t)(sub.NextMsg(timeout))
			interrupt()
			h := must[*nats.Msg](t)(sub.NextMsg(timeout)).Header
			if got := h.Get("Status") + " " + h.Get("Description"); got != want {
				t.Errorf("the backup ends with %q, want %q", got, want)
			}
		}
		expectStatus("409 Leadership Change", func() { s.scale(config, 2) })
		expectStatus("500 stream is gone", func() { check(t, js.DeleteStream(t.Context(), "S")) })
	})
}
