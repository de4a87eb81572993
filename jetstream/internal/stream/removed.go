package stream

import (
	"errors"
	"math"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// A message may be removed before a consumer has delivered it, or while the consumer waits for its acknowledgement. The
// consumer must be notified, or the message would keep counting in num_pending or against max_ack_pending. [J-42]
//
// The store adds each removal to remover.list. Code that changes the store must call notifyRemoved before a consumer
// counts its messages again, or the consumer would subtract the removals from a count that lacks them already.

// notifyRemoved tells the consumers about the messages that the store has removed since the last call. It also records
// them in the removalHistory, and counts those as dropped that a consumer has lost.
func (rm *remover) notifyRemoved() { rm.notifyRemovedAfter(0) }

// notifyRemovedAfter is notifyRemoved after an append of numAppended messages.
func (rm *remover) notifyRemovedAfter(numAppended int) {
	s := rm.stream
	// An append visits the consumers of each new message anyway. If it removes about as many, it must not allocate.
	mayGroup := rm.list.Len() > 2*numAppended
	var losses lossBatch
	bulk := rm.bulk[:0] // see removed_bulk.go
	for i := range rm.list.Len() {
		m := rm.list.At(i)
		rm.unhandled.reset()
		if s.hasManyConsumers() && subject.ValidLiteral(m.Subject) {
			// A lookup alone may take time for each matching consumer, so the rest of the list follows the first costly
			// message.
			if len(bulk) > 0 || !rm.notifyMatchingConsumers(&m, mayGroup) {
				bulk = append(slices.Grow(bulk, rm.list.Len()-i), m)
				continue
			}
		} else {
			for _, c := range s.consumers {
				rm.notifyConsumer(c, &m)
			}
		}
		rm.recordRemoval(m.Cause, store.SeqSpan{First: m.Seq, Last: m.Seq}, &rm.unhandled)
		rm.countIfLost(&losses, &m)
		rm.noteUnread(m.Cause)
	}
	rm.notifyRemovedInBulk(bulk, &losses)
	rm.bulk = bulk
	if spans := rm.list.Spans(); len(spans) > 0 {
		rm.recordRemovedSpans(spans, &losses)
	}
	rm.flushLosses(&losses)
	if lastSeq, purged := rm.list.Unlisted(); lastSeq > 0 {
		firstSeq := s.Messages.State().FirstSeq
		for _, c := range s.consumers {
			c.UpdateAfterUnlistedRemovals(firstSeq, lastSeq, purged)
		}
	}
	rm.list.Clear()
}

// recordRemoval remembers a removal, and reports it for the followed messages among seqs.
func (rm *remover) recordRemoval(cause store.RemovalCause, seqs store.SeqSpan, unhandled *unhandledSet) {
	if cause == store.CauseAck { // an acknowledgement takes removeUnneededMessage, so a consumer may have left the message
		unhandled = &unhandledSet{entries: unhandled.entries, hash: unhandled.hash, isIncomplete: true}
	}
	rm.history.add(cause, seqs, rm.stream.clock.Now(), rm.requester, unhandled)
	rm.stream.followed.reportRemovals(cause, seqs)
}

// notifyConsumer passes a removal to c, and adds c to rm.unhandled if it had yet to handle the message.
func (rm *remover) notifyConsumer(c *consumer.Consumer, r *store.RemovedMessage) {
	if state := c.UpdateAfterRemoval(r.Removal); state != "" {
		rm.unhandled.add(c.Name(), state, store.SeqRange{Last: math.MaxUint64})
		rm.recordLoss(c, r.Cause, r.Seq, 1, state)
	}
}

// recordLoss tells c, for its notes, that n messages up to lastSeq, which it had yet to handle, were removed. [I-15]
func (rm *remover) recordLoss(c *consumer.Consumer, cause store.RemovalCause, lastSeq, n uint64, state api.UnhandledState) {
	if cause == store.CauseUnknown || cause == store.CauseAck || cause == store.CauseFired || n == 0 {
		return
	}
	isCertain := state != api.UnhandledIfMatching && lastSeq > rm.losses.undoneUpTo // a failed commit may have brought back a counted one
	if !isCertain {
		c.RecordLoss(apiRemovalCauses[cause], false, lastSeq, 0, n)
	} else {
		c.RecordLoss(apiRemovalCauses[cause], state == api.UnhandledUnacknowledged, lastSeq, n, 0)
	}
	isReplaced := cause == store.CauseMaxMsgsPerSubject
	if state != api.UnhandledUnacknowledged && cause.IsLimit() && !isReplaced && c.NeedsEachMessage() {
		rm.unread.add(c, n, isCertain)
	}
}

// countWithin returns how many sequences of a span are within bounds, and the last of them.
func countWithin(span *store.SeqSpan, bounds store.SeqRange) (lastSeq, n uint64) {
	first, last := max(span.First, bounds.First), min(span.Last, bounds.Last)
	if first <= last && last-first >= 64 { // only shorter spans have holes
		return last, last - first + 1
	}
	for seq := first; seq <= last; seq++ {
		if span.Contains(seq) {
			lastSeq, n = seq, n+1
		}
	}
	return lastSeq, n
}

// recordRemovedSpans records the removals that the store has not listed one by one. Call it before the consumers learn
// of them.
func (rm *remover) recordRemovedSpans(spans []store.RemovedSpan, losses *lossBatch) {
	s := rm.stream
	bounds := store.SeqRange{First: math.MaxUint64}
	for i := range spans {
		bounds = store.SeqRange{First: min(bounds.First, spans[i].First), Last: max(bounds.Last, spans[i].Last)}
	}
	rm.unhandled.reset()
	var omitted []*consumer.Consumer
	for _, c := range s.consumers {
		rm.unhandled.addPosition(c, bounds)
		if rm.unhandled.isIncomplete {
			omitted = append(omitted, c)
		}
	}
	rm.recordPossibleLosses(omitted, spans)
	for i := range spans {
		span := &spans[i]
		rm.recordRemoval(span.Cause, span.SeqSpan, &rm.unhandled)
		for _, e := range rm.unhandled.entries {
			lastSeq, n := countWithin(&span.SeqSpan, e.SeqRange)
			rm.recordLoss(s.consumers[e.Name], span.Cause, lastSeq, n, e.State)
		}
		rm.noteUnread(span.Cause)
		mayMatch := func(e unhandledEntry) bool { return e.State == api.UnhandledIfMatching && e.First <= span.Last }
		if rm.recordsLosses(span.Cause) && (rm.unhandled.isIncomplete || slices.ContainsFunc(rm.unhandled.entries, mayMatch)) {
			rm.recordUnlistedLoss(span.Cause) // countIfLost takes only what is certain
		}
		if !rm.recordsLosses(span.Cause) || (len(rm.unhandled.entries) == 0 && !s.isJobQueue()) {
			continue
		}
		for seq := span.First; seq <= span.Last; seq++ {
			if span.Contains(seq) {
				rm.countIfLost(losses, &store.RemovedMessage{Removal: store.Removal{Seq: seq}, Cause: span.Cause})
			}
		}
	}
}

// recordPossibleLosses gives the consumers that rm.unhandled has no room for an upper bound of what they have lost in
// the spans.
func (rm *remover) recordPossibleLosses(consumers []*consumer.Consumer, spans []store.RemovedSpan) {
	if len(consumers) == 0 {
		return
	}
	var byCause [store.NumRemovalCauses]struct{ lastSeq, n uint64 }
	for i := range spans {
		total := &byCause[spans[i].Cause]
		total.lastSeq, total.n = max(total.lastSeq, spans[i].Last), total.n+spans[i].Last-spans[i].First+1
	}
	for _, c := range consumers {
		first, state := c.FirstWaitingSeq()
		if c.State().NumPending() > 0 {
			first = c.State().AckFloor.Stream + 1
		} else if state == "" {
			continue
		}
		for cause, total := range byCause {
			if first <= total.lastSeq {
				rm.recordLoss(c, store.RemovalCause(cause), total.lastSeq, min(total.n, total.lastSeq-first+1), api.UnhandledIfMatching)
			}
		}
	}
}

// AttributeRemovals calls remove, and records requester, which may be nil, for the purges and deletes that it starts.
// Call it on the stream's goroutine. [I-22]
func (s *Stream) AttributeRemovals(requester *api.RemovalRequester, remove func()) {
	previous := s.remover.requester
	s.remover.requester = requester
	remove()
	s.remover.requester = previous
}

// notifyMatchingConsumers passes a removal to the consumers that it may concern. It does nothing and returns false if
// the removal is left to notifyRemovedInBulk.
func (rm *remover) notifyMatchingConsumers(r *store.RemovedMessage, mayGroup bool) (ok bool) {
	matching := rm.stream.consumersByFilter.Match(r.Subject).Plain
	if mayGroup && rm.isTooCostlyOneByOne(len(matching)) {
		return false
	}
	for _, c := range matching {
		rm.notifyConsumer(c, r)
	}
	if r.Seq > rm.inherited.lastSeq {
		return true
	}
	for c, lastSeq := range rm.inherited.lastSeqs {
		if !c.HasUnackedUpTo(lastSeq) {
			delete(rm.inherited.lastSeqs, c)
		} else if r.Seq <= lastSeq {
			rm.notifyConsumer(c, r)
		}
	}
	return true
}

// inheritedDeliveries tracks the consumers that may wait for messages which their filters do not match, because they
// had other filters when they delivered them. After a restart, that may be true of any unacknowledged delivery.
type inheritedDeliveries struct {
	lastSeqs map[*consumer.Consumer]uint64 // the last such message of each consumer
	lastSeq  uint64                        // the maximum of lastSeqs
}

// add records the deliveries that c has made so far.
func (d *inheritedDeliveries) add(c *consumer.Consumer) {
	lastSeq := c.State().Delivered.Stream
	if !c.HasUnackedUpTo(lastSeq) || len(c.Config().Filters()) == 0 {
		return
	}
	if d.lastSeqs == nil {
		d.lastSeqs = make(map[*consumer.Consumer]uint64)
	}
	d.lastSeqs[c], d.lastSeq = lastSeq, max(d.lastSeq, lastSeq)
}

// forgetRemovedDeliveries stops a recovered consumer from waiting for messages that were removed before it was opened.
func (rm *remover) forgetRemovedDeliveries(c *consumer.Consumer) {
	st := rm.stream.Messages.State()
	lastSeq := max(st.FirstSeq, 1) - 1
	f := rm.stream.FileStore()
	isTrimmed := f != nil && f.Recovery().Trimmed
	if isTrimmed { // checking later messages reads each of them
		lastSeq = st.LastSeq
	}
	if isTrimmed || c.HasUnackedUpTo(lastSeq) {
		c.UpdateAfterUnlistedRemovals(st.FirstSeq, lastSeq, true)
	}
	hasGaps := st.FirstSeq+st.Messages <= st.LastSeq
	if hasGaps && c.HasUnackedUpTo(st.LastSeq) {
		c.ForgetRemovedDeliveries()
	}
}

// removeUnneededMessage removes a message that no consumer needs, so that none has to be notified. The cause is
// store.CauseUnknown if no consumer ever needed it, as for a message that is not stored for lack of interest.
func (rm *remover) removeUnneededMessage(seq uint64, cause store.RemovalCause) {
	l := &rm.list
	enabled, keepsDetails := l.Enabled, l.KeepsDetails
	l.Enabled, l.KeepsDetails = false, false
	if rm.removeMessage(seq, cause) {
		rm.history.add(cause, store.SeqSpan{First: seq, Last: seq}, rm.stream.clock.Now(), nil, nil)
	}
	l.Enabled, l.KeepsDetails = enabled, keepsDetails
}

// notifyRemovedByAppend tells the consumers which messages were removed when recs were appended. An append removes
// messages through the stream's limits or through a rollup. A rollup is reported as a purge.
func (rm *remover) notifyRemovedByAppend(recs []store.Record) {
	s := rm.stream
	if s.Config().AllowRollup && !rm.isRollingUp() { // the append may also have finished an earlier rollup
		rm.history.rollupSeq = findSoleRollup(recs)
	}
	rm.notifyRemovedAfter(len(recs))
	rm.history.rollupSeq = 0
	rm.startNewRollups()
	if len(s.consumers) == 0 {
		return
	}
	firstSeq := uint64(0)
	for i := range recs {
		r := &recs[i]
		if r.Err != nil || r.Rollup == store.RollupNone {
			continue
		}
		if firstSeq == 0 {
			firstSeq = s.Messages.State().FirstSeq
		}
		if r.Rollup == store.RollupAll {
			rm.advanceConsumers("", firstSeq)
		} else {
			rm.advanceConsumers(string(r.Subject), firstSeq)
		}
	}
}

// findSoleRollup returns the sequence of the rollup among the appended recs, or 0 unless there is exactly one.
func findSoleRollup(recs []store.Record) (seq uint64) {
	for i := range recs {
		if r := &recs[i]; r.Err == nil && r.Rollup != store.RollupNone {
			if seq != 0 {
				return 0
			}
			seq = r.Seq
		}
	}
	return seq
}

// notifyPurged tells the consumers about a purge. They advance to the first remaining message, even if the purge
// removed nothing. [jetstream-api.md 6.3]
func (rm *remover) notifyPurged(filter string) {
	rm.notifyRemoved()
	rm.advanceConsumers(filter, rm.stream.Messages.State().FirstSeq)
}

// advanceConsumers moves the consumers past the messages of a purge with the given filter. firstSeq is the stream's
// first sequence.
func (rm *remover) advanceConsumers(filter string, firstSeq uint64) {
	s := rm.stream
	firstMatch := uint64(0)
	findFirstMatch := func() uint64 {
		if firstMatch == 0 {
			firstMatch = rm.findFirstMatch(filter, firstSeq)
		}
		return firstMatch
	}
	if s.hasManyConsumers() && subject.ValidLiteral(filter) {
		for _, c := range s.consumersByFilter.Match([]byte(filter)).Plain {
			c.AdvanceAfterPurge(filter, firstSeq, findFirstMatch)
		}
		return
	}
	if s.hasManyConsumers() && filter != ">" && subject.Valid(filter) {
		for name := range s.overlapIndex().Overlapping(filter) {
			s.consumers[name].AdvanceAfterPurge(filter, firstSeq, findFirstMatch)
		}
		return
	}
	for _, c := range s.consumers {
		c.AdvanceAfterPurge(filter, firstSeq, findFirstMatch)
	}
}

// findFirstMatch returns the sequence of the first message that matches filter, or the stream's next sequence if there
// is none. If it cannot tell, it returns firstSeq, the stream's first sequence.
func (rm *remover) findFirstMatch(filter string, firstSeq uint64) uint64 {
	s := rm.stream
	if !subject.HasWildcard(filter) {
		if sub := s.Messages.SubjectState(filter); sub.Messages > 0 {
			return sub.First
		}
	}
	switch seq, err := s.Messages.Next(store.NewFilter(filter), firstSeq, &s.scratch); {
	case err == nil:
		return seq
	case errors.Is(err, store.ErrNotFound):
		return s.Messages.State().LastSeq + 1
	}
	return firstSeq
}
