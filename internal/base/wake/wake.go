// Package wake lets goroutines wait for a condition without polling.
package wake

import (
	"sync/atomic"
	"time"
)

// Signal tells all waiting goroutines that some state has changed. Unlike sync.Cond, it needs no lock, and a wait can
// time out. The zero value is ready to use.
type Signal struct {
	next atomic.Pointer[chan struct{}] // nil while nobody waits
}

// Notify wakes all waiting goroutines. Call it after the state has changed. If nobody waits, it costs one atomic load.
func (s *Signal) Notify() {
	if s.next.Load() == nil {
		return
	}
	if next := s.next.Swap(nil); next != nil {
		close(*next)
	}
}

// Next returns a channel that the next call of Notify closes. Call it before reading the state, or a change may be
// missed.
func (s *Signal) Next() <-chan struct{} {
	for {
		if next := s.next.Load(); next != nil {
			return *next
		}
		s.next.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

// Await waits until isDone returns true, and reports whether it has. It calls isDone at once and after each Notify. It
// gives up after the timeout, or when stop is closed. stop may be nil.
func (s *Signal) Await(timeout time.Duration, stop <-chan struct{}, isDone func() bool) bool {
	if isDone() {
		return true
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		next := s.Next()
		if isDone() {
			return true
		}
		select {
		case <-next:
		case <-timer.C:
			return isDone()
		case <-stop:
			return false
		}
	}
}

// IsClosed reports whether c, on which nothing is ever sent, has been closed. It does not block.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
