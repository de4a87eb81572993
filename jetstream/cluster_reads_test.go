package jetstream

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A stream's creation time is later than that of its deleted predecessor, even if a server with a fast clock
// created that one. [JC-83]
func TestStreamIsCreatedAfterItsPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := startBench(t, vfs.NewMem(), nil).engine
		acc, ce, future := e.accountList()[0], new(clusterEngine), time.Now().Add(time.Hour)
		ce.assignments.Apply(meta.Key{Account: acc.name, Stream: "S"}, &meta.Record{Created: future, Deleted: time.Now()})
		e.cluster.Store(ce)
		defer e.cluster.Store(nil)
		s, err := acc.newStream(&api.StreamConfig{Name: "S", Storage: api.MemoryStorage})
		if err != nil || !s.Created.After(future) {
			t.Errorf("created %v, %v; its predecessor %v", s.Created, err, future)
		}
	})
}

// Direct gets that wait for an up-to-date replica count against maxHeldReads until they are finished. Only the first
// get in a queue tells the caller to start a goroutine.
func TestHeldReadsAreBounded(t *testing.T) {
	t.Parallel()
	var h delayedDirectGets
	var k directGetQueueKey
	push := func(wantOK, wantFirst bool) {
		t.Helper()
		if ok, first := h.push(k, new(stream.DirectGet)); ok != wantOK || first != wantFirst {
			t.Fatalf("with %d held: ok %v, first %v", h.count, ok, first)
		}
	}
	push(true, true)
	h.popAll(k, 0)
	for range maxHeldReads - 1 {
		push(true, false)
	}
	push(false, false)
	if rest := h.popAll(k, len(h.popAll(k, 1))); len(rest) != 0 || h.count != 0 || len(h.queues) != 0 {
		t.Fatalf("%d gets and %d queues are left", h.count, len(h.queues))
	}
	push(true, true)
}
