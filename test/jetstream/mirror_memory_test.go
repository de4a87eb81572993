//go:build linux && !race

package jetstream_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The memory that a mirror uses to catch up is returned to the operating system, long before the Go runtime would
// return it by itself.
func TestMirrorReturnsItsMemory(t *testing.T) {
	harness.MarkAsWorkload(t)
	srv := harness.StartBinary(t, "http: \"127.0.0.1:-1\"\n"+withStreams(t))
	ctx, js := open(t, srv)
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "LOG", Subjects: []string{"log"}}))
	idle := harness.MemoryUsage(t, srv)
	const total, batch = 400_000, 4000
	line := make([]byte, 200)
	for range total / batch {
		for range batch - 1 {
			check(t, js.Conn().Publish("log", line))
		}
		must[*jetstream.PubAck](t)(js.Publish(ctx, "log", line))
	}
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "MIRROR", Mirror: &jetstream.StreamSource{Name: "LOG"}}))
	harness.WaitUpTo(t, 3*timeout, "the mirror has caught up", func() bool { return countMessages(ctx, t, js, "MIRROR") == total })
	look := time.NewTicker(time.Second) // frequent requests would make the runtime collect by itself
	defer look.Stop()
	harness.WaitUpTo(t, timeout, "the memory is returned", func() bool {
		<-look.C
		return harness.MemoryUsage(t, srv) < idle+40<<20
	})
}
