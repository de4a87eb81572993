package stream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// pauseTimeout is the longest time for which a leader suspends request processing to send a snapshot. The timeout
	// expires if the follower does not repeat its snapshot request.
	pauseTimeout = time.Second
	// pauseCooldown is the minimum time between a pause that timed out and the next pause.
	pauseCooldown = 10 * time.Second
)

// snapshotPause suspends a busy leader's request processing while a follower waits for a snapshot. The leader can send
// a snapshot only when all its changes are committed. The zero value is not paused. A pause is owned by the goroutine
// that writes to the store.
type snapshotPause struct{ until time.Time }

// update records the result of an attempt to read a snapshot, and reports whether the leader is paused. If err is
// store.ErrUncommitted, the leader pauses until the next snapshot request. In case no such request arrives, wake is
// called after pauseTimeout.
func (p *snapshotPause) update(err error, wake func()) bool {
	if !errors.Is(err, store.ErrUncommitted) {
		p.until = time.Time{}
	} else if time.Since(p.until) > pauseCooldown {
		p.until = time.Now().Add(pauseTimeout)
		time.AfterFunc(pauseTimeout, wake)
	}
	return p.isActive()
}

// isActive reports whether the leader is paused.
func (p *snapshotPause) isActive() bool { return !p.until.IsZero() && time.Now().Before(p.until) }
