package jetstream_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The last release neither gives nor forwards serial numbers. A transfer beside it still stores each publish once, and
// its clients do not see the requests for those numbers. [JC-40] [JC-115]
func TestStepDownsBesideLastRelease(t *testing.T) {
	t.Parallel()
	s := startLastReleaseCluster(t)
	retry(t, "S is created", func(ctx context.Context) error {
		return errOf(s.clients[0].CreateStream(ctx, jetstream.StreamConfig{Name: "S", Replicas: 3}))
	})
	for i := range 2 {
		s.leaderOf("S", 3)
		s.stop(i)
		s.start(i)
		s.awaitAllHealthy()
	}
	s.isBusy = true
	stray := harness.Subscribe(t, s.conns[2], "envelope")
	var numAcked atomic.Uint64
	var isDone atomic.Bool
	var publishers sync.WaitGroup
	for _, js := range s.clients {
		publishers.Go(func() {
			for !isDone.Load() {
				if _, err := js.Publish(t.Context(), "S", []byte("1")); err != nil {
					t.Error(err)
					return
				}
				numAcked.Add(1)
			}
		})
	}
	for _, to := range []int{0, 1, 2, 0, 2, 1} {
		s.moveLeaderTo("S", to)
	}
	isDone.Store(true)
	publishers.Wait()
	s.expectMessages("S", numAcked.Load())
	harness.ExpectNothing(t, s.conns[2], stray)
}

// The last release has kept only the configuration of a durable consumer with mem_storage, and only on an interest
// stream. That is enough. [J-73]
func TestUpgradeKeepsDurableMemoryConsumer(t *testing.T) {
	t.Parallel()
	config := fmt.Sprintf("jetstream {store_dir: %q}", t.TempDir())
	srv := harness.StartLastRelease(t, config)
	nc := harness.Connect(t, srv)
	harness.Request(t, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S","retention":"interest"}`)
	harness.Request(t, nc, "$JS.API.CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit","mem_storage":true}}`)
	for _, order := range []string{"first", "second"} {
		harness.Request(t, nc, "S", order)
		srv.Stop(t)
		srv = harness.Start(t, config)
		nc = harness.Connect(t, srv)
		m := harness.Request(t, nc, "$JS.API.CONSUMER.MSG.NEXT.S.C", "")
		if string(m.Data) != order {
			t.Fatalf("got %q with %v, want %q", m.Data, m.Header, order)
		}
		harness.Request(t, nc, m.Reply, "+ACK")
	}
}
