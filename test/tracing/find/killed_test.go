package find_test

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// What a stream forgets in a kill does not improve a verdict. [I-22] [I-32]
func TestUnhandledMessagesAfterKill(t *testing.T) {
	t.Parallel()
	s := startSystemWith(t, harness.JetStreamOptions{Size: 1, Starter: harness.StartBinary, Config: accounts})
	interest := s.createStream(t, jetstream.StreamConfig{Name: "I", Retention: jetstream.InterestPolicy})
	createConsumer(t, interest, jetstream.ConsumerConfig{Durable: "c"})
	s.publish(t, "I.a", "left")
	check(t, interest.DeleteConsumer(t.Context(), "c"))
	awaitMessages(t, interest, 0)
	createConsumer(t, interest, jetstream.ConsumerConfig{Durable: "c"})
	s.createStream(t, jetstream.StreamConfig{Name: "Q", Retention: jetstream.WorkQueuePolicy, MaxMsgs: 1})
	s.publish(t, "Q.a", "job")
	s.publish(t, "Q.a", "next")
	expect := func() {
		t.Helper()
		s.run(t, notDone, "--stream", "I", "--seq", "1")
		expectText(t, s.run(t, 1, "job").Stdout(), "removed by max_msgs", "before any consumer took it")
	}
	expect()
	harness.Kill(t, s.servers[0])
	s.cluster.Start(0)
	harness.AwaitHealthy(t, s.servers...)
	expect()
}
