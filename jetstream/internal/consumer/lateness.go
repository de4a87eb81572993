package consumer

// This file recognizes acknowledgements that arrive after their ack wait. It is on the hot path. [I-10]

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/trace"
)

// maxAckedRepeats limits the messages with several deliveries that a consumer remembers after their acknowledgement.
const maxAckedRepeats = 64

// deliveryTimes describes the deliveries of one message.
type deliveryTimes struct {
	count       uint64
	first, last int64 // in the stream's time; first is 0 if unknown
}

// ackedRepeat is an acknowledged message whose other deliveries may yet be acknowledged too.
type ackedRepeat struct {
	deliveryTimes
	seq   uint64
	acked uint64 // has bit n%64 set if delivery n was acknowledged
}

// recordAckTime checks whether the acknowledgement t of the pending message p, which has had count deliveries, is late.
func (c *Consumer) recordAckTime(t AckTokens, p store.Pending, count uint64) {
	if t.Deliveries == 0 { // a flow control response
		return
	}
	times := deliveryTimes{count: count, last: p.Time}
	if count > 1 {
		times.first = c.holders.find(p.StreamSeq).firstDelivered
		repeats := &c.evidence.ensureTroubles().repeats
		if len(*repeats) == maxAckedRepeats {
			*repeats = slices.Delete(*repeats, 0, 1)
		}
		*repeats = append(*repeats, ackedRepeat{times, p.StreamSeq, 1 << (t.Deliveries % 64)})
	}
	if !c.recordIfLate(t.Deliveries, times) && count == 1 && c.evidence.troubles != nil {
		c.evidence.troubles.lateness.LastTimely = c.now()
	}
}

// recordIfLate takes the acknowledgement of the nth delivery of a message, and reports whether it is late.
func (c *Consumer) recordIfLate(n uint64, times deliveryTimes) bool {
	took, wait := time.Duration(c.env.Clock.Now()-times.last), c.ackWait(n)
	switch {
	case n >= times.count:
	case n == 1 && times.first != 0:
		took = time.Duration(c.env.Clock.Now() - times.first)
	default:
		took += wait // a lower bound, because the time of that delivery is not known
	}
	c.evidence.lastHandlingTime = took
	if wait <= 0 || took <= wait {
		return false
	}
	c.recordLateAck(took, wait, n < times.count)
	return true
}

// recordAckAfterEnding is called for the acknowledgement of a message that is not pending. It can be late if another
// delivery of the message was acknowledged first, or if the message was given up or removed.
func (c *Consumer) recordAckAfterEnding(t AckTokens) {
	if troubles := c.evidence.troubles; troubles != nil && t.Deliveries > 0 {
		if i := slices.IndexFunc(troubles.repeats, func(r ackedRepeat) bool { return r.seq == t.StreamSeq }); i >= 0 {
			if r, bit := &troubles.repeats[i], uint64(1)<<(t.Deliveries%64); r.acked&bit == 0 && t.Deliveries <= r.count {
				r.acked |= bit
				c.recordIfLate(t.Deliveries, r.deliveryTimes)
			}
			return
		}
	}
	// Only giving up leaves the count of a message that is not pending.
	switch e, count := c.outcomes.findEnding(t.StreamSeq), c.state.State().Redelivered[t.StreamSeq]; {
	case e != nil && e.kind == endedByMaxDeliver:
		wait := c.ackWait(e.deliveries)
		if e.failure == failedByTimeout {
			c.recordLateAck(wait+time.Duration(c.env.Clock.Now()-e.at), wait, true)
		}
		e.kind, e.at = endedThenAcked, c.env.Clock.Now()
		c.reportEvent(trace.Life{Type: trace.LifeAck, Seq: t.StreamSeq, Deliveries: t.Deliveries})
		c.stream.RecordLateAck(t.StreamSeq, c.name, "")
	case e == nil && count > 0:
		c.recordEnding(ending{seq: t.StreamSeq, deliveries: count, kind: endedThenAcked})
		c.stream.RecordLateAck(t.StreamSeq, c.name, "")
	case e != nil && e.kind == endedByRemoval:
		e.kind, e.at = endedByRemovalThenAcked, c.env.Clock.Now()
		c.takeBackLoss(t.StreamSeq)
	case e == nil && c.outcomes.abandoned.has(t.StreamSeq) && c.isRemoved(t.StreamSeq): // a purge records no endings
		mayBeRepeated := t.StreamSeq <= c.outcomes.forgottenUpTo
		c.recordEnding(ending{seq: t.StreamSeq, deliveries: t.Deliveries, kind: endedByRemovalThenAcked})
		if !mayBeRepeated {
			c.takeBackLoss(t.StreamSeq)
		}
	}
}

// takeBackLoss corrects the notes and the history, because a client has acknowledged a message after its removal.
// [I-33]
func (c *Consumer) takeBackLoss(seq uint64) {
	r := c.stream.RemovalOf(seq)
	wasPending := slices.Contains(r.Unhandled, api.UnhandledConsumer{Name: c.name, State: api.UnhandledUnacknowledged})
	if !wasPending && !r.UnhandledIncomplete {
		return
	}
	if l := c.ensureIncidents().findLoss(r.RemovedBy, true); l != nil && l.Count > 0 {
		l.Count--
		if l.Seq == seq {
			l.Seq = 0
		}
	}
	c.stream.RecordLateAck(seq, c.name, r.RemovedBy)
}

func (c *Consumer) recordLateAck(took, wait time.Duration, isHarmful bool) {
	c.evidence.ensureTroubles().lateness.Record(c.now(), took, wait, isHarmful)
}
