package diagnosis

// A filter that matches no message is right if its event has not happened yet. This file finds the signs that it is
// wrong. [I-16]

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// The limits of one search for a misspelling, which holds up the stream. [I-3]
const (
	maxLookalikeQueries  = 16
	maxLookalikeSubjects = 2048
)

// hasUselessFilter ignores those who wait for a key, an object or a topic that does not exist yet. A similar
// subject may be that of a schedule, which a consumer of it would remove before it has fired.
func (f *Facts) hasUselessFilter() bool {
	mayHaveSchedules := f.StreamConfig != nil && f.StreamConfig.AllowMsgSchedules
	return f.MayBeMisspelled() && ((f.IsMisspelled && !mayHaveSchedules) || f.isFilterOutsideStream() || f.isFilterBeforeTransform())
}

// MayMatchNothing reports whether it is worth looking up Facts.MatchesNothing. Where consuming removes messages, a
// filter that has matched before is right.
func (f *Facts) MayMatchNothing() bool {
	return f.IsFilterIdle() && !(f.RemovesConsumed && f.HasDelivered)
}

// MayBeMisspelled reports whether it is worth looking up Facts.IsMisspelled.
func (f *Facts) MayBeMisspelled() bool {
	isWatcher := drops.IsBucket(f.Stream) && f.Config.Durable == "" && f.Config.AckPolicy == api.AckNone
	return f.MatchesNothing && !isWatcher && !f.isForMQTT()
}

// TrustsFilter reports whether only earlier deliveries speak for the filter. That leaves the question open if the
// filter may have been another one then.
func (f *Facts) TrustsFilter() bool { return f.IsFilterIdle() && f.RemovesConsumed && f.HasDelivered }

// IsFilterIdle reports whether the stream has messages, and a consumer with a filter has nothing to do.
func (f *Facts) IsFilterIdle() bool {
	return len(f.Config.Filters()) > 0 && f.StreamMessages > 0 && f.Waiting == 0 && f.Unacked == 0
}

func (f *Facts) filterOverlaps(subjects ...string) bool {
	return slices.ContainsFunc(f.Config.Filters(), func(a string) bool {
		return slices.ContainsFunc(subjects, func(b string) bool { return subject.Overlaps(a, b) })
	})
}

// knowsStoredSubjects reports whether the stream's configuration says which subjects its messages can have.
func (f *Facts) knowsStoredSubjects() bool {
	s := f.StreamConfig
	return s != nil && s.Mirror == nil && len(s.Sources) == 0
}

// isFilterOutsideStream reports whether the filter matches none of the subjects that the stream listens on.
func (f *Facts) isFilterOutsideStream() bool {
	s := f.StreamConfig
	return f.knowsStoredSubjects() && len(f.Config.Filters()) > 0 && s.SubjectTransform == nil && !f.filterOverlaps(s.Subjects...)
}

// isFilterBeforeTransform reports whether the filter is for subjects that the stream stores under others, which it
// cannot match.
func (f *Facts) isFilterBeforeTransform() bool {
	if !f.knowsStoredSubjects() || f.StreamConfig.SubjectTransform == nil {
		return false
	}
	t := f.StreamConfig.SubjectTransform
	stored := strings.Split(t.Destination, ".")
	isFunction := func(token string) bool { return strings.Contains(token, "{{") || strings.HasPrefix(token, "$") }
	if i := slices.IndexFunc(stored, isFunction); i >= 0 {
		stored = append(stored[:i], ">") // a function may yield several tokens
	}
	return f.filterOverlaps(cmp.Or(t.Source, ">")) && !f.filterOverlaps(strings.Join(stored, "."))
}

// LooksMisspelled reports whether a stream has a subject that one of the filters would match but for a slip: a mistyped
// word, or a last token too many or too few. matching returns the stream's subjects that match a filter.
func LooksMisspelled(filters []string, matching func(filter string) iter.Seq[string]) bool {
	numQueries := 0
	has := func(tokens []string, isLookalike func(subj string) bool) bool {
		numQueries++
		if numQueries > maxLookalikeQueries {
			return false
		}
		numSubjects := 0
		for subj := range matching(strings.Join(tokens, ".")) {
			if isLookalike(subj) {
				return true
			}
			numSubjects++
			if numSubjects == maxLookalikeSubjects {
				break
			}
		}
		return false
	}
	isAny := func(string) bool { return true }
	for _, filter := range filters[:min(len(filters), maxLookalikeQueries)] {
		tokens := strings.Split(filter, ".")
		last := len(tokens) - 1
		if tokens[last] != ">" && has(slices.Concat(tokens, []string{">"}), isAny) {
			return true
		}
		if subject.HasWildcard(tokens[last]) && last > 0 && has(tokens[:last], isAny) {
			return true
		}
		for i, word := range tokens {
			isSlip := func(subj string) bool { return isMistyped(word, strings.Split(subj, ".")[i]) }
			if isWord(word) && has(slices.Concat(tokens[:i], []string{"*"}, tokens[i+1:]), isSlip) {
				return true
			}
		}
	}
	return false
}

// isWord is false for wildcards, and for ids and versions, which are meant to differ from their like in one character.
func isWord(token string) bool {
	return !subject.HasWildcard(token) && !strings.ContainsAny(token, "0123456789")
}

// isMistyped reports whether two different words differ only in case, in two swapped letters, or in one letter. Short
// words and a changed last letter do not count, because such words are siblings, as are "de" and "dk", or "tenant-a"
// and "tenant-b".
func isMistyped(a, b string) bool {
	a, b = strings.ToLower(a), strings.ToLower(b)
	if !isWord(a) || !isWord(b) {
		return false
	}
	n := min(len(a), len(b))
	numDifferent := 0
	for i := range n {
		if a[i] != b[i] {
			numDifferent++
		}
	}
	hasOtherLetter := len(a) == len(b) && numDifferent == 1
	areSiblings := n < 3 || (hasOtherLetter && (n < 5 || a[n-1] != b[n-1]))
	return a == b || (!areSiblings && subject.CorrectTypo(a, b) != "")
}
