// Package clock is the time of a stream: a clock that never goes back, and what
// happens at its times.
package clock

import (
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

// Clock is the time of a stream. Messages are stamped with it and all waits are
// measured by it, so it never goes back. When the time of day does, because somebody
// has set it right, the clock goes on a little slower until that has caught up: what
// waits is not late by as much as was corrected, and the times of messages are right
// again in the end.
//
// It belongs to the stream's goroutine, which advances it at the begin of each turn.
type Clock struct {
	wall  func(time.Time) int64 // the time of day, Unix nanoseconds
	last  time.Time             // of the last reading; has a monotonic one
	shown int64                 // then, Unix nanoseconds
	now   int64                 // at the begin of this turn

	timers timerHeap
}

// New returns a clock that follows the time of day as wall returns it, in Unix
// nanoseconds.
func New(wall func(time.Time) int64) Clock { return Clock{wall: wall, last: time.Now()} }

// Now returns the time at the begin of this turn, in Unix nanoseconds.
func (c *Clock) Now() int64 { return c.now }

// Advance begins a turn.
func (c *Clock) Advance() { c.now = c.Read() }

// Read returns the time at this moment, in Unix nanoseconds.
func (c *Clock) Read() int64 {
	t := time.Now()
	elapsed := int64(t.Sub(c.last))
	c.shown = max(c.wall(t), c.shown+elapsed-elapsed/8)
	c.last = t
	return c.shown
}

// Until returns what the clock will show when the time of day is t, as far as is
// known now.
func (c *Clock) Until(t time.Time) int64 {
	wall := c.wall(time.Now())
	left := max(store.Nanos(t), 0) - wall
	if c.now > wall+int64(time.Second) { // it goes slower
		left -= left / 8
	}
	return store.Later(c.now, time.Duration(left))
}

// UnixTime returns a time of Unix nanoseconds, in UTC.
func UnixTime(n int64) time.Time { return time.Unix(0, n).UTC() }
