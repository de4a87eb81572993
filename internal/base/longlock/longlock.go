// Package longlock provides a mutex for code that waits for a timer or for another server while it holds the lock.
//
// The fake clock of testing/synctest stands still while a goroutine waits for a sync.Mutex. If the holder of such a
// mutex waits for a timeout, a simulation therefore hangs. Waiting for a channel lets the clock advance.
package longlock

import (
	"sync"
	"sync/atomic"
)

// Mutex is a mutual exclusion lock that serves its waiters in order. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{} // has an element while the mutex is locked
}

// Lock locks m, and waits until that is possible.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// TryLock locks m if it is unlocked, and reports whether it has done so.
func (m *Mutex) TryLock() bool {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	select {
	case m.held <- struct{}{}:
		return true
	default:
		return false
	}
}

// Unlock unlocks m. It panics if m is not locked.
func (m *Mutex) Unlock() {
	select {
	case <-m.held:
	default:
		panic("longlock: unlock of an unlocked mutex")
	}
}

// Once is like sync.Once, for a function that waits.
type Once struct {
	mu     Mutex
	isDone atomic.Bool
}

// Do calls f unless Do was called before. It returns when the first call of f has returned.
func (o *Once) Do(f func()) {
	if o.isDone.Load() {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.isDone.Load() {
		defer o.isDone.Store(true)
		f()
	}
}
