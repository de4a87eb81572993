package stream

// This file turns what happens to a followed message into its events. [D-40]

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/trace"
)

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

// reportDelivery reports that c has sent the message at seq, which need not be followed.
func (f *messageFollower) reportDelivery(c *consumer.Consumer, seq uint64, isFirst bool) {
	m := f.find(seq)
	if m == nil {
		return
	}
	fc := m.findConsumer(c)
	if fc == nil { // the consumer is newer than the message, or beyond the limit
		if len(m.consumers) >= trace.MaxFollowedConsumers {
			return
		}
		m.consumers = append(m.consumers, followedConsumer{LifeConsumer: c.Describe()})
		fc = &m.consumers[len(m.consumers)-1]
	}
	typ := trace.LifeRedeliver
	if isFirst {
		typ = trace.LifeDeliver
		fc.deliveries, fc.unnamed = 0, nil
	}
	fc.deliveries++
	if !fc.IsCopy {
		fc.isFinished = !c.ExpectsAcks()
		f.publishAttempt(m, fc, c, trace.Life{Type: typ})
	}
}

// ReportEvent implements consumer.MessageFollower.
func (f *messageFollower) ReportEvent(c *consumer.Consumer, l trace.Life) {
	m := f.find(l.Seq)
	if m == nil {
		return
	}
	switch fc := m.findConsumer(c); {
	case l.Type == trace.LifeRemove:
		f.endRemoved(m, store.CauseUnknown)
	case fc == nil:
	case fc.isFinished && !(fc.mayAckLate && l.Type == trace.LifeAck):
	case fc.IsCopy && l.Type == trace.LifeAck:
		f.publishCopy(m, fc)
	case !fc.IsCopy:
		isSettled := l.Type == trace.LifeAck || l.Type == trace.LifeTerm
		fc.isFinished = isSettled || l.Type == trace.LifeMaxDeliveries
		fc.mayAckLate = !isSettled && (fc.mayAckLate || l.Type == trace.LifeTimeout)
		f.publishAttempt(m, fc, c, l)
	}
}

// publishAttempt publishes an event about a delivery of m by c: the one in l.Deliveries, or else the last.
func (f *messageFollower) publishAttempt(m *followedMessage, fc *followedConsumer, c *consumer.Consumer, l trace.Life) {
	l.Consumer, l.Acknowledged = fc.Name, c.ExpectsAcks()
	if isLate := l.Deliveries > 0 && l.Deliveries < fc.deliveries; isLate {
		l.Client = c.DescribeClientOfDelivery(m.seq, l.Deliveries)
	} else {
		l.Deliveries, l.Client = fc.deliveries, c.DescribeClient(m.seq)
		fc.recordNaming(l.Client != trace.LifeClientInfo{} || !c.ExpectsAcks())
	}
	f.publish(m, l)
	if fc.isFinished {
		f.changed = append(f.changed, m)
	}
}

// maxUnnamed is for how many deliveries of a message by one consumer the client is looked up later.
const maxUnnamed = 10

// recordNaming notes whether the client of the last delivery has been reported, or never will be.
func (fc *followedConsumer) recordNaming(isDone bool) {
	fc.unnamed = slices.DeleteFunc(fc.unnamed, func(delivery uint64) bool { return delivery == fc.deliveries })
	if !isDone {
		fc.unnamed = append(fc.unnamed, fc.deliveries)
		fc.unnamed = fc.unnamed[max(len(fc.unnamed)-maxUnnamed, 0):]
	}
}

// publishLateClients reports the clients that have become known since their deliveries.
func (f *messageFollower) publishLateClients(m *followedMessage, fc *followedConsumer, c *consumer.Consumer) {
	var unnamed []uint64
	for _, delivery := range fc.unnamed {
		client := c.DescribeClientOfDelivery(m.seq, delivery)
		if client == (trace.LifeClientInfo{}) {
			unnamed = append(unnamed, delivery)
			continue
		}
		f.publish(m, trace.Life{Type: trace.LifeClient, Consumer: fc.Name, Deliveries: delivery, Acknowledged: true, Client: client})
	}
	fc.unnamed = unnamed
}

// ReportCopies implements consumer.MessageFollower.
func (f *messageFollower) ReportCopies(c *consumer.Consumer, lastSeq uint64) {
	for _, m := range f.messages[:f.search(lastSeq+1)] {
		if fc := m.findConsumer(c); fc != nil && fc.deliveries > 0 && !fc.isFinished {
			f.publishCopy(m, fc)
		}
	}
}

func (f *messageFollower) publishCopy(m *followedMessage, fc *followedConsumer) {
	fc.isFinished = true
	f.publish(m, trace.Life{Type: trace.LifeCopy, Consumer: fc.Name, To: fc.To})
	f.changed = append(f.changed, m)
}

// reportRepublish reports that the message at seq, which need not be followed, was republished on subj.
func (f *messageFollower) reportRepublish(seq uint64, subj []byte) {
	if m := f.find(seq); m != nil {
		f.publish(m, trace.Life{Type: trace.LifeRepublish, To: string(subj)})
	}
}

// reportRemoval ends the followed messages among seqs. A removal that acknowledgements have caused is no news.
func (f *messageFollower) reportRemoval(cause store.RemovalCause, seqs store.SeqSpan) {
	if len(f.messages) == 0 || cause == store.CauseAck {
		return
	}
	for i := f.search(seqs.Last+1) - 1; i >= 0 && f.messages[i].seq >= seqs.First; i-- {
		if m := f.messages[i]; seqs.Contains(m.seq) {
			f.endRemoved(m, cause)
		}
	}
}

func (f *messageFollower) endRemoved(m *followedMessage, cause store.RemovalCause) {
	if m.isFinished() {
		f.end(m, trace.FollowDone)
		return
	}
	f.publish(m, trace.Life{Type: trace.LifeRemove, Reason: string(apiRemovalCauses[cause])})
	f.end(m, trace.FollowRemoved)
}

// errorIsRemoval reports whether a message could not be loaded because it has been removed.
func errorIsRemoval(err error) bool {
	return errors.Is(err, store.ErrDeleted) || errors.Is(err, store.ErrNotFound)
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
