package jetstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A stream's creation time is later than that of its deleted predecessor, even if a server with a fast clock
// created that one. [JC-83]
func TestStreamIsCreatedAfterItsPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startMetaLeader(t, vfs.NewMem())
		acc, future := b.engine.account("APP"), time.Now().Add(time.Hour)
		b.engine.cluster.Load().assignments.Apply(meta.Key{Account: acc.name, Stream: "S"}, &meta.Record{ID: "old", Created: future, Deleted: time.Now()})
		must(t, b.createStream(streamConfig{"name": "S"}))
		if s := acc.stream("S"); !s.Created.After(future) {
			t.Errorf("created %v; its predecessor %v", s.Created, future)
		}
	})
}

// [JC-125]
func TestGetThatIsForwardedToAClosedReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startMetaLeader(t, vfs.NewMem())
		must(t, b.createStream(streamConfig{"name": "S", "allow_direct": true}))
		acc := b.engine.account("APP")
		at := acc.stream("S").Position()
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		headers := make(chan string, 2)
		_, err := acc.core.AddHandler("reply", "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			headers <- string(m.Header())
			return true
		})
		must(t, err)
		b.engine.cluster.Load().serveForwardedDirectGet(b.engine.broker.NewPublisher(core.KindJetStream), &forwardedDirectGet{
			meta.Key{Account: acc.name, Stream: "S"}, stream.DirectRequest{Reply: []byte("reply"), Body: []byte(`{"seq":1}`), MinPosition: at},
		})
		time.Sleep(heldReadTimeout - time.Second)
		if len(headers) != 0 {
			t.Fatalf("got %q while another replica may still be found", <-headers)
		}
		time.Sleep(2 * time.Second)
		if len(headers) != 1 || !strings.Contains(<-headers, "503 No Current Replica") {
			t.Error("the get is not refused")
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
