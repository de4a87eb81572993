package finder

// This file asks the history about work that no present consumer's state tells of. [I-20] [I-25]

import (
	"cmp"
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

var errShortHistory = errors.New("the history, which knows of lost messages and deleted consumers, does not reach back that far")

// checkMemory adds an Unknown of the given kind if a restart may have taken messages or records of a stream from after
// the time since.
func (s *Search) checkMemory(stream string, since time.Time, what string) {
	if facts := s.streams[stream]; facts != nil && !since.IsZero() && facts.memorySince.After(since) {
		s.addUnknown(Unknown{What: what, Err: fmt.Errorf("stream %s is in memory, and its server has since restarted", stream)})
	}
}

// askForReason returns the records that q, which has a Reason, selects. They are not added to the result. If the
// history may have lost such records from after the time since, it adds an Unknown of the given kind.
func (s *Search) askForReason(ctx context.Context, q drops.Query, since time.Time, what string) []drops.Entry {
	q.Limit = drops.MaxLimit
	answer := s.sendDropQuery(ctx, q)
	if answer == nil {
		return nil
	}
	if answer.More {
		s.addUnknown(Unknown{What: UnknownDrops, Err: errors.New("too many records are about these messages; narrow the search")})
	}
	reachesBack := func(c drops.Coverage) bool { return !c.IsCut || !c.Since.After(since) }
	if !since.IsZero() && len(answer.Searched) > 0 && !slices.ContainsFunc(answer.Searched, reachesBack) {
		s.addUnknown(Unknown{What: what, Err: errShortHistory})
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
		since := s.result.findOldestIn(q.Stream)
		s.checkMemory(q.Stream, since, UnknownDrops)
		records := s.askForReason(ctx, q, since, UnknownDrops)
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, m := range s.result.Messages {
			m.Abandoned = m.Abandoned || slices.ContainsFunc(records, m.wasLeftBy)
		}
	})
}

// findOldestIn returns a time before which none of the found messages of a stream was stored.
func (r *Result) findOldestIn(stream string) (oldest time.Time) {
	for _, m := range r.Messages {
		if at := cmp.Or(m.Time, m.facts.created); m.Stream == stream && (oldest.IsZero() || at.Before(oldest)) {
			oldest = at
		}
	}
	return oldest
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
	for _, d := range s.askForReason(ctx, q, since, UnknownTraces) {
		s.addUnknown(Unknown{What: UnknownTraces, Err: fmt.Errorf("stream %s has since lost unhandled messages whose ids have no record", d.Stream)})
	}
	for _, c := range r.Searched {
		s.checkMemory(c.Stream, since, UnknownTraces)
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
