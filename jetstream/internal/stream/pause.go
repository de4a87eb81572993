package stream

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// pauseTimeout is the longest time for which one request pauses a leader. It passes if the group cannot commit, or
	// if a follower does not repeat its request for a snapshot.
	pauseTimeout = time.Second
	// pauseCooldown is the minimum time between a pause for a snapshot that timed out and the next.
	pauseCooldown = 10 * time.Second
)

// pauseReason is something that the store can do only while all its changes are committed.
type pauseReason int

const (
	pauseForSnapshot    pauseReason = iota // read a snapshot for a follower
	pauseForMaintenance                    // write a checkpoint, which frees disk space
	numPauseReasons
)

// pause stops a leader from processing its inbox, so that all its changes become committed. A busy leader never reaches
// that state by itself. A paused stream looks again every lazyCommitDelay, so a pause that times out needs no timer.
// The zero value is not paused. Any goroutine may use it, but only one for each reason.
type pause struct {
	until     [numPauseReasons]mono.Atomic  // when the pause for each reason times out; 0 if there is none
	committed atomic.Pointer[chan struct{}] // signaled once all changes are committed; nil if nobody waits
}

func (p *pause) begin(why pauseReason) { p.until[why].Store(mono.Now().Add(pauseTimeout)) }

func (p *pause) end(why pauseReason) { p.until[why].Store(0) }

// isActive reports whether the leader must not process its inbox.
func (p *pause) isActive() bool {
	for why := range p.until {
		if until := p.until[why].Load(); until != 0 && mono.Now() < until {
			return true
		}
	}
	return false
}

// signalCommitted tells awaitForMaintenance that the paused leader has no uncommitted changes.
func (p *pause) signalCommitted() {
	if committed := p.committed.Swap(nil); committed != nil {
		close(*committed)
	}
}

// awaitForMaintenance pauses the leader, and calls wake so that the leader notices. It returns when all changes are
// committed, the stream has ended, or pauseTimeout has passed. The caller must then call resume.
func (p *pause) awaitForMaintenance(wake func(), ended <-chan struct{}) (resume func()) {
	committed := make(chan struct{})
	p.begin(pauseForMaintenance)
	p.committed.Store(&committed)
	wake()
	select {
	case <-committed:
		p.begin(pauseForMaintenance) // the caller needs time too
	case <-ended:
	case <-time.After(pauseTimeout):
	}
	return func() {
		p.committed.Store(nil)
		p.end(pauseForMaintenance)
		wake()
	}
}

// updateForSnapshot records the result of an attempt to read a snapshot. If err is store.ErrUncommitted, the leader
// pauses until the next attempt. It calls wake if it begins or ends a pause, so that the leader notices.
func (p *pause) updateForSnapshot(err error, wake func()) {
	until := p.until[pauseForSnapshot].Load()
	switch isUncommitted := errors.Is(err, store.ErrUncommitted); {
	case isUncommitted && mono.Since(until) > pauseCooldown:
		p.begin(pauseForSnapshot)
		wake()
	case !isUncommitted && until != 0:
		p.end(pauseForSnapshot)
		wake()
	}
}
