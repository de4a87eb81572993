package stream

// Hot path.

import (
	"math"
	"sync"

	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/trace"
)

// item is one entry of a stream's inbox. The slices point into the inbox's memory and are valid
// until the end of the turn that takes the item.
type item struct {
	kind     itemKind
	again    bool // a publish that was diverted before
	subject  []byte
	reply    []byte
	header   []byte
	payload  []byte
	consumer *consumer.Consumer
	message  consumer.MessageKind // for the consumer
	call     func()

	// For a message from an origin: the attempt that it belongs to, and whether it is the reply to the
	// consumer create request.
	source   *source.Source
	attempt  string
	response bool

	// Of a traced publish: its recorder, held for this stream, and the
	// stream's event in it.
	trace *trace.Recorder
	event *trace.JetStreamEvent
}

// size returns how many bytes the item takes in the inbox's blocks.
func (it *item) size() int { return len(it.subject) + len(it.reply) + len(it.header) + len(it.payload) }

// itemKind selects the handler of an item.
type itemKind uint8

const (
	itemPublish  itemKind = iota // a message for the stream
	itemConsumer                 // a message for a consumer
	itemSource                   // a message from the origin of a mirror or source
	itemCall                     // run call
)

// limitOf is each kind's limit as a multiple of the limit for publishes: acknowledgements must
// still fit when publishes no longer do, and calls are effectively unlimited.
var limitOf = [...]int{itemPublish: 1, itemConsumer: 4, itemSource: 4, itemCall: 1 << 20}

const (
	// chunkBytes is the size of the blocks that items are copied to.
	chunkBytes = 256 << 10
	// keptChunks bounds the blocks kept for the next turn.
	keptChunks = 16
	// fewItems is how many items are cheaper to process inline than to wake the goroutine for.
	fewItems = 8
)

// inbox is a stream's queue: many producers copy into it, the stream's goroutine
// takes everything at once. Messages are copied into shared blocks, which are
// used again after the turn: a publish allocates nothing.
type inbox struct {
	// Immutable after construction.
	ready              chan struct{}
	maxItems, maxBytes int // of publishes; see limitOf

	throttleOnce sync.Once // creates throttle, which most streams never need
	throttle     *Throttle // of the publishers on this server

	mu       sync.Mutex // guards the fields below
	items    []item
	chunks   [][]byte // in use by items; the last one is being filled
	free     [][]byte
	bytes    int
	received int64 // bytes ever enqueued
	most     int   // most blocks taken by one turn since the last shrink
	woken    bool  // the goroutine has been signalled for these items
	closed   bool
}

func newInbox(maxItems, maxBytes int) *inbox {
	return &inbox{ready: make(chan struct{}, 1), maxItems: maxItems, maxBytes: maxBytes}
}

// push copies an item into the inbox, wakes the stream's goroutine, and reports whether there was space.
func (b *inbox) push(it item) bool { return b.enqueue(it, false) }

// enqueue is like push. If later is set, the caller promises to call Stream.Work, and the goroutine
// is woken only when more than fewItems wait.
func (b *inbox) enqueue(it item, later bool) bool {
	n := it.size()
	b.mu.Lock()
	if b.closed || len(b.items)/limitOf[it.kind] >= b.maxItems || (b.bytes+n)/limitOf[it.kind] > b.maxBytes {
		b.mu.Unlock()
		return false
	}
	if n > 0 {
		mem := b.allocLocked(n)
		it.subject, mem = copyInto(it.subject, mem)
		it.reply, mem = copyInto(it.reply, mem)
		it.header, mem = copyInto(it.header, mem)
		it.payload, _ = copyInto(it.payload, mem)
	}
	b.bytes += n
	b.received += int64(n)
	b.items = append(b.items, it)
	wake := !b.woken && (!later || len(b.items) > fewItems)
	b.woken = b.woken || wake
	b.mu.Unlock()
	if wake {
		b.signal()
	}
	return true
}

// backlog returns how far the stream is behind its publishers, and false once the inbox is closed.
func (b *inbox) backlog() (Backlog, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return Backlog{Received: b.received, Queued: int64(b.bytes), Limit: int64(b.maxBytes)}, !b.closed
}

// copyInto copies b to the front of mem and returns the copy and the rest.
func copyInto(b, mem []byte) (kept, rest []byte) {
	if len(b) == 0 {
		return nil, mem
	}
	n := copy(mem, b)
	return mem[:n:n], mem[n:]
}

// allocLocked returns n bytes of a block.
func (b *inbox) allocLocked(n int) []byte {
	last := len(b.chunks) - 1
	if last < 0 || cap(b.chunks[last])-len(b.chunks[last]) < n {
		var c []byte
		if k := len(b.free); k > 0 && n <= chunkBytes {
			c, b.free = b.free[k-1], b.free[:k-1]
		} else {
			c = make([]byte, 0, max(n, chunkBytes))
		}
		b.chunks = append(b.chunks, c)
		last = len(b.chunks) - 1
	}
	c := b.chunks[last]
	used := len(c)
	b.chunks[last] = c[:used+n]
	return c[used : used+n : used+n]
}

// signal wakes the stream's goroutine. Signals coalesce.
func (b *inbox) signal() {
	select {
	case b.ready <- struct{}{}:
	default:
	}
}

// work is the input of one turn.
type work struct {
	items  []item
	chunks [][]byte
}

// takeAll returns everything that waits. t is the previous turn's memory, which is reused.
func (b *inbox) takeAll(t work) work { return b.take(t, math.MaxInt) }

// take is takeAll for the oldest items that fit into maxBytes, and at least one.
func (b *inbox) take(t work, maxBytes int) work {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytes <= maxBytes || len(b.items) == 1 {
		return b.takeLocked(t)
	}
	n, size := 1, b.items[0].size()
	for ; size+b.items[n].size() <= maxBytes; n++ {
		size += b.items[n].size()
	}
	clear(t.items)
	b.keepLocked(t.chunks)
	items := b.items[:n:n]
	// The items that stay may share blocks with these, so none is used again.
	b.items, b.chunks, b.bytes, b.woken = b.items[n:], nil, b.bytes-size, true
	b.signal()
	return work{items: items}
}

// takeFew is takeAll for a caller that enqueued with later. It takes nothing and returns false if
// the goroutine has already been woken.
func (b *inbox) takeFew(t work) (work, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.woken {
		return t, false
	}
	return b.takeLocked(t), true
}

func (b *inbox) takeLocked(t work) work {
	clear(t.items)
	b.keepLocked(t.chunks)
	clear(t.chunks) // let the GC have the chunks that were not kept
	b.most = max(b.most, len(b.chunks))
	items, chunks := b.items, b.chunks
	b.items, b.chunks, b.bytes, b.woken = t.items[:0], t.chunks[:0], 0, false
	return work{items, chunks}
}

// recycle returns unreferenced blocks to the free list.
func (b *inbox) recycle(chunks [][]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.keepLocked(chunks)
}

func (b *inbox) keepLocked(chunks [][]byte) {
	for _, c := range chunks {
		if cap(c) == chunkBytes && len(b.free) < keptChunks {
			b.free = append(b.free, c[:0])
		}
	}
}

// shrink frees the memory that no turn has needed since the last call, and reports whether the
// stream was idle. One block still counts as idle, since mirrors and sources get a heartbeat every
// second. The caller holds Stream.busy and passes the previous turn's memory as t.
func (b *inbox) shrink(t work) (work, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	most := b.most
	b.most = 0
	if len(b.items) > 0 {
		return t, false
	}
	t = b.takeLocked(t)
	if most <= 1 {
		b.items, b.chunks, b.free = nil, nil, nil
		return work{}, true
	}
	if len(b.free) > most {
		clear(b.free[most:])
		b.free = b.free[:most]
	}
	return t, false
}

// close makes push refuse from now on.
func (b *inbox) close() {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.signal()
}
