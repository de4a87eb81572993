package stream

import "testing"

// A burst is over, and only a heartbeat comes now and then, as it does to a stream that
// copies another one: the memory of the burst is given back. [J-74]
func TestInboxGivesMemoryBack(t *testing.T) {
	b := newInbox(1<<20, 1<<30)
	text := make([]byte, 100<<10)
	for range 300 {
		b.push(item{payload: text})
	}
	w := b.takeAll(work{})
	for range 3 {
		b.push(item{header: text[:100]})
		w = b.takeAll(w)
		w, _ = b.shrink(w)
	}
	kept := 0
	for _, list := range [][][]byte{b.free, b.chunks[:cap(b.chunks)], w.chunks[:cap(w.chunks)]} {
		for _, block := range list {
			kept += cap(block)
		}
	}
	if items := cap(b.items) + cap(w.items); kept > 2*chunkBytes || items > 2*fewItems {
		t.Errorf("%d bytes and room for %d items are kept", kept, items)
	}
}
