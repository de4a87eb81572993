package consumer

import (
	"errors"
	"math"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/store"
)

// UnackedSeqs returns, in ascending order, the sequences of the messages that are unacknowledged or have reached
// max_deliver. It returns only sequences that are lower than limit.
func (c *Consumer) UnackedSeqs(limit uint64) (list []uint64) {
	st := c.state.State()
	st.EachPending(func(w store.Pending) bool {
		if w.StreamSeq >= limit {
			return false
		}
		list = append(list, w.StreamSeq)
		return true
	})
	for seq := range st.Redelivered {
		if _, pending := st.GetPending(seq); !pending && seq < limit {
			list = append(list, seq)
		}
	}
	slices.Sort(list)
	return list
}

// filtersAreSubsetOf reports whether the given filter matches every subject that the consumer's own filters match.
func (c *Consumer) filtersAreSubsetOf(filter string) bool {
	return !slices.ContainsFunc(filtersOrAll(c.cfg), func(f string) bool { return !subject.IsSubset(f, filter) })
}

// UpdateAfterPurge updates the consumer after the stream was purged. filter is the purge's subject filter, or "" if it had
// none. firstMatchSeq is the first remaining sequence that matches the filter, and firstSeq is the stream's new first
// sequence. [jetstream-api.md 6.3]
func (c *Consumer) UpdateAfterPurge(filter string, firstMatchSeq, firstSeq uint64) {
	c.InvalidatePendingCount()
	c.SkipDeletedMessages()
	switch {
	case filter == "" || c.filtersAreSubsetOf(filter):
		c.dropRemovedFromPending(firstMatchSeq)
	case filtersOverlap(filtersOrAll(c.cfg), filter):
		c.dropRemovedFromPending(firstSeq)
	default:
		c.dropRemovedFromPending(0)
	}
}

// filtersOverlap reports whether any element of filters matches a subject that otherFilter also matches.
func filtersOverlap(filters []string, otherFilter string) bool {
	return slices.ContainsFunc(filters, func(f string) bool { return subject.Overlaps(f, otherFilter) })
}

// dropRemovedFromPending stops waiting for acknowledgements of messages that were removed from the stream. If no
// message remains pending, it also advances the consumer to firstSeq. The caller must ensure that the stream has no
// message for this consumer before firstSeq. A firstSeq of 0 leaves the consumer's position unchanged.
func (c *Consumer) dropRemovedFromPending(firstSeq uint64) {
	for _, seq := range c.UnackedSeqs(math.MaxUint64) {
		if c.isRemoved(seq) {
			c.propose(StateChange{Kind: Ack, Seq: seq})
		}
	}
	st := c.state.State()
	if firstSeq > c.nextSeq && st.NumPending() == 0 && st.Delivered.Stream+1 < firstSeq {
		n := st.Clone()
		n.Delivered.Stream, n.AckFloor.Stream = firstSeq-1, firstSeq-1
		n.AckFloor.Consumer = n.Delivered.Consumer
		c.propose(StateChange{Kind: Reset, State: &n})
		c.nextSeq = firstSeq
	}
	c.stream.WakeConsumer(c)
}

// NeedsRemovalNotifications reports whether the consumer must be notified when an individual message is removed.
func (c *Consumer) NeedsRemovalNotifications() bool {
	st := c.state.State()
	return st.NumPending() > 0 || len(st.Redelivered) > 0 || len(c.lastPerSubjectSeqs.seqs) > 0
}

// UpdateAfterRemoval updates the consumer after a message was removed from the stream. The message may have been pending,
// may have reached max_deliver, or may have been in the last_per_subject list.
func (c *Consumer) UpdateAfterRemoval(seq uint64) {
	if c.lastPerSubjectSeqs.remove(seq, seq) {
		c.InvalidatePendingCount()
	}
	st := c.state.State()
	if _, pending := st.GetPending(seq); pending {
		c.Terminate(seq, "Unacknowledged message was deleted")
	} else if _, given := st.Redelivered[seq]; given {
		c.propose(StateChange{Kind: Ack, Seq: seq})
	}
}

// NeedsMessage reports whether the stream must keep a message for this consumer. A message that matches the filters is
// needed in three cases: it is undelivered, it is unacknowledged, or it has reached max_deliver.
func (c *Consumer) NeedsMessage(seq uint64, subj []byte) bool {
	return c.MatchesSubject(subj) && c.MayNeedMessage(seq)
}

// MayNeedMessage reports whether the stream must keep the message at seq for this consumer, assuming that the message
// matches the consumer's filters.
func (c *Consumer) MayNeedMessage(seq uint64) bool {
	st := c.state.State()
	if seq < c.startSeq {
		return false
	}
	if seq > st.Delivered.Stream {
		return true
	}
	if _, ok := st.GetPending(seq); ok {
		return true
	}
	// A message that has reached max_deliver stays in the stream. [jetstream-consumers.md 12]
	_, gaveUp := st.Redelivered[seq]
	return gaveUp
}

// IsDoneWithMessage reports whether the consumer was responsible for a message and no longer needs it. A consumer is
// responsible for the messages that match its filters, from its start sequence onwards.
func (c *Consumer) IsDoneWithMessage(seq uint64, subj []byte) bool {
	return c.MatchesSubject(subj) && seq >= c.startSeq && !c.NeedsMessage(seq, subj)
}

// isRemoved reports whether a message was removed from the stream.
func (c *Consumer) isRemoved(seq uint64) bool {
	err := c.env.Messages.Load(seq, &c.record)
	return errors.Is(err, store.ErrDeleted) || errors.Is(err, store.ErrNotFound)
}
