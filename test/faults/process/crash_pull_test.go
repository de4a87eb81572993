package process_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A pull with idle heartbeats is waiting when its leader is killed. It goes on at the next leader.
// [JC-48] [JC-52]
func TestPullOutlivesAKilledLeader(t *testing.T) {
	t.Parallel()
	x := startTrio(t, "2m")
	s := x.createStream(jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: 3})
	x.awaitCurrent()
	c, err := s.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy})
	if err != nil {
		t.Fatal(err)
	}
	leader := int(c.CachedInfo().Cluster.Leader[1] - '1')
	nc := x.pinnedClients[(leader+1)%3].Conn()
	harness.WaitUntil(t, "the client's server knows the consumer", func() bool {
		_, err := nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.C", []byte(`{"no_wait":true}`), time.Second)
		return err == nil
	})
	waits := harness.Subscribe(t, nc, "waits")
	if err := nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", "waits", []byte(`{"expires":600000000000,"idle_heartbeat":500000000}`)); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		harness.Next(t, waits)
	}
	harness.Kill(t, x.Servers[leader])
	harness.WaitUntil(t, "the next leader stores a message", func() bool {
		ack, err := nc.Request("s.a", []byte("next"), time.Second)
		return err == nil && !bytes.Contains(ack.Data, []byte("error"))
	})
	m := harness.Next(t, waits)
	for m.Header.Get("Status") == "100" {
		m = harness.Next(t, waits)
	}
	if string(m.Data) != "next" {
		t.Errorf("the pull gets the response %v", m.Header)
	}
}
