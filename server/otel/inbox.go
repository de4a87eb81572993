package otel

import (
	"sync"

	"github.com/midge-nats/midge/internal/otel/otlp"
	"github.com/midge-nats/midge/trace"
)

// The capacity of the inbox, in items and in bytes.
const (
	maxInboxItems = 4096
	maxInboxBytes = 8 << 20
)

// A batch is full when it reaches batchItems items or batchBytes bytes, and the run goroutine is then woken at once.
// Otherwise the goroutine waits for half of the export interval, because waking it for each message would cost more
// than building the message's spans.
const (
	batchItems = 256
	batchBytes = 1 << 20
)

// inboxItem is one item in the inbox: either the trace of a message that was admitted for export, or a lifecycle event
// of a stored message.
type inboxItem struct {
	server         *trace.Server
	recorder       *trace.Recorder // set for a message trace
	lifecycleEvent *trace.Life     // set for a lifecycle event
}

// account returns the account that the item belongs to.
func (w *inboxItem) account() string {
	if w.recorder == nil {
		return w.lifecycleEvent.Account
	}
	return w.recorder.Account()
}

// memoryBytes returns the approximate number of bytes that the item keeps alive.
func (w *inboxItem) memoryBytes() int {
	if w.recorder == nil {
		// Lifecycle events are small, so the limit on the number of items is sufficient for them.
		return 0
	}
	return w.recorder.Memory()
}

// inbox queues the items from which spans are built. It is safe for concurrent use, and never blocks. Each account
// may fill only a share of its capacity. [O-36]
type inbox struct {
	signal chan struct{} // wakes the run goroutine: when the first item arrives, and when a batch is full

	// Guarded by mu.
	mu   sync.Mutex
	list []inboxItem
	free otlp.Load            // unused capacity
	used map[string]otlp.Load // capacity in use, by account name
}

// inboxCapacity is the size of the inbox.
var inboxCapacity = otlp.Load{Count: maxInboxItems, Bytes: maxInboxBytes}

func newInbox() *inbox {
	return &inbox{signal: make(chan struct{}, 1), free: inboxCapacity, used: make(map[string]otlp.Load)}
}

// add queues an item, and reports whether there was space for it.
func (b *inbox) add(w inboxItem) bool {
	account, more := w.account(), otlp.Load{Count: 1, Bytes: w.memoryBytes()}
	b.mu.Lock()
	own := b.used[account]
	if !otlp.MayQueue(own, more, b.free) {
		b.mu.Unlock()
		return false
	}
	b.list, b.used[account], b.free = append(b.list, w), own.Plus(more), b.free.Minus(more)
	all := inboxCapacity.Minus(b.free)
	b.mu.Unlock()
	if all.Count == 1 || all.Count == batchItems || all.Bytes >= batchBytes {
		select {
		case b.signal <- struct{}{}:
		default:
		}
	}
	return true
}

// takeAll empties the inbox and returns its items. The inbox reuses spare, the result of the previous call, for new
// items.
func (b *inbox) takeAll(spare []inboxItem) []inboxItem {
	b.mu.Lock()
	defer b.mu.Unlock()
	list := b.list
	b.list, b.free = spare[:0], inboxCapacity
	clear(b.used)
	return list
}

// usage returns the number of queued items of the given account (own) and of all accounts (all). hasSpace reports
// whether the account is within its share of the capacity.
func (b *inbox) usage(account string) (own, all int, hasSpace bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	held := b.used[account]
	return held.Count, len(b.list), otlp.MayAdmit(held, b.free)
}
