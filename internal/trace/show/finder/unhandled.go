package finder

// This file asks the history about work that no present consumer's state tells of. [I-20] [I-25]

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// askForReason returns the records that q, which has a Reason, selects. They are not added to the result.
func (s *Search) askForReason(ctx context.Context, q drops.Query) []drops.Entry {
	q.Limit = drops.MaxLimit
	answer := s.sendDropQuery(ctx, q)
	if answer == nil {
		return nil
	}
	if answer.More {
		s.addUnknown(Unknown{What: UnknownDrops, Err: errors.New("too many records are about these messages; narrow the search")})
	}
	return slices.DeleteFunc(answer.Drops, func(d drops.Entry) bool { return d.Reason != q.Reason }) // 0.6.0 ignores it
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
		records := s.askForReason(ctx, q)
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, m := range s.result.Messages {
			m.Abandoned = m.Abandoned || slices.ContainsFunc(records, m.wasLeftBy)
		}
	})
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

// checkUnlisted adds an Unknown if a message with one of the trace ids may be lost without a record.
func (s *Search) checkUnlisted(ctx context.Context) {
	r := &s.result
	if r.IsEmpty() || (len(r.TraceIDs) == 0 && s.query.TraceID == "") {
		return
	}
	since := r.findBeginning()
	q := drops.Query{Reason: drops.Unlisted.String(), Stream: s.query.Stream}
	if !since.IsZero() {
		q.Since = since.Add(-drops.UnlistedSpan)
	}
	doubt := func(format string, v ...any) {
		s.addUnknown(Unknown{What: UnknownTraces, Err: fmt.Errorf(format, v...)})
	}
	for _, d := range s.askForReason(ctx, q) {
		doubt("stream %s has since lost unhandled messages whose ids have no record", d.Stream)
	}
	if since.IsZero() {
		return
	}
	for _, c := range r.Searched {
		if facts := s.streams[c.Stream]; facts != nil && facts.memorySince.After(since) {
			doubt("stream %s is in memory, and its server has since restarted", c.Stream)
		}
	}
	reachesBack := func(c drops.Coverage) bool { return !c.IsCut || !c.Since.After(since) }
	if len(r.DropsSearched) > 0 && !slices.ContainsFunc(r.DropsSearched, reachesBack) {
		doubt("the history, which has the ids of lost messages, does not reach back that far")
	}
}

// findBeginning returns the time of the oldest thing found, or zero if no time is known.
func (r *Result) findBeginning() time.Time {
	var times []time.Time
	for _, m := range r.Messages {
		times = append(times, m.knownTime())
	}
	for _, d := range r.Drops {
		times = append(times, d.Time)
	}
	times = slices.DeleteFunc(times, time.Time.IsZero)
	if len(times) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(times, time.Time.Compare)
}
