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
func (s *Stream) mustKeepAllMessages() bool {
	return len(s.offlineReasons) > 0 && s.Config().Retention == api.InterestRetention
}

// consumersMayShareMessages reports whether a message may have to be kept for several consumers. That is the case on an interest
// stream, and on a work queue that feeds a mirror or source. [J-27]
func (s *Stream) consumersMayShareMessages() bool {
	return s.Config().Retention == api.InterestRetention || s.hasSourcingConsumers()
}

// RemoveMessageIfUnneeded implements consumer.Stream. It removes a message that a consumer has finished with, unless another consumer
// needs the message. [jetstream-api.md 8.7]
func (s *Stream) RemoveMessageIfUnneeded(by *consumer.Consumer, seq uint64, subj []byte) {
	if s.mustKeepAllMessages() {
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
	if s.consumersMayShareMessages() {
		if subj == nil && s.hasManyConsumers() && s.Messages.Load(seq, &s.scratch) == nil {
			subj = s.scratch.Subject
		}
		if s.anyConsumerOfSubject(subj, needs) {
			return
		}
	}
	s.removeMessage(seq)
}

// removeBeforeConsumerStart removes newly appended messages from an interest stream if they precede the start sequence
// of every consumer. No consumer would ever acknowledge such messages.
func (s *Stream) removeBeforeConsumerStart(recs []store.Record) {
	if s.Config().Retention != api.InterestRetention || s.mustKeepAllMessages() {
		return
	}
	for i := range recs {
		if r := &recs[i]; r.Err == nil && !s.isMessageNeeded(r.Seq, r.Subject) {
			s.removeMessage(r.Seq)
		}
	}
}

// isMessageNeeded reports whether any consumer needs a message.
func (s *Stream) isMessageNeeded(seq uint64, subj []byte) bool {
	return s.anyConsumerOfSubject(subj, func(c *consumer.Consumer) bool { return c.NeedsMessage(seq, subj) })
}

// anyConsumerOfSubject is like anyConsumer, but may skip the consumers whose filters do not match subj. It skips none if
// subj is not a literal subject.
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

// RemoveUnneededMessages removes the messages that match filters and that no consumer needs. It is called after a consumer was
// deleted or changed its filters. On a work queue it removes only messages that a consumer has already processed.
func (s *Stream) RemoveUnneededMessages(filters []string) {
	if s.Config().Retention == api.LimitsRetention || s.deleting {
		return
	}
	queue := s.Config().Retention == api.WorkQueueRetention
	s.removeUnneeded(store.NewFilter(filters...), func(seq uint64, subj []byte) bool {
		return !s.isMessageNeeded(seq, subj) && (!queue || s.isConsumedFromWorkQueue(seq, subj))
	})
}

// removeConsumed removes the messages that all interested consumers have finished with. It runs when a limits stream
// becomes an interest stream, and when in-memory consumers were lost in a restart. Messages that match no consumer's
// filters are kept for consumers that are created later. [J-12] [J-27]
func (s *Stream) removeConsumed() {
	s.removeUnneeded(nil, func(seq uint64, subj []byte) bool {
		return s.anyConsumer(func(c *consumer.Consumer) bool { return c.MatchesSubject(subj) }) && !s.isMessageNeeded(seq, subj)
	})
}

// removeUnneeded removes each message that matches f if unneeded returns true for it. A nil f matches all messages.
func (s *Stream) removeUnneeded(f *store.Filter, unneeded func(seq uint64, subj []byte) bool) {
	before := s.Messages.State()
	if s.mustKeepAllMessages() || before.Messages == 0 {
		return
	}
	var rec store.Record
	for seq := before.FirstSeq; seq <= before.LastSeq; seq++ {
		at, err := s.Messages.Next(f, seq, &rec)
		if err != nil && at == 0 { // no more messages, or a read error
			break
		}
		if seq = at; err == nil && unneeded(seq, rec.Subject) {
			s.removeMessage(seq)
		}
	}
	s.onMessagesRemoved(before)
}

// AckSourcedRange treats the messages in the sequence range [from, to) as acknowledged by c, and removes those that no
// other consumer needs. Consumer c feeds a mirror or source, which has already stored these messages but has not
// acknowledged them.
func (s *Stream) AckSourcedRange(c *consumer.Consumer, from, to uint64) {
	var rec store.Record
	filter := store.NewFilter(c.Config().Filters()...)
	before := s.Messages.State()
	for from < to {
		seq, err := s.Messages.Next(filter, from, &rec)
		if seq == 0 || seq >= to {
			break
		}
		if from = seq + 1; err == nil {
			s.RemoveMessageIfUnneeded(c, seq, rec.Subject)
		}
	}
	s.onMessagesRemoved(before)
}

// removeMsgsKeptForSourcing removes the messages that were kept only for a deleted sourcing consumer. A sourcing
// consumer feeds a mirror or source.
//
// Usually this method just calls RemoveUnneededMessages. The exception is a work queue with only sourcing consumers left. There, a
// message is removed if no remaining consumer needs it and at least one has finished with it.
func (s *Stream) removeMsgsKeptForSourcing(filters []string) {
	list := s.SortedConsumers()
	if s.Config().Retention != api.WorkQueueRetention || s.deleting || slices.ContainsFunc(list, func(c *consumer.Consumer) bool { return !c.Config().Sourcing }) {
		s.RemoveUnneededMessages(filters)
		return
	}
	s.removeUnneeded(store.NewFilter(filters...), func(seq uint64, subj []byte) bool {
		return !s.isMessageNeeded(seq, subj) && slices.ContainsFunc(list, func(c *consumer.Consumer) bool { return c.IsDoneWithMessage(seq, subj) })
	})
}

// hasSourcingConsumers reports whether the stream has sourcing consumers, which feed a mirror or source.
func (s *Stream) hasSourcingConsumers() bool { return s.numSourcing > 0 }

// isConsumedFromWorkQueue reports whether an ordinary consumer of a work queue has finished with a message. Consumers that feed a
// mirror or source do not count.
func (s *Stream) isConsumedFromWorkQueue(seq uint64, subj []byte) bool {
	return slices.ContainsFunc(s.VisibleConsumers(), func(c *consumer.Consumer) bool {
		return !c.Config().Sourcing && c.IsDoneWithMessage(seq, subj)
	})
}
