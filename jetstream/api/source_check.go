package api

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// checkMirror validates the configuration of a mirror, and rejects the stream settings that a mirror may not use.
// [J-92]
func checkMirror(c *StreamConfig, env *StreamEnv) *Error {
	m := c.Mirror
	if m == nil {
		return nil
	}
	switch {
	case c.FirstSeq != 0:
		return ErrMirrorWithFirstSeq
	case len(c.Subjects) > 0:
		return ErrMirrorWithSubjects
	case len(c.Sources) > 0:
		return ErrMirrorWithSources
	case c.AllowMsgCounter:
		return ErrMirrorWithCounters
	case c.AllowAtomicPublish:
		return ErrMirrorWithAtomicPublish
	case c.AllowBatchPublish:
		return ErrMirrorWithBatchPublish
	case c.AllowMsgSchedules:
		return ErrMirrorWithMsgSchedules
	case m.Consumer != nil && !m.hasValidConsumer():
		return ErrMirrorDurableConsumerCfgInvalid
	case m.FilterSubject != "" && len(m.SubjectTransforms) > 0:
		return ErrMirrorMultipleFiltersNotAllowed
	case c.SubjectDeleteMarkerTTL > 0:
		return errInvalid("subject delete markers forbidden on mirrors")
	}
	if m.FilterSubject != "" && !subject.Valid(m.FilterSubject) {
		return ErrMirrorInvalidSubjectFilter.With(fmt.Sprintf("%v %s", errInvalidSubject, m.FilterSubject))
	}
	if err := checkTransforms(m.SubjectTransforms, ErrMirrorInvalidSubjectFilter, ErrMirrorInvalidTransformDestination,
		ErrMirrorOverlappingSubjectFilters); err != nil {
		return err
	}
	if m.External == nil {
		if !ValidName(m.Name) || len(m.Name) > maxNameLen {
			return ErrMirrorInvalidStreamName
		}
		if o := env.Origin(m.Name); o != nil {
			if c.MaxMsgSize > 0 && o.MaxMsgSize > 0 && c.MaxMsgSize < o.MaxMsgSize {
				return ErrMirrorMaxMessageSizeTooBig
			}
			// A mirror serves direct gets on behalf of its origin stream if the origin allows direct gets.
			if env.pedantic && c.MirrorDirect != o.AllowDirect {
				return ErrPedantic.With("origin stream has direct get set, mirror has it disabled") // in either direction
			}
			c.MirrorDirect = o.AllowDirect
		}
		return nil
	}
	return c.checkExternalPrefixes(m.External)
}

// hasValidConsumer checks the settings of a mirror or source that reads from a durable consumer. The consumer name and
// the deliver subject must be valid. A start position, a filter and transforms are not allowed.
func (s *StreamSource) hasValidConsumer() bool {
	hasStart := s.OptStartSeq != 0 || s.OptStartTime != nil
	hasFilter := s.FilterSubject != "" || len(s.SubjectTransforms) > 0
	return ValidName(s.Consumer.Name) && subject.ValidLiteral(s.Consumer.DeliverSubject) && !hasStart && !hasFilter
}

// checkTransforms validates the subject transforms of a mirror or source. The last three parameters are the errors to
// return for an invalid source subject, an invalid destination, and overlapping source subjects. (A message is
// rewritten by the first transform that matches it.)
func checkTransforms(list []SubjectTransform, badSource, badDest, overlap *Error) *Error {
	for i, t := range list {
		if t.Source != "" && !subject.Valid(t.Source) {
			return badSource.With(fmt.Sprintf("%v %s", errInvalidSubject, t.Source))
		}
		if t.Destination != "" {
			if _, err := NewTransform(t); err != nil {
				return badDest.With(err)
			}
		}
		for _, o := range list[:i] {
			if subject.Overlaps(filterOrAll(t.Source), filterOrAll(o.Source)) {
				return overlap
			}
		}
	}
	return nil
}

func filterOrAll(s string) string {
	if s == "" {
		return ">"
	}
	return s
}

// checkSources checks a stream's sources. [J-93]
func checkSources(c *StreamConfig, env *StreamEnv) *Error {
	if len(c.Sources) > 0 && c.AllowMsgSchedules {
		return ErrSourceWithMsgSchedules
	}
	for i, s := range c.Sources {
		if s.External == nil && (!ValidName(s.Name) || len(s.Name) > maxNameLen) {
			return ErrSourceInvalidStreamName
		}
		for _, o := range c.Sources[:i] {
			if s.sameAs(o) {
				return ErrSourceDuplicateDetected
			}
		}
		if s.FilterSubject != "" && len(s.SubjectTransforms) > 0 {
			return ErrSourceMultipleFiltersNotAllowed
		}
		if s.FilterSubject != "" && !subject.Valid(s.FilterSubject) {
			return ErrSourceInvalidSubjectFilter.With(fmt.Sprintf("%v %s", errInvalidSubject, s.FilterSubject))
		}
		if err := checkTransforms(s.SubjectTransforms, ErrSourceInvalidSubjectFilter, ErrSourceInvalidTransformDestination,
			ErrSourceOverlappingSubjectFilters); err != nil {
			return err
		}
		if err := c.checkSourceConsumer(i, s); err != nil {
			return err
		}
		if s.External != nil {
			if err := c.checkExternalPrefixes(s.External); err != nil {
				return err
			}
			continue
		}
		o := env.Origin(s.Name)
		areBothLimited := o != nil && c.MaxMsgSize > 0 && o.MaxMsgSize > 0
		if areBothLimited && c.MaxMsgSize < o.MaxMsgSize {
			return ErrSourceMaxMessageSizeTooBig
		}
	}
	return nil
}

func (c *StreamConfig) checkSourceConsumer(i int, s *StreamSource) *Error {
	if s.Consumer == nil {
		return nil
	}
	if !s.hasValidConsumer() {
		return ErrSourceDurableConsumerCfgInvalid
	}
	for _, o := range c.Sources[:i] {
		if o.Consumer != nil && o.Consumer.Name == s.Consumer.Name && o.Name == s.Name {
			return ErrSourceDurableConsumerDuplicateDetected
		}
	}
	return nil
}

// sameAs reports whether two sources are duplicates: they read the same stream with the same filter and transforms.
func (s *StreamSource) sameAs(o *StreamSource) bool {
	return s.Name == o.Name && s.FilterSubject == o.FilterSubject && equalAsJSON(s.External, o.External) &&
		slices.Equal(s.SubjectTransforms, o.SubjectTransforms)
}

// ownAPIPrefix is the prefix of the account's own JetStream API. It may not be used as the API prefix of an external
// stream.
const ownAPIPrefix = "$JS.API"

// checkExternalPrefixes validates the API prefix and the deliver prefix of an external stream. [J-96]
func (c *StreamConfig) checkExternalPrefixes(x *ExternalStream) *Error {
	if x.DeliverPrefix != "" {
		if !subject.ValidLiteral(x.DeliverPrefix) {
			return ErrStreamInvalidExternalDeliverySubj.With(x.DeliverPrefix)
		}
		for _, s := range c.Subjects {
			if subject.Overlaps(s, x.DeliverPrefix+".>") {
				return ErrStreamExternalDelPrefixOverlaps.With(x.DeliverPrefix, s)
			}
		}
	}
	if x.APIPrefix == "" {
		return nil
	}
	if !subject.ValidLiteral(x.APIPrefix) {
		return errInvalid("stream external api prefix %q must be a valid subject without wildcards", x.APIPrefix)
	}
	if x.APIPrefix == ownAPIPrefix {
		return ErrStreamExternalAPIOverlap.With(x.APIPrefix, ownAPIPrefix)
	}
	return nil
}

// checkSourcingCycles rejects a stream that would source from itself, directly or through other streams. It also
// rejects a stream that would receive the same messages twice. For example, the sources [A, B] are rejected if B
// sources all of A.
func checkSourcingCycles(c *StreamConfig, env *StreamEnv) *Error {
	taken := map[string]bool{c.Name: true}
	for _, s := range c.sameAccountUpstreams() {
		if s.Name == c.Name || env.sourcesFromAny(s.Name, taken, map[string]bool{}) {
			return errInvalid("detected cycle")
		}
		taken[s.Name] = true
	}
	if env.hasMessageLoop(c) {
		return errInvalid("detected cycle")
	}
	return nil
}

// sourcesFromAny reports whether the named stream mirrors or sources all messages of any stream in targets, directly or
// through other streams. It skips sources that have a filter, because the filter may exclude those messages.
func (e *StreamEnv) sourcesFromAny(name string, targets, seen map[string]bool) bool {
	o := e.Origin(name)
	if o == nil || seen[name] {
		return false
	}
	seen[name] = true
	for _, next := range o.sameAccountUpstreams() {
		if next != o.Mirror && next.FilterSubject != "" {
			continue
		}
		if targets[next.Name] || e.sourcesFromAny(next.Name, targets, seen) {
			return true
		}
	}
	return false
}

// filteredStream identifies a subset of one stream's messages: those that match a subject pattern.
type filteredStream struct{ stream, subjects string }

// hasMessageLoop reports whether a message of stream c could return to c through mirrors and sources, and so loop
// forever. Streams may source from each other as long as they exchange different subjects.
func (e *StreamEnv) hasMessageLoop(c *StreamConfig) bool {
	for f := range e.transitiveSources(c, filteredStream{c.Name, ">"}) {
		if f.stream == c.Name && e.transitiveSources(c, f)[f] {
			return true
		}
	}
	return false
}

// transitiveSources traces a flow (a stream and a subject pattern) back through mirrors and sources. It returns all
// flows whose messages can end up in the given one, directly or through other streams.
func (e *StreamEnv) transitiveSources(c *StreamConfig, of filteredStream) map[filteredStream]bool {
	found := make(map[filteredStream]bool)
	for next := []filteredStream{of}; len(next) > 0; {
		f := next[len(next)-1]
		next = next[:len(next)-1]
		o := c
		if f.stream != c.Name {
			o = e.Origin(f.stream)
			if o == nil {
				continue
			}
		}
		for _, s := range o.sameAccountUpstreams() {
			for _, subj := range s.subjectsBeforeTransform(f.subjects) {
				from := filteredStream{s.Name, subj}
				if !found[from] {
					found[from] = true
					next = append(next, from)
				}
			}
		}
	}
	return found
}

// subjectsBeforeTransform applies the source's filter and transforms in reverse. Given a subject pattern in the
// sourcing stream, it returns the corresponding patterns in the origin stream.
func (s *StreamSource) subjectsBeforeTransform(pattern string) []string {
	maps := s.SubjectTransforms
	if len(maps) == 0 {
		maps = []SubjectTransform{{Source: s.FilterSubject}}
	}
	var list []string
	for _, m := range maps {
		src := cmp.Or(m.Source, ">")
		if m.Destination != "" {
			if subject.Overlaps(destinationPattern(m.Destination), pattern) {
				list = append(list, src)
			}
		} else if both, ok := subject.Intersect(src, pattern); ok {
			list = append(list, both)
		}
	}
	return list
}

// sameAccountUpstreams returns the streams of the same account that stream c mirrors or sources.
func (c *StreamConfig) sameAccountUpstreams() []*StreamSource {
	var list []*StreamSource
	if c.Mirror != nil && c.Mirror.External == nil {
		list = append(list, c.Mirror)
	}
	for _, s := range c.Sources {
		if s.External == nil {
			list = append(list, s)
		}
	}
	return list
}
