package jetstream_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Consumers wait for a client that has a backlog, instead of getting it closed as a slow consumer. Meanwhile they serve
// other clients. [P-24]
func TestConsumersWaitForBackloggedClient(t *testing.T) {
	t.Parallel()
	const numConsumers, numMsgs, msgBytes = 10, 20, 500_000
	for _, kind := range []string{"pull", "push"} {
		t.Run(kind, func(t *testing.T) {
			srv := harness.StartEmbedded(t, fmt.Sprintf("max_pending: 16MB, write_deadline: 10m, jetstream { store_dir: %q }", t.TempDir()))
			js := must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, srv)))
			must[jetstream.Stream](t)(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Storage: jetstream.MemoryStorage}))
			for range numMsgs {
				must[*jetstream.PubAck](t)(js.Publish(t.Context(), "S", []byte(strings.Repeat("x", msgBytes))))
			}
			slow := harness.OpenWire(t, srv)
			slow.Send(t, "CONNECT {\"verbose\":false,\"headers\":true}\r\nSUB to 1\r\nPING\r\n")
			slow.ExpectLines(t, "PONG")
			for i := range numConsumers {
				cfg := jetstream.ConsumerConfig{Durable: fmt.Sprint("c", i), AckPolicy: jetstream.AckNonePolicy}
				if kind == "push" {
					cfg.DeliverSubject = "to"
					must[jetstream.PushConsumer](t)(js.CreatePushConsumer(t.Context(), "S", cfg))
					continue
				}
				c := must[jetstream.Consumer](t)(js.CreateConsumer(t.Context(), "S", cfg))
				slow.Send(t, fmt.Sprintf("PUB $JS.API.CONSUMER.MSG.NEXT.S.c%d to 3\r\n500\r\n", i))
				harness.WaitUpTo(t, timeout, "the pull request waits", func() bool {
					return must[*jetstream.ConsumerInfo](t)(c.Info(t.Context())).NumWaiting == 1
				})
			}
			want := numConsumers * numMsgs
			if kind == "pull" {
				last := must[jetstream.Consumer](t)(js.Consumer(t.Context(), "S", fmt.Sprint("c", numConsumers-1)))
				must[jetstream.Msg](t)(last.Next(jetstream.FetchMaxWait(timeout)))
				want--
			}
			for got := 0; got < want; {
				line, ok := slow.ReadLine(t)
				if !ok {
					t.Fatalf("the connection is closed after %d of %d messages", got, want)
				}
				if strings.HasPrefix(line, "MSG ") {
					slow.ReadBytes(t, msgBytes+len("\r\n"))
					got++
				}
			}
		})
	}
}
