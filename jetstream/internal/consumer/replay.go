package consumer

import (
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
)

// replay spaces deliveries by the intervals at which the messages were stored. [J-49]
type replay struct {
	until  uint64 // the last message that is spaced; later ones are live
	last   int64  // time of the previous message, Unix nanoseconds
	sentAt int64
	held   bool // the loaded message is not due yet
	timer  clock.Timer
}

func (r *replay) begin(c *Consumer) {
	r.timer.Fire = func(int64) { c.stream.Wake(c) }
	if c.cfg.ReplayPolicy == api.ReplayOriginal {
		r.until = c.stream.LastSeq()
	}
}

func (r *replay) stop(c *Consumer) { c.env.Clock.Stop(&r.timer) }

// isDue reports whether the loaded message may be delivered now. If not, it wakes the consumer when
// it may.
func (r *replay) isDue(c *Consumer) bool {
	if c.record.Seq > r.until {
		return true
	}
	now := c.env.Clock.Now()
	if r.last != 0 {
		if at := r.sentAt + c.record.Time - r.last; at > now {
			c.env.Clock.Set(&r.timer, at)
			r.held = true
			return false
		}
	}
	r.last, r.sentAt = c.record.Time, now
	return true
}
