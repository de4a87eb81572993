// Package clock provides a stream's clock, which never goes backwards, and its timers.
package clock

import (
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

// Clock is a stream's source of time. It provides the timestamps of messages and measures all timeouts, so it must
// never go backwards. If the wall clock is set back, this clock runs 1/8 slower until the wall clock has caught up.
// That way timers are not delayed by the whole correction, and timestamps eventually become correct again.
//
// A Clock is owned by the stream's goroutine, which calls Advance before each round of processing.
type Clock struct {
	wall        func(time.Time) int64 // returns the wall-clock time in Unix nanoseconds
	lastReadAt  time.Time             // time of the last Read, with a monotonic reading
	lastReading int64                 // result of the last Read, Unix nanoseconds
	now         int64                 // the time of the last call of Advance, in Unix nanoseconds

	timers timerHeap
}

// New returns a clock that follows the wall clock. The given function returns the wall-clock time in Unix nanoseconds.
func New(wall func(time.Time) int64) Clock { return Clock{wall: wall, lastReadAt: time.Now()} }

// Now returns the time of the last call to Advance, in Unix nanoseconds.
func (c *Clock) Now() int64 { return c.now }

// Advance updates the time that Now returns. The stream's goroutine calls it before each round of processing.
func (c *Clock) Advance() { c.now = c.Read() }

// Read returns the time at this moment, in Unix nanoseconds.
func (c *Clock) Read() int64 {
	t := time.Now()
	elapsed := int64(t.Sub(c.lastReadAt))
	c.lastReading = max(c.wall(t), c.lastReading+elapsed-elapsed/8)
	c.lastReadAt = t
	return c.lastReading
}

// FromWallTime converts the wall-clock time t to this clock's time, in Unix nanoseconds. The result is an estimate, because
// the wall clock may be adjusted between now and t.
func (c *Clock) FromWallTime(t time.Time) int64 {
	wall := c.wall(time.Now())
	left := max(store.Nanos(t), 0) - wall
	// If this clock is ahead of the wall clock, it is running 1/8 slower and will advance less than the wall clock
	// between now and t.
	if c.now > wall+int64(time.Second) {
		left -= left / 8
	}
	return store.Later(c.now, time.Duration(left))
}

// UnixTime converts Unix nanoseconds to a time in UTC.
func UnixTime(n int64) time.Time { return time.Unix(0, n).UTC() }
