package consumer

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math"
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
)

// The code in this file is on the hot path: it runs for every acknowledgement.

// The acknowledgements that may be sent to a message's reply subject.
// [jetstream-consumers.md 11]
var (
	ackNak        = []byte("-NAK")
	ackInProgress = []byte("+WPI")
	ackNext       = []byte("+NXT")
	ackTerm       = []byte("+TERM")
)

// handleAck handles an acknowledgement. [J-43]
func (c *Consumer) handleAck(m *Message) {
	t, ok := acksubject.Parse(m.Subject)
	if !ok || c.isAckForNamesake(t) {
		return
	}
	if len(m.Reply) > 0 && t.StreamSeq > c.state.State().Delivered.Stream {
		c.adoptLostDelivery(t)
	}
	c.recordAnswer(t.StreamSeq)
	arrived := cmp.Or(m.Arrived, c.env.Clock.Now())
	// The message counts as undelivered if the consumer has not delivered it since its creation or its last reset.
	undelivered := t.StreamSeq > c.state.State().Delivered.Stream
	switch p := m.Payload; {
	case len(p) == 0, string(p) == "+ACK", string(p) == "+OK":
		if undelivered {
			c.confirmAckIfMessageRemoved(t.StreamSeq, m.Reply)
			return
		}
		c.recordProgress(true)
		c.ack(t, arrived)
	case bytes.HasPrefix(p, ackNak):
		c.nak(t, bytes.TrimSpace(p[len(ackNak):]), arrived)
	case bytes.HasPrefix(p, ackInProgress):
		c.extendAckWait(t)
	case bytes.HasPrefix(p, ackTerm):
		if undelivered {
			c.confirmAckIfMessageRemoved(t.StreamSeq, m.Reply)
			return
		}
		c.recordProgress(true)
		c.handleTermAck(t, string(bytes.TrimSpace(p[len(ackTerm):])), arrived)
	case bytes.HasPrefix(p, ackNext):
		if !undelivered {
			c.recordProgress(true)
			c.ack(t, arrived)
		}
		pull := *m
		pull.Payload = bytes.TrimSpace(p[len(ackNext):])
		c.resetIdleTimer()
		c.handlePull(&pull)
		return
	}
	c.resetIdleTimer()
	if len(m.Reply) > 0 {
		c.stream.ConfirmAck(m.Reply)
	}
}

// AckIfPending handles an acknowledgement that may have been handled before. [JC-147]
func (c *Consumer) AckIfPending(subject []byte) {
	t, ok := acksubject.Parse(subject)
	_, isPending := c.state.State().GetPending(t.StreamSeq)
	if ok && isPending && c.isOwnAck(t) {
		c.handleAck(&Message{Subject: subject})
	}
}

// confirmAckIfMessageRemoved handles the acknowledgement of an undelivered message. It confirms the acknowledgement
// only if the message was removed from the stream. A message that still exists will be delivered later, so the client
// gets no confirmation for it. In a replicated stream it is told so: a lost leader may have made a delivery that
// adoptLostDelivery cannot accept, and the client would wait for its timeout. [JC-141]
func (c *Consumer) confirmAckIfMessageRemoved(seq uint64, reply []byte) {
	if len(reply) == 0 || seq > c.env.Messages.State().LastSeq {
		return
	}
	switch {
	case c.IsRemoved(seq):
		c.stream.ConfirmAck(reply)
	case c.stream.Config().Replicas > 1:
		c.sendStatus(reply, "503 Acknowledgement Not Confirmed")
	}
}

// acksAreCumulative reports whether an acknowledgement also covers all earlier messages.
func (c *Consumer) acksAreCumulative() bool {
	return c.cfg.AckPolicy == api.AckAll || c.cfg.AckPolicy == api.AckFlowControl
}

// ack acknowledges a message. With AckAll it also acknowledges all earlier messages.
func (c *Consumer) ack(t acksubject.Numbers, arrived int64) {
	all := c.acksAreCumulative()
	if all && c.retry.numPending > 0 {
		if earlier, isAll := c.listAcknowledged(t.StreamSeq, t.ConsumerSeq); !isAll {
			for _, p := range earlier {
				c.ackMessages(acksubject.Numbers{StreamSeq: p.StreamSeq}, arrived, false)
			}
			all = false
		}
	}
	c.ackMessages(t, arrived, all)
}

// ackMessages acknowledges a message and, if all is set, the earlier ones.
func (c *Consumer) ackMessages(t acksubject.Numbers, arrived int64, all bool) {
	p, pending := c.state.State().GetPending(t.StreamSeq)
	var sampledCount uint64 // the deliveries of a message that is chosen for a metric
	if pending && c.samplePercent > 0 && rand.IntN(100) < c.samplePercent {
		sampledCount = c.countDeliveries(t.StreamSeq)
	}
	wasStalled, isReleasing := c.isAtMaxAckPending(), c.stream.Config().Retention != api.LimitsRetention
	isObserved := !all || !IsForMirrorOrSource(c.cfg) // see reportCopies
	var released []uint64
	if all && (isObserved || isReleasing) {
		for w := range c.state.State().EachPending {
			if w.StreamSeq >= t.StreamSeq {
				break
			}
			if isObserved {
				c.observeWith(&event.Event{Kind: event.Acknowledged, IsImplied: true, Seq: w.StreamSeq, Time: arrived}, w, true)
			}
			c.unmark(w.StreamSeq)
			if isReleasing {
				released = append(released, w.StreamSeq)
			}
		}
	}
	if isObserved {
		e := event.Event{Kind: event.Acknowledged, IsImplied: t.Deliveries == 0, Seq: t.StreamSeq, Delivery: t.Deliveries, Time: arrived}
		c.observeWith(&e, p, pending)
	}
	if pending {
		c.unmark(t.StreamSeq)
	} else {
		c.unmarkLate(t.StreamSeq, t.Deliveries)
	}
	if pending && isReleasing {
		released = append(released, t.StreamSeq)
	}
	if n := c.propose(StateChange{Kind: Ack, Seq: t.StreamSeq, Flag: all}); n == 0 || (!pending && !all) {
		c.handleAckForNonPending(t.StreamSeq)
		return
	}
	c.lastAckTime = time.Unix(0, c.env.Clock.Now())
	if sampledCount > 0 {
		// Postponing a redelivery can move the stored delivery time into the future, so the duration could be
		// negative.
		c.publishAckMetric(t, sampledCount, time.Duration(max(c.env.Clock.Now()-p.Time, 0)))
	}
	if isReleasing {
		c.releaseMessages(released)
	}
	if wasStalled {
		c.stream.WakeConsumer(c)
	}
}

// releaseMessages lets the stream remove acknowledged messages, whose sequences are sorted.
func (c *Consumer) releaseMessages(seqs []uint64) {
	// Later steps find the messages by the consumer's filters. In a work queue they also need its position, so it must
	// still be there.
	isLasting := !c.IsVolatile() && c.cfg.InactiveThreshold == 0 && !IsForMirrorOrSource(c.cfg)
	isFoundLater := isLasting || c.stream.Config().Retention == api.InterestRetention
	hasPlainHistory := len(seqs) > 1 && seqs[0] > max(c.strandedUpTo, c.refilteredUpTo)
	if isFoundLater && hasPlainHistory && c.stream.RemoveInStepsIfMany(c, store.SeqRange{First: seqs[0], Last: seqs[len(seqs)-1]}, len(seqs)) {
		return
	}
	for _, seq := range seqs {
		c.stream.RemoveMessageIfUnneeded(c, seq, nil)
	}
}

// handleAckForNonPending handles the acknowledgement of a message that is not pending. For example, the message may
// have reached max_deliver, or a reset may have skipped it. The stream is still told that it may remove the message,
// because a work queue must not keep processed messages. The exception is a message on an interest stream that precedes
// this consumer's start sequence: it is kept for other consumers.
func (c *Consumer) handleAckForNonPending(seq uint64) {
	retention := c.stream.Config().Retention
	if retention == api.LimitsRetention || (retention == api.InterestRetention && seq < c.startSeq) {
		return
	}
	defer c.record.Release()
	if c.env.Messages.Load(seq, &c.record) != nil || !c.MatchesSubject(c.record.Subject) {
		return
	}
	c.stream.RemoveMessageIfUnneeded(c, seq, c.record.Subject)
}

// publishAckMetric publishes the metric event for an acknowledgement that was chosen by sampling. [J-109]
func (c *Consumer) publishAckMetric(t acksubject.Numbers, count uint64, took time.Duration) {
	c.stream.PublishAdvisory("$JS.EVENT.METRIC.CONSUMER.ACK."+c.env.Stream+"."+c.name, "metric.v1.consumer_ack", func(ev events.Advisory) any {
		return &events.ConsumerAdvisory{
			Advisory: ev, Stream: c.env.Stream, Consumer: c.name, ConsumerSeq: t.ConsumerSeq, StreamSeq: t.StreamSeq, AckTime: took, Deliveries: count,
		}
	})
}

// nak schedules a redelivery, at once or after a delay. It ignores a NAK for a delivery from before the consumer's last
// reset, because the message has been delivered again since then.
func (c *Consumer) nak(t acksubject.Numbers, arg []byte, arrived int64) {
	st := c.state.State()
	if _, ok := st.GetPending(t.StreamSeq); !ok || t.ConsumerSeq > st.Delivered.Consumer {
		return
	}
	count := c.countDeliveries(t.StreamSeq)
	c.stream.PublishAdvisory(events.AdvisoryPrefix+"CONSUMER.MSG_NAKED."+c.env.Stream+"."+c.name, "advisory.v1.nak", func(ev events.Advisory) any {
		return &events.ConsumerAdvisory{
			Advisory: ev, Stream: c.env.Stream, Consumer: c.name, ConsumerSeq: t.ConsumerSeq, StreamSeq: t.StreamSeq, Deliveries: count,
		}
	})
	delay := max(nakDelay(arg), 0)
	c.observe(event.Event{Kind: event.Nak, Seq: t.StreamSeq, Delivery: t.Deliveries, Time: arrived, Delay: delay})
	if delay > 0 {
		c.redelivery.removeFromQueue(t.StreamSeq)
		c.redelivery.postpone(c, t.StreamSeq, c.env.Clock.Now()+min(int64(delay), math.MaxInt64-c.env.Clock.Now()), nakDelayBit)
		return
	}
	c.redelivery.queueOrGiveUp(c, t.StreamSeq, event.Failure{Kind: event.Nak})
	c.stream.WakeConsumer(c)
}

// nakDelay parses the delay in a NAK. It returns 0 if the delay is missing or malformed.
func nakDelay(arg []byte) time.Duration {
	if len(arg) == 0 {
		return 0
	}
	if arg[0] == '{' {
		var o struct {
			Delay time.Duration `json:"delay"`
		}
		if json.Unmarshal(arg, &o) != nil {
			return 0
		}
		return o.Delay
	}
	d, err := time.ParseDuration(string(arg))
	if err != nil {
		return 0
	}
	return d
}

// extendAckWait restarts the ack wait of a message.
func (c *Consumer) extendAckWait(t acksubject.Numbers) {
	if _, ok := c.state.State().GetPending(t.StreamSeq); !ok {
		return
	}
	c.recordProgress(false)
	c.redelivery.postpone(c, t.StreamSeq, c.env.Clock.Now()+int64(c.ackWait(t.StreamSeq, c.countDeliveries(t.StreamSeq))), 0)
}

// handleTermAck handles +TERM. With AckAll it also acknowledges the earlier messages.
// [jetstream-consumers.md 11]
func (c *Consumer) handleTermAck(t acksubject.Numbers, reason string, arrived int64) {
	earlier := c.observer.NumEndings()
	c.observe(event.Event{Kind: event.Terminated, Seq: t.StreamSeq, Delivery: t.Deliveries, Time: arrived, Detail: reason})
	if _, pending := c.state.State().GetPending(t.StreamSeq); !pending {
		if c.observer.NumEndings() > earlier { // no client can have acknowledged the message
			c.markFailed(t.StreamSeq, max(t.Deliveries, 1), store.OutcomeTerminated)
		}
		c.publishTerminatedAdvisory(t.StreamSeq, t.ConsumerSeq, c.countDeliveries(t.StreamSeq), reason)
		// If the message had reached max_deliver, this removes the record of its deliveries.
		c.propose(StateChange{Kind: Ack, Seq: t.StreamSeq})
		c.handleAckForNonPending(t.StreamSeq)
		return
	}
	c.terminate(t.StreamSeq, reason, store.OutcomeTerminated)
	if c.acksAreCumulative() {
		t.Deliveries = 0 // it acknowledges no delivery of this message
		c.ack(t, arrived)
	}
}

// terminate stops the redelivery of a pending message that was not processed, or that the stream has removed.
func (c *Consumer) terminate(seq uint64, reason string, o store.Outcome) {
	p, ok := c.state.State().GetPending(seq)
	if !ok {
		return
	}
	count := c.countDeliveries(seq)
	wasStalled := c.isAtMaxAckPending()
	if o == store.OutcomeRemovedPending {
		c.dropRemoved(seq)
	} else {
		c.markFailed(seq, count, o)
		c.propose(StateChange{Kind: Ack, Seq: seq})
	}
	c.lastAckTime = time.Unix(0, c.env.Clock.Now())
	c.publishTerminatedAdvisory(seq, p.ConsumerSeq, count, reason)
	if c.stream.Config().Retention != api.LimitsRetention {
		c.stream.RemoveMessageIfUnneeded(c, seq, nil)
	}
	if wasStalled {
		c.stream.WakeConsumer(c)
	}
}

// publishTerminatedAdvisory publishes the MSG_TERMINATED advisory, which dead-letter handlers subscribe to.
func (c *Consumer) publishTerminatedAdvisory(seq, consumerSeq, count uint64, reason string) {
	c.stream.PublishAdvisory(events.AdvisoryPrefix+"CONSUMER.MSG_TERMINATED."+c.env.Stream+"."+c.name, "advisory.v1.terminated", func(ev events.Advisory) any {
		return &events.ConsumerAdvisory{
			Advisory: ev, Stream: c.env.Stream, Consumer: c.name, ConsumerSeq: consumerSeq, StreamSeq: seq, Deliveries: count, Reason: reason,
		}
	})
}
