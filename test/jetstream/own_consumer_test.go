package jetstream_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/test/harness"
)

// A flow_control consumer that a user creates without "sourcing" is the queue's worker: a job is removed when the
// source has stored it, and no second worker is allowed. [J-106]
func TestOwnSourceConsumerOnWorkQueue(t *testing.T) {
	everywhere(t, func(t *testing.T, srv harness.Server) {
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
	})
}
