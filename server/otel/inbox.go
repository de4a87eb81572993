package otel

import (
	"sync"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/trace/otel/otlp"
	"github.com/midge-nats/midge/internal/trace/record/watch"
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

// inboxItem is one item in the inbox: the trace of a message that was admitted for export, a lifecycle event of a
// stored message, or the result of a standing watch.
type inboxItem struct {
	server         *trace.Server
	recorder       *trace.Recorder // set for a message trace
	lifecycleEvent *trace.Life     // set for a lifecycle event
	watched        *watch.Result   // set for the result of a watch
}

// account returns the account that the item belongs to.
func (w *inboxItem) account() string {
	if w.watched != nil {
		return w.watched.Account
	}
	if w.recorder == nil {
		return w.lifecycleEvent.Account
	}
	return w.recorder.Account()
}

// memoryBytes returns the approximate number of bytes that the item keeps alive.
func (w *inboxItem) memoryBytes() int {
	if w.watched != nil {
		size := 0
		for _, text := range w.watched.Traces {
			size += cap(text)
		}
		return size
	}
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
	mu     sync.Mutex
	list   []inboxItem
	total  otlp.QueueUsage // capacity in use
	charge memlimit.Records
	used   map[string]otlp.QueueUsage // capacity in use, by account name
	// pending counts the items that were added and are not finished yet, by account name. It includes items that
	// takeAll has returned, because their spans will still need space in the sender's queue.
	pending    map[string]int
	numPending int // the sum of pending
}

// freeLocked returns the unused capacity.
func (b *inbox) freeLocked() otlp.QueueUsage {
	return otlp.QueueUsage{Count: maxInboxItems, Bytes: memlimit.CapRecords(maxInboxBytes)}.Minus(b.total)
}

func newInbox() *inbox {
	return &inbox{signal: make(chan struct{}, 1), used: make(map[string]otlp.QueueUsage), pending: make(map[string]int)}
}

// add queues an item, and reports whether there was space for it.
func (b *inbox) add(w inboxItem) bool {
	account, more := w.account(), otlp.QueueUsage{Count: 1, Bytes: w.memoryBytes()}
	b.mu.Lock()
	own := b.used[account]
	if !otlp.FitsAccountShare(own, more, b.freeLocked()) {
		b.mu.Unlock()
		return false
	}
	b.list = append(b.list, w)
	b.used[account] = own.Plus(more)
	b.total = b.total.Plus(more)
	b.charge.Set(int64(b.total.Bytes))
	b.pending[account]++
	b.numPending++
	all := b.total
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
// items. The caller must call finish for each item.
func (b *inbox) takeAll(spare []inboxItem) []inboxItem {
	b.mu.Lock()
	defer b.mu.Unlock()
	list := b.list
	b.list, b.total = spare[:0], otlp.QueueUsage{}
	b.charge.Set(0)
	clear(b.used)
	return list
}

// decrementPending records that the spans of an item of the account have been queued in the sender, or dropped.
func (b *inbox) decrementPending(account string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.numPending--
	b.pending[account]--
	if b.pending[account] == 0 {
		delete(b.pending, account)
	}
}

// hasSpace reports whether an account is within its share of both the inbox and the sender's queue. It calls
// senderHasSpace with the number of pending items of the account and of all accounts. The lock is held during that
// call. Otherwise a whole batch could move to the sender in between, and be counted twice.
func (b *inbox) hasSpace(account string, senderHasSpace func(account string, accountPending, totalPending int) bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return otlp.BelowAdmissionLimit(b.used[account], b.freeLocked()) && senderHasSpace(account, b.pending[account], b.numPending)
}
