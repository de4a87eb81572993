package consumer

import (
	"cmp"

	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/internal/trace/record/notice"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file encodes what a leader has seen of a consumer, for a later leader. [I-12] [I-91]

// maxSavedLosses is more than two for each cause of a removal.
const maxSavedLosses = 63

// savedEvidence is what has gone wrong with a consumer.
type savedEvidence struct {
	evidence
	incidents
	numPending     int
	deliveredAtAck uint64
	closed         notice.Departure // see findClosedClient; it has no client if there is none
}

func (s *savedEvidence) transfer(c *event.Codec) {
	c.Fields(&s.reset.At, &s.reset.From, &s.reset.To)
	event.List(c, &s.losses, maxSavedLosses, func(l *diagnosis.Loss) {
		c.Fields((*string)(&l.Cause), &l.WasDelivered, &l.Count, &l.Possible, &l.Seq, &l.At)
	})
	c.Fields(&s.numPending, &s.deliveredAtAck, &s.loopingSeq, &s.isLastNakPlain)
	c.Fields(&s.lastNak, &s.lastTimeout, &s.lastAnswer, &s.earlierDelivery, &s.earlierAck)

	t := s.ensureTroubles()
	transferDrop(c, &t.ackDrop, notice.AckDropped)
	transferDrop(c, &t.deliveryDrop, notice.DeliveryDropped)
	transferDrop(c, &t.pullDenial, notice.PullDenied)
	r, l := &t.refusal, &t.lateness
	c.Fields(&t.lastUnreachablePull, &t.unreachableInbox)
	c.Fields(&r.At, &r.Accepted, &r.IsRecurring, &r.Status, &r.MessageBytes, &r.MaxBytes, &r.Message.Seq)
	c.Fields(&l.Count, &l.Harmful, &l.Rounds, &l.Took, &l.AckWait, &l.Longest, &l.RoundStart, &l.At, &l.LastTimely)

	latest := c.Latest // a departure has the real time, and not the stream's
	c.Fields(&s.closed.Client)
	if s.closed.Client != nil {
		c.Fields((*string)(&s.closed.Why), &s.closed.At)
	}
	c.Latest = latest
}

func transferDrop(c *event.Codec, p **drop, kind notice.Kind) {
	isSet := *p != nil
	c.Fields(&isSet)
	if isSet && c.IsReading {
		*p = &drop{Notice: &notice.Notice{Kind: kind}}
	}
	if d := *p; d != nil {
		c.Fields(&d.at, &d.seq, &d.Subject, &d.Reason, &d.Server, &d.Rule, &d.IsAtLink, &d.IsForeign, &d.Client)
	}
}

// encodeEvidence returns "" if nothing has gone wrong.
func (c *Consumer) encodeEvidence() string {
	e, closed := &c.evidence, c.findClosedClient()
	if e.troubles == nil && c.incidents == nil && closed == nil && e.lastNak == 0 && e.lastTimeout == 0 {
		return ""
	}
	s := savedEvidence{
		evidence: *e, incidents: *cmp.Or(c.incidents, new(incidents)), numPending: c.state.State().NumPending(), deliveredAtAck: c.activity.deliveredAtAck,
	}
	s.earlierDelivery, s.earlierAck = cmp.Or(c.lastDeliveryTime, e.earlierDelivery), cmp.Or(c.lastAckTime, e.earlierAck)
	if closed != nil && event.IsNamed(closed.Client) {
		s.closed = *closed
	}
	w := event.Codec{Epoch: c.created.UnixNano()}
	s.transfer(&w)
	return string(w.Output)
}

func (c *Consumer) describeHead() event.Head {
	msgs := c.env.Messages.State()
	return event.Head{
		Created: c.created.UnixNano(), ExclusiveSeq: c.exclusiveSeq, Delivered: c.state.State().Delivered, NumRemoved: msgs.LastSeq - msgs.Messages,
		MissedUpTo: c.missedUpTo, StartSeq: c.startSeq,
	}
}

// AppendOutcomes appends at most maxBytes that describe what has become of the consumer's messages. It appends nothing
// if there is nothing to say.
func (c *Consumer) AppendOutcomes(b []byte, maxBytes int) []byte {
	if IsForMirrorOrSource(c.cfg) {
		return b
	}
	h := c.describeHead()
	if seen := c.encodeEvidence(); len(seen) <= maxBytes/2 {
		h.Evidence = seen
	}
	if h.Delivered.Stream < c.startSeq && h.Evidence == "" {
		return b
	}
	return c.observer.AppendTo(b, h, maxBytes)
}

// recallOutcomes continues with what an earlier leader has known. If the consumer has moved since that was saved, as
// before a crash, its troubles may be over, and of the evidence only the incidents still hold. inferred is nil unless
// the consumer has no marks yet.
func (c *Consumer) recallOutcomes(inferred *store.Marks) {
	now, msgs := c.describeHead(), c.env.Messages.State()
	now.MissedUpTo = max(msgs.FirstSeq, 1) - 1
	if msgs.Deleted > 0 {
		now.MissedUpTo = msgs.LastSeq
	}
	h, ok := c.observer.Recall(c.env.SavedOutcomes[c.name], now, inferred)
	if inferred != nil {
		c.completeInferredMarks(h.MissedUpTo)
	}
	if !ok || h.Evidence == "" {
		return
	}
	s, r := savedEvidence{evidence: c.evidence}, event.NewReader([]byte(h.Evidence))
	s.troubles, r.Epoch = nil, h.Created
	s.transfer(r)
	if r.Bad || c.env.Clock.IsFuture(r.Latest) { // such evidence would not age
		return
	}
	if s.closed.Client != nil {
		s.troubles.remoteDepartures = []*notice.Departure{new(s.closed)}
	}
	c.incidents = new(s.incidents)
	if st := c.state.State(); st.Delivered == h.Delivered && st.NumPending() == s.numPending {
		c.evidence, c.activity.deliveredAtAck = s.evidence, s.deliveredAtAck
	}
}
