package core

// Hot path.

import (
	"sync"
	"time"
)

// alonePerHelper, divided by the number of possible helpers, is how long the owner works alone before another
// helper starts. The more processors there are, the likelier one is idle; with two, the other one mostly runs
// the receivers. Short work costs less than waking a goroutine for it.
const alonePerHelper = time.Millisecond

// waitingPerHelper is how many items may be queued per helper. If no processor is idle, the owner processes
// them itself at the end.
const waitingPerHelper = 4

// sharedWork is a batch of items that may be processed in any order. One goroutine, the owner, processes them,
// and helper goroutines join in when that takes long. Only the owner calls Do and Finish.
type sharedWork[T any] struct {
	do         func(T)
	start      func(fn func())
	help       func() // helpOut, bound once
	processors int

	alone time.Time // when the owner last started a helper, or began the batch; zero before the first item
	most  int       // the maximum number of helpers

	// Guarded by mu, a leaf lock.
	mu      sync.Mutex
	waiting []T
	helpers int
}

// newSharedWork returns a sharedWork that calls do for each item. start starts a helper goroutine; there are
// fewer helpers than processors.
func newSharedWork[T any](processors int, start func(fn func()), do func(T)) *sharedWork[T] {
	w := &sharedWork[T]{do: do, start: start, processors: processors}
	w.help = w.helpOut
	return w
}

// Do processes an item, or queues it for a helper.
func (w *sharedWork[T]) Do(item T) {
	switch others := w.processors - 1; {
	case w.alone.IsZero():
		w.alone = time.Now()
	case w.most < others && time.Since(w.alone) >= alonePerHelper/time.Duration(others):
		w.most = min(2*w.most+1, others)
		w.alone = time.Now()
	}
	if w.most == 0 || !w.offer(item) {
		w.do(item)
	}
}

// offer queues an item for the helpers, and reports whether their queue had space for it.
func (w *sharedWork[T]) offer(item T) bool {
	w.mu.Lock()
	if len(w.waiting) >= w.most*waitingPerHelper {
		w.mu.Unlock()
		return false
	}
	w.waiting = append(w.waiting, item)
	start := w.helpers < min(w.most, len(w.waiting))
	if start {
		w.helpers++
	}
	w.mu.Unlock()
	if start {
		w.start(w.help)
	}
	return true
}

// helpOut processes queued items until there are none.
func (w *sharedWork[T]) helpOut() {
	for item, ok := w.take(1); ok; item, ok = w.take(1) {
		w.do(item)
	}
}

// Finish processes the items that no helper has taken. The next batch begins without helpers.
func (w *sharedWork[T]) Finish() {
	if w.most > 0 {
		for item, ok := w.take(0); ok; item, ok = w.take(0) {
			w.do(item)
		}
	}
	w.alone, w.most = time.Time{}, 0
}

// take returns a queued item. If there is none, it subtracts leaving from the number of running helpers.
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
