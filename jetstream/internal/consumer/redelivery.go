package consumer

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
)

// redeliveryState tracks when a consumer's unacknowledged messages time out, and queues them for redelivery. [J-45]
// [jetstream-consumers.md 12]
type redeliveryState struct {
	timer  clock.Timer
	queue  []uint64            // stream sequences to redeliver, in order
	queued map[uint64]struct{} // the sequences in queue, as a set

	// The timer fires at the first of these deadlines. deadlines has those that the last scan of many pending messages
	// has found, so that not each of them needs another scan; some may be obsolete. No other ack wait ends before
	// scanAt, which is 0 if there is none.
	deadlines store.ExpiryHeap
	scanAt    int64
}

// minPendingForDeadlines is the number of pending messages from which a scan keeps their deadlines.
const minPendingForDeadlines = 256

// init initializes r for the consumer c.
func (r *redeliveryState) init(c *Consumer) {
	r.timer.Fire = func(now int64) { r.handleTimer(c, now) }
	r.queued = make(map[uint64]struct{})
}

func (r *redeliveryState) stop(c *Consumer) { c.env.Clock.StopTimer(&r.timer) }

// resumeAckWaits resumes the ack waits of messages delivered before a restart.
func (r *redeliveryState) resumeAckWaits(c *Consumer) {
	if c.state.State().NumPending() > 0 {
		r.queueExpired(c, c.env.Clock.Now())
	}
}

// ackWait returns how long the consumer waits for an acknowledgement after the nth delivery of the message at seq.
func (c *Consumer) ackWait(seq, n uint64) time.Duration {
	if b := c.cfg.BackOff; len(b) > 0 {
		return b[min(max(c.countAttempts(seq, n), 1), uint64(len(b)))-1] // n may come from a client
	}
	return c.cfg.AckWait
}

// countDeliveries returns how many times a pending message has been delivered.
func (c *Consumer) countDeliveries(seq uint64) uint64 {
	if counts := c.state.State().Redelivered; len(counts) > 0 { // even a lookup in an empty map is a call
		return max(counts[seq], 1)
	}
	return 1
}

// startAckWait makes sure that the redelivery timer fires when the ack wait of delivery d ends.
func (r *redeliveryState) startAckWait(c *Consumer, d delivery, now int64) {
	if w := c.ackWait(d.seq, d.count); w > 0 {
		r.scheduleScan(c, store.Later(now, w))
	}
}

// scheduleScan makes sure that the pending messages are scanned by the given time.
func (r *redeliveryState) scheduleScan(c *Consumer, at int64) {
	if r.scanAt == 0 || at < r.scanAt {
		r.scanAt = at
	}
	c.env.Clock.SetTimerIfEarlier(&r.timer, at)
}

// postpone reschedules the redelivery of a pending message for the given time. It does so by shifting the stored
// delivery time, so the change survives a restart. mark is nakDelayBit or 0.
func (r *redeliveryState) postpone(c *Consumer, seq uint64, at, mark int64) {
	delete(c.deferred.giveUps, seq)
	shifted := at - int64(c.ackWait(seq, c.countDeliveries(seq)))
	c.setDeliveryTime(seq, shifted&^nakDelayBit|mark)
	// Repeated postponements of one message must not fill the heap.
	if n := len(r.deadlines); n == 0 || n > 2*c.state.State().NumPending() {
		r.scheduleScan(c, at)
		return
	}
	r.deadlines.Add(at, seq)
	c.env.Clock.SetTimerIfEarlier(&r.timer, at)
}

// dueAt returns when a pending message is due for redelivery, or 0 if it is never redelivered.
func (r *redeliveryState) dueAt(c *Consumer, p store.Pending) int64 {
	if w := c.ackWait(p.StreamSeq, c.countDeliveries(p.StreamSeq)); w > 0 {
		return store.Later(c.deferred.deliveryTime(p)&^nakDelayBit, w)
	}
	return 0
}

// handleTimer queues for redelivery each message whose ack wait has ended.
func (r *redeliveryState) handleTimer(c *Consumer, now int64) {
	if r.scanAt != 0 && r.scanAt <= now {
		r.queueExpired(c, now)
		return
	}
	var due []uint64
	for len(r.deadlines) > 0 && r.deadlines[0].Expires <= now {
		p, pending := c.state.State().GetPending(r.deadlines.Pop().Seq)
		if _, queued := r.queued[p.StreamSeq]; pending && !queued && r.dueAt(c, p) <= now {
			due = append(due, p.StreamSeq)
		}
	}
	slices.Sort(due)
	r.queueAndSetTimer(c, due)
}

// queueExpired scans the pending messages, and queues for redelivery each message whose ack wait has ended.
func (r *redeliveryState) queueExpired(c *Consumer, now int64) {
	var due []uint64
	r.deadlines, r.scanAt = nil, 0
	if n := c.state.State().NumPending(); n >= minPendingForDeadlines {
		r.deadlines = make(store.ExpiryHeap, 0, n)
	}
	c.state.State().EachPending(func(p store.Pending) bool {
		if _, ok := r.queued[p.StreamSeq]; ok {
			return true
		}
		at := r.dueAt(c, p)
		if at == 0 {
			return true
		}
		switch {
		case at <= now:
			due = append(due, p.StreamSeq)
		case r.deadlines != nil:
			r.deadlines.Add(at, p.StreamSeq)
		case r.scanAt == 0 || at < r.scanAt:
			r.scanAt = at
		}
		return true
	})
	r.queueAndSetTimer(c, due)
}

// queueAndSetTimer queues the due messages for redelivery, and sets the timer to the earliest remaining deadline.
func (r *redeliveryState) queueAndSetTimer(c *Consumer, due []uint64) {
	for _, seq := range due {
		if _, isDeferred := c.deferred.giveUps[seq]; isDeferred {
			continue
		}
		how := c.findFailureOfDue(seq)
		p, _ := c.state.State().GetPending(seq)
		at := min(r.dueAt(c, p), c.env.Clock.Now())
		if how.Kind == event.TimedOut {
			c.observe(event.Event{Kind: event.TimedOut, Seq: seq, Time: at})
		} else {
			c.observer.NoteDue(seq, at, how)
			c.recordFailure(seq, false)
		}
		r.queueOrGiveUp(c, seq, how)
	}
	next := r.scanAt
	if len(r.deadlines) == 0 {
		r.deadlines = nil
	} else if first := r.deadlines[0].Expires; next == 0 || first < next {
		next = first
	}
	if next > 0 {
		c.env.Clock.SetTimer(&r.timer, next)
	}
	if len(due) > 0 {
		c.stream.WakeConsumer(c)
	}
}

// queueOrGiveUp queues a message for redelivery. If the message has reached max_deliver, it stops redelivering the
// message instead.
func (r *redeliveryState) queueOrGiveUp(c *Consumer, seq uint64, how event.Failure) {
	if c.hasReachedMaxDeliver(seq) {
		c.stopRedelivery(seq, how)
		return
	}
	if _, ok := r.queued[seq]; ok {
		return
	}
	r.queued[seq] = struct{}{}
	r.queue = append(r.queue, seq)
}

// hasReachedMaxDeliver reports whether a pending message may not be delivered again.
func (c *Consumer) hasReachedMaxDeliver(seq uint64) bool {
	return c.cfg.MaxDeliver > 0 && c.countAttempts(seq, c.countDeliveries(seq)) >= uint64(c.cfg.MaxDeliver)
}

// applyMaxDeliver gives up on the queued messages that have reached max_deliver, which an update may have lowered. They
// stay in the queue until loadNext finds that they are no longer pending.
func (r *redeliveryState) applyMaxDeliver(c *Consumer) {
	for _, seq := range r.queue {
		if _, pending := c.state.State().GetPending(seq); pending && c.hasReachedMaxDeliver(seq) {
			c.stopRedelivery(seq, event.Failure{})
		}
	}
}

// stopRedelivery stops the redelivery of a message that has reached max_deliver.
func (c *Consumer) stopRedelivery(seq uint64, how event.Failure) {
	if !c.stream.HasRoomForChanges() {
		c.deferGiveUp(seq, how)
		return
	}
	n := c.countDeliveries(seq)
	// Decide whether to keep the message's delivery count. Interest and work queue streams need it even after a single
	// delivery: the count marks the message as still needed, so the stream keeps it for dead-letter handlers.
	remember := n > 1 || c.stream.Config().Retention != api.LimitsRetention
	c.observe(event.Event{Kind: event.GivenUp, After: how, Seq: seq, Time: c.env.Clock.Now()})
	if _, isPending := c.state.State().GetPending(seq); isPending {
		c.markFailed(seq, n, store.OutcomeGivenUp)
	}
	if c.propose(StateChange{Kind: GiveUp, Seq: seq, Flag: remember}) == 0 {
		return
	}
	c.stream.PublishAdvisory(events.AdvisoryPrefix+"CONSUMER.MAX_DELIVERIES."+c.env.Stream+"."+c.name, "advisory.v1.max_deliver", func(ev events.Advisory) any {
		return &events.ConsumerAdvisory{Advisory: ev, Stream: c.env.Stream, Consumer: c.name, StreamSeq: seq, Deliveries: n}
	})
	// One message fewer is pending, so max_ack_pending may allow another delivery.
	c.stream.WakeConsumer(c)
}

// loadNext loads the next message that is queued for redelivery into c.record, and reports whether there is one.
func (r *redeliveryState) loadNext(c *Consumer) (delivery, bool) {
	for len(r.queue) > 0 {
		seq := r.queue[0]
		if _, ok := c.state.State().GetPending(seq); !ok {
			r.pop()
			continue
		}
		err := c.env.Messages.Load(seq, &c.record)
		switch {
		case err == nil:
			return delivery{seq, c.countDeliveries(seq) + 1}, true
		case !IsGoneForGood(err):
			c.scheduleReadRetry()
			return delivery{}, false
		}
		r.pop()
		c.observe(event.Event{Kind: event.Removed, Seq: seq, Time: c.env.Clock.Now(), Detail: string(api.RemovedByUnknown)})
		c.terminate(seq, "", store.OutcomeRemovedPending)
	}
	return delivery{}, false
}

// countQueued returns the number of messages that are queued for redelivery, not counting those that were
// acknowledged after they were queued.
func (r *redeliveryState) countQueued(c *Consumer) (n uint64) {
	for _, seq := range r.queue {
		if _, ok := c.state.State().GetPending(seq); ok {
			n++
		}
	}
	return n
}

// dequeueDelivered removes a message from the front of the redelivery queue after it has been delivered.
func (r *redeliveryState) dequeueDelivered(seq uint64) {
	if len(r.queue) > 0 && r.queue[0] == seq {
		r.pop()
	}
}

// removeFromQueue removes a message from any position in the redelivery queue. It is called when the message's
// redelivery is postponed.
func (r *redeliveryState) removeFromQueue(seq uint64) {
	if _, ok := r.queued[seq]; ok {
		delete(r.queued, seq)
		r.queue = slices.DeleteFunc(r.queue, func(s uint64) bool { return s == seq })
	}
}

func (r *redeliveryState) pop() {
	delete(r.queued, r.queue[0])
	r.queue = r.queue[1:]
	if len(r.queue) == 0 {
		r.queue = nil
	}
}

// queueAllPending queues all pending messages for immediate redelivery. It is called after the deliver subject has
// changed.
func (r *redeliveryState) queueAllPending(c *Consumer) {
	var seqs []uint64
	c.state.State().EachPending(func(p store.Pending) bool {
		seqs = append(seqs, p.StreamSeq)
		return true
	})
	for _, seq := range seqs {
		r.queueOrGiveUp(c, seq, event.Failure{})
	}
	slices.Sort(r.queue) // some were queued when their ack waits ended, but a resumed MQTT session needs the stream's order
	c.stream.WakeConsumer(c)
}

// promptAckTime is how quickly, in real time, a healthy client is expected to acknowledge a delivery. It matters only
// on test servers.
const promptAckTime = 50 * time.Millisecond

// ExpectsAckSoon reports whether an acknowledgement is likely to arrive soon: the consumer was used within
// promptAckTime, and has an unacknowledged delivery whose ack wait has not ended.
func (c *Consumer) ExpectsAckSoon() bool {
	return c.state.State().NumPending() > len(c.redelivery.queued) && c.env.Clock.Real.Now()-c.lastUsed < int64(promptAckTime)
}
