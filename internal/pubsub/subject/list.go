package subject

import (
	"slices"
	"sort"
)

// List is an immutable list of valid patterns, such as the filters of a consumer. The time of a lookup grows only with
// the logarithm of its length. The zero value is an empty list.
type List struct {
	sorted []string // those with the same leading tokens are adjacent
}

// maxScannedPatterns is the number of patterns up to which testing each is faster than a binary search.
const maxScannedPatterns = 16

// NewList returns a list of the patterns.
func NewList(patterns []string) List {
	sorted := slices.Clone(patterns)
	slices.Sort(sorted)
	return List{sorted}
}

// Matches reports whether a published subject matches one of the patterns. It does not allocate.
func (l List) Matches(literal []byte) bool {
	if len(l.sorted) > maxScannedPatterns {
		return findCovering(l.sorted, 0, literal, func(pattern string) bool { return Matches(literal, pattern) })
	}
	for _, pattern := range l.sorted {
		if Matches(literal, pattern) {
			return true
		}
	}
	return false
}

// Covers reports whether a valid pattern is a subset of one in the list.
func (l List) Covers(sub string) bool {
	return findCovering(l.sorted, 0, sub, func(super string) bool { return IsSubset(sub, super) })
}

// HasSubset reports whether one of the patterns equals another, or is a subset of it.
func (l List) HasSubset() bool {
	for i, sub := range l.sorted {
		isCoveredBy := func(super string) bool { return super != sub && IsSubset(sub, super) }
		if (i > 0 && l.sorted[i-1] == sub) || findCovering(l.sorted, 0, sub, isCoveredBy) {
			return true
		}
	}
	return false
}

// findCovering reports whether accept returns true for a pattern. It leaves out most patterns that do not cover the
// wanted subject. The patterns share their first offset bytes, which are whole tokens and cover those that precede
// rest.
func findCovering[S Bytes](patterns []string, offset int, rest S, accept func(pattern string) bool) bool {
	if len(patterns) <= maxScannedPatterns {
		return slices.ContainsFunc(patterns, accept)
	}
	if acceptsEnding(patterns, offset, ">", accept) {
		return true
	}
	end := tokenEnd(rest, 0)
	if end == len(rest) {
		return acceptsEnding(patterns, offset, "*", accept) || acceptsEnding(patterns, offset, rest, accept)
	}
	token, next := rest[:end+1], rest[end+1:]
	if findCovering(continuingWith(patterns, offset, "*."), offset+len("*."), next, accept) {
		return true
	}
	return string(token) != "*." && findCovering(continuingWith(patterns, offset, token), offset+len(token), next, accept)
}

// acceptsEnding calls accept for the pattern that has only the given token after its first offset bytes, if there is
// one.
func acceptsEnding[S Bytes](patterns []string, offset int, token S, accept func(pattern string) bool) bool {
	i := sort.Search(len(patterns), func(i int) bool { return patterns[i][offset:] >= string(token) })
	return i < len(patterns) && patterns[i][offset:] == string(token) && accept(patterns[i])
}

// continuingWith returns the patterns that have prefix after their first offset bytes.
func continuingWith[S Bytes](patterns []string, offset int, prefix S) []string {
	patterns = patterns[sort.Search(len(patterns), func(i int) bool { return patterns[i][offset:] >= string(prefix) }):]
	return patterns[:sort.Search(len(patterns), func(i int) bool {
		rest := patterns[i][offset:]
		return len(rest) < len(prefix) || rest[:len(prefix)] != string(prefix)
	})]
}
