package finder

// A state is what has become of a message. This file asks why, with requests that the user need not be allowed to send.
// What they do not answer is left out. [I-1]

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis/nearest"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// maxCauseWait limits the wait for all causes, because a link that denies a request may drop it silently.
	maxCauseWait = 3 * time.Second
	// maxCauseQuestions limits each of the consumers, the copying streams and the subjects that a search asks about.
	maxCauseQuestions = 32
)

// findCauses completes the result.
func (s *Search) findCauses(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxCauseWait)
	defer cancel()
	var g group.Group
	g.Go("find stuck consumers", func() { s.findStuckConsumers(ctx) })
	g.Go("find missing copies", func() { s.findMissingCopies(ctx) })
	g.Go("find stalled sources", func() { s.findStalledSources(ctx) })
	g.Go("find absences", func() { s.findAbsences(ctx) })
	s.findSubjectHints(ctx)
	g.Wait()
}

// NeedsCause reports whether the health of a consumer may explain its state for a message.
func NeedsCause(c *api.ConsumerMessageState) bool {
	return c.State == api.StateWaiting || c.State == api.StateUnacknowledged || c.State == api.StateMaxDeliveries
}

func (s *Search) findStuckConsumers(ctx context.Context) {
	var names [][2]string
	for _, m := range s.result.Messages {
		for i := range m.Consumers {
			name := [2]string{m.Stream, m.Consumers[i].Name}
			if NeedsCause(&m.Consumers[i]) && len(names) < maxCauseQuestions && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	group.ForEach("find", names, maxLongSteps, func(name [2]string) {
		if x, err := s.api.ExplainConsumer(ctx, name[0], name[1]); err == nil && x.Cause != api.CauseHealthy {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.result.Stuck = append(s.result.Stuck, x.ConsumerSummary)
		}
	})
	slices.SortFunc(s.result.Stuck, func(a, b api.ConsumerSummary) int {
		return cmp.Or(cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Consumer, b.Consumer))
	})
}

func (s *Search) findMissingCopies(ctx context.Context) {
	_, copies := s.groupByOriginal()
	var streams []string
	lacking := make(map[string][]*Message)
	for _, m := range s.result.Messages {
		if m.State != api.MessageStored || m.Subject == "" || m.Truncated {
			continue
		}
		for _, stream := range m.facts.copiedTo {
			hasIt := slices.ContainsFunc(copies[m], func(c *Message) bool { return c.Stream == stream }) || (m.CopyOf != nil && m.CopyOf.Stream == stream)
			if hasIt || slices.ContainsFunc(s.result.Unknown, func(u Unknown) bool { return u.Stream == stream }) {
				continue
			}
			lacking[stream] = append(lacking[stream], m)
			streams = distinct.Append(streams, stream)
		}
	}
	group.ForEach("find", streams[:min(len(streams), maxCauseQuestions)], maxLongSteps, func(stream string) {
		var origins []*api.StreamSource
		var sources []api.SourceSummary
		if info, err := s.api.StreamInfo(ctx, stream); err == nil && info.Config != nil {
			origins = append(info.Config.Sources, info.Config.Mirror)
		}
		if x, err := s.api.ExplainStream(ctx, stream); err == nil {
			sources = x.Sources
		}
		discards := s.findDiscards(ctx, stream, lacking[stream])
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, m := range lacking[stream] {
			c := explainMissingCopy(m, stream, origins, sources)
			if i := slices.IndexFunc(discards, m.isOriginOf); i >= 0 {
				c = outcome.MissingCopy{Stream: stream, Discarded: &discards[i]}
			}
			m.MissingCopies = append(m.MissingCopies, c)
			slices.SortFunc(m.MissingCopies, func(a, b outcome.MissingCopy) int { return cmp.Compare(a.Stream, b.Stream) })
		}
	})
}

// findDiscards returns the drops of a stream that may be those of the copies of the originals.
func (s *Search) findDiscards(ctx context.Context, stream string, originals []*Message) []drops.Entry {
	q := drops.Query{Stream: stream}
	if len(originals) == 1 {
		q.ID = originals[0].ID
	}
	answer, err := s.api.FindDrops(ctx, q)
	if err != nil {
		return nil
	}
	return answer.Drops
}

// isOriginOf reports whether d is the drop of a copy of m.
func (m *Message) isOriginOf(d drops.Entry) bool {
	return d.OriginSeq == m.Seq && d.From != nil && d.From.Name == m.Stream && m.facts.isMeantBy(&d)
}

// findStalledSources looks for the reason why a message that was not found may still be in an origin.
func (s *Search) findStalledSources(ctx context.Context) {
	if !s.result.IsEmpty() || len(s.result.Searched) == 0 {
		return
	}
	var streams []*api.StreamInfo
	if len(s.result.Searched) > 1 {
		streams, _ = s.api.ListStreams(ctx) // a part is better than none
	} else if info, err := s.api.StreamInfo(ctx, s.result.Searched[0].Stream); err == nil {
		streams = append(streams, &info.StreamInfo)
	}
	var names []string
	for _, info := range streams {
		hasOrigin := info != nil && info.Config != nil && (info.Config.Mirror != nil || len(info.Config.Sources) > 0)
		if hasOrigin && s.result.hasSearched(info.Config.Name) {
			names = append(names, info.Config.Name)
		}
	}
	group.ForEach("find", names[:min(len(names), maxCauseQuestions)], maxLongSteps, func(name string) {
		if x, err := s.api.ExplainStream(ctx, name); err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.result.Stalled = append(s.result.Stalled, slices.DeleteFunc(x.Sources, func(src api.SourceSummary) bool { return src.IsWell() })...)
		}
	})
	slices.SortStableFunc(s.result.Stalled, func(a, b api.SourceSummary) int { return cmp.Compare(a.Stream, b.Stream) })
}

// explainMissingCopy returns why a stream with the given origins, and their diagnoses, has no copy of m.
func explainMissingCopy(m *Message, stream string, origins []*api.StreamSource, sources []api.SourceSummary) outcome.MissingCopy {
	c, isWanted := outcome.MissingCopy{Stream: stream}, len(origins) == 0
	for _, o := range origins {
		if o == nil || o.Name != m.Stream || !o.IsInDomain(m.facts.domain) {
			continue
		}
		filters := []string{cmp.Or(o.FilterSubject, ">")}
		if len(o.SubjectTransforms) > 0 {
			filters = nil
			for _, t := range o.SubjectTransforms {
				filters = append(filters, cmp.Or(t.Source, ">"))
			}
		}
		switch {
		case !slices.ContainsFunc(filters, func(f string) bool { return subject.Matches(m.Subject, f) }):
			c.Filters = append(c.Filters, filters...)
		case m.Seq < o.OptStartSeq || (o.OptStartTime != nil && m.Time.Before(*o.OptStartTime)):
			c.BeforeStart = true
		default:
			isWanted = true
		}
	}
	if c.BeforeStart {
		c.Filters = nil
	}
	if !isWanted {
		return c
	}
	for i, src := range sources {
		isSuspect := src.Cause != api.CauseHealthy || src.Lag > 0 || len(src.Notes) > 0
		if src.Origin == m.Stream && isSuspect {
			return outcome.MissingCopy{Stream: stream, Source: &sources[i].Diagnosis}
		}
	}
	return outcome.MissingCopy{Stream: stream}
}

// findSubjectHints compares the streams' subjects with those on which nobody got a message, or on which nothing was
// found.
func (s *Search) findSubjectHints(ctx context.Context) {
	var subjects []string
	add := func(subj string) {
		isForStream := subject.ValidLiteral(subj) && !strings.HasPrefix(subj, "_INBOX.") && !strings.HasPrefix(subj, "$JS.")
		if isForStream && len(subjects) < maxCauseQuestions && !slices.Contains(subjects, subj) {
			subjects = append(subjects, subj)
		}
	}
	if s.result.IsEmpty() {
		add(s.query.Subject)
	}
	for _, d := range s.result.Drops {
		if d.Reason == drops.NoInterest.String() && d.Consumer == "" && d.StoredSubject == "" {
			add(d.Subject)
		}
	}
	if len(subjects) == 0 || len(s.result.Searched) == 0 {
		return
	}
	streams, isComplete := s.api.ListStreams(ctx)
	var filters []string
	owners := make(map[string]*api.StreamInfo)
	for _, info := range streams {
		for i := 0; info != nil && info.Config != nil && i < len(info.Config.Subjects); i++ {
			filters, owners[info.Config.Subjects[i]] = append(filters, info.Config.Subjects[i]), info
		}
	}
	for _, subj := range subjects {
		h := outcome.SubjectHint{Subject: subj, IsImported: s.result.IsImported}
		if i := slices.IndexFunc(filters, func(f string) bool { return subject.Matches(subj, f) }); i >= 0 {
			h.StreamSubject, h.Matches = filters[i], true
			h.StoredAs = transformSubject(owners[filters[i]].Config.SubjectTransform, subj)
		} else if isComplete {
			h.StreamSubject = nearest.Filter(filters, subj)
		} else {
			continue // a stream that is not listed may match
		}
		if info := owners[h.StreamSubject]; info != nil {
			h.Stream, h.Created = info.Config.Name, *cmp.Or(info.Created, new(time.Time))
		}
		s.result.SubjectHints = append(s.result.SubjectHints, h)
	}
}

// transformSubject returns "" unless t, which may be nil, changes subj.
func transformSubject(t *api.SubjectTransform, subj string) string {
	if t == nil {
		return ""
	}
	if transform, err := subject.NewTransform(cmp.Or(t.Source, ">"), t.Destination); err == nil && transform != nil {
		if to, ok := transform.Apply(subj); ok && to != subj {
			return to
		}
	}
	return ""
}

// StuckConsumer returns the diagnosis of a consumer, or nil if it is healthy or was not asked.
func (r *Result) StuckConsumer(stream, name string) *api.ConsumerSummary {
	if i := slices.IndexFunc(r.Stuck, func(c api.ConsumerSummary) bool { return c.Stream == stream && c.Consumer == name }); i >= 0 {
		return &r.Stuck[i]
	}
	return nil
}

// findSubjectHint returns nil if there is none for subj.
func (r *Result) findSubjectHint(subj string) *outcome.SubjectHint {
	if i := slices.IndexFunc(r.SubjectHints, func(h outcome.SubjectHint) bool { return h.Subject == subj }); i >= 0 {
		return &r.SubjectHints[i]
	}
	return nil
}
