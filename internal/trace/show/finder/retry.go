package finder

// This file tells whether a stored message is another publish of one that was refused, or only shares its id. [I-26]

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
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

// findRetryStream returns the searched stream that would know a retry of the message of d by its id, or "". That is the
// one that has refused it. For a message that has reached none, it is one that takes the subject, and may since have
// removed the retry.
func (r *Result) findRetryStream(d *drops.Entry) string {
	isRefusal := d.Reason == drops.StreamLimits.String() || d.Reason == drops.StreamRefused.String()
	switch {
	case d.Seq != 0 || d.ID == "":
	case isRefusal && r.streams[d.Stream].isMeantBy(d):
		return d.Stream
	case d.Stream == "":
		takesSubject := func(filter string) bool { return subject.Matches(d.Subject, filter) }
		for name, f := range r.streams {
			if f.removesAcked && f.config != nil && slices.ContainsFunc(f.config.Subjects, takesSubject) {
				return name
			}
		}
	}
	return ""
}

// findRetries looks up the ids of the messages that were not stored. Once a retry is removed, only the history knows
// its subject, and its stream may know it by its id, but not by its trace id.
func (s *Search) findRetries(ctx context.Context) {
	r := &s.result
	if slices.ContainsFunc(r.Drops, func(d drops.Entry) bool { return d.Stream == "" && d.ID != "" }) {
		isUnneeded := func(stream string) bool { return !s.streams[stream].removesAcked || s.streams[stream].config != nil }
		s.readConfigs(ctx, slices.DeleteFunc(slices.Collect(maps.Keys(s.streams)), isUnneeded))
	}
	var refusals []drops.Entry
	for _, d := range r.Drops {
		d.Stream = r.findRetryStream(&d)
		if d.Stream == "" {
			continue
		}
		i := slices.IndexFunc(refusals, func(e drops.Entry) bool { return e.ID == d.ID && e.Stream == d.Stream })
		if i >= 0 && d.Time.Before(refusals[i].Time) {
			refusals[i] = d
		} else if i < 0 && len(refusals) < maxDropQueries {
			refusals = append(refusals, d)
		}
	}
	group.ForEach("find", refusals, maxLongSteps, func(d drops.Entry) {
		s.askForDrops(ctx, drops.Query{Reason: drops.Retried.String(), ID: d.ID, Stream: d.Stream, Since: d.Time})
		if (!s.isFollowing && s.query.TraceID == "") || d.ID == r.selectedID {
			return
		}
		if _, err := s.runSteps(ctx, d.Stream, api.FindRequest{ID: d.ID, Since: d.Time, Limit: 1}, nil); err != nil {
			s.addUnknown(Unknown{What: UnknownStream, Stream: d.Stream, Err: err})
		}
	})
}

// mayHaveForgottenRetry reports whether a retry of the message of d may have been stored and acknowledged, and have
// left the duplicate window.
func (r *Result) mayHaveForgottenRetry(d *drops.Entry) bool {
	f := r.streams[r.findRetryStream(d)]
	return f != nil && f.config != nil && f.config.Retention != api.LimitsRetention && f.now.Sub(d.Time) >= f.config.Duplicates
}

// readConfigsForRetries reads the configurations of the streams that have refused a message with an id, unless they
// are known to have stored it since.
func (s *Search) readConfigsForRetries(ctx context.Context) {
	var streams []string
	for _, d := range s.result.Drops {
		switch m, like := s.result.findRetry(&d); {
		case d.Seq == 0 && like == maybeSame:
			streams = distinct.Append(streams, m.Stream)
		case m == nil && d.Stream != "" && s.result.findRetryStream(&d) != "":
			streams = distinct.Append(streams, d.Stream)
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
