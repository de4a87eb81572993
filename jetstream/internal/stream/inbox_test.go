package stream

import "testing"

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
