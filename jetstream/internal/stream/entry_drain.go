package stream

import (
	"sync/atomic"
	"time"
)

// drain lets another goroutine stop a leader until all its changes are agreed on. A busy leader never
// reaches that state by itself, and its store can free disk space only then. The zero value is ready.
type drain struct {
	done atomic.Pointer[chan struct{}] // nil while no drain is requested
}

// Await asks the leader to stop, calls wake so that it notices, and returns when nothing is ahead,
// the stream has ended, or patience has passed. The leader goes on when resume is called. One
// goroutine at a time may call it.
func (d *drain) Await(wake func(), ended <-chan struct{}) (resume func()) {
	done := make(chan struct{}, 1)
	d.done.Store(&done)
	wake()
	select {
	case <-done:
	case <-ended:
	case <-time.After(pauseTimeout):
	}
	return func() {
		d.done.Store(nil)
		wake()
	}
}

// IsWanted reports whether the leader has to stop.
func (d *drain) IsWanted() bool { return d.done.Load() != nil }

// NoteDone notes that the leader has stopped, with nothing ahead.
func (d *drain) NoteDone() {
	if done := d.done.Load(); done != nil {
		select {
		case *done <- struct{}{}:
		default:
		}
	}
}
