package stream

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/internal/search"
	"github.com/midge-nats/midge/trace"
)

// SearchTarget returns the stream as package search sees it.
func (s *Stream) SearchTarget() search.Target {
	return search.Target{Stream: searchedStream{s}, Messages: s.Messages, Name: s.Name, Domain: s.Env.Domain, IsReplicated: s.isReplicated()}
}

// searchedStream implements search.Stream and search.Leader.
type searchedStream struct{ *Stream }

// AskLeader implements search.Stream.
func (s searchedStream) AskLeader(ask func(search.Leader)) (isCommitted bool, err error) {
	err = s.RunLinearizableRead(func() { ask(s) })
	if errors.Is(err, ErrStreamGone) || errors.Is(err, ErrNotLeader) {
		return false, err
	}
	return err == nil, nil
}

// ListByTraceID implements search.Stream.
func (s searchedStream) ListByTraceID(traceID trace.TraceID, first, last uint64, limit int) []msgid.Record {
	return s.dedupe.ListByTraceID(traceID, first, last, limit)
}

// FindMsgID implements search.Leader.
func (s searchedStream) FindMsgID(id []byte) (seq uint64, storedAt int64) {
	s.ingester.findDuplicate(id) // which gives the message its final sequence
	return s.dedupe.FindKept(id)
}

// IsCopiedElsewhere implements search.Leader.
func (s searchedStream) IsCopiedElsewhere(subj []byte) bool {
	hasCopies := s.numSourcing > 0 || len(s.consumers) > len(s.visibleConsumers)
	return hasCopies && s.anyConsumerOfSubject(subj, func(c *consumer.Consumer) bool {
		return c.FeedsCopyElsewhere() && (subj == nil || c.MatchesSubject(subj))
	})
}

// FindTraceID implements search.Leader.
func (s searchedStream) FindTraceID(id []byte) trace.TraceID { return s.dedupe.FindTraceID(id) }

// FindIDOf implements search.Leader.
func (s searchedStream) FindIDOf(seq uint64) []byte { return s.dedupe.FindID(seq) }

// MayBeTraced implements search.Leader.
func (s searchedStream) MayBeTraced(seq uint64) bool { return seq <= s.tracedUpTo }

// ConsumersAfter implements search.Leader.
func (s searchedStream) ConsumersAfter(name string) []*consumer.Consumer {
	first, isListed := s.findVisibleConsumer(name)
	if isListed {
		first++
	}
	return s.visibleConsumers[first:]
}

// ConsumerNamed implements search.Leader.
func (s searchedStream) ConsumerNamed(name string) *consumer.Consumer { return s.consumers[name] }

// NeedsOnlyLatestValues implements search.Leader.
func (s searchedStream) NeedsOnlyLatestValues(name string) bool {
	return s.remover.needsOnlyLatestValues(name)
}
