package stream

import (
	"slices"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// This file turns what happens to a followed message into its events. [D-40]

// findConsumer returns the entry of c, or nil. A mirror or source keeps its entry when it replaces its consumer.
func (m *followedMessage) findConsumer(c *consumer.Consumer) *followedConsumer {
	i := slices.IndexFunc(m.consumers, func(fc followedConsumer) bool { return fc.Name == c.Name() })
	if to := c.Describe().To; i < 0 && to != "" {
		i = slices.IndexFunc(m.consumers, func(fc followedConsumer) bool { return fc.To == to })
	}
	if i < 0 {
		return nil
	}
	return &m.consumers[i]
}

// report publishes an event of m. c is nil for an event of the stream itself.
func (f *messageFollower) report(m *followedMessage, c *consumer.Consumer, e event.Event) {
	l := describeEvent(c, e)
	switch {
	case e.Kind == event.Fired:
		l.To, m.awaitsFiring = f.stream.findScheduleTarget(m.seq), false
		f.publish(m, l)
		f.changed = append(f.changed, m)
		return
	case e.Kind == event.Removed:
		if e.Detail != "" { // or else the stream reports it, with its cause
			f.endRemoved(m, e.Detail)
		}
		return
	case c == nil: // a republish
		f.publish(m, l)
		return
	}
	fc := m.findConsumer(c)
	if fc == nil && e.Kind == event.Delivered && len(m.consumers) < trace.MaxFollowedConsumers { // it is newer than the message
		m.consumers = append(m.consumers, followedConsumer{LifeConsumer: c.Describe()})
		fc = &m.consumers[len(m.consumers)-1]
	}
	if fc == nil || !fc.update(c, &e) {
		return
	}
	l.Consumer, l.To = fc.Name, fc.To
	l.Implied = l.Implied || (e.Kind == event.Delivered && !c.ExpectsAcks() && !c.IsOrdered())
	f.publish(m, l)
	if fc.isFinished {
		f.changed = append(f.changed, m)
	}
}

// findScheduleTarget returns the subject to which the schedule at seq publishes.
func (s *Stream) findScheduleTarget(seq uint64) string {
	if m := new(store.Record); s.Messages.Load(seq, m) == nil {
		return string(protocol.HeaderValue(m.Header, "Nats-Schedule-Target"))
	}
	return ""
}

// maxUnnamed is for how many deliveries of a message by one consumer the client is looked up later.
const maxUnnamed = 10

// update takes an event of the consumer c, and reports whether it is to be published.
func (fc *followedConsumer) update(c *consumer.Consumer, e *event.Event) bool {
	isSettling := e.Kind == event.Acknowledged || e.Kind == event.Terminated
	switch {
	case fc.IsCopy:
		isNews := !fc.isFinished && (e.Kind == event.Copied || e.Kind == event.Discarded)
		fc.isFinished = fc.isFinished || isNews
		return isNews
	case e.Kind == event.Delivered:
		fc.deliveries, fc.isFinished = e.Delivery, !c.ExpectsAcks()
	case fc.isFinished && !(fc.mayAckLate && e.Kind == event.Acknowledged):
		return false
	default:
		fc.isFinished = isSettling || e.Kind == event.GivenUp
		fc.mayAckLate = !isSettling && (fc.mayAckLate || e.Kind == event.TimedOut)
	}
	if event.IsNamed(e.Client) {
		fc.unnamed = slices.DeleteFunc(fc.unnamed, func(delivery uint64) bool { return delivery == e.Delivery })
	} else if e.Kind == event.Delivered && c.ExpectsAcks() {
		fc.unnamed = recent.Append(fc.unnamed, e.Delivery, maxUnnamed)
	}
	return true
}

// publishLateClients reports the clients that have become known since their deliveries.
func (f *messageFollower) publishLateClients(m *followedMessage, fc *followedConsumer, c *consumer.Consumer) {
	fc.unnamed = slices.DeleteFunc(fc.unnamed, func(delivery uint64) bool {
		id := c.Observer().FindDelivery(m.seq, delivery).Client
		if event.IsNamed(id) {
			f.publish(m, trace.Life{Type: trace.LifeClient, Consumer: fc.Name, Deliveries: delivery, Acknowledged: true, Client: describeClient(id)})
		}
		return event.IsNamed(id)
	})
}

// reportRemovals reports the removal of the followed messages among seqs. The others get no event, because they may be
// millions. A removal that acknowledgements have caused is no news.
func (f *messageFollower) reportRemovals(cause store.RemovalCause, seqs store.SeqSpan) {
	if len(f.messages) == 0 || cause == store.CauseAck {
		return
	}
	for i := f.search(seqs.Last+1) - 1; i >= 0 && f.messages[i].seq >= seqs.First; i-- {
		if m := f.messages[i]; seqs.Contains(m.seq) && !m.isRemoved {
			f.stream.reportRemoval(m.seq, cause, nil)
		}
	}
}

// endRemoved reports the removal of m, and stops following it unless a client has it.
func (f *messageFollower) endRemoved(m *followedMessage, cause string) {
	if m.isRemoved {
		return
	}
	if !m.isFinished() {
		f.publish(m, trace.Life{Type: trace.LifeRemove, Reason: cause})
		m.isRemoved = true
	}
	isHeld := false
	for i := range m.consumers {
		if fc := &m.consumers[i]; !fc.isFinished {
			fc.isFinished, fc.mayAckLate = true, fc.deliveries > 0
			isHeld = isHeld || fc.mayAckLate
		}
	}
	if !isHeld { // or else its client may still acknowledge it
		f.end(m, trace.FollowDone)
	}
}

// checkConsumers reports the clients that have become known, and the consumers that will not finish with m.
func (f *messageFollower) checkConsumers(m *followedMessage) {
	s, subj := f.stream, []byte(m.subject)
	if s.holdsDeliveries || s.hasHandedOver || s.stopping.Load() {
		return
	}
	for i := range m.consumers {
		fc := &m.consumers[i]
		c := s.consumers[fc.Name]
		if c != nil {
			f.publishLateClients(m, fc, c)
		}
		if fc.isFinished || fc.IsCopy {
			continue
		}
		switch {
		case c == nil:
			f.publishSkip(m, fc, trace.SkipConsumerDeleted)
		case c.IsAwaiting(m.seq, subj):
			continue
		case c.ExpectsAcks() || len(s.effects)+len(s.waitingTurns) == 0: // or else its delivery may wait for a commit
			f.publishSkip(m, fc, trace.SkipPassedOver)
		}
	}
}

func (f *messageFollower) publishSkip(m *followedMessage, fc *followedConsumer, reason string) {
	fc.isFinished, fc.mayAckLate = true, false
	f.publish(m, trace.Life{Type: trace.LifeSkip, Consumer: fc.Name, Deliveries: fc.deliveries, Reason: reason})
	f.changed = append(f.changed, m)
}
