package consumer

import (
	"errors"
	"math"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/store"
)

// WaitsFor returns the sequences below before that are unacknowledged or given up.
func (c *Consumer) WaitsFor(before uint64) (list []uint64) {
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

// wantsOnly reports whether filter covers all of the consumer's filters.
func (c *Consumer) wantsOnly(filter string) bool {
	return !slices.ContainsFunc(filtersOrAll(c.cfg), func(f string) bool { return !subject.IsSubset(f, filter) })
}

// NotePurge updates the consumer after a purge by filter, "" for all. left is the first remaining
// message that matches the filter, first is the stream's first. [jetstream-api.md 6.3]
func (c *Consumer) NotePurge(filter string, left, first uint64) {
	c.Recount()
	c.ForgetDeleted()
	switch {
	case filter == "" || c.wantsOnly(filter):
		c.skipRemoved(left)
	case filtersOverlap(filtersOrAll(c.cfg), filter):
		c.skipRemoved(first)
	default:
		c.skipRemoved(0)
	}
}

// filtersOverlap reports whether one of several filters may match what another does.
func filtersOverlap(filters []string, with string) bool {
	return slices.ContainsFunc(filters, func(f string) bool { return subject.Overlaps(f, with) })
}

// skipRemoved forgets pending messages that were removed, and advances the consumer to first,
// before which it has no messages. If first is 0 the position stays.
func (c *Consumer) skipRemoved(first uint64) {
	for _, seq := range c.WaitsFor(math.MaxUint64) {
		if c.isRemoved(seq) {
			c.propose(Change{Kind: Ack, Seq: seq})
		}
	}
	st := c.state.State()
	if first > c.next && st.NumPending() == 0 && st.Delivered.Stream+1 < first {
		n := st.Clone()
		n.Delivered.Stream, n.AckFloor.Stream = first-1, first-1
		n.AckFloor.Consumer = n.Delivered.Consumer
		c.propose(Change{Kind: Reset, State: &n})
		c.next = first
	}
	c.stream.Wake(c)
}

// TracksRemovals reports whether the consumer must be notified of single removals.
func (c *Consumer) TracksRemovals() bool {
	st := c.state.State()
	return st.NumPending() > 0 || len(st.Redelivered) > 0 || len(c.last.seqs) > 0
}

// NoteRemoved forgets a removed message, whether it was pending, given up or in the
// last_per_subject list.
func (c *Consumer) NoteRemoved(seq uint64) {
	if c.last.remove(seq, seq) {
		c.Recount()
	}
	st := c.state.State()
	if _, pending := st.GetPending(seq); pending {
		c.Terminate(seq, "Unacknowledged message was deleted")
	} else if _, given := st.Redelivered[seq]; given {
		c.propose(Change{Kind: Ack, Seq: seq})
	}
}

// Needs reports whether a message is undelivered, unacknowledged or given up for this consumer.
func (c *Consumer) Needs(seq uint64, subj []byte) bool { return c.Wants(subj) && c.MayNeed(seq) }

// MayNeed reports whether the consumer needs a message, provided that it wants its subject.
func (c *Consumer) MayNeed(seq uint64) bool {
	st := c.state.State()
	if seq < c.start {
		return false
	}
	if seq > st.Delivered.Stream {
		return true
	}
	if _, ok := st.GetPending(seq); ok {
		return true
	}
	_, gaveUp := st.Redelivered[seq] // such a message stays [jetstream-consumers.md 12]
	return gaveUp
}

// IsDone reports whether the consumer wanted a message and no longer needs it.
func (c *Consumer) IsDone(seq uint64, subj []byte) bool {
	return c.Wants(subj) && seq >= c.start && !c.Needs(seq, subj)
}

// isRemoved reports whether a message was removed from the stream.
func (c *Consumer) isRemoved(seq uint64) bool {
	err := c.env.Messages.Load(seq, &c.record)
	return errors.Is(err, store.ErrDeleted) || errors.Is(err, store.ErrNotFound)
}
