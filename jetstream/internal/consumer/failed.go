package consumer

// This file answers the requests about a consumer's failed messages. [J-184]

import (
	"math"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

var failureCauses = map[store.Outcome]api.DeliveryState{
	store.OutcomeGivenUp: api.StateMaxDeliveries, store.OutcomeTerminated: api.StateTerminated,
}

// CountFailed returns the numbers of failed messages.
func (c *Consumer) CountFailed() api.FailedCounts {
	m := c.Marks()
	return api.FailedCounts{
		Total: m.NumFailed(), MaxDeliveries: m.Count(store.OutcomeGivenUp), Terminated: m.Count(store.OutcomeTerminated),
		Unlisted: m.NumForgotten, Retrying: c.countRetried(), IsPartial: m.Count(store.OutcomeUnknown) > 0,
	}
}

// FindLastUnknown returns the last sequence of which the consumer does not know whether it has failed, or 0.
func (c *Consumer) FindLastUnknown() (seq uint64) {
	left := c.Marks().Count(store.OutcomeUnknown)
	for x := range c.Marks().Others(1, math.MaxUint64) {
		if left == 0 {
			break
		}
		if x.Outcome == store.OutcomeUnknown {
			seq, left = x.Last, left-x.Len()
		}
	}
	return seq
}

// ListFailed returns at most limit failed messages from a sequence on, without what only the stream knows of them.
func (c *Consumer) ListFailed(from uint64, limit int) (list []api.FailedMessage) {
	for x := range c.Marks().Failed(from, math.MaxUint64) {
		for i := range x.Len() {
			if len(list) == limit {
				return list
			}
			list = append(list, api.FailedMessage{Seq: x.First + i, Cause: failureCauses[x.Outcome], Deliveries: uint64(x.Deliveries), Retrying: x.IsRetried})
		}
	}
	return list
}

// selectFailed returns the marks of the failed messages in some sorted ranges, within the limits of one batch. next is
// the first sequence that it has left out, or 0.
func (c *Consumer) selectFailed(ranges []api.SeqRange, maxMarks int) (marks []store.Mark, next uint64) {
	room := uint64(api.MaxBatchMessages)
	for _, r := range ranges {
		for x := range c.Marks().Failed(r[0], r[1]) {
			if len(marks) == maxMarks || room == 0 {
				return marks, x.First
			}
			if x.Len() > room {
				return append(marks, x.Within(x.First, x.First+room-1)), x.First + room
			}
			marks, room = append(marks, x), room-x.Len()
		}
	}
	return marks, 0
}

// splitStored returns the parts of x whose messages the stream has.
func (c *Consumer) splitStored(x store.Mark) (parts []store.Mark) {
	var seqs []uint64
	for seq := max(x.First, c.env.Messages.State().FirstSeq); seq <= x.Last; seq++ {
		seqs = append(seqs, seq)
	}
	for _, seq := range c.env.Messages.DropRemoved(seqs) {
		if n := len(parts); n > 0 && parts[n-1].Last+1 == seq {
			parts[n-1].Last = seq
		} else {
			parts = append(parts, x.Within(seq, seq))
		}
	}
	return parts
}

// Retry has one batch of the failed messages in some sorted ranges delivered again, or dismisses it. It reports false
// if the marks cannot be stored.
func (c *Consumer) Retry(ranges []api.SeqRange, maxRanges int, dismisses bool) (r api.RetryResult, ok bool) {
	c.storeMarks()
	if !c.HasStoredMarks() {
		return r, false
	}
	marks, next := c.selectFailed(ranges, maxRanges)
	r = api.RetryResult{Next: next, Batch: api.RetryBatch{Created: c.created, ForgottenUpTo: c.Marks().ForgottenUpTo}}
	for _, x := range marks {
		r.Batch.Ranges = append(r.Batch.Ranges, api.SeqRange{x.First, x.Last})
		if dismisses {
			r.Dismissed += x.Len()
			c.dropPendingRetries(x)
			c.setMark(store.Mark{First: x.First, Last: x.Last, Outcome: store.OutcomeDismissed})
			continue
		}
		r.NotStored += x.Len()
		for _, part := range c.splitStored(x) {
			r.Retried, r.NotStored = r.Retried+part.Len(), r.NotStored-part.Len()
			if !part.IsRetried {
				part.IsRetried = true
				c.setMark(part)
			}
		}
	}
	c.resumeRetries()
	c.stream.WakeConsumer(c)
	return r, true
}

// DismissUnlisted dismisses the failed messages that are only counted, and returns their number.
func (c *Consumer) DismissUnlisted() uint64 {
	n := c.Marks().NumForgotten
	if n > 0 {
		c.changeMarks(store.MarkChange{Kind: store.SetNumForgotten})
	}
	return n
}

// CheckRetry returns what has become of a batch of this consumer.
func (c *Consumer) CheckRetry(b *api.RetryBatch) (p api.RetryProgress) {
	m := c.Marks()
	for _, r := range b.Ranges {
		first, last := r[0], r[1]
		if m.ForgottenUpTo > b.ForgottenUpTo && first <= m.ForgottenUpTo { // that it has no mark proves nothing
			p.Failed += min(last, m.ForgottenUpTo) - first + 1
			first = m.ForgottenUpTo + 1
		}
		if first > last {
			continue
		}
		p.Acknowledged += last - first + 1
		for _, x := range slices.AppendSeq(slices.Collect(m.Failed(first, last)), m.Others(first, last)) {
			p.Acknowledged -= x.Len()
			p.NotStored += x.Len()
			for _, part := range c.splitStored(x) {
				p.NotStored -= part.Len()
				if x.IsRetried {
					p.Open += part.Len()
				} else {
					p.Failed += part.Len()
				}
			}
		}
	}
	return p
}

// isStillGivenUp reports whether nobody has done anything about a message since it has reached max_deliver.
func (c *Consumer) isStillGivenUp(seq uint64) bool {
	x := c.Marks().Find(seq)
	return x.Outcome == store.OutcomeGivenUp && !x.IsRetried
}
