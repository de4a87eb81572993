package consumer

import (
	"time"

	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

// The stored time of a delivery is by the wall clock, because it has to outlast the leader. An ack wait is a duration
// all the same, so that time is moved whenever the clock turns out to have changed. [J-170] [J-171]

// maxStepForEvidence is the largest step of the clock after which the times in a consumer's evidence still support a
// diagnosis.
const maxStepForEvidence = 5 * time.Second

// FollowClockStep keeps the consumer's waits at their lengths after a step of the wall clock, and its pause at its end.
func (c *Consumer) FollowClockStep(step time.Duration) {
	c.shiftAckWaits(step)
	c.observer.FollowClockStep(step)
	c.shiftIncidents(step)
	c.activity.began += int64(step)
	c.activity.client += int64(step)
	c.activity.progress += int64(step)
	c.replay.prevSentAt += int64(step)
	if c.replay.dueAt != 0 {
		c.replay.dueAt += int64(step)
	}
	// A clock that was set back can also bring back a pause that had ended.
	if c.cfg.PauseUntil != nil && (c.pauseTimer.IsSet() || c.Paused()) {
		c.env.Clock.SetTimer(&c.pauseTimer, store.Nanos(*c.cfg.PauseUntil))
	}
	if step.Abs() > maxStepForEvidence {
		c.observer.Holders = event.Holders{}
		c.restartEvidence()
	}
}

// CorrectAckWaits moves the pending deliveries back if the previous leader's clock was ahead of this one.
func (c *Consumer) CorrectAckWaits() {
	if then := c.state.State().ClockReading; c.env.Clock.IsFuture(then) {
		c.shiftAckWaits(time.Duration(c.env.Clock.Now() - then))
	}
}

// shiftAckWaits adds d to the times of the pending deliveries.
func (c *Consumer) shiftAckWaits(d time.Duration) {
	st := c.state.State()
	if st.NumPending() == 0 {
		return
	}
	st.EachPending(func(p store.Pending) bool {
		at := store.Later(c.deferred.deliveryTime(p), d&^nakDelayBit)
		if c.stream.HasRoomForChanges() {
			c.setDeliveryTime(p.StreamSeq, at)
		} else {
			c.deferDeliveryTime(p.StreamSeq, at)
		}
		return true
	})
	c.redelivery.queueExpired(c, c.env.Clock.Now())
}

// setDeliveryTime changes the stored time of a pending delivery. It also stores the time by this clock, so that a later
// leader can tell a delay from a clock that was ahead.
func (c *Consumer) setDeliveryTime(seq uint64, at int64) {
	st, now := c.state.State(), c.env.Clock.Now()
	if time.Duration(now-st.ClockReading).Abs() > clock.Tolerance {
		c.propose(StateChange{Kind: Deliver, Delivery: store.Delivery{ConsumerSeq: st.Delivered.Consumer, Time: now}})
	}
	c.propose(StateChange{Kind: Deliver, Delivery: store.Delivery{
		ConsumerSeq: st.Delivered.Consumer, StreamSeq: seq, Time: at, Count: c.countDeliveries(seq),
	}})
}
