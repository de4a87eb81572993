package memory

import (
	"container/heap"
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
)

// retainedOverheadBytes is roughly the size of a retainedMessage, with its share of the heap's spare capacity.
const retainedOverheadBytes = 96

// view implements store.View. The store hands it the messages that it removes ahead of the reader.
type view struct {
	// Immutable after construction.
	s        *Store
	lastSeq  uint64
	maxBytes uint64

	// Guarded by Store.mu. The view's reader may change them with a read lock, because no other reader uses them.
	source   *Store // s, or its former contents after removeAll
	nextSeq  uint64
	retained retainedHeap
	numBytes uint64 // of the retained messages, and of the former contents
	err      error

	// Owned by the reader.
	storedSeq uint64 // source has no message from nextSeq up to here
	record    store.Record
}

// OpenView implements store.Viewer.
func (s *Store) OpenView(maxRetainedBytes int) store.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := &view{s: s, source: s, nextSeq: s.firstLiveSeq, lastSeq: s.next - 1, maxBytes: uint64(maxRetainedBytes)}
	s.views = append(s.views, v)
	return v
}

// Next implements store.View.
func (v *view) Next() (*store.Record, error) {
	v.s.mu.RLock()
	defer v.s.mu.RUnlock()
	if v.s.closed {
		return nil, store.ErrClosed
	}
	if v.err != nil {
		return nil, v.err
	}
	v.storedSeq = v.source.firstLive(max(v.nextSeq, v.storedSeq, v.source.firstLiveSeq))
	switch {
	case len(v.retained) > 0 && v.retained[0].seq < v.storedSeq:
		m := v.retained[0]
		heap.Pop(&v.retained)
		v.numBytes -= m.size() + retainedOverheadBytes
		v.s.fillRecord(&m.message, m.seq, &v.record)
	case v.storedSeq <= v.lastSeq:
		v.s.fillRecord(v.source.messageAt(v.storedSeq), v.storedSeq, &v.record)
	default:
		return nil, store.ErrNotFound
	}
	v.nextSeq = v.record.Seq + 1
	return &v.record, nil
}

// Close implements store.View.
func (v *view) Close() {
	v.s.mu.Lock()
	defer v.s.mu.Unlock()
	v.s.views = slices.DeleteFunc(v.s.views, func(o *view) bool { return o == v })
	v.fail(store.ErrClosed)
}

// fail ends the view, and frees its memory.
func (v *view) fail(err error) {
	v.err = err
	v.source = nil
	v.retained = nil
}

// mayNeed reports whether the view has yet to read a sequence from the store.
func (v *view) mayNeed(seq uint64) bool {
	return v.source == v.s && seq >= v.nextSeq && seq <= v.lastSeq
}

// reserve accounts for retained memory, and reports whether it is within the limit. If not, the view has failed.
func (v *view) reserve(size uint64) bool {
	v.numBytes += size
	if v.numBytes > v.maxBytes {
		v.fail(store.ErrViewOutdated)
	}
	return v.err == nil
}

// retainForViews must be called before a message is removed.
func (s *Store) retainForViews(seq uint64, m *message) {
	for _, v := range s.views {
		if v.mayNeed(seq) && v.reserve(m.size()+retainedOverheadBytes) {
			heap.Push(&v.retained, retainedMessage{seq, *m})
		}
	}
}

// retainAllForViews must be called before the store lets go of all its blocks.
func (s *Store) retainAllForViews() {
	for _, v := range s.views {
		if v.mayNeed(max(v.nextSeq, s.firstLiveSeq)) && v.reserve(s.totals.Bytes) {
			v.source = &Store{blocks: s.blocks, totals: s.totals, firstLiveSeq: s.firstLiveSeq, next: s.next}
		}
	}
}

// retainedMessage is a removed message that a view has yet to read.
type retainedMessage struct {
	seq uint64
	message
}

// retainedHeap implements heap.Interface, with the lowest sequence first.
type retainedHeap []retainedMessage

func (h *retainedHeap) Len() int           { return len(*h) }
func (h *retainedHeap) Less(i, j int) bool { return (*h)[i].seq < (*h)[j].seq }
func (h *retainedHeap) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *retainedHeap) Push(m any)         { *h = append(*h, m.(retainedMessage)) }

// Pop returns nil, because the caller has read the first element already.
func (h *retainedHeap) Pop() any {
	*h = slices.Delete(*h, len(*h)-1, len(*h))
	return nil
}
