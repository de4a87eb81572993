package stream

import (
	"errors"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// A message may be removed before a consumer has delivered it, or while the consumer waits for its acknowledgement. The
// consumer must be notified, or the message would keep counting in num_pending or against max_ack_pending. [J-42]
//
// The store adds each removal to leaderState.removals. Code that changes the store must call notifyRemoved before a consumer
// counts its messages again, or the consumer would subtract the removals from a count that lacks them already.

// notifyRemoved tells the consumers about the messages that the store has removed since the last call.
func (s *Stream) notifyRemoved() {
	for r := range s.removals.All() {
		if s.hasManyConsumers() && subject.ValidLiteral(r.Subject) {
			s.notifyMatchingConsumers(r)
			continue
		}
		for _, c := range s.consumers {
			c.UpdateAfterRemoval(r)
		}
	}
	if lastSeq, purged := s.removals.Unlisted(); lastSeq > 0 {
		firstSeq := s.Messages.State().FirstSeq
		for _, c := range s.consumers {
			c.UpdateAfterUnlistedRemovals(firstSeq, lastSeq, purged)
		}
	}
	s.removals.Clear()
}

// notifyMatchingConsumers passes a removal to the consumers that it may concern.
func (s *Stream) notifyMatchingConsumers(r store.Removal) {
	for _, c := range s.consumersByFilter.Match(r.Subject).Plain {
		c.UpdateAfterRemoval(r)
	}
	if r.Seq > s.inherited.lastSeq {
		return
	}
	for c, lastSeq := range s.inherited.lastSeqs {
		if !c.HasUnackedUpTo(lastSeq) {
			delete(s.inherited.lastSeqs, c)
		} else if r.Seq <= lastSeq {
			c.UpdateAfterRemoval(r)
		}
	}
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

// removeUnneededMessage removes a message that no consumer needs, so that none has to be notified.
func (s *Stream) removeUnneededMessage(seq uint64) {
	enabled := s.removals.Enabled
	s.removals.Enabled = false
	s.removeMessage(seq)
	s.removals.Enabled = enabled
}

// notifyRemovedByAppend tells the consumers which messages were removed when recs were appended. An append removes messages
// through the stream's limits or through a rollup. A rollup is reported as a purge.
func (s *Stream) notifyRemovedByAppend(recs []store.Record) {
	s.notifyRemoved()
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
