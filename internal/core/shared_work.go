package core

// This file is on the hot path of message handling.

import (
	"sync"
	"time"
)

// helperStartDelay sets how long a goroutine works on a parallelBatch before it allows more helper goroutines, because
// doing a little work costs less than waking a helper. The actual delay is helperStartDelay/(processors-1). It is
// shorter with many processors, because one of them is then likely to be idle. With only two, the second processor is
// usually busy running the receivers of the messages.
const helperStartDelay = time.Millisecond

// maxQueuedPerHelper is the maximum number of items that a parallelBatch queues for each helper goroutine. Items that
// no helper gets to, because all processors are busy, are processed by the caller of Finish.
const maxQueuedPerHelper = 4

// parallelBatch is a batch of items that may be processed in any order. One goroutine, the owner, processes them,
// and helper goroutines join in if the batch takes long. Only the owner calls Do and Finish.
type parallelBatch[T any] struct {
	do         func(T)         // processes one item
	start      func(fn func()) // runs fn on a new helper goroutine
	helperFunc func()          // runHelper as a bound method, so that starting a helper allocates no closure
	processors int             // number of CPUs that may be used

	limitRaisedAt time.Time // when the batch began or the helper limit was last raised; zero before the first item
	maxHelpers    int       // current limit on the number of helpers

	// Guarded by mu. No other lock is acquired while mu is held.
	mu          sync.Mutex
	queued      []T
	helperCount int // number of running helpers
}

// newParallelBatch returns a parallelBatch that processes each item with the function do, and starts helper goroutines
// with the function start. It uses at most processors-1 helpers.
func newParallelBatch[T any](processors int, start func(fn func()), do func(T)) *parallelBatch[T] {
	w := &parallelBatch[T]{do: do, start: start, processors: processors}
	w.helperFunc = w.runHelper
	return w
}

// Do processes an item, or queues it for a helper.
func (w *parallelBatch[T]) Do(item T) {
	switch others := w.processors - 1; {
	case w.limitRaisedAt.IsZero():
		w.limitRaisedAt = time.Now()
	case w.maxHelpers < others && time.Since(w.limitRaisedAt) >= helperStartDelay/time.Duration(others):
		w.maxHelpers = min(2*w.maxHelpers+1, others)
		w.limitRaisedAt = time.Now()
	}
	if w.maxHelpers == 0 || !w.tryEnqueue(item) {
		w.do(item)
	}
}

// tryEnqueue queues an item for the helpers, and reports whether their queue had space for it.
func (w *parallelBatch[T]) tryEnqueue(item T) bool {
	w.mu.Lock()
	if len(w.queued) >= w.maxHelpers*maxQueuedPerHelper {
		w.mu.Unlock()
		return false
	}
	w.queued = append(w.queued, item)
	start := w.helperCount < min(w.maxHelpers, len(w.queued))
	if start {
		w.helperCount++
	}
	w.mu.Unlock()
	if start {
		w.start(w.helperFunc)
	}
	return true
}

// runHelper processes queued items until there are none.
func (w *parallelBatch[T]) runHelper() {
	for item, ok := w.popItem(1); ok; item, ok = w.popItem(1) {
		w.do(item)
	}
}

// Finish processes the items that no helper has taken. The next batch begins without helpers.
func (w *parallelBatch[T]) Finish() {
	if w.maxHelpers > 0 {
		for item, ok := w.popItem(0); ok; item, ok = w.popItem(0) {
			w.do(item)
		}
	}
	w.limitRaisedAt, w.maxHelpers = time.Time{}, 0
}

// popItem removes and returns a queued item. If the queue is empty, it returns false and lowers the count of running
// helpers by the leaving argument. A helper goroutine passes 1, because it exits when the queue is empty; Finish passes
// 0.
func (w *parallelBatch[T]) popItem(leaving int) (item T, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := len(w.queued) - 1
	if last < 0 {
		w.helperCount -= leaving
		return item, false
	}
	item, w.queued[last] = w.queued[last], item
	w.queued = w.queued[:last]
	return item, true
}
