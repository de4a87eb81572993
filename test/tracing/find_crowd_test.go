package tracing_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

// Among many consumers, the stream does not remember which have lost a message. The record of the loss has its subject,
// and so tells them apart. [I-21] [I-33]
func TestLossAmongManyConsumers(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "max_payload: 8192") // so the consumers take several responses
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	s.publish(t, "S.a", "first")
	s.publish(t, "S.b", "second")
	for range 2000 {
		must[jetstream.PubAckFuture](t)(s.js.PublishAsync("S.a", nil))
	}
	awaitMessages(t, stream, 2002)
	createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "other", FilterSubject: "S.b"})
	for i := range 150 {
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: fmt.Sprint("c", i), FilterSubject: "S.a", MemoryStorage: true})
	}
	config := stream.CachedInfo().Config
	config.MaxMsgs = 10
	must[jetstream.Stream](t)(s.js.UpdateStream(t.Context(), config))
	awaitMessages(t, stream, 10)
	m := s.find(t, 1, "--stream", "S", "--seq", "1").expect(t, "S:1")
	if len(m.Consumers) != 151 {
		t.Fatalf("%d consumers are listed", len(m.Consumers))
	}
	for _, c := range m.Consumers {
		if isOther := c.Name == "other"; c.Uncertain || c.Missed == isOther || (c.State == "filtered") != isOther {
			t.Fatalf("the state is %+v", c)
		}
	}

	// The present filters tell nothing about the time of the removal.
	for name, filter := range map[string]string{"other": "S.a", "c0": "S.b"} {
		next := must[jetstream.Consumer](t)(stream.Consumer(t.Context(), name)).CachedInfo().Config
		next.FilterSubject = filter
		must[jetstream.Consumer](t)(stream.UpdateConsumer(t.Context(), next))
	}
	for _, c := range s.find(t, 1, "--stream", "S", "--seq", "1").expect(t, "S:1").Consumers {
		if isChanged := c.Name == "other" || c.Name == "c0"; c.Uncertain != isChanged || !c.Missed {
			t.Fatalf("after a change of filters, the state is %+v", c)
		}
	}
}
