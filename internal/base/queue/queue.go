// Package queue passes values from many goroutines to one, in order and in batches: what arrived meanwhile is
// taken together, so a busy consumer pays for one lock and one wake-up per batch, not per value. A [Deque] is
// for callers that have a lock of their own.
package queue

import "sync"

// Queue is a bounded queue for many producers and one consumer. It makes no
// goroutine and no timer, so it works inside a testing/synctest bubble.
//
// The consumer's loop is
//
//	for range q.Ready() {
//		batch = q.PopAll(batch)
//		...
//	}
//
// and ends after Close, when what was pushed before has been popped.
type Queue[T any] struct {
	// Immutable after construction.
	limit int
	ready chan struct{}

	// Guarded by mu.
	mu     sync.Mutex
	items  []T
	told   bool // the consumer has been signalled for these items
	closed bool
}

// New returns an empty queue that holds at most limit values. A limit below 1
// counts as 1.
func New[T any](limit int) *Queue[T] {
	return &Queue[T]{limit: max(limit, 1), ready: make(chan struct{}, 1)}
}

// Push appends v and reports whether it was taken: a full or closed queue
// refuses, and the producer decides what that means. It never waits.
func (q *Queue[T]) Push(v T) bool { return q.add(v, true) }

// PushQuietly is Push without a signal: the caller takes the values by PopQuiet afterwards, or
// calls Signal.
func (q *Queue[T]) PushQuietly(v T) bool { return q.add(v, false) }

func (q *Queue[T]) add(v T, tell bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || len(q.items) >= q.limit {
		return false
	}
	q.items = append(q.items, v)
	if tell {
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

// signalLocked signals once per batch, since the consumer pops all values together. It runs under the lock,
// and so never after Close.
func (q *Queue[T]) signalLocked() {
	if q.told {
		return
	}
	q.told = true
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// PopAll takes everything, in the order of pushing; the result is empty when
// another PopAll was faster than the signal. It never waits.
//
// The slice into becomes the queue's next buffer: pass the result of the last
// call, after use, or nil. Its values are cleared, so nothing they point to is
// kept alive.
func (q *Queue[T]) PopAll(into []T) []T {
	clear(into)
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.popLocked(into)
}

func (q *Queue[T]) popLocked(into []T) []T {
	items := q.items
	q.items, q.told = into[:0], false
	return items
}

// PopQuiet is PopAll after PushQuietly. It returns false, and no values, if the consumer
// has been signalled.
func (q *Queue[T]) PopQuiet(into []T) (items []T, ok bool) {
	clear(into)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.told {
		return into[:0], false
	}
	return q.popLocked(into), true
}

// Ready receives a signal when there is something to pop after the queue was empty. A signal may be stale.
// After Close the channel is closed, after the last signal.
func (q *Queue[T]) Ready() <-chan struct{} {
	return q.ready
}

// Len returns the number of queued values.
func (q *Queue[T]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}

// Close makes Push refuse from now on and closes Ready. Queued values can still be popped. A second Close does
// nothing.
func (q *Queue[T]) Close() {
	q.mu.Lock()
	if !q.closed {
		q.closed = true
		close(q.ready)
	}
	q.mu.Unlock()
}
