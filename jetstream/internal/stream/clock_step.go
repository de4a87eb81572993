package stream

import (
	"time"

	"github.com/midge-nats/midge/jetstream/internal/headers"
)

// followClockStep keeps the leader's waits at their lengths after a step of the wall clock. The clock has already moved its
// timers. A follower has nothing to do, because its times are by the leader's clock. [J-170]
func (s *Stream) followClockStep(step time.Duration) {
	if !s.IsLeader() {
		return
	}
	s.dedupe.changeTimes(func(at int64) int64 { return at + int64(step) })
	s.shiftExpiryBounds(step)
	for _, c := range s.consumers {
		c.FollowClockStep(step)
	}
	for _, sc := range s.schedules {
		at := sc.firesAt
		if _, isInterval := sc.spec.(headers.IntervalSchedule); isInterval {
			at = at.Add(step)
		}
		s.resumeSchedule(sc, at)
	}
}

// correctFutureTimes keeps the times that a new leader finds in its store from holding anything up. They are in the future if
// the clock that wrote them was ahead of this one. [J-171]
func (s *Stream) correctFutureTimes() {
	s.dedupe.limitTimes(s.clock.Now())
	s.resetExpiryBounds()
	for _, c := range s.consumers {
		c.CorrectAckWaits()
	}
}
