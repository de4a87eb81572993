package stream

// This file keeps a message from removing or replacing messages on subjects that its sender may not publish to, and
// from copying those that its sender may not read. [J-182]

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

var errWildcardNotPermitted = errors.New("wildcard subject not permitted")

// checkScope refuses a published message that affects subjects outside p.scope. Any header counts on a wildcard
// subject, because a client that compacts a bucket purges the subjects of its delete markers.
func (in *ingester) checkScope(p *incomingMessage, c *api.StreamConfig) *publishRefusal {
	h := &p.headers
	if h.Schedule != nil && h.ScheduleSource != nil && !in.mayReadSource(p.scope, h.ScheduleSource) {
		return &publishRefusal{err: api.ErrMessageSchedulesSourceInvalid}
	}
	if coversStream(p.scope, c) {
		return nil
	}
	// After a transform, the subject is no longer one that permissions speak of.
	isTooWide := subject.HasWildcard(p.subject) && (in.stream.transform != nil || !p.scope.Covers(string(p.subject)))
	switch {
	case p.rollup == store.RollupAll, isTooWide && h.Rollup != nil:
		return &publishRefusal{err: api.ErrStreamRollupFailed.With(errRollupNotPermitted), traceText: errRollupNotPermitted.Error()}
	case isTooWide:
		return &publishRefusal{err: api.ErrStreamStoreFailed.With(errWildcardNotPermitted)}
	case h.Schedule != nil && !p.scope.Covers(string(h.ScheduleTarget)):
		return &publishRefusal{err: api.ErrMessageSchedulesTargetInvalid}
	case h.Schedule != nil && subject.HasWildcard(in.transformSubject(h.ScheduleTarget)):
		return &publishRefusal{err: api.ErrMessageSchedulesTargetInvalid}
	case h.EndsSchedule() && !p.scope.Covers(string(h.Scheduler)):
		return &publishRefusal{err: api.ErrMessageSchedulesSchedulerInvalid}
	}
	return nil
}

// mayReadSource reports whether scope has a request that returns the messages of a schedule's source. It has to under
// both subjects that findStoredSubject can choose.
func (in *ingester) mayReadSource(scope *access.Scope, source []byte) bool {
	s := in.stream
	mayRequest := func(name string) bool {
		plain, prefixed := api.Prefix+name, api.Prefix+name
		if s.Env.Domain != "" {
			prefixed = "$JS." + s.Env.Domain + ".API." + name
		}
		return !scope.Denies(plain) && !scope.Denies(prefixed) && (scope.Covers(plain) || scope.Covers(prefixed))
	}
	mayRead := func(subj string) bool {
		requests := []string{"STREAM.MSG.GET." + s.Name, "DIRECT.GET." + s.Name + "." + subj, "CONSUMER.CREATE." + s.Name + ".*." + subj}
		return slices.ContainsFunc(requests, mayRequest)
	}
	return mayRead(string(source)) && mayRead(string(in.transformSubject(source)))
}

// wouldStoreAsKey reports whether the stream is a bucket in which a message on subj would become a key or a part of an
// object. The name alone does not tell, because any stream may have such a name.
func (s *Stream) wouldStoreAsKey(subj []byte) bool {
	if !drops.IsBucket(s.Name) {
		return false
	}
	if t := s.Config().SubjectTransform; t != nil && core.IsBucketSubject([]byte(t.Destination)) {
		return true
	}
	return core.IsBucketSubject(subj)
}

// coversStream reports whether s has all subjects on which messages enter a stream, from publishers or from sources.
func coversStream(s *access.Scope, c *api.StreamConfig) bool {
	subjects := slices.Clone(c.Subjects)
	for _, src := range c.Sources {
		if len(src.SubjectTransforms) == 0 {
			subjects = append(subjects, cmp.Or(src.FilterSubject, ">"))
		}
		for _, t := range src.SubjectTransforms {
			subjects = append(subjects, destinationPattern(t))
		}
	}
	return !slices.ContainsFunc(subjects, func(pattern string) bool { return !s.Covers(pattern) })
}

// destinationPattern returns a pattern that matches all results of a source's transform.
func destinationPattern(config api.SubjectTransform) string {
	if config.Destination == "" {
		return cmp.Or(config.Source, ">")
	}
	t, err := api.NewTransform(config)
	if err != nil {
		return ">"
	}
	inverse, err := t.Inverse()
	if err != nil {
		return ">"
	}
	return inverse.Source()
}

var (
	rollupLine    = []byte("Nats-Rollup:")
	scheduleLines = []byte("Nats-Schedule")
)

// confineCopy returns the header block of a message that the server has republished or delivered to the stream, without
// the headers that affect other subjects. The message is not refused, because nobody would send it again.
func confineCopy(subj, header []byte) []byte {
	var h headers.Publish
	h.Parse(header)
	if h.Schedule != nil || h.EndsSchedule() {
		header = withoutLines(header, scheduleLines)
	}
	if bytes.EqualFold(h.Rollup, rollupAll) || bytes.ContainsAny(subj, "*>") {
		header = withoutLines(header, rollupLine)
	}
	return header
}

// confineSourced removes Nats-Rollup: all from a sourced message, if the stream has messages from elsewhere too. The
// header itself has to go, or the stream's own mirrors would apply it.
func confineSourced(p *incomingMessage, c *api.StreamConfig) {
	if bytes.EqualFold(p.headers.Rollup, rollupAll) && len(c.Subjects)+len(c.Sources) > 1 {
		p.header, p.headers.Rollup = withoutLines(p.header, rollupLine), nil
	}
}

// withoutLines returns a copy of a header block without the lines that begin with prefix.
func withoutLines(header, prefix []byte) []byte {
	b := headers.AppendLinesWithout([]byte(api.HeaderVersion+"\r\n"), header, [][]byte{prefix})
	return append(b, "\r\n"...)
}
