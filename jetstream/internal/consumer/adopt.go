package consumer

// A first delivery is sent before it is committed, so a leader may be lost with the only record of it. Its client still
// acknowledges it, and may wait for the confirmation. The next leader takes that acknowledgement as the record.
// [JC-148]

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/store"
)

// maxAdoptedDeliveries limits the deliveries that one acknowledgement can stand for.
const maxAdoptedDeliveries = 1 << 16

// lostDeliveries says which deliveries an earlier leader may have made without committing them. The zero value allows
// none.
type lostDeliveries struct {
	afterConsumerSeq uint64 // the last delivery that it has committed
	lastStreamSeq    uint64 // the last message that it can have had
	openedAt         int64  // when this leader opened the consumer, in Unix nanoseconds
}

// expectLostDeliveries is called when the consumer has been opened.
func (c *Consumer) expectLostDeliveries() {
	if c.env.Replicated && c.cfg.MaxDeliver <= 0 { // see needsCommit
		c.lost = lostDeliveries{c.state.State().Delivered.Consumer, c.env.Messages.State().LastSeq, c.env.Clock.Real.Now()}
	}
}

// adoptLostDelivery records the delivery that an ack subject names, if an earlier leader may have made it. That leader
// has then also delivered the messages before it. Those are redelivered at once, because they may have been lost with
// it.
func (c *Consumer) adoptLostDelivery(t acksubject.Numbers) {
	if !c.mayBeLostDelivery(t) {
		return
	}
	for range t.ConsumerSeq - c.lost.afterConsumerSeq {
		seq, err := c.peekNextMessage()
		for errors.Is(err, store.ErrStepEnded) {
			c.filter.BeginStep()
			seq, err = c.peekNextMessage()
		}
		if err != nil || seq > t.StreamSeq {
			break
		}
		d := delivery{seq, 1}
		c.advancePastDelivery(d)
		c.recordDelivery(d, c.state.State().Delivered.Consumer+1)
		if seq < t.StreamSeq {
			c.redelivery.queueOrGiveUp(c, seq, event.Failure{})
		}
	}
	c.stream.WakeConsumer(c)
}

// mayBeLostDelivery reports whether an ack subject can name a delivery that an earlier leader sent but did not commit.
func (c *Consumer) mayBeLostDelivery(t acksubject.Numbers) bool {
	l := &c.lost
	switch {
	case t.Deliveries != 1: // the message of a redelivery is pending already
		return false
	case t.StreamSeq > l.lastStreamSeq: // it was stored under this leader
		return false
	case t.StreamSeq <= c.refilteredUpTo: // other filters have chosen the deliveries before it
		return false
	case t.ConsumerSeq <= l.afterConsumerSeq: // it was committed
		return false
	case t.ConsumerSeq-l.afterConsumerSeq > maxAdoptedDeliveries:
		return false
	case time.Duration(c.env.Clock.Real.Now()-l.openedAt) > c.ackWait(t.StreamSeq, 1): // it would have timed out by now
		return false
	}
	return c.isOwnAck(t)
}
