package consumer

import (
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// manyPulls is the number of a consumer's waiting pulls, or a stream's stray ones, from which on a further one
	// needs free memory.
	manyPulls = 16
	// memoryScanInterval is the least time between two searches for abandoned pulls while memory is short.
	memoryScanInterval = time.Second
)

// lacksMemory reports whether the container's memory leaves no room for another pull.
func (q *pullQueue) lacksMemory(c *Consumer) bool {
	if q.len() < manyPulls || !memlimit.IsFull(true) {
		return false
	}
	if now := q.env.Clock.Real.Now(); now >= q.nextMemoryScan {
		q.nextMemoryScan = store.Later(now, memoryScanInterval)
		q.removeAbandoned(c)
	}
	return q.len() >= manyPulls
}
