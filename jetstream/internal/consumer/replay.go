package consumer

import (
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
)

// replayState implements the replay policy "original": it delivers messages at the same intervals at which they were
// stored. [J-49]
type replayState struct {
	lastSeq      uint64 // the last sequence to replay; later messages are delivered without delay
	prevMsgTime  int64  // timestamp of the previous message, in Unix nanoseconds
	prevSentAt   int64  // when the previous message was delivered, in Unix nanoseconds
	isRecordHeld bool   // the message in Consumer.record is not due yet
	dueAt        int64  // until when a message was last held, in Unix nanoseconds
	timer        clock.Timer
}

func (r *replayState) init(c *Consumer) {
	r.timer.Fire = func(int64) { c.stream.WakeConsumer(c) }
	if c.cfg.ReplayPolicy == api.ReplayOriginal {
		r.lastSeq = c.stream.LastSeq()
	}
}

func (r *replayState) stop(c *Consumer) { c.env.Clock.StopTimer(&r.timer) }

// admitRecord reports whether the message in c.record may be delivered now. If not, it sets a timer that wakes the
// consumer when the message is due.
func (r *replayState) admitRecord(c *Consumer) bool {
	if c.record.Seq > r.lastSeq {
		return true
	}
	now := c.env.Clock.Now()
	// The interval between a right timestamp and one from the future is only the error of a clock. [J-171]
	if r.prevMsgTime != 0 && (r.prevMsgTime > now || !c.env.Clock.IsFuture(c.record.Time)) {
		if at := r.prevSentAt + c.record.Time - r.prevMsgTime; at > now {
			c.env.Clock.SetTimer(&r.timer, at)
			r.isRecordHeld, r.dueAt = true, at
			return false
		}
	}
	r.prevMsgTime, r.prevSentAt = c.record.Time, now
	return true
}
