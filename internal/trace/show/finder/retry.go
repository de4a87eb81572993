package finder

// This file tells whether a stored message is another publish of one that was refused, or only shares its id. [I-26]

import (
	"context"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// likeness is how a stored message compares with a dropped one.
type likeness int

const (
	otherMessage likeness = iota
	maybeSame
	sameMessage
)

// findRetry returns the message that is most like a drop without a sequence, or nil if all are other messages.
func (r *Result) findRetry(d *drops.Entry) (best *Message, like likeness) {
	for _, m := range r.Messages {
		if l := r.compare(m, d); l > like {
			best, like = m, l
		}
	}
	return best, like
}

func (r *Result) compare(m *Message, d *drops.Entry) likeness {
	switch {
	case !m.hasIDOf(d) || m.facts.isInOtherDomain(d):
		return otherMessage
	case d.Stream == "" && (m.Subject == d.Subject || m.Subject == ""):
		return sameMessage
	case m.Stream == d.Stream:
		return min(m.compareSubject(d), m.compareSize(d))
	case !m.isCopyFrom(d.Stream) || r.hasMessage(position{d.Stream, m.CopyOf.Seq}): // the original knows better
		return otherMessage
	case m.Subject != d.Subject: // the source may have transformed it
		return maybeSame
	}
	return sameMessage
}

func (r *Result) hasMessage(at position) bool {
	return slices.ContainsFunc(r.Messages, func(m *Message) bool { return at == position{m.Stream, m.Seq} })
}

// compareSubject compares m with a publish to its stream. The record has the subject from before or after the stream's
// transform, depending on how far the message has come.
func (m *Message) compareSubject(d *drops.Entry) likeness {
	switch {
	case m.Subject == "" && d.IsMadeByStream() && !m.Time.IsZero() && m.Time.Before(d.Time): // a retry comes after the refusal
		return maybeSame
	case m.Subject == d.Subject, d.Subject == "":
		return sameMessage
	case m.Truncated, len(d.Subject) >= drops.MaxSubjectBytes, m.facts == nil, m.facts.config == nil:
		return maybeSame
	case m.Subject == "" && slices.Equal(m.facts.config.Subjects, []string{d.Subject}): // it can have had no other
		return sameMessage
	case m.Subject == "":
		return maybeSame
	}
	switch t := m.facts.config.SubjectTransform; {
	case transformSubject(t, d.Subject) == m.Subject:
		return sameMessage
	case t != nil && strings.Contains(strings.ToLower(t.Destination), "random"):
		return maybeSame
	}
	return otherMessage
}

// compareSize compares m with a publish that may have been too large. A message within that limit is another one,
// unless the publisher has made it smaller after the refusal.
func (m *Message) compareSize(d *drops.Entry) likeness {
	switch {
	case d.MaxMsgSize == 0, m.Size > d.MaxMsgSize:
		return sameMessage
	case m.Size > 0 && m.Time.Before(d.Time):
		return otherMessage
	}
	return maybeSame
}

// readTransforms reads the configurations of the streams that have refused one subject and stored another under an id.
func (s *Search) readTransforms(ctx context.Context) {
	var streams []string
	for _, d := range s.result.Drops {
		if m, like := s.result.findRetry(&d); d.Seq == 0 && like == maybeSame {
			streams = distinct.Append(streams, m.Stream)
		}
	}
	s.readConfigs(ctx, streams)
}

// readConfigs adds the configurations to the facts of some searched streams, as far as the user may get them.
func (s *Search) readConfigs(ctx context.Context, streams []string) {
	ctx, cancel := context.WithTimeout(ctx, maxCauseWait)
	defer cancel()
	group.ForEach("find", streams, maxLongSteps, func(stream string) {
		if info, err := s.api.StreamInfo(ctx, stream); err == nil {
			s.streams[stream].config = info.Config
		}
	})
}
