package stream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// pauseTimeout is how long a stream pauses for a copy that does not ask again.
	pauseTimeout = time.Second
	// pauseInterval is how long the stream then runs before it may pause again.
	pauseInterval = 10 * time.Second
)

// pause keeps a busy leader from starting new work until all its changes are agreed on, since only
// then can it send its state. The zero value does not pause. The store's writer uses it.
type pause struct{ until time.Time }

// Note takes the error of an attempt to read the state, and reports whether the leader pauses. After
// store.ErrAhead it pauses until it is asked for the state again; wake is called in case it is not.
func (p *pause) Note(err error, wake func()) bool {
	if !errors.Is(err, store.ErrUncommitted) {
		p.until = time.Time{}
	} else if time.Since(p.until) > pauseInterval {
		p.until = time.Now().Add(pauseTimeout)
		time.AfterFunc(pauseTimeout, wake)
	}
	return p.Active()
}

// Active reports whether the leader pauses.
func (p *pause) Active() bool { return !p.until.IsZero() && time.Now().Before(p.until) }
