// Package clock provides a stream's clock, which never goes backwards, and its timers.
package clock

import (
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

// Clock is the time of a stream. Messages are stamped with it and all waits are measured by it, so it
// never goes back. If the wall clock is set back, this clock runs 1/8 slower until the wall clock has
// caught up. So timers are not delayed by the whole correction, and timestamps are eventually correct
// again.
//
// It belongs to the stream's goroutine, which advances it at the start of each turn.
type Clock struct {
	wall  func(time.Time) int64 // the time of day, Unix nanoseconds
	last  time.Time             // time of the last Read, with a monotonic reading
	shown int64                 // result of the last Read, Unix nanoseconds
	now   int64                 // at the start of this turn

	timers timerHeap
}

// New returns a clock that follows the time of day as wall returns it, in Unix
// nanoseconds.
func New(wall func(time.Time) int64) Clock { return Clock{wall: wall, last: time.Now()} }

// Now returns the time at the start of this turn, in Unix nanoseconds.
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
	if c.now > wall+int64(time.Second) { // the clock is running slow
		left -= left / 8
	}
	return store.Later(c.now, time.Duration(left))
}

// UnixTime converts Unix nanoseconds to a time in UTC.
func UnixTime(n int64) time.Time { return time.Unix(0, n).UTC() }
