package consumer

// This file measures for how long a consumer's messages have waited, and its clients have been silent. Its record
// methods are on the hot path. [I-16]

import (
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

// nakDelayBit is set in the stored time of a pending message while a NAK's delay puts it off, and clear otherwise. So a
// new leader can tell that delay from an ack wait, at the cost of a nanosecond of precision.
const nakDelayBit = 1

// activity has the stream's times of a consumer's last events.
type activity struct {
	began            int64 // when this leader created the consumer or took it over
	client, progress int64 // see diagnosis.Silence
	// deliveredAtAck is the last sequence that had been delivered when a message was last acknowledged.
	deliveredAtAck uint64
	// The next message's timestamp and the result of findWaitingStart, when each was last seen in the future.
	futureTimestamp, futureStart int64
}

// beginActivity takes the last events from the stored state, so that a restart neither ends a silence nor begins one.
func (c *Consumer) beginActivity() {
	st, now := c.state.State(), c.env.Clock.Now()
	start := min(c.findWaitingStart(), now)
	last := min(max(st.ClockReading, start), now)
	c.activity = activity{began: now, client: last, progress: last, deliveredAtAck: st.Delivered.Stream}
	if c.isAtMaxAckPending() && c.countRedeliveredPending() == min(st.NumPending(), maxInspectedPending) {
		c.activity.progress = start // the last delivery was a repetition
	}
	if st.AckFloor.Stream+uint64(st.NumPending()) == st.Delivered.Stream { // none above the floor is acknowledged
		c.activity.deliveredAtAck = st.AckFloor.Stream
	}
}

// findWaitingStart returns the time before which no message has waited for the consumer, however old it is.
func (c *Consumer) findWaitingStart() int64 { return max(c.created.UnixNano(), c.redirectedAt) }

// recordSignOfLife is called when a client pulls, gets a message, answers or unsubscribes.
func (c *Consumer) recordSignOfLife() { c.activity.client = c.env.Clock.Now() }

// recordProgress is called when a client has finished a message, or works on one.
func (c *Consumer) recordProgress(isFinished bool) {
	c.activity.progress = c.env.Clock.Now()
	if isFinished {
		c.activity.deliveredAtAck = c.state.State().Delivered.Stream
	}
}

// recordFailure is called when a delivery of the pending message at seq has failed. isHasty is set if it is known that
// nobody has asked for a delay before the next one.
func (c *Consumer) recordFailure(seq uint64, isHasty bool) {
	e := &c.evidence
	if !isHasty && e.loopingSeq == seq {
		e.loopingSeq = 0
	}
	if isHasty && c.countAttempts(seq, c.countDeliveries(seq)) >= diagnosis.MinFailures && !c.isLooping() {
		e.loopingSeq = seq
	}
}

// isLooping reports whether a message has come again after its repeated failure. Until then, its client may just be
// away.
func (c *Consumer) isLooping() bool {
	seq := c.evidence.loopingSeq
	_, isPending := c.state.State().GetPending(seq)
	return isPending && c.countAttempts(seq, c.countDeliveries(seq)) > diagnosis.MinFailures
}

// isPutOff reports whether the last delivery of a pending message was refused with a delay.
func (c *Consumer) isPutOff(p store.Pending) bool { return c.deferred.deliveryTime(p)&nakDelayBit != 0 }

// addSilence adds how long the clients have been silent, and how long the next message has waited.
func (c *Consumer) addSilence(f *diagnosis.Facts) {
	now := c.env.Clock.Now()
	f.Silence = diagnosis.Silence{Client: time.Duration(now - c.activity.client), Progress: time.Duration(now - c.activity.progress)}
	if f.Waiting == 0 {
		return
	}
	if c.countWaitingRetries() > 0 {
		c.addWait(f, c.retry.since)
	}
	from := max(c.nextSeq, c.lastPerSubjectSeqs.first())
	var next store.Record
	if _, err := c.env.Messages.Next(c.filter, from, &next); err != nil {
		return
	}
	a := &c.activity
	c.addWait(f, c.replaceFutureTime(next.Time, max(a.began, a.progress), &a.futureTimestamp))
}

// addWait adds that a message has been waiting since the given time.
func (c *Consumer) addWait(f *diagnosis.Facts, since int64) {
	start := c.replaceFutureTime(c.findWaitingStart(), c.activity.began, &c.activity.futureStart)
	f.SetOldestWaiting(clock.UnixTime(since), clock.UnixTime(start))
}

// replaceFutureTime returns the stored time at, or the substitute if at is from a clock that was ahead. It keeps such
// a time in seen, so that the wait does not begin again when this clock reaches it. [K-4]
func (c *Consumer) replaceFutureTime(at, substitute int64, seen *int64) int64 {
	if c.env.Clock.IsFuture(at) {
		*seen = at
	}
	if at == *seen {
		return substitute
	}
	return at
}

// addWaitOfDue adds how long a message has waited that is due for a redelivery: since its last delivery, or since the
// end of the delay that a NAK or backoff has asked for.
func (c *Consumer) addWaitOfDue(f *diagnosis.Facts, p store.Pending) {
	since := c.deferred.deliveryTime(p)
	if c.isPutOff(p) || len(c.cfg.BackOff) > 0 {
		since = c.redelivery.dueAt(c, p)
	}
	c.addWait(f, since)
}
