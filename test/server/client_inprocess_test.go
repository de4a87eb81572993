package server_test

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A program that embeds the server can connect to it without a socket, and can exchange messages with clients that use
// sockets.
func TestInProcessConnection(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, "")
	inside, _ := harness.InProcessOption(srv)
	nc, outside := harness.Connect(t, srv, inside), harness.Connect(t, srv)
	sub := harness.Subscribe(t, nc, "a")
	harness.Publish(t, outside, "a", "in")
	harness.Expect(t, sub, "a", "in")
	harness.Respond(t, nc, "ask", func(m *nats.Msg) []byte { return m.Data })
	if got := harness.Request(t, outside, "ask", "hi"); string(got.Data) != "hi" {
		t.Errorf("response %q", got.Data)
	}
}
