package subject

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"strings"
)

// Index holds the patterns of named owners, such as streams, and finds the owners whose patterns overlap a given one. A
// sublist cannot do that, because it looks up only literal subjects.
//
// The patterns are kept in one sorted slice, in which those with the same leading tokens are adjacent. A lookup costs a
// few binary searches for each token before the first wildcard, and then a comparison with each pattern that has those
// tokens.
//
// The zero value is an empty index. It is not safe for concurrent use, except by readers.
type Index struct {
	entries []indexEntry        // sorted by compareEntries
	byOwner map[string][]string // the sorted patterns of each owner that has any
}

type indexEntry struct{ pattern, owner string }

func compareEntries(a, b indexEntry) int {
	return cmp.Or(strings.Compare(a.pattern, b.pattern), strings.Compare(a.owner, b.owner))
}

// NewIndex returns an index of the given owners, which must be distinct, and their patterns. It is faster than a call
// of Set for each.
func NewIndex(owners iter.Seq2[string, []string]) *Index {
	x := &Index{byOwner: make(map[string][]string)}
	for owner, patterns := range owners {
		for _, pattern := range slices.Compact(slices.Sorted(slices.Values(patterns))) {
			x.byOwner[owner] = append(x.byOwner[owner], pattern)
			x.entries = append(x.entries, indexEntry{pattern, owner})
		}
	}
	slices.SortFunc(x.entries, compareEntries)
	return x
}

// Set replaces the patterns of an owner, which must be valid. Without patterns, the owner is removed.
func (x *Index) Set(owner string, patterns []string) {
	patterns = slices.Compact(slices.Sorted(slices.Values(patterns)))
	if slices.Equal(patterns, x.byOwner[owner]) {
		return
	}
	x.remove(owner)
	if len(patterns) == 0 {
		return
	}
	if x.byOwner == nil {
		x.byOwner = make(map[string][]string)
	}
	x.byOwner[owner] = patterns
	// Merge from the end, so that each entry is moved at most once.
	end := len(x.entries)
	x.entries = append(x.entries, make([]indexEntry, len(patterns))...)
	for i, pattern := range slices.Backward(patterns) {
		e := indexEntry{pattern, owner}
		at, _ := slices.BinarySearchFunc(x.entries[:end], e, compareEntries)
		copy(x.entries[at+i+1:], x.entries[at:end])
		x.entries[at+i], end = e, at
	}
}

func (x *Index) remove(owner string) {
	kept, rest := 0, x.entries
	keep := func(run []indexEntry) { kept += copy(x.entries[kept:], run) } // costs nothing for the first run, which stays in place
	for _, pattern := range x.byOwner[owner] {
		at, _ := slices.BinarySearchFunc(rest, indexEntry{pattern, owner}, compareEntries)
		keep(rest[:at])
		rest = rest[at+1:]
	}
	keep(rest)
	x.entries = slices.Delete(x.entries, kept, len(x.entries))
	delete(x.byOwner, owner)
}

// Overlapping returns the owner of each pattern in the index for which Overlaps reports an overlap with the given one.
// An owner appears once for each such pattern. The loop body must not change the index.
func (x *Index) Overlapping(pattern string) iter.Seq[string] {
	return func(yield func(string) bool) { yieldOverlapping(x.entries, 0, pattern, yield) }
}

// yieldOverlapping searches entries whose patterns share their first offset bytes. Those are whole tokens, and overlap
// the tokens that precede rest in the wanted pattern. It returns false if yield does.
func yieldOverlapping(entries []indexEntry, offset int, rest string, yield func(string) bool) bool {
	if len(entries) == 0 {
		return true
	}
	token, next, more := strings.Cut(rest, ".")
	if token == "*" || token == ">" {
		for _, e := range entries {
			if Overlaps(e.pattern[offset:], rest) && !yield(e.owner) {
				return false
			}
		}
		return true
	}
	endings := []string{">", "*", token}
	if more {
		endings = endings[:1]
	}
	for _, ending := range endings {
		for _, e := range withPrefix(entries, offset, ending) {
			if len(e.pattern) > offset+len(ending) {
				break
			}
			if !yield(e.owner) {
				return false
			}
		}
	}
	if !more {
		return true
	}
	literal := rest[:len(token)+1]
	return yieldOverlapping(withPrefix(entries, offset, "*."), offset+len("*."), next, yield) &&
		yieldOverlapping(withPrefix(entries, offset, literal), offset+len(literal), next, yield)
}

// withPrefix returns the entries whose patterns continue with prefix after their first offset bytes, which they all
// share.
func withPrefix(entries []indexEntry, offset int, prefix string) []indexEntry {
	entries = entries[sort.Search(len(entries), func(i int) bool { return entries[i].pattern[offset:] >= prefix }):]
	return entries[:sort.Search(len(entries), func(i int) bool { return !strings.HasPrefix(entries[i].pattern[offset:], prefix) })]
}
