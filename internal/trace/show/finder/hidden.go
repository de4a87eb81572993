package finder

// This file finds out whether permissions may hide a drop that would change the verdict. [I-1] [I-53]

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// errDropsHidden does not depend on whether there is such a drop. [I-3]
var errDropsHidden = errors.New("the permissions of the user or of a link may hide drops on the subjects of these messages")

// checkHiddenDrops adds an Unknown unless the user may see all drops on the subjects of the found messages.
func (s *Search) checkHiddenDrops(ctx context.Context) {
	r := &s.result
	if !r.DropsRestricted || len(r.Messages) == 0 || len(r.Unknown) > 0 {
		return
	}
	if queries := s.listSubjectQueries(ctx); len(queries) > maxDropQueries || s.mayMissDrops(ctx, queries) {
		s.addUnknown(Unknown{What: UnknownDrops, Err: errDropsHidden})
	}
}

// listSubjectQueries returns queries that cover the subjects of the found messages.
func (s *Search) listSubjectQueries(ctx context.Context) (queries []drops.Query) {
	if s.query.Subject != "" {
		queries = append(queries, drops.Query{ID: s.query.ID, Subject: s.query.Subject})
	}
	var unread []string
	for _, m := range s.result.Messages {
		if m.Subject == "" || m.Truncated {
			unread = distinct.Append(unread, m.Stream)
		}
	}
	s.readConfigs(ctx, unread)
	for _, m := range s.result.Messages {
		for _, subj := range s.listPossibleSubjects(m) {
			q := drops.Query{ID: m.ID, Subject: subj, Stream: m.Stream, Domain: m.facts.domain}
			// It only matters whether there is an id.
			isCovered := func(x drops.Query) bool {
				return x.Subject == q.Subject && x.Stream == q.Stream && (x.ID != "" || q.ID == "")
			}
			if !slices.ContainsFunc(queries, isCovered) {
				queries = append(queries, q)
			}
		}
	}
	return queries
}

// listPossibleSubjects returns patterns of which one matches the subject of m.
func (s *Search) listPossibleSubjects(m *Message) []string {
	switch c := m.facts.config; {
	case s.query.Subject != "" && m.Subject != "" && subject.Matches(m.Subject, s.query.Subject): // keeps the queries few
		return []string{s.query.Subject}
	case m.Subject != "" && !m.Truncated:
		return []string{m.Subject}
	case c == nil || len(c.Subjects) == 0 || len(c.Sources) > 0 || c.SubjectTransform != nil:
		return []string{">"}
	default:
		return c.Subjects
	}
}

// mayMissDrops reports whether permissions may hide records from one of the queries.
func (s *Search) mayMissDrops(ctx context.Context, queries []drops.Query) bool {
	var mayMiss atomic.Bool
	group.ForEach("find", queries, maxLongSteps, func(q drops.Query) {
		q.Narrow = true
		q.Since, q.Limit = time.Now(), 1 // no record is needed
		if answer, err := s.api.FindDrops(ctx, q); err != nil || answer.Restricted || len(answer.Missing) > 0 {
			mayMiss.Store(true)
		}
	})
	return mayMiss.Load()
}
