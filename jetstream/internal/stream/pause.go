package stream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// pauseTimeout is how long a stream pauses for a follower that does not repeat its snapshot request.
	pauseTimeout = time.Second
	// pauseInterval is how long the stream then runs before it may pause again.
	pauseInterval = 10 * time.Second
)

// pause keeps a busy leader from starting new work until all its changes are committed, since only
// then can it send a snapshot. The zero value does not pause. The store's writer uses it.
type pause struct{ until time.Time }

// update records the result of an attempt to read a snapshot, and reports whether the leader is paused.
// After store.ErrUncommitted it pauses until the next snapshot request; wake is called after
// pauseTimeout in case none arrives.
func (p *pause) update(err error, wake func()) bool {
	if !errors.Is(err, store.ErrUncommitted) {
		p.until = time.Time{}
	} else if time.Since(p.until) > pauseInterval {
		p.until = time.Now().Add(pauseTimeout)
		time.AfterFunc(pauseTimeout, wake)
	}
	return p.isActive()
}

// isActive reports whether the leader is paused.
func (p *pause) isActive() bool { return !p.until.IsZero() && time.Now().Before(p.until) }
