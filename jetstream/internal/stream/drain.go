package stream

import (
	"sync/atomic"
	"time"
)

// drainRequest lets another goroutine suspend a leader's request processing until all of the leader's changes are
// committed. The store can free disk space only while nothing is uncommitted, and a busy leader never reaches that
// state by itself. The zero value is ready to use.
type drainRequest struct {
	done atomic.Pointer[chan struct{}] // signaled when all changes are committed; nil while no drain is requested
}

// await asks the leader to stop processing its inbox, and calls wake so that the leader sees the request. It returns
// when all changes are committed, the stream has ended, or pauseTimeout has passed. The caller must then call resume to
// let the leader continue. Only one goroutine at a time may call await.
func (d *drainRequest) await(wake func(), ended <-chan struct{}) (resume func()) {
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

// isRequested reports whether a drain is in progress. During a drain, the leader must not process its inbox.
func (d *drainRequest) isRequested() bool { return d.done.Load() != nil }

// signalDone tells await that the leader has suspended processing and has no uncommitted changes.
func (d *drainRequest) signalDone() {
	if done := d.done.Load(); done != nil {
		select {
		case *done <- struct{}{}:
		default:
		}
	}
}
