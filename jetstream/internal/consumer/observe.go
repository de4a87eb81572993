package consumer

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file is where a consumer reports what happens to its messages. It is on the hot path. [I-21]

// observe reports an event, before the state has it. The observer completes it, and the diagnosis, the metrics and the
// stream take what they need.
func (c *Consumer) observe(e event.Event) {
	p, isPending := c.state.State().GetPending(e.Seq)
	c.observeWith(&e, p, isPending)
}

// observeWith is observe for a caller that has looked up whether the message is pending.
func (c *Consumer) observeWith(e *event.Event, p store.Pending, isPending bool) {
	if !c.observer.Observe(e, isPending) {
		return
	}
	switch e.Kind {
	case event.Acknowledged:
		if !e.IsImplied {
			c.recordAckTime(e, p, isPending)
		}
		if isPending {
			e.Took = cmp.Or(e.Took, time.Duration(e.Time-p.Time))
			c.env.Latencies.Acknowledgement.Observe(e.Took)
		} else if e.After.Kind != event.GivenUp && e.After.Kind != event.Removed {
			return // the message was acknowledged before
		}
	case event.Nak:
		c.evidence.lastNak, c.evidence.isLastNakPlain = c.env.Clock.Now(), e.Delay == 0
		c.recordFailure(e.Seq, e.Delay == 0)
	case event.TimedOut:
		c.evidence.lastTimeout = c.env.Clock.Now()
		c.recordFailure(e.Seq, len(c.cfg.BackOff) == 0)
		c.countInFlow(e.Client, flows.Counts{Errors: 1, Failures: flows.Failures{TimedOut: 1}})
	case event.GivenUp:
		c.countInFlow(e.Client, flows.Counts{Dropped: 1, Failures: flows.Failures{GivenUp: 1}})
	}
	c.stream.Observe(c, *e)
}

// Observer returns what the leader has seen of the consumer's messages.
func (c *Consumer) Observer() *event.Observer { return &c.observer }

// Sending describes a delivery that the stream may hold back until a commit.
type Sending struct {
	Message *store.Record // valid only until the next delivery; a stream that holds this one back copies or removes it

	delivery
	stored  int64                // the time of the message
	standIn *core.ClientIdentity // the receiver, unless a client of this server is
}

// reportSending follows a successful Deliver or Push of the message in c.record.
func (c *Consumer) reportSending(d delivery, to *inbox) {
	if d.count > 1 {
		c.observer.NoteRedelivery(d.seq, d.count, c.env.Clock.Now())
	}
	c.stream.ReportReceiver(c.needsCommit(d), c, Sending{&c.record, d, c.record.Time, to.client})
}

// RecordSent reports that a delivery has been sent, at a time of the stream. sub is nil unless a subscription of this
// server has received it.
func (c *Consumer) RecordSent(s Sending, sub *core.Subscription, now int64) {
	e := event.Event{Kind: event.Delivered, Seq: s.seq, Delivery: s.count, Time: now, Client: s.standIn, Message: s.Message}
	if sub != nil && !c.isMereListener(sub) {
		e.Client = cmp.Or(sub.Conn().Identify(), s.standIn)
	}
	if s.count == 1 && !IsForMirrorOrSource(c.cfg) {
		e.Took = time.Duration(now - s.stored)
		c.env.Latencies.FirstDelivery.Observe(e.Took)
	}
	c.observer.Observe(&e, true)
	c.stream.Observe(c, e)
}

// isMereListener reports whether sub only listens to a push consumer, whose own client may be elsewhere.
func (c *Consumer) isMereListener(sub *core.Subscription) bool {
	isInOtherGroup := c.cfg.Push() && c.cfg.DeliverGroup != "" && sub.Queue() != c.cfg.DeliverGroup
	return isInOtherGroup || (c.cfg.Push() && sub.Subject() != c.cfg.DeliverSubject)
}

// recordAckTime checks whether an acknowledgement has come after its ack wait. p is its message, if that is pending.
// [I-10]
func (c *Consumer) recordAckTime(e *event.Event, p store.Pending, isPending bool) {
	took, wait := e.Took, c.ackWait(e.Seq, e.Delivery)
	isHarmful := e.After.Kind != 0
	if isPending {
		sinceLast := time.Duration(c.env.Clock.Now() - p.Time) // +WPI moves that time
		isHarmful = e.Delivery < c.countDeliveries(e.Seq)
		if isHarmful {
			took = cmp.Or(took, sinceLast+wait) // a lower bound, if the time of that delivery is not known
		} else {
			took = sinceLast
		}
	} else if e.After.Kind == event.Removed || (e.After.Kind == event.GivenUp && c.observer.FindEnding(e.Seq).After.Kind != event.TimedOut) {
		return
	}
	c.evidence.lastHandlingTime = took
	if wait > 0 && took > wait {
		c.evidence.ensureTroubles().lateness.Record(c.now(), took, wait, isHarmful)
	} else if t := c.evidence.troubles; t != nil && isPending && !isHarmful && e.Delivery == 1 {
		t.lateness.LastTimely = c.now()
	}
}
