package consumer

// This file delivers failed messages again. Their marks say which, so a retry outlasts the leader. [J-184]

import (
	"errors"
	"math"

	"github.com/midge-nats/midge/jetstream/store"
)

// maxRetrySteps limits the messages that one search for the next retry finds gone.
const maxRetrySteps = 1024

// retryState is the leader's place among the messages that are retried.
type retryState struct {
	next       uint64 // none before this sequence waits for its delivery; 0 if none waits at all
	numPending uint64
	since      int64 // from when they have waited at least, by the stream's clock
	isTurn     bool  // the last delivery was that of a new message

	// lastDeliveries has the consumer sequence with which this leader has last delivered each pending retry, if
	// acknowledgements are cumulative. The state has only the first one, and does not tell of a NAK.
	lastDeliveries map[uint64]uint64
}

// resumeRetries is called when the retried or the pending messages have changed in another way than one by one.
func (c *Consumer) resumeRetries() {
	c.retry = retryState{since: c.env.Clock.Now(), isTurn: true, lastDeliveries: c.retry.lastDeliveries}
	m := c.Marks()
	if m.NumRetried() == 0 {
		return
	}
	c.retry.next = 1
	for p := range c.state.State().EachPending {
		if m.Find(p.StreamSeq).IsRetried {
			c.retry.numPending++
		}
	}
}

// countWaitingRetries returns the number of retried messages that wait for their delivery.
func (c *Consumer) countWaitingRetries() uint64 {
	if c.retry.next == 0 {
		return 0
	}
	n := c.countRetried()
	return n - min(n, c.retry.numPending)
}

// countRetried returns the number of retried messages, without the oldest if the stream has removed them meanwhile.
func (c *Consumer) countRetried() uint64 {
	n := c.Marks().NumRetried()
	if c.retry.next == 0 {
		return n
	}
	for x := range c.Marks().Failed(c.retry.next, max(c.env.Messages.State().FirstSeq, 1)-1) {
		if x.IsRetried {
			n -= x.Len()
		}
	}
	return n
}

// isRetryPending reports whether the message at seq is retried, and waits for its acknowledgement.
func (c *Consumer) isRetryPending(seq uint64) bool {
	if !c.Marks().Find(seq).IsRetried {
		return false
	}
	_, isPending := c.state.State().GetPending(seq)
	return isPending
}

// isWaitingRetry reports whether the message at seq is retried, and waits for its delivery.
func (c *Consumer) isWaitingRetry(seq uint64) bool {
	return c.retry.next != 0 && c.Marks().Find(seq).IsRetried && !c.isRetryPending(seq)
}

// noteRetryDelivery is called before the state has a delivery, which may be that of a retry. It is on the hot path.
func (c *Consumer) noteRetryDelivery(seq, consumerSeq uint64) {
	if c.isWaitingRetry(seq) {
		c.retry.numPending++
	}
	if !c.acksAreCumulative() || !c.Marks().Find(seq).IsRetried {
		return
	}
	if c.retry.lastDeliveries == nil {
		c.retry.lastDeliveries = make(map[uint64]uint64)
	}
	c.retry.lastDeliveries[seq] = consumerSeq
}

// noteEndOfRetry is called before a message loses its mark or gets a new one.
func (c *Consumer) noteEndOfRetry(seq uint64) {
	if c.retry.numPending == 0 || !c.isRetryPending(seq) {
		return
	}
	c.retry.numPending--
	delete(c.retry.lastDeliveries, seq)
	if c.retry.numPending == 0 {
		c.retry.lastDeliveries = nil
	}
}

// countAttempts returns how many of the first count deliveries of a message count against max_deliver and backoff.
func (c *Consumer) countAttempts(seq, count uint64) uint64 {
	if x := c.Marks().Find(seq); x.IsRetried && count > uint64(x.Deliveries) {
		return count - uint64(x.Deliveries)
	}
	return count
}

// loadRetry loads the next message that waits for its retry into c.record, and reports whether there is one. A message
// that is gone, or that the filters no longer match, stays failed.
func (c *Consumer) loadRetry() (delivery, bool) {
	for range maxRetrySteps {
		x := c.findWaitingRetry()
		// After a reset, the consumer comes to the message anyway.
		if x.Outcome == 0 || x.First > c.state.State().Delivered.Stream {
			return delivery{}, false
		}
		switch err := c.env.Messages.Load(x.First, &c.record); {
		case err == nil && c.MatchesSubject(c.record.Subject):
			return delivery{x.First, max(c.countDeliveries(x.First), uint64(x.Deliveries)) + 1}, true
		case err != nil && !IsGoneForGood(err):
			c.scheduleReadRetry()
			return delivery{}, false
		}
		x.Last, x.IsRetried = max(x.First, min(x.Last, max(c.env.Messages.State().FirstSeq, 1)-1)), false
		c.setMark(x)
	}
	c.isSearching = true
	return delivery{}, false
}

// IsGoneForGood reports whether the error of a read says that no later one will get the message.
func IsGoneForGood(err error) bool {
	isDamaged := errors.Is(err, store.ErrLost) && !errors.Is(err, store.ErrReplicasUnavailable)
	return isDamaged || errors.Is(err, store.ErrDeleted) || errors.Is(err, store.ErrNotFound)
}

// findWaitingRetry moves c.retry.next to the first message that waits for its retry, and returns the mark from there.
func (c *Consumer) findWaitingRetry() store.Mark {
	for x := range c.Marks().Failed(c.retry.next, math.MaxUint64) {
		for ; x.IsRetried && x.First <= x.Last; x.First++ {
			if _, isPending := c.state.State().GetPending(x.First); !isPending {
				c.retry.next = x.First
				return x
			}
		}
	}
	c.retry.next = 0
	return store.Mark{}
}

// listAcknowledged returns the pending messages before seq that its cumulative acknowledgement covers, and whether
// those are all. It covers a retried message only if this leader has delivered that before it, and has seen no
// failure since.
func (c *Consumer) listAcknowledged(seq, consumerSeq uint64) (list []store.Pending, isAll bool) {
	isAll = true
	for p := range c.state.State().EachPending {
		if p.StreamSeq >= seq {
			break
		}
		_, isQueued := c.redelivery.queued[p.StreamSeq]
		delivered := c.retry.lastDeliveries[p.StreamSeq]
		isBefore := delivered != 0 && delivered <= consumerSeq
		if (!isBefore || isQueued || c.isPutOff(p)) && c.isRetryPending(p.StreamSeq) {
			isAll = false
		} else {
			list = append(list, p)
		}
	}
	return list, isAll
}

// dropPendingRetries ends the deliveries of the retried messages in x that are pending, as if they were given up.
func (c *Consumer) dropPendingRetries(x store.Mark) {
	for seq := x.First; x.IsRetried && seq <= x.Last && c.retry.numPending > 0; seq++ {
		if c.isRetryPending(seq) {
			c.noteEndOfRetry(seq)
			c.propose(StateChange{Kind: GiveUp, Seq: seq, Flag: true})
		}
	}
}
