package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An acknowledgement in one domain does not make up for a termination in another, although all names are equal. [I-23]
func TestSameStreamInTwoDomains(t *testing.T) {
	t.Parallel()
	for name, domain := range map[string]string{"named": "domain: edge", "unnamed": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub := startSystem(t, 1, `leafnodes { listen: "127.0.0.1:-1" }`)
			leaf := harness.StartEmbedded(t, fmt.Sprintf(`server_name: edge, jetstream { store_dir: %q, %s }
				authorization { user: app, password: app }
				leafnodes { remotes: [{ url: "nats://app:app@%s" }] }`, t.TempDir(), domain, hub.servers[0].LeafAddr()))
			edge := &system{servers: []harness.Server{leaf}}
			edge.js = edge.connect(t, "app")
			atHub := createConsumer(t, hub.createStream(t, jetstream.StreamConfig{Name: "Z"}), jetstream.ConsumerConfig{Durable: "c"})
			hub.publish(t, "Z.a", "z")
			check(t, next(t, atHub).DoubleAck(t.Context()))
			stream := must[jetstream.Stream](t)(edge.js.CreateStream(t.Context(), jetstream.StreamConfig{
				Name: "Z", Subjects: []string{"edge.a"}, SubjectTransform: &jetstream.SubjectTransformConfig{Source: "edge.a", Destination: "Z.a"},
			}))
			atEdge := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "c"})
			edge.publish(t, "edge.a", "z")
			harness.Request(t, edge.js.Conn(), next(t, atEdge).Reply(), "+TERM")
			harness.WaitUpTo(t, timeout, "the edge's record", func() bool { return len(findRecords(t, hub.js.Conn(), "z")) > 0 })

			text := hub.run(t, 1, "z").Stdout()
			expectText(t, text, "terminated", "in another JetStream domain")
			if strings.Contains(text, "no loss") {
				t.Error(text)
			}
			if a := hub.find(t, 0, "--stream", "Z", "--seq", "1"); len(a.Drops) != 0 {
				t.Errorf("the hub's message has the drops %+v", a.Drops)
			}
		})
	}
}

// Consumers with the same names in two domains get each other's acknowledgements. One for another message does not take
// a job from a work queue. [J-110]
func TestAcknowledgementInAnotherDomainLeavesTheJob(t *testing.T) {
	t.Parallel()
	hub := startSystem(t, 1, `leafnodes { listen: "127.0.0.1:-1" }`)
	leaf := harness.StartEmbedded(t, fmt.Sprintf(`server_name: edge, jetstream { store_dir: %q, domain: edge }
		authorization { user: app, password: app }
		leafnodes { remotes: [{ url: "nats://app:app@%s" }] }`, t.TempDir(), hub.servers[0].LeafAddr()))
	edge := &system{servers: []harness.Server{leaf}}
	edge.js = edge.connect(t, "app")
	atHub := createConsumer(t, hub.createStream(t, jetstream.StreamConfig{Name: "Z"}), jetstream.ConsumerConfig{Durable: "c"})
	queue := must[jetstream.Stream](t)(edge.js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "Z", Subjects: []string{"edge.a"}, Retention: jetstream.WorkQueuePolicy,
	}))
	atEdge := createConsumer(t, queue, jetstream.ConsumerConfig{Durable: "c"})
	edge.publish(t, "edge.a", "job")
	job := next(t, atEdge)
	// A request that crosses the link follows what has been sent over it before.
	cross := func() { harness.Request(t, hub.js.Conn(), "$JS.edge.API.CONSUMER.INFO.Z.c", "") }
	harness.WaitUpTo(t, timeout, "the link", func() bool {
		_, err := hub.js.Conn().Request("$JS.edge.API.INFO", nil, timeout)
		return err == nil
	})
	cross()

	hub.publish(t, "Z.a", "other")
	check(t, next(t, atHub).DoubleAck(t.Context()))
	cross()
	edge.find(t, 3, "job")
	check(t, job.DoubleAck(t.Context()))
	edge.find(t, 0, "job")
}
