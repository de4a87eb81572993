package consumer

import (
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// Outstanding is what a consumer expects from its clients. A test server waits for that before it moves its clock.
type Outstanding struct {
	Consumer string
	// Unacked holds the deliveries whose ack wait, or whose delay after a NAK, is running.
	Unacked []acksubject.Numbers
	// HasPulls is set if a pull request is waiting. NeedsPull is set if a message is ready, and only that is missing.
	HasPulls, NeedsPull bool
	// ExpectsAckSoon is the result of the method with that name.
	ExpectsAckSoon bool
}

// Outstanding returns what the consumer expects from its clients.
func (c *Consumer) Outstanding() Outstanding {
	o := Outstanding{Consumer: c.name, HasPulls: c.pulls.len() > 0, ExpectsAckSoon: c.ExpectsAckSoon()}
	if c.cfg.AckPolicy == api.AckNone || IsForMirrorOrSource(c.cfg) {
		return o
	}
	isReady := !c.isAtMaxAckPending() && c.numPending()+c.countWaitingRetries() > 0
	c.state.State().EachPending(func(p store.Pending) bool {
		if _, queued := c.redelivery.queued[p.StreamSeq]; queued {
			isReady = true
		} else {
			o.Unacked = append(o.Unacked, acksubject.Numbers{Deliveries: c.countDeliveries(p.StreamSeq), StreamSeq: p.StreamSeq})
		}
		return true
	})
	o.NeedsPull = isReady && !o.HasPulls && !c.cfg.Push() && !c.Paused()
	return o
}
