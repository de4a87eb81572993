package consumer

import (
	"errors"
	"math"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/store"
)

// UnackedSeqs returns, in ascending order, the sequences of the messages that are unacknowledged or have reached
// max_deliver. It returns only sequences that are lower than its argument.
func (c *Consumer) UnackedSeqs(before uint64) (list []uint64) {
	st := c.state.State()
	st.EachPending(func(w store.Pending) bool {
		if w.StreamSeq >= before {
			return false
		}
		list = append(list, w.StreamSeq)
		return true
	})
	for seq := range st.Redelivered {
		if _, pending := st.GetPending(seq); !pending && seq < before {
			list = append(list, seq)
		}
	}
	slices.Sort(list)
	return list
}

// isCoveredBy reports whether filter covers all of the consumer's filters.
func (c *Consumer) isCoveredBy(filter string) bool {
	return !slices.ContainsFunc(filtersOrAll(c.cfg), func(f string) bool { return !subject.IsSubset(f, filter) })
}

// NotePurge updates the consumer after the stream was purged. filter is the purge's subject filter, or "" if it had
// none. left is the first remaining sequence that matches the filter, and first is the stream's first sequence.
// [jetstream-api.md 6.3]
func (c *Consumer) NotePurge(filter string, left, first uint64) {
	c.InvalidatePendingCount()
	c.ForgetDeleted()
	switch {
	case filter == "" || c.isCoveredBy(filter):
		c.skipRemoved(left)
	case filtersOverlap(filtersOrAll(c.cfg), filter):
		c.skipRemoved(first)
	default:
		c.skipRemoved(0)
	}
}

// filtersOverlap reports whether any of filters can match a subject that the other filter matches too.
func filtersOverlap(filters []string, with string) bool {
	return slices.ContainsFunc(filters, func(f string) bool { return subject.Overlaps(f, with) })
}

// skipRemoved forgets the pending messages that were removed from the stream. It then advances the consumer to the
// sequence first, before which no matching message is left. If first is 0, the consumer's position does not change.
func (c *Consumer) skipRemoved(first uint64) {
	for _, seq := range c.UnackedSeqs(math.MaxUint64) {
		if c.isRemoved(seq) {
			c.propose(Change{Kind: Ack, Seq: seq})
		}
	}
	st := c.state.State()
	if first > c.nextSeq && st.NumPending() == 0 && st.Delivered.Stream+1 < first {
		n := st.Clone()
		n.Delivered.Stream, n.AckFloor.Stream = first-1, first-1
		n.AckFloor.Consumer = n.Delivered.Consumer
		c.propose(Change{Kind: Reset, State: &n})
		c.nextSeq = first
	}
	c.stream.Wake(c)
}

// TracksRemovals reports whether the consumer must be notified when an individual message is removed.
func (c *Consumer) TracksRemovals() bool {
	st := c.state.State()
	return st.NumPending() > 0 || len(st.Redelivered) > 0 || len(c.lastPerSubjectSeqs.seqs) > 0
}

// NoteRemoved updates the consumer after a message was removed from the stream. The message may have been pending,
// may have reached max_deliver, or may have been in the last_per_subject list.
func (c *Consumer) NoteRemoved(seq uint64) {
	if c.lastPerSubjectSeqs.remove(seq, seq) {
		c.InvalidatePendingCount()
	}
	st := c.state.State()
	if _, pending := st.GetPending(seq); pending {
		c.Terminate(seq, "Unacknowledged message was deleted")
	} else if _, given := st.Redelivered[seq]; given {
		c.propose(Change{Kind: Ack, Seq: seq})
	}
}

// Needs reports whether the stream must keep a message for this consumer. That is the case if the message matches the
// filters and is undelivered, is unacknowledged or has reached max_deliver.
func (c *Consumer) Needs(seq uint64, subj []byte) bool {
	return c.MatchesSubject(subj) && c.MayNeed(seq)
}

// MayNeed is like Needs, but assumes that the message's subject matches the consumer's filters.
func (c *Consumer) MayNeed(seq uint64) bool {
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

// IsDone reports whether the consumer has finished with a message: the message matches its filters and is not before
// its start, but the consumer does not need it any more.
func (c *Consumer) IsDone(seq uint64, subj []byte) bool {
	return c.MatchesSubject(subj) && seq >= c.startSeq && !c.Needs(seq, subj)
}

// isRemoved reports whether a message was removed from the stream.
func (c *Consumer) isRemoved(seq uint64) bool {
	err := c.env.Messages.Load(seq, &c.record)
	return errors.Is(err, store.ErrDeleted) || errors.Is(err, store.ErrNotFound)
}
