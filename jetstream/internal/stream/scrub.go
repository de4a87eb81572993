package stream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

const (
	scrubEvery = 7 * 24 * time.Hour // from the end of one pass to the next
	scrubDelay = time.Hour          // after the start
)

// ScrubBytes is how much is read per tick, over all streams.
const ScrubBytes = 1 << 20

// scrub reads all messages of a store once a week, so that the store finds those that are damaged.
// Otherwise messages that are not read for years could be damaged unnoticed, until the other replicas
// are lost too. [J-66] [J-129]
type scrub struct {
	due  time.Time // the next pass, zero before the first tick
	next uint64    // sequence
	last store.Record
}

// advance reads about budget bytes if a pass is due, and returns how many it has read. An error
// ends the pass; damage is no error.
func (c *scrub) advance(messages store.Stream, budget int) (read int, err error) {
	now := time.Now()
	if c.due.IsZero() {
		c.due = now.Add(scrubDelay)
	}
	if now.Before(c.due) {
		return 0, nil
	}
	for read < budget {
		seq, err := messages.Next(nil, c.next, &c.last)
		if err != nil && !errors.Is(err, store.ErrLost) {
			*c = scrub{due: now.Add(scrubEvery)}
			if errors.Is(err, store.ErrNotFound) {
				err = nil
			}
			return read, err
		}
		read += len(c.last.Subject) + len(c.last.Header) + len(c.last.Payload) + 1
		c.next = seq + 1
	}
	return read, nil
}
