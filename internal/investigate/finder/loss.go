package finder

import (
	"slices"

	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// Outcome is what a drop has meant for its message. [I-23]
type Outcome uint8

// The outcomes. Only Lost counts as a loss.
const (
	Lost              Outcome = iota
	Harmless                  // the record itself says that nobody misses the message
	Conflict                  // another writer of the key was first
	StoredAnyway              // the stream has the message, from this publish or another
	AcknowledgedLater         // another delivery, or the last one after its time, was acknowledged
	ReadAgain                 // the client of an ordered consumer asks again for what it has missed
	ConsumerGone              // the consumer no longer exists, and its client may have gone on with another
	Settled                   // the consumer is done with the message, and it is not known how
	Replaced                  // a newer value has taken its place, as the stream's configuration asks
)

// IsLoss reports whether one of r.Drops is known to mean that its message is missing somewhere.
func (r *Result) IsLoss(d *drops.Entry) bool { return r.Judge(d) == Lost }

// Judge returns the outcome of one of r.Drops.
func (r *Result) Judge(d *drops.Entry) Outcome {
	m := r.MessageOf(d)
	switch {
	case isDuplicate(d):
		return lostIf(d.IsOtherMessage())
	case d.IsAskedForAgain():
		return lostIf(len(r.Messages) == 0) // it has yet to arrive
	case isRemovalByLimit(d) && (d.Detail == string(api.RemovedByMaxMsgsPerSubject) || m.isReplaced()):
		return Replaced
	case d.IsConflict() && drops.IsBucket(d.Stream):
		return Conflict
	case m == nil, d.Reason == drops.StreamNoInterest.String() && m.State == api.MessageRemoved: // the latter has a sequence, but was never stored
		return Lost
	case d.Consumer != "":
		return judgeForConsumer(d, m)
	case m.Redacted && d.Seq != 0: // the record does not name its consumer
		isDone := func(c api.ConsumerMessageState) bool {
			return c.State == api.StateAcknowledged && (!c.Implied || c.Ordered)
		}
		haveAllHandledIt := len(m.Consumers) > 0 && m.listsAllConsumers() &&
			!slices.ContainsFunc(m.Consumers, func(c api.ConsumerMessageState) bool { return !isDone(c) })
		return lostIf(drops.IsLoss(d.Reason) && !haveAllHandledIt)
	case d.To != nil && d.To.Kind == "Client" && drops.IsLoss(d.Reason): // a subscriber does not get it from the stream
		return Lost
	}
	return StoredAnyway
}

// judgeForConsumer returns the outcome of a drop that names a consumer of m's stream.
func judgeForConsumer(d *drops.Entry, m *Message) Outcome {
	c := m.findConsumer(d.Consumer)
	switch {
	case c == nil && IsDelivery(d) && m.listsAllConsumers():
		return ConsumerGone
	case c == nil, isRemovalByLimit(d) && d.Messages > 1: // the state is only that of the last message
		return Lost
	case c.Ordered && IsDelivery(d):
		return ReadAgain
	case c.State == api.StateAcknowledged && (!c.Implied || d.Reason == drops.MaxDeliveries.String()):
		return AcknowledgedLater
	case c.State == api.StateSettled && isSentByConsumer(d):
		return Settled
	}
	return Lost
}

// isReplaced reports whether a newer message has taken the place of m, which may be nil.
func (m *Message) isReplaced() bool {
	return m != nil && m.Removal != nil && (m.RemovedBy == api.RemovedByMaxMsgsPerSubject || m.RemovedBy == api.RemovedByRollup)
}

// resolveReplacement takes back the losses of a replaced message, because its stream is configured to keep the newer
// one. [I-26]
func (m *Message) resolveReplacement() {
	for i := range m.Consumers {
		c := &m.Consumers[i]
		if !c.Missed || !m.isReplaced() {
			continue
		}
		c.Detail = "a newer value has replaced it, as the stream is configured"
		if c.Uncertain {
			c.Detail += "; it may not have matched the filter"
		}
		c.Missed = false
		c.Uncertain = false
		c.Filters = nil
	}
}

func lostIf(isLost bool) Outcome {
	if isLost {
		return Lost
	}
	return Harmless
}
