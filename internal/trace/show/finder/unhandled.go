package finder

// This file asks the history about work that no present consumer's state tells of. [I-20] [I-25]

import (
	"context"
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// askForReason returns the answer to q, which has a Reason. Its records are not added to the result.
func (s *Search) askForReason(ctx context.Context, q drops.Query) *drops.Answer {
	q.Limit = drops.MaxLimit
	answer := s.sendDropQuery(ctx, q)
	if answer == nil {
		return new(drops.Answer)
	}
	if answer.More {
		s.addUnknown(Unknown{What: UnknownDrops, Err: errors.New("too many records are about these messages; narrow the search")})
	}
	return answer
}

// findBacklogs marks the found messages that a deleted consumer may have left.
func (s *Search) findBacklogs(ctx context.Context) {
	var queries []drops.Query
	for _, m := range s.result.Messages {
		i := slices.IndexFunc(queries, func(q drops.Query) bool { return q.Stream == m.Stream })
		switch {
		case m.IsWorkQueue:
		case i < 0:
			queries = append(queries, drops.Query{Reason: drops.ConsumerDeleted.String(), Stream: m.Stream, FirstSeq: m.Seq, Seq: m.Seq})
		default:
			queries[i].FirstSeq = min(queries[i].FirstSeq, m.Seq)
			queries[i].Seq = max(queries[i].Seq, m.Seq)
		}
	}
	group.ForEach("find", queries, maxLongSteps, func(q drops.Query) {
		answer := s.askForReason(ctx, q)
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, m := range s.result.Messages {
			mayLackRecord := m.Stream == q.Stream && !m.LeftAt.IsZero() && m.mayLackRecordOfLeaving(answer.Searched)
			m.Abandoned = m.Abandoned || mayLackRecord || slices.ContainsFunc(answer.Drops, m.wasLeftBy)
		}
	})
}

// mayLackRecordOfLeaving reports whether the servers may have lost the records from m.LeftAt. Each server counts,
// because any may have led the stream.
func (m *Message) mayLackRecordOfLeaving(histories []drops.Coverage) bool {
	isShort := func(c drops.Coverage) bool { return c.IsCut && c.Since.After(m.LeftAt) }
	return m.facts.memorySince.After(m.LeftAt) || slices.ContainsFunc(histories, isShort)
}

// wasLeftBy reports whether the deleted consumer of d may have left m, and no consumer of that name has taken it over.
func (m *Message) wasLeftBy(d drops.Entry) bool {
	if m.Stream != d.Stream || !d.Overlaps(m.Seq, m.Seq) || !m.facts.isMeantBy(&d) {
		return false
	}
	wasGone := m.Removal != nil && m.RemovedBy != api.RemovedByUnknown && m.RemovedAt.Before(d.Time)
	isFiltered := d.Subject != "" && m.Subject != "" && !m.Truncated && !subject.Matches(m.Subject, d.Subject)
	if d.FirstSeq != 0 && (wasGone || isFiltered) {
		return false
	}
	c := m.FindConsumer(d.Consumer)
	return c == nil || c.State == api.StateBeforeStart || c.State == api.StateFiltered
}
