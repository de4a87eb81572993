package server_test

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A spoke keeps a lame duck from leaving before the grace period ends, like a
// client. [leafnode.md 11]
func TestLameDuckWaitsForSpokes(t *testing.T) {
	const config = "lame_duck_grace_period: 1s\nlame_duck_duration: 30s\n"
	hub := harness.StartEmbedded(t, config+"leafnodes { listen: \"127.0.0.1:-1\" }")
	harness.StartEmbedded(t, "server_name: S\nleafnodes { remotes: [ { url: \"nats://"+hub.LeafAddr()+"\" } ] }")
	harness.WaitUntil(t, "the spoke is there", func() bool { return leafs(t, hub) == 1 })
	hub.LameDuck(t)
	harness.Receive(t, "the server is gone", hub.Done())
	if !strings.Contains(hub.Log(), "Closing existing clients") {
		t.Error("it did not wait")
	}
}
