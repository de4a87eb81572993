package core

// Hot path.

import (
	"sync"
	"time"
)

// helperStartDelay, divided by the number of other processors, is how long the owner of a sharedWork works before it
// allows more helper goroutines. Short work costs less than waking a goroutine for it. The delay shrinks with more
// processors because one of them is more likely to be idle; with only two, the other one is usually busy running the
// receivers.
const helperStartDelay = time.Millisecond

// maxQueuedPerHelper is the maximum number of queued items per helper. If no processor is idle to run the helpers, the
// owner processes the queued items itself in Finish.
const maxQueuedPerHelper = 4

// sharedWork is a batch of items that may be processed in any order. One goroutine, the owner, processes them,
// and helper goroutines join in when that takes long. Only the owner calls Do and Finish.
type sharedWork[T any] struct {
	do         func(T)
	start      func(fn func())
	help       func() // runHelper as a bound method, so that starting a helper allocates no closure
	processors int

	limitRaisedAt time.Time // when the batch began or the helper limit was last raised; zero before the first item
	maxHelpers    int       // current limit on the number of helpers

	// Guarded by mu, a leaf lock.
	mu      sync.Mutex
	waiting []T
	helpers int
}

// newSharedWork returns a sharedWork that calls do for each item, and calls start to start a helper goroutine. It
// uses at most processors-1 helpers.
func newSharedWork[T any](processors int, start func(fn func()), do func(T)) *sharedWork[T] {
	w := &sharedWork[T]{do: do, start: start, processors: processors}
	w.help = w.runHelper
	return w
}

// Do processes an item, or queues it for a helper.
func (w *sharedWork[T]) Do(item T) {
	switch others := w.processors - 1; {
	case w.limitRaisedAt.IsZero():
		w.limitRaisedAt = time.Now()
	case w.maxHelpers < others && time.Since(w.limitRaisedAt) >= helperStartDelay/time.Duration(others):
		w.maxHelpers = min(2*w.maxHelpers+1, others)
		w.limitRaisedAt = time.Now()
	}
	if w.maxHelpers == 0 || !w.offer(item) {
		w.do(item)
	}
}

// offer queues an item for the helpers, and reports whether their queue had space for it.
func (w *sharedWork[T]) offer(item T) bool {
	w.mu.Lock()
	if len(w.waiting) >= w.maxHelpers*maxQueuedPerHelper {
		w.mu.Unlock()
		return false
	}
	w.waiting = append(w.waiting, item)
	start := w.helpers < min(w.maxHelpers, len(w.waiting))
	if start {
		w.helpers++
	}
	w.mu.Unlock()
	if start {
		w.start(w.help)
	}
	return true
}

// runHelper processes queued items until there are none.
func (w *sharedWork[T]) runHelper() {
	for item, ok := w.take(1); ok; item, ok = w.take(1) {
		w.do(item)
	}
}

// Finish processes the items that no helper has taken. The next batch begins without helpers.
func (w *sharedWork[T]) Finish() {
	if w.maxHelpers > 0 {
		for item, ok := w.take(0); ok; item, ok = w.take(0) {
			w.do(item)
		}
	}
	w.limitRaisedAt, w.maxHelpers = time.Time{}, 0
}

// take removes and returns a queued item. If there is none, it subtracts leaving from the number of running helpers:
// a helper passes 1, because it then exits, and the owner passes 0.
func (w *sharedWork[T]) take(leaving int) (item T, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := len(w.waiting) - 1
	if last < 0 {
		w.helpers -= leaving
		return item, false
	}
	item, w.waiting[last] = w.waiting[last], item
	w.waiting = w.waiting[:last]
	return item, true
}
