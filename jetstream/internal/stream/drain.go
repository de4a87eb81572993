package stream

import (
	"sync/atomic"
	"time"
)

// drain lets another goroutine stop a leader until all its changes are committed. A busy leader never
// reaches that state by itself, and its store can free disk space only then. The zero value is ready.
type drain struct {
	done atomic.Pointer[chan struct{}] // nil while no drain is requested
}

// await asks the leader to stop, calls wake so that it notices, and returns when nothing is
// uncommitted, the stream has ended, or pauseTimeout has passed. The leader continues when resume is
// called. One goroutine at a time may call it.
func (d *drain) await(wake func(), ended <-chan struct{}) (resume func()) {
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

// isRequested reports whether the leader has to stop.
func (d *drain) isRequested() bool { return d.done.Load() != nil }

// signalDone signals that the leader has stopped and has no uncommitted changes.
func (d *drain) signalDone() {
	if done := d.done.Load(); done != nil {
		select {
		case *done <- struct{}{}:
		default:
		}
	}
}
