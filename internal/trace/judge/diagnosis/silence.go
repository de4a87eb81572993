package diagnosis

// A cause that the server has seen holds at once. Silence has one measure: how long the oldest message has waited.
// [I-16]

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// DefaultStuckAfter is the least age of a waiting message from which silence is a cause, unless the consumer sets
// another.
const DefaultStuckAfter = 5 * time.Minute

// StuckAfter returns how long a message may wait for a consumer that has no client or makes no progress.
func StuckAfter(c *api.ConsumerConfig) time.Duration {
	return cmp.Or(c.StuckAfter(), max(DefaultStuckAfter, c.AckWait))
}

// Silence says how long ago some events last happened. A new leader takes both from the last delivery in the stored
// state.
type Silence struct {
	Client   time.Duration // a pull request, a delivery, an answer of any kind, or the end of a subscription
	Progress time.Duration // a first delivery, an acknowledgement, a termination or a report of progress
}

// isOverdue reports whether the oldest message has waited too long, and what has been missing for the given time has
// been missing for all of that. The messages of a backlog are old too while a client works through them.
func (f *Facts) isOverdue(missing time.Duration) bool {
	return f.hasWork() && min(f.Waited, missing) > StuckAfter(f.Config)
}
