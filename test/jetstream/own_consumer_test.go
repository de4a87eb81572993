package jetstream_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A flow_control consumer that a user creates without "sourcing" is the queue's worker: a job is removed when the
// source has stored it, and no second worker is allowed. [J-106]
func TestOwnSourceConsumerOnWorkQueue(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "Q", Subjects: []string{"q.*"}, Retention: jetstream.WorkQueuePolicy}))
	response := harness.Request(t, js.Conn(), "$JS.API.CONSUMER.DURABLE.CREATE.Q.copy", `{"stream_name":"Q","config":{"durable_name":"copy",
		"ack_policy":"flow_control","deliver_subject":"to.copy","flow_control":true,"idle_heartbeat":1000000000,"max_deliver":-1}}`)
	if strings.Contains(string(response.Data), `"error"`) {
		t.Fatalf("%s", response.Data)
	}
	_, err := js.CreateConsumer(ctx, "Q", jetstream.ConsumerConfig{Durable: "worker", AckPolicy: jetstream.AckExplicitPolicy})
	if err == nil || !strings.Contains(err.Error(), "10099") {
		t.Errorf("a second worker: %v, want error 10099", err)
	}
	const jobs = 20
	for n := range jobs {
		must[*jetstream.PubAck](t)(js.Publish(ctx, fmt.Sprintf("q.%d", n), fmt.Append(nil, n)))
	}
	sourced := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "C", Sources: []*jetstream.StreamSource{
		{Name: "Q", Consumer: &jetstream.StreamConsumerSource{Name: "copy", DeliverSubject: "to.copy"}},
	}}))
	awaitSourced(ctx, t, sourced, "q", jobs)
	harness.WaitUntil(t, "the queue is empty", func() bool { return countMessages(ctx, t, js, "Q") == 0 })
}

// A source does not take a consumer with rare heartbeats for lost. [J-106]
func TestSourceConsumerWithRareHeartbeats(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		nc, ctx := s.conns[0], t.Context()
		js := must[jetstream.JetStream](t)(jetstream.New(nc))
		must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "Q", Retention: jetstream.WorkQueuePolicy}))
		s.expectCode(nc, "CONSUMER.CREATE.Q.copy", `{"stream_name":"Q","config":{"durable_name":"copy",
			"ack_policy":"flow_control","deliver_subject":"to.copy","idle_heartbeat":60000000000}}`, 0)
		sourced := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "C", Sources: []*jetstream.StreamSource{
			{Name: "Q", Consumer: &jetstream.StreamConsumerSource{Name: "copy", DeliverSubject: "to.copy"}},
		}}))
		must[*jetstream.PubAck](t)(js.Publish(ctx, "Q", nil))
		harness.WaitUntil(t, "the copy", func() bool { return countMessages(ctx, t, js, "C") == 1 })
		resets := must[*nats.Subscription](t)(nc.SubscribeSync("$JS.API.CONSUMER.RESET.>"))
		time.Sleep(3*time.Minute + 30*time.Second)
		if n, _, _ := resets.Pending(); n > 0 {
			t.Errorf("the source has reset its consumer %d times", n)
		}
		if source := must[*jetstream.StreamInfo](t)(sourced.Info(ctx)).Sources[0]; source.Active < 10*time.Second {
			t.Errorf("the last contact was %v ago, want the last heartbeat", source.Active)
		}
		if n := countMessages(ctx, t, js, "Q"); n != 0 {
			t.Errorf("%d jobs are not acknowledged", n)
		}
	})
}
