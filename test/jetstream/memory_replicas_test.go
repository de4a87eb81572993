package jetstream_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

const numSmallBuckets, smallValueBytes = 10, 20_000

// startSmallBuckets starts a cluster with replicated buckets in memory. putAll overwrites the only key of each.
func startSmallBuckets(t *testing.T) (putAll func()) {
	s := startCluster(t, 3, 0)
	for i := range numSmallBuckets {
		s.create(jetstream.StreamConfig{Name: fmt.Sprint("B", i), Replicas: 3, Storage: jetstream.MemoryStorage, MaxMsgsPerSubject: 1}, 0)
	}
	value := make([]byte, smallValueBytes)
	return func() {
		for i := range numSmallBuckets {
			must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), fmt.Sprint("B", i), value))
		}
	}
}

// A replica that has come to rest keeps no overwritten values, in its store or in its log. [J-75]
func TestIdleMemoryReplicasCostWhatTheyHold(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		putAll := startSmallBuckets(t)
		before := testutil.LiveHeapBytes()
		for range 20 {
			putAll()
		}
		<-time.After(5 * time.Second)
		if got := (testutil.LiveHeapBytes() - before) / (3 * numSmallBuckets); got > 3*smallValueBytes {
			t.Errorf("a replica that holds %d bytes takes %d", smallValueBytes, got)
		}
	})
}

// Overwritten values make way for new ones, however fast those arrive.
func TestBusyMemoryReplicasFitIntoLittleMemory(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		putAll := startSmallBuckets(t)
		memlimit.GuardHeap(int64(testutil.LiveHeapBytes()+16<<20) * 3 / 2) // a third is kept free
		defer memlimit.GuardHeap(memlimit.None)
		for range 45 {
			putAll()
		}
	})
}
