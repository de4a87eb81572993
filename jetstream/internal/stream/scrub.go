package stream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

const (
	scrubInterval = 7 * 24 * time.Hour // from the end of one pass to the next
	scrubDelay    = time.Hour          // from startup to the first pass
)

// ScrubBytes is the number of bytes that are checked for damage per maintenance tick, in total over all streams.
const ScrubBytes = 1 << 20

// scrubber reads all messages of a store once a week, so that the store detects damaged messages. Some messages are
// otherwise not read for years. Damage to one could then go unnoticed until the other replicas have lost it too. [J-66]
// [J-129]
type scrubber struct {
	nextPassAt time.Time // when the next pass begins; zero before the first tick
	nextSeq    uint64    // the next sequence to read
	scratch    store.Record
}

// scrubNextMessages continues the current pass over the store, if a pass is due. It reads about maxBytes bytes and
// returns the number of bytes read. A read error ends the pass, but a damaged message is skipped and is not an error.
func (c *scrubber) scrubNextMessages(messages store.Stream, maxBytes int) (read int, err error) {
	now := time.Now()
	if c.nextPassAt.IsZero() {
		c.nextPassAt = now.Add(scrubDelay)
	}
	if now.Before(c.nextPassAt) {
		return 0, nil
	}
	defer c.scratch.Release()
	for read < maxBytes {
		seq, err := messages.Next(nil, c.nextSeq, &c.scratch)
		if err != nil && !errors.Is(err, store.ErrLost) {
			*c = scrubber{nextPassAt: now.Add(scrubInterval)}
			if errors.Is(err, store.ErrNotFound) {
				err = nil
			}
			return read, err
		}
		read += len(c.scratch.Subject) + len(c.scratch.Header) + len(c.scratch.Payload) + 1
		c.nextSeq = seq + 1
	}
	return read, nil
}
