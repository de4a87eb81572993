package server_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Outbound queues share large payloads. Each transport takes them in pieces of its own, and must deliver them intact.
func TestLargeMessagesOverEachTransport(t *testing.T) {
	hub := harness.StartEmbedded(t, `
		leafnodes { listen: "127.0.0.1:-1", compression: accept }
		websocket { listen: "127.0.0.1:-1", no_tls: true, compression: true }`)
	publisher := harness.Connect(t, hub)
	receivers := map[string]*nats.Conn{
		"socket":    harness.Connect(t, hub),
		"websocket": harness.ConnectTo(t, hub.WebSocketURL()),
		"deflate":   harness.ConnectTo(t, hub.WebSocketURL(), nats.Compression(true)),
	}
	for _, mode := range []string{"off", "s2_auto", "s2_fast"} {
		leaf := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s", compression: %q}] }`, hub.LeafAddr(), mode))
		receivers["leafnode "+mode] = harness.Connect(t, leaf)
	}
	subs := make(map[string]*nats.Subscription)
	for name, nc := range receivers {
		subs[name] = harness.Subscribe(t, nc, "large")
		harness.AwaitDelivery(t, publisher, nc, "ready")
	}
	r := rand.New(rand.NewPCG(1, 2))
	text := make([]byte, 1_000_000)
	for i := range text {
		text[i] = 'a' + byte(r.IntN(8))
	}
	var sent []*nats.Msg
	for i := range 120 {
		size := []int{10, 4095, 5000, 5000, 5000, 5000, 17_000, 17_000, 70_000, 200_000}[r.IntN(10)]
		if i%50 == 0 {
			size = 900_000
		}
		m := &nats.Msg{Subject: "large", Data: text[i : i+size]}
		if i > 80 {
			m.Header = nats.Header{"Text": {string(text[:1+i%2*6000])}}
		}
		if err := publisher.PublishMsg(m); err != nil {
			t.Fatal(err)
		}
		sent = append(sent, m)
	}
	for name, sub := range subs {
		for i, want := range sent {
			if got := harness.Next(t, sub); !bytes.Equal(got.Data, want.Data) || got.Header.Get("Text") != want.Header.Get("Text") {
				t.Fatalf("%s: message %d has changed", name, i)
			}
		}
	}
}
