package rpc

import (
	"bytes"
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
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

// CallerOfReply returns the caller of a request that another server has forwarded. Such a caller is identified only by
// the inbox of the reply subject.
func CallerOfReply(reply []byte) Caller { return Caller{inbox: inboxOf(reply)} }

// CallerOfPublisher returns a caller that stands for all senders behind a connection, or inside this server.
func CallerOfPublisher(p *core.Publisher) Caller { return Caller{from: p} }

// CallerNamed returns a caller that is identified by a name, which must contain a space.
func CallerNamed(name string) Caller { return Caller{inbox: name} }

func inboxOf(reply []byte) string { return string(reply[:max(bytes.LastIndexByte(reply, '.'), 0)]) }

// Queue distributes requests to workers. The requests of one caller are handled in order of arrival, and the requests
// of different callers are handled concurrently. As on nats-server, a client's requests are thus executed in order
// even if the client does not wait for the responses.
type Queue[T any] struct {
	// Immutable after construction.
	limit int
	size  func(T) int            // the bytes that a request brings with it
	ready chan *queuedRequest[T] // requests that are ready for a worker, at most one per caller; its capacity is limit

	mu      sync.Mutex     // guards the fields below
	backlog map[Caller][]T // requests that wait for an earlier request from the same caller
	count   int            // number of requests that are waiting or being handled
	bytes   memlimit.Share // of the requests that are waiting

	progress wake.Signal // notified when a request leaves the queue
}

// requestOverheadBytes is the memory of a request, without what it brings with it.
const requestOverheadBytes = 512

// cost returns what a request is charged while it waits.
func (q *Queue[T]) cost(request T) int64 { return int64(requestOverheadBytes + q.size(request)) }

type queuedRequest[T any] struct {
	caller  Caller
	request T
}

// NewQueue returns a queue that holds at most limit requests, and as many as fit into memory. The size of a request
// must not change while it waits.
func NewQueue[T any](limit int, size func(T) int) *Queue[T] {
	return &Queue[T]{limit: limit, size: size, ready: make(chan *queuedRequest[T], limit), backlog: make(map[Caller][]T)}
}

// Push queues a request, and reports whether there was space. It never waits.
func (q *Queue[T]) Push(who Caller, request T) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.count >= q.limit || !q.bytes.TryAdd(q.cost(request)) {
		return false
	}
	q.count++
	waiting, busy := q.backlog[who]
	if busy {
		q.backlog[who] = append(waiting, request)
		return true
	}
	q.backlog[who] = nil
	q.ready <- &queuedRequest[T]{who, request}
	return true
}

// IsCrowded reports whether the requests take so much of the free memory that their senders should wait.
func (q *Queue[T]) IsCrowded() bool { return q.bytes.Used() > q.bytes.Free()/4 }

// RetrySignal implements core.Throttle.
func (q *Queue[T]) RetrySignal() <-chan struct{} {
	next := q.progress.Next()
	if q.IsCrowded() {
		return next
	}
	return nil
}

// Drop removes the waiting requests for which the function unwanted returns true, and returns how many it removed.
func (q *Queue[T]) Drop(unwanted func(T) bool) (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.progress.Notify()
	defer func() { q.count -= n }()
	drops := func(request T) bool {
		isDropped := unwanted(request)
		if isDropped {
			q.bytes.Add(-q.cost(request))
		}
		return isDropped
	}
	for who, waiting := range q.backlog {
		kept := slices.DeleteFunc(waiting, drops)
		n += len(waiting) - len(kept)
		q.backlog[who] = kept
	}
	for range len(q.ready) {
		select {
		case e := <-q.ready:
			if drops(e.request) {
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

// next removes and returns the next queued request of the Caller who, after its previous request was handled. If there
// is none and release is true, it marks the Caller as idle, so that any worker may take its future requests.
func (q *Queue[T]) next(who Caller, release bool) (request T, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if waiting := q.backlog[who]; len(waiting) > 0 {
		q.count--
		request, waiting[0] = waiting[0], request // the slice must not keep it in memory
		q.backlog[who] = waiting[1:]
		return request, true
	}
	if release {
		q.count--
		delete(q.backlog, who)
	}
	return request, false
}

// RunWorker handles requests until the queue is closed and empty. Several goroutines may call it.
//
// The handle callback may postpone part of its work, so that the finish callback can complete several requests
// together. Work calls finish whenever the current Caller has no more requests queued. No other worker gets a request
// from that Caller until finish has returned.
func (q *Queue[T]) RunWorker(handle func(T), finish func()) {
	for e := range q.ready {
		for more := true; more; {
			q.bytes.Add(-q.cost(e.request))
			q.progress.Notify()
			handle(e.request)
			e.request, more = q.next(e.caller, false)
			if !more {
				finish()
				e.request, more = q.next(e.caller, true)
			}
		}
	}
}

// IsIdle reports whether no request of the caller is waiting or being handled.
func (q *Queue[T]) IsIdle(who Caller) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	_, busy := q.backlog[who]
	return !busy
}

// Len returns how many requests are waiting or being handled.
func (q *Queue[T]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.count
}

// Close stops the workers once the queue is empty. Push must not be called afterwards.
func (q *Queue[T]) Close() { close(q.ready) }
