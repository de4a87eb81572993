// Package queue passes values from many goroutines to one, in order and in batches. The consumer takes all waiting
// values at once, so a busy consumer pays for one lock and one wake-up per batch, not per value. A [Deque] is for
// callers that do their own locking.
package queue

import "sync"

// Queue is a bounded queue for many producers and one consumer. It starts no goroutine and no timer, so it works
// inside a testing/synctest bubble.
//
// The consumer's loop is
//
//	for range q.Ready() {
//		batch = q.PopAll(batch)
//		...
//	}
//
// After Close, the loop ends once the values that were pushed earlier have been popped.
type Queue[T any] struct {
	// Immutable after construction.
	limit int
	ready chan struct{}

	// Guarded by mu.
	mu        sync.Mutex
	items     []T
	signalled bool // the consumer has been signalled for these items
	closed    bool
}

// New returns an empty queue that holds at most limit values. A limit below 1
// counts as 1.
func New[T any](limit int) *Queue[T] {
	return &Queue[T]{limit: max(limit, 1), ready: make(chan struct{}, 1)}
}

// Push appends v and wakes the consumer. It never blocks: if the queue is full or closed it returns false, and the
// caller decides how to handle that.
func (q *Queue[T]) Push(v T) bool { return q.add(v, true) }

// PushWithoutSignal is like Push, but does not wake the consumer. The caller must afterwards either take the values
// itself with PopUnlessSignalled, or call Signal.
func (q *Queue[T]) PushWithoutSignal(v T) bool { return q.add(v, false) }

func (q *Queue[T]) add(v T, signal bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || len(q.items) >= q.limit {
		return false
	}
	q.items = append(q.items, v)
	if signal {
		q.signalLocked()
	}
	return true
}

// Signal wakes the consumer, if there is anything to pop.
func (q *Queue[T]) Signal() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.items) > 0 && !q.closed {
		q.signalLocked()
	}
}

// signalLocked wakes the consumer, at most once per batch, since the consumer pops all values together. Callers hold
// q.mu and have checked q.closed, so it never sends on the closed channel.
func (q *Queue[T]) signalLocked() {
	if q.signalled {
		return
	}
	q.signalled = true
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// PopAll removes and returns all values, in the order in which they were pushed. It never blocks. The result may be
// empty even after a signal on Ready, if an earlier PopAll has already taken the values.
//
// The argument becomes the queue's next buffer: pass the result of the previous call once it has been processed, or
// nil. Its elements are cleared, so that nothing they point to is kept alive.
func (q *Queue[T]) PopAll(into []T) []T {
	clear(into)
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.popLocked(into)
}

func (q *Queue[T]) popLocked(into []T) []T {
	items := q.items
	q.items, q.signalled = into[:0], false
	return items
}

// PopUnlessSignalled lets a producer that has used PushWithoutSignal take all queued values itself. If the consumer has
// already been signalled, it leaves the values to the consumer and returns false. The argument becomes the queue's next
// buffer, as in PopAll.
func (q *Queue[T]) PopUnlessSignalled(into []T) (items []T, ok bool) {
	clear(into)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.signalled {
		return into[:0], false
	}
	return q.popLocked(into), true
}

// Ready returns a channel that receives a signal when the queue becomes non-empty. A signal may be stale, so the
// queue may be empty again. Close closes the channel, but a pending signal is still received first.
func (q *Queue[T]) Ready() <-chan struct{} {
	return q.ready
}

// Len returns the number of queued values.
func (q *Queue[T]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}

// Close makes later calls to Push return false, and closes the Ready channel. Queued values can still be popped. A
// second Close does nothing.
func (q *Queue[T]) Close() {
	q.mu.Lock()
	if !q.closed {
		q.closed = true
		close(q.ready)
	}
	q.mu.Unlock()
}
