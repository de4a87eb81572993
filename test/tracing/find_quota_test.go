package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The usage in a refusal includes the replicas whose servers have yet to report it. [I-1] [JC-60]
func TestRefusalInClusterNamesUsage(t *testing.T) {
	t.Parallel()
	s := startSystemWith(t, harness.JetStreamOptions{Config: strings.Replace(findAccounts, "jetstream: enabled", "jetstream { max_store: 30000 }", 1)})
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	must[*jetstream.PubAck](t)(s.js.Publish(t.Context(), "S.a", make([]byte, 9000)))
	s.publishRefused(t, "S.a", "m", 1000)
	used := 3 * must[*jetstream.StreamInfo](t)(stream.Info(t.Context())).State.Bytes
	s.expectCause(t, 1, "m", fmt.Sprintf("max_store is 30000 bytes, of which %d are used; the message takes 10", used), " on each of 3 replicas")
}
