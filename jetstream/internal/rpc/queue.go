package rpc

import (
	"bytes"
	"slices"
	"sync"

	"github.com/midge-nats/midge/core"
)

// Caller identifies a sender whose requests are kept in order. A client is identified by its connection. A connection
// to another server, or a publisher inside this server, carries the requests of many senders. Those senders are told
// apart by their inbox, which is the reply subject without its last token.
type Caller struct {
	from  *core.Publisher
	inbox string
}

// CallerOf returns the caller of a request.
func CallerOf(p *core.Publisher, m *core.Msg) Caller {
	if m.From.IsClient() {
		return Caller{from: p}
	}
	return Caller{p, inboxOf(m.Reply)}
}

// CallerOfReply returns the caller of a request that another server has forwarded. Such a caller is identified only by the
// inbox of the reply subject.
func CallerOfReply(reply []byte) Caller { return Caller{inbox: inboxOf(reply)} }

func inboxOf(reply []byte) string { return string(reply[:max(bytes.LastIndexByte(reply, '.'), 0)]) }

// Queue distributes requests to workers. The requests of one caller are handled in order of arrival, and the requests
// of different callers are handled concurrently. As on nats-server, a client's requests are thus executed in order
// even if the client does not wait for the responses.
type Queue[T any] struct {
	// Immutable after construction.
	limit int
	ready chan queuedRequest[T] // requests that are ready for a worker, at most one per caller; its capacity is limit

	mu      sync.Mutex     // guards the fields below
	backlog map[Caller][]T // requests that wait for an earlier request from the same caller
	count   int            // number of requests that are waiting or being handled
}

type queuedRequest[T any] struct {
	caller  Caller
	request T
}

// NewQueue returns a queue that holds at most limit requests.
func NewQueue[T any](limit int) *Queue[T] {
	return &Queue[T]{limit: limit, ready: make(chan queuedRequest[T], limit), backlog: make(map[Caller][]T)}
}

// Push queues a request, and reports whether there was space. It never waits.
func (q *Queue[T]) Push(who Caller, request T) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.count >= q.limit {
		return false
	}
	q.count++
	waiting, busy := q.backlog[who]
	if busy {
		q.backlog[who] = append(waiting, request)
		return true
	}
	q.backlog[who] = nil
	q.ready <- queuedRequest[T]{who, request}
	return true
}

// Drop removes the waiting requests for which the function unwanted returns true, and returns how many it removed.
func (q *Queue[T]) Drop(unwanted func(T) bool) (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer func() { q.count -= n }()
	for who, waiting := range q.backlog {
		kept := slices.DeleteFunc(waiting, unwanted)
		n += len(waiting) - len(kept)
		q.backlog[who] = kept
	}
	for range len(q.ready) {
		select {
		case e := <-q.ready:
			if unwanted(e.request) {
				n++
				waiting := q.backlog[e.caller]
				if len(waiting) == 0 {
					delete(q.backlog, e.caller)
					continue
				}
				e.request, q.backlog[e.caller] = waiting[0], waiting[1:]
			}
			q.ready <- e
		default: // a worker has taken the request in the meantime
		}
	}
	return n
}

// next marks a caller's current request as finished, and returns the caller's next request, if there is one.
func (q *Queue[T]) next(who Caller) (request T, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.count--
	waiting := q.backlog[who]
	if len(waiting) == 0 {
		delete(q.backlog, who)
		return request, false
	}
	request, q.backlog[who] = waiting[0], waiting[1:]
	return request, true
}

// Work handles requests until the queue is closed and empty. Several goroutines may call it.
func (q *Queue[T]) Work(do func(T)) {
	for e := range q.ready {
		for more := true; more; e.request, more = q.next(e.caller) {
			do(e.request)
		}
	}
}

// Len returns how many requests are waiting or being handled.
func (q *Queue[T]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.count
}

// Close stops the workers once the queue is empty. Push must not be called afterwards.
func (q *Queue[T]) Close() { close(q.ready) }
