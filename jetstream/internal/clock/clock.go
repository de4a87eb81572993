// Package clock provides a stream's clock and its timers.
package clock

import (
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/jetstream/store"
)

// Tolerance is the largest difference between two readings of wall clocks that is taken for drift, and not for a wrong
// clock.
const Tolerance = 500 * time.Millisecond

// Clock is a stream's source of time. Each of its timers waits for a duration by the monotonic clock, on either
// timeline: if the wall clock is stepped, the deadlines move with it. The function given to OnStep does the same for
// the times that are kept elsewhere, and sets the timers again that wait for a moment. [J-170]
//
// A Clock is owned by the stream's goroutine, which calls UpdateTimelines before each round of processing.
type Clock struct {
	// Timeline is the stream's time, for timestamps, ack waits, expiry, schedules and pauses. It is that of the wall
	// clock, unless a test server has moved it ahead.
	Timeline
	// Real is for timeouts that involve a client, another server or the disk, such as heartbeats and inactivity. It
	// follows the monotonic clock, so its values must not be stored or shown as times.
	Real Timeline

	wall     func(time.Time) int64 // returns the wall-clock time in Unix nanoseconds
	origin   time.Time             // has a monotonic reading; Real counts on from its Unix time
	wallLead int64                 // how far the wall clock was ahead of Real at the last update, in nanoseconds
	onStep   func(time.Duration)

	monoOrigin mono.Time // the monotonic reading of origin

	readOffset func() time.Duration // see SetOffset; nil on an ordinary server
	offset     int64                // how far the stream's time is ahead of the wall clock, in nanoseconds
}

// New returns a clock that follows the wall clock. The given function returns the wall-clock time in Unix nanoseconds.
func New(wall func(time.Time) int64) Clock {
	c := Clock{wall: wall, origin: time.Now()}
	c.monoOrigin = mono.From(c.origin)
	c.Real.now, c.now = c.origin.UnixNano(), wall(c.origin)
	c.wallLead = c.now - c.Real.now
	return c
}

// OnStep makes UpdateTimelines call f when it finds that the wall clock was stepped. The step is negative if the clock
// was set back.
func (c *Clock) OnStep(f func(step time.Duration)) { c.onStep = f }

// SetOffset sets the function that returns the offset: how far the stream's time is ahead of the wall clock. The
// function may be nil. The offset never decreases, even if the function later returns a smaller value. Its growth is no
// step: it counts as time that has passed.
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
	previousWall := c.Real.now + c.wallLead
	wall, step := c.readClocks()
	if step.Abs() > Tolerance { // a pause of the process between the two clocks looks like a step, but only once
		wall, step = c.readClocks()
	}
	c.now = wall + c.offset
	c.wallLead += int64(step)
	if step.Abs() <= Tolerance && wall >= previousWall {
		return
	}
	c.shiftTimers(step)
	if c.onStep != nil {
		c.onStep(step)
	}
}

// HasJumped reports whether UpdateTimelines would find a step of the wall clock, or a larger offset.
func (c *Clock) HasJumped() bool {
	t := time.Now()
	step := time.Duration(c.wall(t) - c.realTimeAt(t) - c.wallLead)
	return step.Abs() > Tolerance || (c.readOffset != nil && int64(c.readOffset()) > c.offset)
}

// readClocks updates Real. It returns the wall-clock time, and how much further than Real that has moved since the last
// update.
func (c *Clock) readClocks() (wall int64, step time.Duration) {
	t := time.Now()
	wall, c.Real.now = c.wall(t), c.realTimeAt(t)
	return wall, time.Duration(wall - c.Real.now - c.wallLead)
}

// FireDueTimers fires the due timers of both timelines, the earliest first.
func (c *Clock) FireDueTimers() { c.FireDueTimersWhile(func() bool { return true }) }

// FireDueTimersWhile is like FireDueTimers, but leaves the remaining timers due as soon as mayFire returns false.
func (c *Clock) FireDueTimersWhile(mayFire func() bool) {
	for mayFire() {
		switch {
		case c.isDue() && (!c.Real.isDue() || c.toRealTime(c.NextDeadline()) <= c.Real.NextDeadline()):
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
	if own := c.NextDeadline(); own != 0 && (at == 0 || c.toRealTime(own) < at) {
		return c.toRealTime(own)
	}
	return at
}

// toRealTime converts a deadline from the stream's time.
func (c *Clock) toRealTime(at int64) int64 {
	return store.Later(c.Real.now, time.Duration(at-c.now))
}

// StopAllTimers stops the timers of both timelines.
func (c *Clock) StopAllTimers() {
	c.stopAll()
	c.Real.stopAll()
}

// IsFuture reports whether a stored time, in Unix nanoseconds, is from a clock that was ahead of this one.
func (c *Clock) IsFuture(at int64) bool { return at > c.now+int64(Tolerance) }

// WallTime returns the wall-clock time at this moment, plus any offset from SetOffset.
func (c *Clock) WallTime() time.Time { return time.Unix(0, c.wall(time.Now())+c.offset) }

// ReadStreamTime returns the stream's time at this moment, in Unix nanoseconds. It leaves out a step that
// UpdateTimelines has not yet found.
func (c *Clock) ReadStreamTime() int64 { return c.ReadRealTime() + c.wallLead + c.offset }

// StreamTimeAt is like ReadStreamTime for a recent reading of the monotonic clock.
func (c *Clock) StreamTimeAt(t mono.Time) int64 {
	return c.origin.UnixNano() + int64(t.Sub(c.monoOrigin)) + c.wallLead + c.offset
}

// ReadRealTime returns the time of the timeline Real at this moment.
func (c *Clock) ReadRealTime() int64 { return c.realTimeAt(time.Now()) }

func (c *Clock) realTimeAt(t time.Time) int64 { return c.origin.UnixNano() + int64(t.Sub(c.origin)) }

// UnixTime converts Unix nanoseconds to a time in UTC.
func UnixTime(n int64) time.Time { return time.Unix(0, n).UTC() }

// Shift adds a step of the clock to *t, unless that is the zero time.
func Shift(t *time.Time, step time.Duration) {
	if !t.IsZero() {
		*t = t.Add(step)
	}
}
