package stream

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// lacksInterest reports whether this is an interest stream and no consumer is interested in subj, so that a message on
// that subject need not be stored. [J-27] [T-42]
func (s *Stream) lacksInterest(subj []byte) bool {
	return s.Config().Retention == api.InterestRetention && len(s.offlineReasons) == 0 && !s.consumersByFilter.HasInterest(subj)
}

// mustKeepAllMessages reports whether an interest stream must keep all messages because a consumer is
// offline and its interest is unknown. [J-68]
func (rm *remover) mustKeepAllMessages() bool {
	return len(rm.stream.offlineReasons) > 0 && rm.stream.Config().Retention == api.InterestRetention
}

// consumersMayShareMessages reports whether a message may have to be kept for several consumers. That is the case on an
// interest stream, and on a work queue that feeds a mirror or source. [J-27]
func (rm *remover) consumersMayShareMessages() bool {
	return rm.stream.Config().Retention == api.InterestRetention || rm.stream.hasSourcingConsumers()
}

// RemoveMessageIfUnneeded implements consumer.Stream. It removes a message that a consumer has finished with, unless
// another consumer needs the message. [jetstream-api.md 8.7]
func (s *Stream) RemoveMessageIfUnneeded(by *consumer.Consumer, seq uint64, subj []byte) {
	if s.remover.mustKeepAllMessages() {
		return
	}
	needs := func(c *consumer.Consumer) bool {
		if c == by || !c.MayNeedMessage(seq) {
			return false
		}
		if subj == nil && s.Messages.Load(seq, &s.scratch) == nil {
			subj = s.scratch.Subject
		}
		// If the message's subject is not known, assume that the consumer needs the message.
		return subj == nil || c.MatchesSubject(subj)
	}
	if s.remover.consumersMayShareMessages() {
		if subj == nil && s.hasManyConsumers() && s.Messages.Load(seq, &s.scratch) == nil {
			subj = s.scratch.Subject
		}
		if s.anyConsumerOfSubject(subj, needs) {
			return
		}
	}
	s.remover.removeUnneededMessage(seq, store.CauseAck)
}

// removeBeforeConsumerStart removes newly appended messages from an interest stream if they precede the start sequence
// of every consumer. No consumer would ever acknowledge such messages.
func (rm *remover) removeBeforeConsumerStart(recs []store.Record) {
	if rm.stream.Config().Retention != api.InterestRetention || rm.mustKeepAllMessages() {
		return
	}
	for i := range recs {
		if r := &recs[i]; r.Err == nil && !rm.isMessageNeeded(r.Seq, r.Subject) {
			rm.removeUnneededMessage(r.Seq, store.CauseUnknown)
		}
	}
}

// isMessageNeeded reports whether any consumer needs a message.
func (rm *remover) isMessageNeeded(seq uint64, subj []byte) bool {
	return rm.stream.anyConsumerOfSubject(subj, func(c *consumer.Consumer) bool { return c.NeedsMessage(seq, subj) })
}

// anyConsumerOfSubject is like anyConsumer, but may skip the consumers whose filters do not match subj. It skips none
// if subj is not a literal subject.
func (s *Stream) anyConsumerOfSubject(subj []byte, match func(c *consumer.Consumer) bool) bool {
	if s.hasManyConsumers() && subject.ValidLiteral(subj) {
		return slices.ContainsFunc(s.consumersByFilter.Match(subj).Plain, match)
	}
	return s.anyConsumer(match)
}

func (s *Stream) anyConsumer(match func(c *consumer.Consumer) bool) bool {
	for _, c := range s.consumers {
		if match(c) {
			return true
		}
	}
	return false
}

// RemoveUnneededMessages removes the messages that match filters and that no consumer needs. It is called after the
// consumer changed was deleted, reset or given other filters. A work queue keeps a finished message only for a sourcing
// consumer, so a change of any other removes nothing there. [J-27]
func (s *Stream) RemoveUnneededMessages(changed *consumer.Consumer, filters []string) {
	if s.Config().Retention != api.WorkQueueRetention || changed.Config().Sourcing {
		s.remover.startUnneededRemoval(removeUnneeded, filters)
	}
}

// removeConsumedMessages removes the messages that all interested consumers have finished with. It runs when a limits
// stream becomes an interest stream, and when in-memory consumers were lost in a restart. Messages that match no
// consumer's filters are kept for consumers that are created later. [J-12] [J-27]
func (rm *remover) removeConsumedMessages() { rm.startUnneededRemoval(removeConsumed, []string{">"}) }

// mayRemoveUnneeded reports whether the stream removes messages that no consumer needs.
func (rm *remover) mayRemoveUnneeded() bool {
	return rm.stream.Config().Retention != api.LimitsRetention && !rm.stream.deleting && !rm.mustKeepAllMessages()
}

// startUnneededRemoval removes the messages of the given kind that match filters, in steps if many match.
func (rm *remover) startUnneededRemoval(kind removalKind, filters []string) {
	s := rm.stream
	if !rm.mayRemoveUnneeded() {
		return
	}
	st := s.Messages.State()
	all := &longRemoval{kind: kind, endSeq: st.LastSeq + 1, matcher: store.NewFilter(filters...)}
	isSmall := fitsInOneStep(st.Messages, &st) || (fitsInOneStep(s.Messages.NumPending(all.matcher, 0), &st) && !s.isSearchLong(all.matcher))
	if !isSmall {
		// A consumer without filters needs every message that it has yet to deliver.
		for _, c := range s.consumers {
			if len(c.Config().Filters()) == 0 {
				all.endSeq = min(all.endSeq, c.NextSeq())
			}
		}
		isSmall = fitsInOneStep(all.endSeq-min(all.endSeq, st.FirstSeq), &st)
	}
	if isSmall {
		for done := st.Messages == 0; !done; {
			done = rm.removeMatching(all)
		}
		rm.notifyRemoved()
		return
	}
	for _, filter := range filters {
		rm.startRemoval(&longRemoval{kind: kind, filter: filter, endSeq: all.endSeq})
	}
}

// isUnneeded reports whether a removal of the given kind removes a message.
func (rm *remover) isUnneeded(kind removalKind, seq uint64, subj []byte) bool {
	s := rm.stream
	if rm.isMessageNeeded(seq, subj) {
		return false
	}
	switch kind {
	case removeUnneeded:
		// On a work queue, an ordinary consumer must have finished with the message.
		return s.Config().Retention != api.WorkQueueRetention || s.anyConsumerOfSubject(subj, func(c *consumer.Consumer) bool {
			return !consumer.IsForMirrorOrSource(c.Config()) && c.IsDoneWithMessage(seq, subj)
		})
	case removeConsumed:
		return s.anyConsumerOfSubject(subj, func(c *consumer.Consumer) bool { return c.MatchesSubject(subj) })
	case removeSourced:
		return s.anyConsumerOfSubject(subj, func(c *consumer.Consumer) bool { return c.IsDoneWithMessage(seq, subj) })
	default:
		return false
	}
}

// AckSourcedRange treats the messages in the sequence range [from, to) as acknowledged by c, and removes those that no
// other consumer needs. Consumer c feeds a mirror or source, which has already stored these messages but has not
// acknowledged them.
func (s *Stream) AckSourcedRange(c *consumer.Consumer, from, to uint64) {
	if from < to && s.Config().Retention == api.InterestRetention {
		n := min(to-from, s.Messages.State().Messages)
		if s.RemoveInStepsIfMany(c, store.SeqRange{First: from, Last: min(to-1, s.lastSeq)}, int(n)) {
			return
		}
	}
	var rec store.Record
	filter := store.NewFilter(c.Config().Filters()...)
	for from < to {
		seq, err := s.Messages.Next(filter, from, &rec)
		if seq == 0 || seq >= to {
			break
		}
		from = seq + 1
		if err == nil {
			s.RemoveMessageIfUnneeded(c, seq, rec.Subject)
		}
	}
}

// removeMsgsKeptForSourcing removes the messages that were kept only for a deleted sourcing consumer. A sourcing
// consumer feeds a mirror or source.
//
// Usually this method does the same as RemoveUnneededMessages. The exception is a work queue with only sourcing
// consumers left. There, a message is removed if no remaining consumer needs it and at least one has finished with it.
func (rm *remover) removeMsgsKeptForSourcing(filters []string) {
	s := rm.stream
	kind := removeUnneeded
	if s.Config().Retention == api.WorkQueueRetention && s.numSourcing == len(s.consumers) {
		kind = removeSourced
	}
	rm.startUnneededRemoval(kind, filters)
}

// hasSourcingConsumers reports whether the stream has sourcing consumers, which feed a mirror or source.
func (s *Stream) hasSourcingConsumers() bool { return s.numSourcing > 0 }
