package consumer

import (
	"errors"
	"math"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// unackedSeqs returns, in ascending order, the sequences of the messages that are unacknowledged or have reached
// max_deliver. It returns only sequences that are lower than limit.
func (c *Consumer) unackedSeqs(limit uint64) []uint64 {
	st, list := c.state.State(), c.pendingSeqs(limit)
	for seq := range st.Redelivered {
		if _, pending := st.GetPending(seq); !pending && seq < limit {
			list = append(list, seq)
		}
	}
	slices.Sort(list)
	return list
}

// pendingSeqs is like unackedSeqs, without the messages that have reached max_deliver.
func (c *Consumer) pendingSeqs(limit uint64) (list []uint64) {
	for p := range c.state.State().EachPending {
		if p.StreamSeq >= limit {
			break
		}
		list = append(list, p.StreamSeq)
	}
	return list
}

// filtersAreSubsetOf reports whether the given filter matches every subject that the consumer's own filters match.
func (c *Consumer) filtersAreSubsetOf(filter string) bool {
	return !slices.ContainsFunc(filtersOrAll(c.cfg), func(f string) bool { return !subject.IsSubset(f, filter) })
}

// AdvanceAfterPurge moves a consumer without pending messages past the messages that a purge or a rollup has removed.
// filter is the purge's subject filter, or "" if it had none. firstSeq is the stream's new first sequence.
// findFirstMatch returns the first remaining sequence that matches the filter, and is called only if that matters.
// [jetstream-api.md 6.3]
func (c *Consumer) AdvanceAfterPurge(filter string, firstSeq uint64, findFirstMatch func() uint64) {
	st := c.state.State()
	if st.NumPending() > 0 {
		return
	}
	if filter != "" {
		if c.filtersAreSubsetOf(filter) {
			firstSeq = findFirstMatch()
		} else if !c.FiltersOverlap(filter) {
			return
		}
	}
	if firstSeq <= c.nextSeq || firstSeq <= st.Delivered.Stream+1 {
		return
	}
	c.markPassed(firstSeq)
	// A delivery that needs no acknowledgement moves the ack floor too. A new state would list all that has reached
	// max_deliver.
	c.propose(StateChange{Kind: Deliver, Flag: true, Delivery: store.Delivery{ConsumerSeq: st.Delivered.Consumer, StreamSeq: firstSeq - 1}})
	c.nextSeq = firstSeq
	c.stream.WakeConsumer(c)
}

// FiltersOverlap reports whether one of the consumer's filters matches a subject that otherFilter also matches.
func (c *Consumer) FiltersOverlap(otherFilter string) bool {
	return slices.ContainsFunc(filtersOrAll(c.cfg), func(f string) bool { return subject.Overlaps(f, otherFilter) })
}

// HasUnackedUpTo reports whether a message up to lastSeq may be unacknowledged or may have reached max_deliver.
func (c *Consumer) HasUnackedUpTo(lastSeq uint64) bool {
	st := c.state.State()
	return st.HasPendingBetween(0, lastSeq) || len(st.Redelivered) > 0
}

// UpdateAfterRemoval updates the consumer after a message was removed from the stream. The message may have been
// undelivered, may have been pending, or may have reached max_deliver. Repeating the previous call has no effect. The
// result is empty unless the consumer had yet to handle the message. [I-33]
func (c *Consumer) UpdateAfterRemoval(r store.Removal) api.UnhandledState {
	if r.Seq == c.lastRemovedSeq {
		return ""
	}
	c.lastRemovedSeq = r.Seq
	state := c.applyRemoval(r)
	if state != "" && r.Seq >= c.nextSeq {
		c.noteMissed(r.Seq, r.Seq)
	}
	return state
}

func (c *Consumer) applyRemoval(r store.Removal) api.UnhandledState {
	switch {
	case r.Seq < c.nextSeq:
		if c.forgetDelivery(r.Seq, r.Purged) {
			return api.UnhandledUnacknowledged
		}
	case r.Seq <= c.lastPerSubjectEnd:
		if c.lastPerSubjectSeqs.remove(r.Seq, r.Seq) {
			c.decrementPendingCount()
			return api.UnhandledWaiting
		}
	case len(r.Subject) == 0:
		_, state := c.FirstWaitingSeq()
		c.pending.known = false
		return state
	case c.MatchesSubject(r.Subject):
		c.decrementPendingCount()
		return api.UnhandledWaiting
	}
	return ""
}

// FirstWaitingSeq returns the sequence from which messages may wait for their first delivery, and the state of such a
// message whose subject is unknown. The state is empty if no message waits.
func (c *Consumer) FirstWaitingSeq() (uint64, api.UnhandledState) {
	switch {
	case c.pending.known && c.pending.n == 0:
		return 0, ""
	case c.nextSeq <= c.lastPerSubjectEnd:
		return c.nextSeq, api.UnhandledIfMatching
	case c.MatchesAllSubjects(), c.pending.known && c.nextSeq+c.pending.n == c.env.Messages.State().LastSeq+1: // each sequence waits
		return c.nextSeq, api.UnhandledWaiting
	}
	return c.nextSeq, api.UnhandledIfMatching
}

// FirstUnhandledSeq returns a sequence below which HasYetToHandle is false.
func (c *Consumer) FirstUnhandledSeq() uint64 {
	for p := range c.State().EachPending { // the lowest sequence comes first
		return p.StreamSeq
	}
	if first, state := c.FirstWaitingSeq(); state != "" {
		return first
	}
	return math.MaxUint64
}

// HasYetToHandle reports whether a stored message waits for its delivery or its acknowledgement.
func (c *Consumer) HasYetToHandle(seq uint64, subj []byte) bool {
	switch {
	case seq < c.nextSeq:
		_, isPending := c.State().GetPending(seq)
		return isPending
	case seq <= c.lastPerSubjectEnd:
		return c.lastPerSubjectSeqs.has(seq)
	}
	return c.MatchesSubject(subj)
}

// StoreFilter returns the filter with which the consumer reads the store.
func (c *Consumer) StoreFilter() *store.Filter { return c.filter }

// UpdateAfterUnlistedRemovals is like UpdateAfterRemoval, but any message up to lastSeq may have been removed. firstSeq
// is the stream's first sequence.
func (c *Consumer) UpdateAfterUnlistedRemovals(firstSeq, lastSeq uint64, purged bool) {
	// The count of a consumer that is past the removals still holds. Counting from the middle of a stream may read all
	// later indexes. [I-11]
	if lastSeq >= c.nextSeq {
		if _, state := c.FirstWaitingSeq(); state != "" {
			c.noteMissed(c.nextSeq, lastSeq)
		}
		c.pending.known, c.pending.wasOutdated = false, true
	}
	if lastSeq < firstSeq {
		c.forgetDeliveriesBefore(lastSeq+1, purged)
		return
	}
	c.skipDeletedMessages()
	for _, seq := range c.unackedSeqs(lastSeq + 1) {
		if !c.isRemovalDeferred(seq) && (seq < firstSeq || c.IsRemoved(seq)) {
			c.forgetDelivery(seq, purged)
		}
	}
}

// forgetDeliveriesBefore is like forgetDelivery for each message before endSeq. Once the commit is full, its time does
// not depend on how many have reached max_deliver.
func (c *Consumer) forgetDeliveriesBefore(endSeq uint64, purged bool) {
	for _, seq := range c.pendingSeqs(endSeq) {
		c.forgetDelivery(seq, purged)
	}
	if len(c.state.State().Redelivered) == 0 {
		return
	}
	c.deferred.removedBefore = max(c.deferred.removedBefore, endSeq)
	if !c.proposeDeferredRemovals() {
		c.setDeferralTimer()
	}
}

// ForgetRemovedDeliveries stops waiting for the removed messages whose changes the previous leader had deferred. It
// reads no message that still exists.
func (c *Consumer) ForgetRemovedDeliveries() {
	unacked := c.unackedSeqs(math.MaxUint64)
	stored := c.env.Messages.DropRemoved(slices.Clone(unacked))
	for _, seq := range unacked {
		if len(stored) > 0 && stored[0] == seq {
			stored = stored[1:]
		} else if c.IsRemoved(seq) { // and not damaged
			c.forgetDelivery(seq, true)
		}
	}
}

// forgetDelivery stops waiting for the acknowledgement of a removed message. It publishes an advisory unless the
// message was purged, and reports whether the message was pending.
func (c *Consumer) forgetDelivery(seq uint64, purged bool) bool {
	if c.isRemovalDeferred(seq) {
		return false
	}
	st := c.state.State()
	_, pending := st.GetPending(seq)
	_, gaveUp := st.Redelivered[seq]
	if !pending && !gaveUp {
		return false
	}
	// The store logs those that are dropped in order as one, so these need no room.
	isOldest := pending && !st.HasPendingBetween(0, seq-1)
	if isOldest || c.stream.HasRoomForChanges() {
		c.dropDelivery(seq, purged)
	} else {
		c.deferRemoval(seq, purged, pending)
	}
	return pending
}

// dropDelivery takes a removed message out of the state.
func (c *Consumer) dropDelivery(seq uint64, purged bool) {
	_, pending := c.state.State().GetPending(seq)
	if pending && !purged {
		c.observe(event.Event{Kind: event.Removed, Seq: seq, Time: c.env.Clock.Now()})
		c.terminate(seq, "Unacknowledged message was deleted", store.OutcomeRemovedPending)
		return
	}
	if pending {
		c.dropRemoved(seq)
	} else {
		c.propose(StateChange{Kind: Ack, Seq: seq})
	}
	c.stream.WakeConsumer(c)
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
	return gaveUp || c.Marks().Find(seq).IsRetried
}

// IsDoneWithMessage reports whether the consumer of a work queue is known to have finished a message. Being behind its
// position proves that only for the messages that it cannot have skipped. [J-27]
func (c *Consumer) IsDoneWithMessage(seq uint64, subj []byte) bool {
	return c.MatchesSubject(subj) && seq >= c.startSeq && seq > c.strandedUpTo && !c.MayNeedMessage(seq)
}

// markStranded notes that a work queue may have unfinished messages up to seq that the consumer will not deliver. The
// caller saves the metadata.
func (c *Consumer) markStranded(seq uint64) {
	if c.stream.Config().Retention == api.WorkQueueRetention {
		c.strandedUpTo = max(c.strandedUpTo, min(seq, c.stream.LastSeq()))
	}
}

// IsRemoved reports whether a message was removed from the stream.
func (c *Consumer) IsRemoved(seq uint64) bool {
	var m store.Record // c.record may hold the message that is being delivered
	defer m.Release()
	err := c.env.Messages.Load(seq, &m)
	return errors.Is(err, store.ErrDeleted) || errors.Is(err, store.ErrNotFound)
}
