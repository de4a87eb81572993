package stream

// This file is on the hot path of message handling.

import (
	"math"
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/source"
)

// inboxItem is one entry of a stream's inbox. The slices point into the inbox's memory and are valid until the item's
// batch has been processed.
type inboxItem struct {
	kind        inboxItemKind
	requeued    bool // the message was held back during a leader change, and has memory of its own
	isUntracked bool // of a publish; see reportLostPublish
	subject     []byte
	reply       []byte
	header      []byte
	payload     []byte
	consumer    *consumer.Consumer   // for an itemConsumer; nil if only the subject names it
	messageKind consumer.MessageKind // the kind of message, for an itemConsumer
	arrived     mono.Time            // when an itemConsumer reached this server, or a publish a Suspension; 0 if unknown
	serial      uint64               // see core.Msg.Serial
	call        func()

	// These fields are set for a message from the origin of a mirror or source. A source may need several attempts to
	// read from its origin; the attempt field identifies the one that received this message. isResponse is set if the
	// message is the response to the consumer create request.
	source     *source.Source
	attempt    string
	isResponse bool

	traced *tracedPublish // nil unless the item is a traced publish
	scope  *access.Scope  // of a publish; see core.Publisher.ScopeFor
	sender *core.Conn     // on which a publish has arrived, if known; for the record of its drop
}

// size returns how many bytes the item occupies in the inbox's chunks.
func (it *inboxItem) size() int {
	return len(it.subject) + len(it.reply) + len(it.header) + len(it.payload)
}

// inboxItemKind selects the handler of an item.
type inboxItemKind uint8

const (
	itemPublish  inboxItemKind = iota // a message for the stream
	itemConsumer                      // a message for a consumer
	itemSource                        // a message from the origin of a mirror or source
	itemCall                          // a function to run on the stream's goroutine
)

// inboxLimitFactor is the inbox limit for each kind of item, as a multiple of the limit for publishes. Acknowledgements
// must still be accepted when the inbox is too full for publishes, and function calls are effectively unlimited.
var inboxLimitFactor = [...]int{itemPublish: 1, itemConsumer: 4, itemSource: 4, itemCall: 1 << 20}

const (
	// The inbox copies messages into chunks of memory. Their size grows with the backlog, from minChunkBytes up to
	// chunkBytes, so that a stream with little traffic needs little memory.
	minChunkBytes = 4 << 10
	chunkBytes    = 256 << 10
	// maxFreeChunks is the maximum number of free chunks that are kept for reuse.
	maxFreeChunks = 64
	// maxInlineItems is the largest number of items that a client's goroutine processes itself, because that is cheaper
	// than waking the stream's goroutine.
	maxInlineItems = 8
	// inboxItemBytes is the memory of an inboxItem, with the spare capacity of its slice.
	inboxItemBytes = 256
	// inboxChargeBytes is the unit in which an inbox is charged to inboxBudget. An inbox with less is never refused an
	// item for the backlog of other streams, and does not touch the shared counter.
	inboxChargeBytes = 128 << 10
)

// inboxBudget bounds all inboxes together in a process with a memory limit. An inbox may hold as many bytes of
// publishes as are still free.
var inboxBudget memlimit.Share

// areInboxesCrowded reports whether the inboxes have taken so much of the budget that all publishers should be paced.
func areInboxesCrowded() bool {
	return memlimit.IsLimited() && inboxBudget.Used() > inboxBudget.Free()/32
}

// paceLimit returns the size by which the publishers of an inbox of maxBytes are paced, so that they wait before they
// would be refused. It leaves most of the budget free, because a turn takes a multiple of its input.
func paceLimit(maxBytes int) int64 {
	return min(int64(maxBytes), max(inboxBudget.Free()/8-inboxBudget.Used(), inboxChargeBytes))
}

// freeChunkBudget has the chunks that all inboxes keep for reuse. They only save work, so they take little of what is
// free.
var freeChunkBudget memlimit.Share

// inbox is a stream's input queue. Many goroutines add items, and the stream's goroutine takes all items at once.
// Messages are copied into shared chunks of memory, which are reused after processing, so a publish allocates nothing.
type inbox struct {
	// Immutable after construction.
	ready              chan struct{} // wakes the stream's goroutine
	maxItems, maxBytes int           // limits for publishes; inboxLimitFactor raises them for other items

	throttleOnce sync.Once        // creates throttle, which most streams never need
	throttle     *PublishThrottle // slows down the publishers on this server
	progress     wake.Signal      // notified when items are taken, and when the inbox is closed

	mu               sync.Mutex // guards the fields below
	items            []inboxItem
	chunks           [][]byte // memory that the items point to; the last chunk is being filled
	freeChunks       [][]byte
	takenChunkBytes  int   // bytes at the start of the first chunk that belong to items already taken
	queuedBytes      int   // total size of the queued items
	chargedBytes     int64 // this inbox's part of inboxBudget
	chargedFreeBytes int64 // its part of freeChunkBudget
	receivedBytes    int64 // bytes ever enqueued
	peakChunks       int   // most chunks used by one batch since the last call of shrink
	woken            bool  // the stream's goroutine has been woken for the queued items
	closed           bool
	next             *inbox // takes the messages that this inbox refuses because it is closed; may be nil
}

func newInbox(maxItems, maxBytes int) *inbox {
	return &inbox{ready: make(chan struct{}, 1), maxItems: maxItems, maxBytes: maxBytes}
}

// push copies an item into the inbox, wakes the stream's goroutine, and reports whether there was space.
func (b *inbox) push(it inboxItem) bool { return b.enqueue(it, false) }

// enqueue is like push, but can skip the wake-up. If deferWake is true, the caller must call Stream.Work soon, and the
// stream's goroutine is woken only if more than maxInlineItems items are queued.
func (b *inbox) enqueue(it inboxItem, deferWake bool) bool {
	n := it.size()
	b.mu.Lock()
	if b.closed || !b.hasSpaceLocked(it.kind, n) {
		next := b.next
		b.mu.Unlock()
		return next != nil && next.pushForSuccessor(it)
	}
	if n > 0 {
		mem := b.allocLocked(n)
		it.subject, mem = copyInto(it.subject, mem)
		it.reply, mem = copyInto(it.reply, mem)
		it.header, mem = copyInto(it.header, mem)
		it.payload, _ = copyInto(it.payload, mem)
	}
	b.queuedBytes += n
	b.receivedBytes += int64(n)
	b.items = append(b.items, it)
	b.chargeBudgetLocked()
	wake := !b.woken && (!deferWake || len(b.items) > maxInlineItems)
	b.woken = b.woken || wake
	b.mu.Unlock()
	if wake {
		b.signal()
	}
	return true
}

// pushForSuccessor is push for an item that the inbox of a suspended stream passes on. Calls and the messages of
// sources belong to that Stream, and are refused.
func (b *inbox) pushForSuccessor(it inboxItem) bool {
	it.consumer = nil
	if it.kind == itemPublish {
		it.arrived = mono.Now()
	}
	return (it.kind == itemPublish || it.kind == itemConsumer) && b.push(it)
}

// pushFront puts items that have memory of their own before the queued ones, whatever the limits are.
func (b *inbox) pushFront(items []inboxItem) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range items {
		items[i].requeued = true
		b.queuedBytes += items[i].size()
	}
	b.items, b.woken = append(items, b.items...), true
	b.signal()
}

// hasSpaceLocked reports whether an item of the given kind and size may be queued.
func (b *inbox) hasSpaceLocked(kind inboxItemKind, size int) bool {
	factor := inboxLimitFactor[kind]
	if len(b.items)/factor >= b.maxItems || (b.queuedBytes+size)/factor > b.maxBytes {
		return false
	}
	return b.chargedBytes == 0 || kind == itemCall || b.chargedBytes/int64(factor) <= inboxBudget.Free()
}

// chargeBudgetLocked brings the inbox's share of inboxBudget up to date.
func (b *inbox) chargeBudgetLocked() {
	size := 0
	if !b.closed && memlimit.IsLimited() {
		size = b.queuedBytes + len(b.items)*inboxItemBytes
	}
	if charge := int64(size - size%inboxChargeBytes); charge != b.chargedBytes {
		inboxBudget.Add(charge - b.chargedBytes)
		b.chargedBytes = charge
	}
}

// backlog returns how far the stream is behind its publishers. The second result is false once the inbox is closed.
func (b *inbox) backlog() (InboxBacklog, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return InboxBacklog{Received: b.receivedBytes, Queued: int64(b.queuedBytes), Limit: paceLimit(b.maxBytes)}, !b.closed
}

func (b *inbox) isOpenAndEmpty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.closed && len(b.items) == 0
}

// copyInto copies b to the front of mem. It returns the copy and the unused rest of mem.
func copyInto(b, mem []byte) (kept, rest []byte) {
	if len(b) == 0 {
		return nil, mem
	}
	n := copy(mem, b)
	return mem[:n:n], mem[n:]
}

// allocLocked allocates n bytes from the current chunk, or from a new chunk if they do not fit.
func (b *inbox) allocLocked(n int) []byte {
	last := len(b.chunks) - 1
	if last < 0 || cap(b.chunks[last])-len(b.chunks[last]) < n {
		b.chunks = append(b.chunks, b.newChunkLocked(n))
		last = len(b.chunks) - 1
	}
	c := b.chunks[last]
	used := len(c)
	b.chunks[last] = c[:used+n]
	return c[used : used+n : used+n]
}

// newChunkLocked returns an empty chunk with space for at least n bytes. It drops free chunks that are too small.
func (b *inbox) newChunkLocked(n int) []byte {
	if n > chunkBytes {
		return make([]byte, 0, n)
	}
	size := minChunkBytes
	for size < chunkBytes && size < b.queuedBytes+n {
		size *= 4
	}
	for k := len(b.freeChunks); k > 0; k-- {
		c := b.freeChunks[k-1]
		b.freeChunks = slices.Delete(b.freeChunks, k-1, k)
		b.chargeFreeChunksLocked()
		if cap(c) >= size {
			return c
		}
	}
	return make([]byte, 0, size)
}

// signal wakes the stream's goroutine. Signals coalesce.
func (b *inbox) signal() {
	select {
	case b.ready <- struct{}{}:
	default:
	}
}

// turnInput is the batch that a stream processes in one round (a turn): the items from the inbox, and the chunks that
// they point to.
type turnInput struct {
	items  []inboxItem
	chunks [][]byte
}

// takeAll removes and returns all queued items. It reuses the memory of t, the previous batch.
func (b *inbox) takeAll(t turnInput) turnInput { return b.take(t, math.MaxInt) }

// take is like takeAll, but takes only the oldest items that fit into maxBytes. It takes at least one item if the
// inbox is not empty.
func (b *inbox) take(t turnInput, maxBytes int) turnInput {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.queuedBytes <= maxBytes || len(b.items) == 1 {
		return b.takeLocked(t)
	}
	n, size := 1, b.items[0].size()
	for ; size+b.items[n].size() <= maxBytes; n++ {
		size += b.items[n].size()
	}
	clear(t.items)
	b.recycleLocked(t.chunks)
	items := b.items[:n:n]
	b.items = b.items[n:]
	b.queuedBytes = b.queuedBytes - size
	b.woken = true
	b.chargeBudgetLocked()
	b.progress.Notify()
	b.signal()
	return turnInput{items, b.takeFinishedChunksLocked(items)}
}

// countBytesThrough returns the size of the oldest items up to and including the first for which isLast is true, but at
// most maxBytes.
func (b *inbox) countBytesThrough(isLast func(*inboxItem) bool, maxBytes int) (size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.items {
		size += b.items[i].size()
		if size >= maxBytes || isLast(&b.items[i]) {
			break
		}
	}
	return min(size, maxBytes)
}

// takeFinishedChunksLocked removes and returns the chunks that no queued item points into, now that the given items
// have been taken. A chunk with both taken and queued items stays with the queued ones, whose turn ends last.
func (b *inbox) takeFinishedChunksLocked(taken []inboxItem) [][]byte {
	for i := range taken {
		if !taken[i].requeued { // a requeued message has memory of its own
			b.takenChunkBytes += taken[i].size()
		}
	}
	n := 0
	for ; n < len(b.chunks) && b.takenChunkBytes >= len(b.chunks[n]); n++ {
		b.takenChunkBytes -= len(b.chunks[n])
	}
	finished := slices.Clone(b.chunks[:n])
	b.chunks, b.peakChunks = slices.Delete(b.chunks, 0, n), max(b.peakChunks, n)
	return finished
}

// takeAllUnlessStreamWoken removes and returns all queued items, so that a client's goroutine can process them itself.
// If the stream's goroutine has already been woken for the items, it takes nothing and returns false.
func (b *inbox) takeAllUnlessStreamWoken(t turnInput) (turnInput, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.woken {
		return t, false
	}
	return b.takeLocked(t), true
}

func (b *inbox) takeLocked(t turnInput) turnInput {
	clear(t.items)
	b.recycleLocked(t.chunks)
	clear(t.chunks) // let the GC have the chunks that were not kept
	b.peakChunks = max(b.peakChunks, len(b.chunks))
	items, chunks := b.items, b.chunks
	b.items = t.items[:0]
	b.chunks = t.chunks[:0]
	b.queuedBytes = 0
	b.woken = false
	b.takenChunkBytes = 0
	b.chargeBudgetLocked()
	b.progress.Notify()
	return turnInput{items, chunks}
}

// recycle returns chunks that are not referenced any more to the free list.
func (b *inbox) recycle(chunks [][]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recycleLocked(chunks)
}

func (b *inbox) recycleLocked(chunks [][]byte) {
	for _, c := range chunks {
		isAffordable := cap(c) == minChunkBytes || freeChunkBudget.Used() < freeChunkBudget.Free()/8
		if cap(c) <= chunkBytes && len(b.freeChunks) < maxFreeChunks && isAffordable {
			b.freeChunks = append(b.freeChunks, c[:0])
			b.chargeFreeChunksLocked()
		}
	}
}

// chargeFreeChunksLocked brings the inbox's share of freeChunkBudget up to date. The smallest chunks do not count, so
// that a stream with little traffic does not touch the shared counter.
func (b *inbox) chargeFreeChunksLocked() {
	size := 0
	if !b.closed && memlimit.IsLimited() {
		for _, c := range b.freeChunks {
			size += cap(c) - minChunkBytes
		}
	}
	freeChunkBudget.Set(&b.chargedFreeBytes, int64(size))
}

// shrink frees the memory that has not been needed since the previous call. It reports whether the stream was idle
// during that time. Using a single chunk counts as idle, because even an idle mirror or source receives a heartbeat
// every second. The caller holds Stream.busy, and t is the input that the stream processed last.
func (b *inbox) shrink(t turnInput) (turnInput, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.chargeFreeChunksLocked()
	most := b.peakChunks
	b.peakChunks = 0
	if len(b.items) > 0 {
		return t, false
	}
	t = b.takeLocked(t)
	if most <= 1 {
		b.items = nil
		b.chunks = nil
		b.freeChunks = nil
		return turnInput{}, true
	}
	if len(b.freeChunks) > most {
		clear(b.freeChunks[most:])
		b.freeChunks = b.freeChunks[:most]
	}
	return t, false
}

// close closes the inbox, so that it refuses all further items.
func (b *inbox) close() { b.closeInto(nil) }

// closeInto queues the last items, which must have no data, and closes the inbox. Further messages go to next, unless
// it is nil. closeInto does nothing and returns false if the inbox is closed already.
func (b *inbox) closeInto(next *inbox, last ...inboxItem) (wasOpen bool) {
	b.mu.Lock()
	wasOpen = !b.closed
	if wasOpen {
		b.items = append(b.items, last...)
		b.closed = true
		b.next = next
		b.woken = true
	}
	b.chargeBudgetLocked()
	b.chargeFreeChunksLocked()
	b.mu.Unlock()
	b.progress.Notify()
	b.signal()
	return wasOpen
}
