// Package rate limits how often something may happen, and allows bursts.
package rate

// Hot path: a bucket takes no lock and allocates nothing, and a refusal writes nothing.

import (
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

// maxLevel is more than a bucket can hold. A higher level means that the caller's time is out of date, as for a delayed
// will, and the bucket counts as empty.
const maxLevel = time.Minute

// Bucket is a token bucket, measured in time: each event adds its cost, and the bucket drains as time passes. The zero
// value is empty. It is safe for concurrent use.
//
// Events of equal cost use a [Limit]. A caller that learns the cost afterwards compares Level with its burst, and calls
// Add.
type Bucket struct{ emptyAt atomic.Int64 }

// Limit allows one event in each Interval on average, and Burst events at once. The zero Limit allows everything.
type Limit struct {
	Interval time.Duration
	Burst    int
}

// PerSecond returns the Limit of n events a second, which may all come at once. A negative n means unlimited.
func PerSecond(n int) Limit {
	if n < 0 {
		return Limit{}
	}
	return Limit{Interval: time.Second / time.Duration(max(n, 1)), Burst: n}
}

func (l Limit) allows(level time.Duration) bool {
	return level+l.Interval <= time.Duration(l.Burst)*l.Interval || l.Interval == 0
}

// HasRoom reports whether l allows one more event.
func (b *Bucket) HasRoom(now mono.Time, l Limit) bool { return l.allows(b.Level(now)) }

// TryAdd reports whether l allows one more event, and if so counts it.
func (b *Bucket) TryAdd(now mono.Time, l Limit) bool {
	for {
		emptyAt := b.emptyAt.Load()
		level := levelAt(now, emptyAt)
		if !l.allows(level) {
			return false
		}
		if b.emptyAt.CompareAndSwap(emptyAt, int64(now.Add(level+l.Interval))) {
			return true
		}
	}
}

// Level returns how long the bucket takes to drain.
func (b *Bucket) Level(now mono.Time) time.Duration { return levelAt(now, b.emptyAt.Load()) }

// Add counts an event, however full the bucket is.
func (b *Bucket) Add(now mono.Time, cost time.Duration) {
	for {
		emptyAt := b.emptyAt.Load()
		if b.emptyAt.CompareAndSwap(emptyAt, int64(now.Add(levelAt(now, emptyAt)+cost))) {
			return
		}
	}
}

// EmptyAt returns the time at which the bucket is, or was, drained.
func (b *Bucket) EmptyAt() mono.Time { return mono.Time(b.emptyAt.Load()) }

// Reset empties the bucket.
func (b *Bucket) Reset() { b.emptyAt.Store(0) }

func levelAt(now mono.Time, emptyAt int64) time.Duration {
	level := mono.Time(emptyAt).Sub(now)
	if level < 0 || level > maxLevel {
		return 0
	}
	return level
}
