package otel

import (
	"sync"

	"github.com/midge-nats/midge/internal/otel/otlp"
	"github.com/midge-nats/midge/trace"
)

// Limits on the inbox.
const (
	maxWaiting      = 4096
	maxWaitingBytes = 8 << 20
)

// crowd is the amount of queued work at which the goroutine is woken early. Below it, messages are gathered
// for half the interval: waking a goroutine for each message costs more than making its spans, and so does
// making spans one at a time.
const (
	crowd      = 256
	crowdBytes = 1 << 20
)

// work is an admitted message, or an event in the life of a stored one.
type work struct {
	server   *trace.Server
	recorder *trace.Recorder // of a message
	life     *trace.Life     // of a stored one
}

// account returns the account that the work belongs to.
func (w *work) account() string {
	if w.recorder == nil {
		return w.life.Account
	}
	return w.recorder.Account()
}

// memory returns about how many bytes it holds.
func (w *work) memory() int {
	if w.recorder == nil {
		return 0 // these are small, and limited by their number
	}
	return w.recorder.Memory()
}

// inbox queues the work that is to become spans. It is safe for concurrent use, and never blocks. Each account
// has a share of it. [O-36]
type inbox struct {
	signal chan struct{} // the inbox is not empty, or has reached a crowd

	// Guarded by mu.
	mu   sync.Mutex
	list []work
	free otlp.Load
	held map[string]otlp.Load // by account
}

// capacity is the size of the inbox.
var capacity = otlp.Load{Count: maxWaiting, Bytes: maxWaitingBytes}

func newInbox() *inbox {
	return &inbox{signal: make(chan struct{}, 1), free: capacity, held: make(map[string]otlp.Load)}
}

// add queues work, and reports whether there was space for it.
func (b *inbox) add(w work) bool {
	account, more := w.account(), otlp.Load{Count: 1, Bytes: w.memory()}
	b.mu.Lock()
	own := b.held[account]
	if !otlp.Takes(own, more, b.free) {
		b.mu.Unlock()
		return false
	}
	b.list, b.held[account], b.free = append(b.list, w), own.Plus(more), b.free.Minus(more)
	all := capacity.Minus(b.free)
	b.mu.Unlock()
	if all.Count == 1 || all.Count == crowd || all.Bytes >= crowdBytes {
		select {
		case b.signal <- struct{}{}:
		default:
		}
	}
	return true
}

// takeAll returns all queued work. The caller passes the previous slice back for reuse.
func (b *inbox) takeAll(before []work) []work {
	b.mu.Lock()
	defer b.mu.Unlock()
	list := b.list
	b.list, b.free = before[:0], capacity
	clear(b.held)
	return list
}

// waiting returns how many messages wait, of an account and of all, and whether the account is
// within its share.
func (b *inbox) waiting(account string) (own, all int, hasRoom bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	held := b.held[account]
	return held.Count, len(b.list), otlp.Admits(held, b.free)
}
