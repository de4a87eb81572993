package consumer

import (
	"errors"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// The code in this file is on the hot path: it runs for every delivery.

// pendingCount caches the number of messages that have yet to be delivered for the first time. n is valid only if
// known is true.
type pendingCount struct {
	known       bool
	wasOutdated bool // removals that the store has not listed have made the count unknown
	n           uint64
}

// numPending returns the number of messages not yet delivered. [J-36]
func (c *Consumer) numPending() uint64 {
	if !c.pending.known {
		c.pending = pendingCount{known: true, n: c.countPending()}
	}
	return c.pending.n
}

// countPending is like numPending, but ignores the cached count.
func (c *Consumer) countPending() uint64 {
	switch msgs := c.env.Messages; {
	case c.lastPerSubjectEnd > 0 && c.nextSeq <= c.lastPerSubjectEnd:
		return c.lastPerSubjectSeqs.countFrom(msgs.State().FirstSeq) + msgs.NumPending(c.filter, c.lastPerSubjectEnd+1)
	case c.pending.wasOutdated && len(c.recountKeys) > 0:
		return c.recountAfterRemovals()
	default:
		return msgs.NumPending(c.filter, c.nextSeq)
	}
}

// decrementPendingCount decrements the cached pending count after an undelivered message was delivered or removed.
func (c *Consumer) decrementPendingCount() {
	if c.pending.known && c.pending.n > 0 {
		c.pending.n--
	}
}

// delivery identifies a message that is being delivered to a client.
type delivery struct {
	seq   uint64
	count uint64 // the delivery count; 1 for the first delivery
}

// needsCommit reports whether a delivery must be replicated before it is sent. Replication lets the delivery count
// survive a leader change. That matters for redeliveries, because the client sees their count. If max_deliver is set,
// it matters for every delivery.
func (c *Consumer) needsCommit(d delivery) bool { return d.count > 1 || c.cfg.MaxDeliver > 0 }

// Deliver delivers messages, at most as many as the budget argument allows, and reports whether there may be more.
func (c *Consumer) Deliver(budget int) (more bool) {
	if c.closed || c.Paused() {
		return false
	}
	defer c.releaseBuffers()
	c.filter.BeginStep()
	for range budget {
		if !c.canDeliver() {
			return false
		}
		if c.backlog.bytesUntilCheck <= 0 && c.deferIfBacklogged() {
			continue
		}
		d, ok := c.loadNext()
		if !ok {
			if c.isSearching {
				return true
			}
			if !c.replay.isRecordHeld {
				c.handleNoMoreMessages()
			}
			return false
		}
		if c.cfg.Push() {
			if !c.push.send(d) {
				return false
			}
			continue
		}
		c.pulls.send(c, d)
	}
	return true
}

// releaseBuffers keeps an idle consumer from holding the memory of its largest message.
func (c *Consumer) releaseBuffers() {
	c.record.Release()
	c.headerBuf = bufpool.Trim(c.headerBuf)
}

// canDeliver reports whether a client is ready to receive the consumer's next message.
func (c *Consumer) canDeliver() bool {
	if c.cfg.Push() {
		return c.push.canSend()
	}
	return c.pulls.canServePull(c)
}

// isAtMaxAckPending reports whether max_ack_pending blocks new deliveries. [J-42]
func (c *Consumer) isAtMaxAckPending() bool {
	return c.maxAckPending > 0 && c.cfg.AckPolicy != api.AckNone && c.state.State().NumPending() >= c.maxAckPending
}

// loadNext loads the next message into c.record: a redelivery if one is due, otherwise the stream's next message or a
// retried one. Those two take turns. [jetstream-consumers.md 7]
func (c *Consumer) loadNext() (delivery, bool) {
	c.replay.isRecordHeld, c.isSearching = false, false
	if d, ok := c.redelivery.loadNext(c); ok {
		return d, true
	}
	if c.isAtMaxAckPending() {
		return delivery{}, false
	}
	if c.retry.next != 0 && c.retry.isTurn {
		if d, ok := c.loadRetry(); ok {
			return d, true
		}
	}
	d, ok := c.loadNew()
	if !ok && c.retry.next != 0 && !c.retry.isTurn {
		return c.loadRetry()
	}
	return d, ok
}

// loadNew loads the next message that has not been delivered into c.record.
func (c *Consumer) loadNew() (delivery, bool) {
	for {
		seq, err := c.peekNextMessage()
		switch {
		case err == nil:
			if seq > c.stream.LastCommittedSeq() {
				c.stream.WakeConsumerAfterCommit(c)
				return delivery{}, false
			}
			if !c.replay.admitRecord(c) {
				return delivery{}, false
			}
			return delivery{seq, 1}, true
		case errors.Is(err, store.ErrStepEnded):
			c.isSearching = true
			return delivery{}, false
		case errors.Is(err, store.ErrLost) && !errors.Is(err, store.ErrReplicasUnavailable):
			c.env.Log.Errorf("JetStream consumer '%s > %s > %s' skips message %d, which is damaged on disk",
				c.env.Account.Name(), c.env.Stream, c.name, seq)
			c.fillMarks(seq, seq, store.OutcomeSkipped)
			c.skipTo(seq + 1)
		default:
			if !errors.Is(err, store.ErrNotFound) {
				c.scheduleReadRetry()
			}
			return delivery{}, false
		}
	}
}

// readRetryDelay is the wait before a failed read is retried.
const readRetryDelay = time.Second

// scheduleReadRetry wakes the consumer after readRetryDelay. It is for messages that exist but could not be
// read, for example for lack of file descriptors.
func (c *Consumer) scheduleReadRetry() {
	c.env.Clock.Real.SetTimerIfEarlier(&c.readRetryTimer, c.env.Clock.Real.Now()+int64(readRetryDelay))
}

// peekNextMessage loads the stream's next message without advancing the consumer past it. After
// store.ErrStepEnded, the search goes on once the filter has begun another step.
func (c *Consumer) peekNextMessage() (uint64, error) {
	for c.lastPerSubjectEnd > 0 && c.nextSeq <= c.lastPerSubjectEnd {
		seq := c.lastPerSubjectSeqs.first()
		if seq == 0 {
			c.nextSeq = c.lastPerSubjectEnd + 1
			break
		}
		err := c.loadListedMessage(seq)
		if !errors.Is(err, store.ErrDeleted) && !errors.Is(err, store.ErrNotFound) {
			// After a read error the message may still exist, so it stays in the list.
			return seq, err
		}
		// The message has been removed since the list was built.
		c.lastPerSubjectSeqs.dropBefore(seq + 1)
		c.pending.known = false
	}
	if c.nextSeq > c.stream.LastSeq() {
		return 0, store.ErrNotFound
	}
	seq, err := c.filter.NextInStep(c.env.Messages, c.nextSeq, &c.record)
	switch {
	case errors.Is(err, store.ErrNotFound):
		c.nextSeq = c.stream.LastSeq() + 1
	case errors.Is(err, store.ErrStepEnded):
		c.nextSeq = seq
	}
	return seq, err
}

// skipTo advances the consumer to the given sequence without delivering the messages before it.
func (c *Consumer) skipTo(next uint64) {
	c.lastPerSubjectSeqs.dropBefore(next)
	c.nextSeq = next
	c.pending.known = false
}

// recordDelivery adds a delivery to the consumer's state, as an uncommitted change, and starts the message's ack wait.
func (c *Consumer) recordDelivery(d delivery, consumerSeq uint64) {
	noAck := c.cfg.AckPolicy == api.AckNone
	c.noteRetryDelivery(d.seq, consumerSeq)
	c.retry.isTurn = d.count == 1
	c.propose(StateChange{Kind: Deliver, Flag: noAck, Delivery: store.Delivery{
		ConsumerSeq: consumerSeq, StreamSeq: d.seq, Time: c.env.Clock.Now() &^ nakDelayBit, Count: d.count,
	}})
	c.lastDeliveryTime, c.lastUsed = time.Unix(0, c.env.Clock.Now()), c.env.Clock.Real.Now()
	c.recordSignOfLife()
	if !noAck {
		c.redelivery.startAckWait(c, d, c.env.Clock.Now())
		return
	}
	c.unmark(d.seq)
	if c.stream.Config().Retention != api.LimitsRetention {
		c.stream.RemoveMessageIfUnneeded(c, d.seq, c.record.Subject)
	}
}

// advancePastDelivery moves the consumer past a message on its first delivery.
func (c *Consumer) advancePastDelivery(d delivery) {
	if d.count != 1 {
		return
	}
	if d.seq > c.state.State().Delivered.Stream+1 {
		c.markPassed(d.seq)
	}
	c.evidence.numDelivered++
	c.evidence.lastFirstDelivery, c.evidence.hasDelivered = c.env.Clock.Now(), true
	c.recordProgress(false)
	c.nextSeq = d.seq + 1
	c.lastPerSubjectSeqs.dropBefore(c.nextSeq)
	c.decrementPendingCount()
}

// countPendingAfter returns the number of messages that wait for their first delivery or their retry, besides d.
func (c *Consumer) countPendingAfter(d delivery) uint64 {
	n := c.numPending() + c.countWaitingRetries()
	if n > 0 && (d.count == 1 || c.isWaitingRetry(d.seq)) {
		n--
	}
	return n
}

// ackSubject returns the reply subject of a delivery. [J-36]
//
//	$JS.ACK.<address>.<deliveries>.<stream seq>.<consumer seq>.<time>.<pending>
func (c *Consumer) ackSubject(address string, d delivery, consumerSeq, pending uint64) []byte {
	b := append(append(c.subjectBuf[:0], protocol.AckPrefix...), address...)
	for _, n := range [...]uint64{d.count, d.seq, consumerSeq} {
		b = strconv.AppendUint(append(b, '.'), n, 10)
	}
	b = strconv.AppendInt(append(b, '.'), c.record.Time, 10)
	b = strconv.AppendUint(append(b, '.'), pending, 10)
	c.subjectBuf = b
	return b
}

// deliveryHeaderAndPayload returns the header block and the payload to deliver for the message in c.record.
// [jetstream-consumers.md 7: headers_only]
func (c *Consumer) deliveryHeaderAndPayload() (header, payload []byte) {
	h := c.record.Header
	if !IsForMirrorOrSource(c.cfg) {
		h = events.StripLifecycleHeaders(h)
	}
	if !c.cfg.HeadersOnly {
		return h, c.record.Payload
	}
	if len(h) == 0 {
		c.headerBuf = append(c.headerBuf[:0], api.HeaderVersion+"\r\n"...)
	} else {
		c.headerBuf = bufpool.Append(c.headerBuf[:0], h[:len(h)-2])
	}
	c.headerBuf = append(c.headerBuf, "Nats-Msg-Size: "...)
	c.headerBuf = strconv.AppendInt(c.headerBuf, int64(len(c.record.Payload)), 10)
	c.headerBuf = append(c.headerBuf, "\r\n\r\n"...)
	return c.headerBuf, nil
}

// MatchesSubject reports whether subj matches the consumer's filter subjects.
func (c *Consumer) MatchesSubject(subj []byte) bool { return c.filter.Matches(subj) }

// handleNoMoreMessages is called when there is nothing more to deliver for now.
func (c *Consumer) handleNoMoreMessages() {
	if c.cfg.Push() {
		c.push.requestAcksViaFlowControl()
		return
	}
	c.pulls.endNoWaitPulls(c)
}

// UpdatePendingAfterAppend updates the cached number of undelivered messages after recs were appended to the stream. It
// also counts those that the same append has removed, so UpdateAfterRemoval must follow for them.
func (c *Consumer) UpdatePendingAfterAppend(recs []store.Record) {
	if !c.pending.known {
		return
	}
	n := uint64(0)
	for i := range recs {
		r := &recs[i]
		isAhead := r.Seq >= c.nextSeq && r.Seq > c.lastPerSubjectEnd
		if r.Err == nil && isAhead && c.MatchesSubject(r.Subject) {
			n++
		}
	}
	if n > 0 {
		c.recordArrivals(n)
		c.pending.n += n
	}
}
