package otel

import (
	"sync"

	"github.com/midge-nats/midge/internal/otel/otlp"
	"github.com/midge-nats/midge/trace"
)

// Limits of what waits to become spans.
const (
	maxWaiting      = 4096
	maxWaitingBytes = 8 << 20
)

// crowd is how much has to wait for somebody to be woken before the time. Until then
// messages are gathered, for half the interval: to wake a goroutine for each costs more
// than to make its spans, and so do spans that are made one at a time.
const (
	crowd      = 256
	crowdBytes = 1 << 20
)

// work is a message that was admitted, or what became of a stored one.
type work struct {
	server   *trace.Server
	recorder *trace.Recorder // of a message
	life     *trace.Life     // of a stored one
}

// account returns whose work it is.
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

// inbox holds what waits to become spans. It is safe for concurrent use, and never makes
// anybody wait. Each account has a share of it. [O-36]
type inbox struct {
	signal chan struct{} // something is there, or a crowd

	// Guarded by mu.
	mu   sync.Mutex
	list []work
	free otlp.Load
	held map[string]otlp.Load // by account
}

// capacity is what an empty inbox has room for.
var capacity = otlp.Load{Count: maxWaiting, Bytes: maxWaitingBytes}

func newInbox() *inbox {
	return &inbox{signal: make(chan struct{}, 1), free: capacity, held: make(map[string]otlp.Load)}
}

// add reports whether there was room.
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

// takeAll returns all that waits. The list before is given back for reuse.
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
