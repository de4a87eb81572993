package stream

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// The memory of a burst is released even if heartbeats keep arriving, as they do for a mirror or
// source. [J-74]
func TestInboxGivesMemoryBack(t *testing.T) {
	b := newInbox(1<<20, 1<<30)
	text := make([]byte, 100<<10)
	for range 300 {
		b.push(inboxItem{payload: text})
	}
	w := b.takeAll(turnInput{})
	for range 3 {
		b.push(inboxItem{header: text[:100]})
		w = b.takeAll(w)
		w, _ = b.shrink(w)
	}
	kept := 0
	for _, list := range [][][]byte{b.freeChunks, b.chunks[:cap(b.chunks)], w.chunks[:cap(w.chunks)]} {
		for _, block := range list {
			kept += cap(block)
		}
	}
	if items := cap(b.items) + cap(w.items); kept > 2*chunkBytes || items > 2*maxInlineItems {
		t.Errorf("%d bytes and capacity for %d items are kept", kept, items)
	}
}

// The inbox reuses the chunks of a backlog that is taken in parts, but none that an item still points to.
func TestPartialTakesKeepItemsIntact(t *testing.T) {
	seed := testutil.Seed(t)
	rng, b := rand.New(rand.NewPCG(seed, 0)), newInbox(1<<20, 1<<30)
	var input turnInput
	var pushed, taken byte
	for range 1000 {
		if rng.IntN(10) == 0 {
			(&StateMachine{stream: &Stream{inbox: b}}).Requeue([]catchup.HeldMessage{{Payload: make([]byte, chunkBytes)}})
		}
		input = b.take(input, rng.IntN(2*chunkBytes))
		for range rng.IntN(8) {
			pushed++
			b.push(inboxItem{payload: bytes.Repeat([]byte{pushed}, rng.IntN(2<<rng.IntN(19)))})
		}
		for _, it := range input.items {
			if it.requeued {
				continue
			}
			taken++
			if bytes.Count(it.payload, []byte{taken}) != len(it.payload) {
				t.Fatalf("an item of %d bytes was overwritten", len(it.payload))
			}
		}
	}
}
