// Package sharing lets other processors take a part of somebody's work when there is much of it.
package core

// Hot path.

import (
	"sync"
	"time"
)

// alonePerHelper is how long somebody works alone before other processors help, divided by their
// number: the more there are, the likelier one of them is idle. On two, the other mostly runs those
// that the work is for. What is short costs less than waking somebody to do it.
const alonePerHelper = time.Millisecond

// waitingPerHelper is how many items wait for each helper. Where no processor is idle, their owner
// comes back to them at the end.
const waitingPerHelper = 4

// sharedWork is a batch of items that are done in any order, by one goroutine, its owner, and by helpers
// when it takes long. Do and Finish belong to the owner.
type sharedWork[T any] struct {
	do         func(T)
	start      func(fn func())
	help       func() // helpOut, bound once
	processors int

	alone time.Time // since when the owner works without further help; zero before the first item
	most  int       // helpers that may run

	// Guarded by mu, a leaf lock.
	mu      sync.Mutex
	waiting []T
	helpers int
}

// newSharedWork returns work for which do is called with each item. Its helpers are goroutines that start
// starts, and there are fewer of them than processors.
func newSharedWork[T any](processors int, start func(fn func()), do func(T)) *sharedWork[T] {
	w := &sharedWork[T]{do: do, start: start, processors: processors}
	w.help = w.helpOut
	return w
}

// Do does an item, or leaves it to a helper that has time for it.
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

// offer leaves an item to the helpers, and reports whether they have time for it.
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

// helpOut does what waits until there is nothing.
func (w *sharedWork[T]) helpOut() {
	for item, ok := w.take(1); ok; item, ok = w.take(1) {
		w.do(item)
	}
}

// Finish does what no helper has begun. The next batch begins without helpers.
func (w *sharedWork[T]) Finish() {
	if w.most > 0 {
		for item, ok := w.take(0); ok; item, ok = w.take(0) {
			w.do(item)
		}
	}
	w.alone, w.most = time.Time{}, 0
}

// take returns an item that waits. If there is none, as many helpers as leaving says are gone.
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
