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
// The store adds each removal to leaderState.removals. Code that changes the store must call notifyRemoved before a consumer
// counts its messages again, or the consumer would subtract the removals from a count that lacks them already.

// notifyRemoved tells the consumers about the messages that the store has removed since the last call. It also records them in
// the removalHistory, and counts those as dropped that a consumer has lost.
func (s *Stream) notifyRemoved() { s.notifyRemovedAfter(0) }

// notifyRemovedAfter is notifyRemoved after an append of numAppended messages.
func (s *Stream) notifyRemovedAfter(numAppended int) {
	// An append visits the consumers of each new message anyway. If it removes about as many, it must not allocate.
	mayGroup := s.removals.Len() > 2*numAppended
	var losses lossBatch
	bulk := s.bulkRemovals[:0] // see removed_bulk.go
	for i := range s.removals.Len() {
		m := s.removals.At(i)
		s.unhandled.reset()
		if s.hasManyConsumers() && subject.ValidLiteral(m.Subject) {
			// A lookup alone may take time for each matching consumer, so the rest of the list follows the first costly message.
			if len(bulk) > 0 || !s.notifyMatchingConsumers(&m, mayGroup) {
				bulk = append(slices.Grow(bulk, s.removals.Len()-i), m)
				continue
			}
		} else {
			for _, c := range s.consumers {
				s.notifyConsumer(c, &m)
			}
		}
		s.removalHistory.add(m.Cause, store.SeqSpan{First: m.Seq, Last: m.Seq}, s.clock.Now(), s.removalRequester, &s.unhandled)
		s.countIfLost(&losses, &m)
	}
	s.notifyRemovedInBulk(bulk, &losses)
	s.bulkRemovals = bulk
	if spans := s.removals.Spans(); len(spans) > 0 {
		s.recordRemovedSpans(spans, &losses)
	}
	s.flushLosses(&losses)
	if lastSeq, purged := s.removals.Unlisted(); lastSeq > 0 {
		firstSeq := s.Messages.State().FirstSeq
		for _, c := range s.consumers {
			c.UpdateAfterUnlistedRemovals(firstSeq, lastSeq, purged)
		}
	}
	s.removals.Clear()
}

// notifyConsumer passes a removal to c, and adds c to s.unhandled if it had yet to handle the message.
func (s *Stream) notifyConsumer(c *consumer.Consumer, r *store.RemovedMessage) {
	if state := c.UpdateAfterRemoval(r.Removal); state != "" {
		s.unhandled.add(c.Name(), state, store.SeqRange{Last: math.MaxUint64})
		s.recordLoss(c, r.Cause, r.Seq, 1, state)
	}
}

// recordLoss tells c, for its notes, that n messages up to lastSeq, which it had yet to handle, were removed. [I-15]
func (s *Stream) recordLoss(c *consumer.Consumer, cause store.RemovalCause, lastSeq, n uint64, state api.UnhandledState) {
	switch {
	case cause == store.CauseUnknown, cause == store.CauseAck, n == 0:
	case state == api.UnhandledIfMatching, lastSeq <= s.losses.undoneUpTo: // a failed commit may have brought back a counted one
		c.RecordLoss(apiRemovalCauses[cause], false, lastSeq, 0, n)
	default:
		c.RecordLoss(apiRemovalCauses[cause], state == api.UnhandledUnacknowledged, lastSeq, n, 0)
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

// recordRemovedSpans records the removals that the store has not listed one by one. Call it before the consumers learn of them.
func (s *Stream) recordRemovedSpans(spans []store.RemovedSpan, losses *lossBatch) {
	bounds := store.SeqRange{First: math.MaxUint64}
	for i := range spans {
		bounds = store.SeqRange{First: min(bounds.First, spans[i].First), Last: max(bounds.Last, spans[i].Last)}
	}
	s.unhandled.reset()
	var omitted []*consumer.Consumer
	for _, c := range s.consumers {
		if s.unhandled.addPosition(c, bounds); s.unhandled.isIncomplete {
			omitted = append(omitted, c)
		}
	}
	s.recordPossibleLosses(omitted, spans)
	for i := range spans {
		span := &spans[i]
		s.removalHistory.add(span.Cause, span.SeqSpan, s.clock.Now(), s.removalRequester, &s.unhandled)
		for _, e := range s.unhandled.entries {
			lastSeq, n := countWithin(&span.SeqSpan, e.SeqRange)
			s.recordLoss(s.consumers[e.Name], span.Cause, lastSeq, n, e.State)
		}
		if !span.Cause.IsLimit() || len(s.unhandled.entries) == 0 {
			continue
		}
		for seq := span.First; seq <= span.Last; seq++ {
			if span.Contains(seq) {
				s.countIfLost(losses, &store.RemovedMessage{Removal: store.Removal{Seq: seq}, Cause: span.Cause})
			}
		}
	}
}

// recordPossibleLosses gives the consumers that s.unhandled has no room for an upper bound of what they have lost in the spans.
func (s *Stream) recordPossibleLosses(consumers []*consumer.Consumer, spans []store.RemovedSpan) {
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
				s.recordLoss(c, store.RemovalCause(cause), total.lastSeq, min(total.n, total.lastSeq-first+1), api.UnhandledIfMatching)
			}
		}
	}
}

// AttributeRemovals calls remove, and records requester, which may be nil, for the purges and deletes that it starts. Call it on the
// stream's goroutine. [I-22]
func (s *Stream) AttributeRemovals(requester *api.RemovalRequester, remove func()) {
	previous := s.removalRequester
	s.removalRequester = requester
	remove()
	s.removalRequester = previous
}

// notifyMatchingConsumers passes a removal to the consumers that it may concern. It does nothing and returns false if the
// removal is left to notifyRemovedInBulk.
func (s *Stream) notifyMatchingConsumers(r *store.RemovedMessage, mayGroup bool) (ok bool) {
	matching := s.consumersByFilter.Match(r.Subject).Plain
	if mayGroup && s.isTooCostlyOneByOne(len(matching)) {
		return false
	}
	for _, c := range matching {
		s.notifyConsumer(c, r)
	}
	if r.Seq > s.inherited.lastSeq {
		return true
	}
	for c, lastSeq := range s.inherited.lastSeqs {
		if !c.HasUnackedUpTo(lastSeq) {
			delete(s.inherited.lastSeqs, c)
		} else if r.Seq <= lastSeq {
			s.notifyConsumer(c, r)
		}
	}
	return true
}

// inheritedDeliveries tracks the consumers that may wait for messages which their filters do not match, because they had
// other filters when they delivered them. After a restart, that may be true of any unacknowledged delivery.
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
func (s *Stream) forgetRemovedDeliveries(c *consumer.Consumer) {
	st := s.Messages.State()
	lastSeq := max(st.FirstSeq, 1) - 1
	if f := s.FileStore(); f != nil && f.Recovery().Trimmed { // checking later messages reads each of them
		lastSeq = st.LastSeq
	}
	if c.HasUnackedUpTo(lastSeq) {
		c.UpdateAfterUnlistedRemovals(st.FirstSeq, lastSeq, true)
	}
	hasGaps := st.FirstSeq+st.Messages <= st.LastSeq
	if hasGaps && c.HasUnackedUpTo(st.LastSeq) {
		c.ForgetRemovedDeliveries()
	}
}

// removeUnneededMessage removes a message that no consumer needs, so that none has to be notified. The cause is
// store.CauseUnknown if no consumer ever needed it, as for a message that is not stored for lack of interest.
func (s *Stream) removeUnneededMessage(seq uint64, cause store.RemovalCause) {
	l := &s.removals
	enabled, keepsDetails := l.Enabled, l.KeepsDetails
	l.Enabled, l.KeepsDetails = false, false
	if s.removeMessage(seq, cause) {
		s.removalHistory.add(cause, store.SeqSpan{First: seq, Last: seq}, s.clock.Now(), nil, nil)
	}
	l.Enabled, l.KeepsDetails = enabled, keepsDetails
}

// notifyRemovedByAppend tells the consumers which messages were removed when recs were appended. An append removes messages
// through the stream's limits or through a rollup. A rollup is reported as a purge.
func (s *Stream) notifyRemovedByAppend(recs []store.Record) {
	if s.Config().AllowRollup && !s.isRollingUp() { // the append may also have finished an earlier rollup
		s.removalHistory.rollupSeq = findSoleRollup(recs)
	}
	s.notifyRemovedAfter(len(recs))
	s.removalHistory.rollupSeq = 0
	s.startNewRollups()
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
			s.advanceConsumers("", firstSeq)
		} else {
			s.advanceConsumers(string(r.Subject), firstSeq)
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
func (s *Stream) notifyPurged(filter string) {
	s.notifyRemoved()
	s.advanceConsumers(filter, s.Messages.State().FirstSeq)
}

// advanceConsumers moves the consumers past the messages of a purge with the given filter. firstSeq is the stream's first
// sequence.
func (s *Stream) advanceConsumers(filter string, firstSeq uint64) {
	firstMatch := uint64(0)
	findFirstMatch := func() uint64 {
		if firstMatch == 0 {
			firstMatch = s.findFirstMatch(filter, firstSeq)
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

// findFirstMatch returns the sequence of the first message that matches filter, or the stream's next sequence if there is
// none. If it cannot tell, it returns firstSeq, the stream's first sequence.
func (s *Stream) findFirstMatch(filter string, firstSeq uint64) uint64 {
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
