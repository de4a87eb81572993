package consumer

import (
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// manyPulls is the number of a consumer's waiting pulls, or a stream's stray ones, from which on a further one
	// needs free memory. Fewer are kept without interest, because their clients may yet reconnect.
	manyPulls = 16
	// abandonedScanDelay is the time from a change of many pulls, or of the interest in their account, to the search
	// for abandoned ones.
	abandonedScanDelay = 5 * time.Second
)

// lacksMemory reports whether the container's memory leaves no room for another pull.
func (q *pullQueue) lacksMemory() bool { return q.len() >= manyPulls && memlimit.IsFull(true) }

// scheduleScan schedules a search for abandoned pulls, if many are waiting. Without messages or expiries, nothing else
// would free their memory.
func (q *pullQueue) scheduleScan() {
	if q.len() >= manyPulls && !q.scanTimer.IsSet() {
		q.env.Clock.Real.SetTimer(&q.scanTimer, store.Later(q.env.Clock.Real.Now(), abandonedScanDelay))
	}
}

// scan removes the abandoned pulls. The next scan needs a change, so an idle server does not wake up for it.
func (q *pullQueue) scan(c *Consumer) {
	q.env.Interest.watchPulls(c) // first, so that no change is missed
	q.removeAbandoned(c)
	if q.len() < manyPulls {
		q.stopScans(c)
	}
}

func (q *pullQueue) stopScans(c *Consumer) {
	q.env.Clock.StopTimer(&q.scanTimer)
	q.env.Interest.unwatchPulls(c)
}
