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
// A Clock is owned by the stream's goroutine, which calls UpdateTimelines before each round of processing.
type Clock struct {
	// Timeline is the stream's time, for timestamps, ack waits, expiry, schedules and pauses. A test server can move it
	// ahead of real time. On an ordinary server, the two timelines have the same time.
	Timeline
	// Real is for timeouts that involve a client, another server or the disk, such as heartbeats and inactivity.
	Real Timeline

	wall        func(time.Time) int64 // returns the wall-clock time in Unix nanoseconds
	lastReadAt  time.Time             // time of the last ReadRealTime, with a monotonic reading
	lastReading int64                 // result of the last ReadRealTime, Unix nanoseconds

	readOffset func() time.Duration // see SetOffset; nil on an ordinary server
	offset     int64                // how far the stream's time is ahead of real time, in nanoseconds
}

// New returns a clock that follows the wall clock. The given function returns the wall-clock time in Unix nanoseconds.
func New(wall func(time.Time) int64) Clock { return Clock{wall: wall, lastReadAt: time.Now()} }

// SetOffset sets the function that returns the offset: how far the stream's time is ahead of real time. The function may
// be nil. The offset never decreases, even if the function later returns a smaller value.
func (c *Clock) SetOffset(read func() time.Duration) {
	c.readOffset = read
	c.updateOffset()
}

func (c *Clock) updateOffset() {
	if c.readOffset != nil {
		c.offset = max(c.offset, int64(c.readOffset()))
	}
}

// UpdateTimelines updates the time of both timelines. The stream's goroutine calls it before each round of processing.
func (c *Clock) UpdateTimelines() {
	c.updateOffset()
	c.Real.now = c.ReadRealTime()
	c.now = c.Real.now + c.offset
}

// FireDueTimers fires the due timers of both timelines, the earliest first.
func (c *Clock) FireDueTimers() {
	for {
		switch {
		case c.isDue() && (!c.Real.isDue() || c.NextDeadline()-c.offset <= c.Real.NextDeadline()):
			c.fireNext()
		case c.Real.isDue():
			c.Real.fireNext()
		default:
			return
		}
	}
}

// NextWakeUp returns the real time at which the earliest timer of either timeline fires, or 0 if no timer is set.
func (c *Clock) NextWakeUp() int64 {
	at := c.Real.NextDeadline()
	if own := c.NextDeadline(); own != 0 && (at == 0 || own-c.offset < at) {
		return own - c.offset
	}
	return at
}

// StopAllTimers stops the timers of both timelines.
func (c *Clock) StopAllTimers() {
	c.stopAll()
	c.Real.stopAll()
}

// WallTime returns the wall-clock time, plus any offset from SetOffset. Unlike the result of ReadStreamTime, it may go backwards.
func (c *Clock) WallTime() time.Time { return time.Unix(0, c.wall(time.Now())+c.offset) }

// ReadStreamTime returns the stream's time at this moment, in Unix nanoseconds.
func (c *Clock) ReadStreamTime() int64 { return c.ReadRealTime() + c.offset }

// ReadRealTime returns the real time at this moment, in Unix nanoseconds.
func (c *Clock) ReadRealTime() int64 {
	t := time.Now()
	elapsed := int64(t.Sub(c.lastReadAt))
	c.lastReading = max(c.wall(t), c.lastReading+elapsed-elapsed/8)
	c.lastReadAt = t
	return c.lastReading
}

// FromWallTime converts the wall-clock time t to this clock's time, in Unix nanoseconds. The result is an estimate, because
// the wall clock may be adjusted between now and t.
func (c *Clock) FromWallTime(t time.Time) int64 {
	wall := c.WallTime().UnixNano()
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
