// Package callqueue hands calls of clients to workers, so that each client finds its own
// calls done in order.
package rpc

import (
	"bytes"
	"slices"
	"sync"

	"github.com/midge-nats/midge/core"
)

// Caller is whose calls are kept in order: a connection, and for a link or the
// server's own publishers also the inbox that the answer goes to.
type Caller struct {
	from  *core.Publisher
	inbox string
}

// CallerOf returns whose call a message is.
func CallerOf(p *core.Publisher, m *core.Msg) Caller {
	if m.From.IsClient() {
		return Caller{from: p}
	}
	return Caller{p, inboxOf(m.Reply)}
}

// CallerAt returns the caller of a call that another server has forwarded, by its reply subject.
func CallerAt(reply []byte) Caller { return Caller{inbox: inboxOf(reply)} }

func inboxOf(reply []byte) string { return string(reply[:max(bytes.LastIndexByte(reply, '.'), 0)]) }

// Queue hands calls to workers: those of one caller one after the other, as they
// came, those of several at the same time. So a client that does not wait for
// answers finds its calls done in its own order, as on the reference.
type Queue[T any] struct {
	// Immutable after construction.
	limit int
	first chan queued[T] // of callers that have nothing worked on; has room for limit

	mu     sync.Mutex     // guards the fields below
	behind map[Caller][]T // what waits for an earlier call of the same caller
	count  int
}

type queued[T any] struct {
	who  Caller
	call T
}

// NewQueue returns a queue in which limit calls may wait.
func NewQueue[T any](limit int) *Queue[T] {
	return &Queue[T]{limit: limit, first: make(chan queued[T], limit), behind: make(map[Caller][]T)}
}

// Push reports whether there was room. It never waits.
func (l *Queue[T]) Push(who Caller, call T) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count >= l.limit {
		return false
	}
	l.count++
	waiting, busy := l.behind[who]
	if busy {
		l.behind[who] = append(waiting, call)
		return true
	}
	l.behind[who] = nil
	l.first <- queued[T]{who, call}
	return true
}

// Drop takes out the calls that wait and are not wanted, and gives their number.
func (l *Queue[T]) Drop(unwanted func(T) bool) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer func() { l.count -= n }()
	for who, waiting := range l.behind {
		kept := slices.DeleteFunc(waiting, unwanted)
		n += len(waiting) - len(kept)
		l.behind[who] = kept
	}
	for range len(l.first) {
		select {
		case e := <-l.first:
			if unwanted(e.call) {
				n++
				waiting := l.behind[e.who]
				if len(waiting) == 0 {
					delete(l.behind, e.who)
					continue
				}
				e.call, l.behind[e.who] = waiting[0], waiting[1:]
			}
			l.first <- e
		default: // the workers were faster
		}
	}
	return n
}

// next returns what the caller wants after the call that is done.
func (l *Queue[T]) next(who Caller) (call T, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count--
	waiting := l.behind[who]
	if len(waiting) == 0 {
		delete(l.behind, who)
		return call, false
	}
	call, l.behind[who] = waiting[0], waiting[1:]
	return call, true
}

// Work does calls until close, and then those that wait. Several goroutines may
// work.
func (l *Queue[T]) Work(do func(T)) {
	for e := range l.first {
		for more := true; more; e.call, more = l.next(e.who) {
			do(e.call)
		}
	}
}

// Len returns how many calls wait or are worked on.
func (l *Queue[T]) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count
}

// Close ends the workers. Nothing may be pushed any more.
func (l *Queue[T]) Close() { close(l.first) }
