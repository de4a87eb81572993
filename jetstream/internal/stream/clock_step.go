package stream

import (
	"time"

	"github.com/midge-nats/midge/jetstream/internal/clock"
)

// leaderClock converts the timestamps in log entries to a follower's own clock, so that a step of either clock does not
// end the duplicate window. The time at which an entry is applied would not do, because the entries that a follower has
// missed are old. [J-170]
type leaderClock struct {
	lastTime int64 // the previous timestamp, in Unix nanoseconds
	behind   int64 // how far steps have put the leader's clock behind this one, in nanoseconds
}

// convertTime returns the time by this clock at which the leader wrote the timestamp at. It is not after now. Call it
// in the order of the log.
func (c *leaderClock) convertTime(at, now int64) int64 {
	age := max(now-at, 0)
	isSetBack := at < c.lastTime-int64(clock.Tolerance)
	if isSetBack || age < c.behind {
		c.behind = age
	}
	c.lastTime = at
	return min(at+c.behind, now)
}

// followClockStep keeps the stream's waits at their lengths after a step of the wall clock. The clock has already moved
// its timers. A follower has only its message ids to move, because its other times are by the leader's clock. [J-170]
func (s *Stream) followClockStep(step time.Duration) {
	s.dedupe.ChangeTimes(func(at int64) int64 { return at + int64(step) })
	s.leaderClock.behind = max(s.leaderClock.behind+int64(step), 0)
	if !s.IsLeader() {
		return
	}
	s.expirer.shiftBounds(step)
	s.shiftRefusals(step)
	s.deletionLog.shiftTimes(step)
	for _, c := range s.consumers {
		c.FollowClockStep(step)
	}
	s.scheduler.followClockStep(step)
}

// correctFutureTimes keeps the times that a new leader finds in its store from holding anything up. They are in the
// future if the clock that wrote them was ahead of this one. [J-171]
func (s *Stream) correctFutureTimes() {
	s.dedupe.LimitTimes(s.clock.Now())
	s.expirer.resetBounds()
	for _, c := range s.consumers {
		c.CorrectAckWaits()
	}
}
