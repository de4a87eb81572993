package subjects

import (
	"iter"
	"math/bits"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Matcher is a set of subject filters, together with the IDs of the subjects in one Table that they match. Update tests
// only the subjects that were added since its last call, and starts over after Table.Compact. A Match is not safe for
// concurrent use.
type Matcher struct {
	patterns    []string
	numLiterals int // number of patterns without a wildcard; they come first in patterns
	matchesAll  bool

	epoch       uint32 // the Table's epoch at the last MatchNewSubjects
	numTested   int    // all IDs below this value have been tested
	numMatching int    // number of tested IDs that match

	// The matching IDs are stored in the most compact of three forms. While storesIDs is false, every tested ID matches
	// and nothing is stored. Once it is true, the matching IDs are in ids, a sorted list, or, if there are many, in
	// bits, a bitmap. The aim is that a thousand consumers on a million subjects cost only kilobytes each.
	storesIDs bool
	ids       []ID
	bits      []uint64
}

// NewMatcher compiles subject filters, which must be valid. If there are no filters, every subject matches.
func NewMatcher(patterns []string) *Matcher {
	m := &Matcher{matchesAll: len(patterns) == 0}
	for _, p := range patterns {
		if p == ">" || p == "" {
			m.matchesAll = true
		}
		if !subject.HasWildcard(p) {
			m.patterns = append(m.patterns, p)
		}
	}
	m.numLiterals = len(m.patterns)
	for _, p := range patterns {
		if subject.HasWildcard(p) {
			m.patterns = append(m.patterns, p)
		}
	}
	return m
}

// MatchesAll reports whether the filters match every possible subject, in which case no IDs need to be looked up.
func (m *Matcher) MatchesAll() bool { return m.matchesAll }

// MatchesSubject reports whether the filters match the given subject.
func (m *Matcher) MatchesSubject(name []byte) bool {
	if m.matchesAll {
		return true
	}
	for _, p := range m.patterns {
		if subject.Matches(name, p) {
			return true
		}
	}
	return false
}

// MatchesAllKnownSubjects reports whether the filters match all subjects that MatchNewSubjects has tested so far.
func (m *Matcher) MatchesAllKnownSubjects() bool {
	return m.matchesAll || !m.storesIDs && m.numTested > 0
}

// MatchNewSubjects tests the subjects that were added to the table since the last call, and returns the total number of
// matching IDs. The count may include subjects that have no messages.
func (m *Matcher) MatchNewSubjects(t *Table) int {
	if m.epoch != t.epoch || m.numTested > t.Len() {
		m.epoch, m.numTested, m.numMatching, m.storesIDs, m.ids, m.bits = t.epoch, 0, 0, false, m.ids[:0], nil
	}
	switch {
	case m.matchesAll:
		m.numTested, m.numMatching = t.Len(), t.Len()
	case m.numLiterals == len(m.patterns):
		m.updateLiterals(t)
	default:
		for ; m.numTested < t.Len(); m.numTested++ {
			id := ID(m.numTested)
			matches := m.MatchesSubject(t.Name(id))
			if !matches && !m.storesIDs {
				m.switchToList(id)
			}
			if matches {
				m.add(id)
			}
		}
	}
	return m.numMatching
}

// updateLiterals implements MatchNewSubjects for filters without wildcards. It looks up each filter in the table instead of
// testing every subject.
func (m *Matcher) updateLiterals(t *Table) {
	m.storesIDs = true
	if m.numTested < t.Len() && m.numMatching < len(m.patterns) {
		for _, p := range m.patterns {
			id, ok := t.GetString(p)
			if at, known := slices.BinarySearch(m.ids, id); ok && !known {
				m.ids = slices.Insert(m.ids, at, id)
				m.numMatching++
			}
		}
	}
	m.numTested = t.Len()
}

// switchToList makes m store its matching IDs in a list; until now, every tested ID has matched and none was stored.
// The list starts with the IDs from 0 to end-1, which are all known to match.
func (m *Matcher) switchToList(end ID) {
	m.storesIDs, m.numMatching = true, 0
	for id := range end {
		m.add(id)
	}
}

// add records a matching ID, which must be greater than all IDs recorded before.
func (m *Matcher) add(id ID) {
	m.numMatching++
	switch {
	case !m.storesIDs:
	case m.bits != nil:
		m.setBit(id)
	case len(m.ids) >= 64 && len(m.ids) > int(id)/32:
		m.bits = make([]uint64, 0, id>>6+1)
		for _, before := range m.ids {
			m.setBit(before)
		}
		m.setBit(id)
		m.ids = nil
	default:
		m.ids = append(m.ids, id)
	}
}

func (m *Matcher) setBit(id ID) {
	for int(id>>6) >= len(m.bits) {
		m.bits = append(m.bits, 0)
	}
	m.bits[id>>6] |= 1 << (id & 63)
}

// HasID reports whether the subject with the given ID matches. Update must already have tested the ID.
func (m *Matcher) HasID(id ID) bool {
	switch {
	case m.matchesAll:
		return true
	case !m.storesIDs:
		return int(id) < m.numTested
	case m.bits != nil:
		return int(id>>6) < len(m.bits) && m.bits[id>>6]&(1<<(id&63)) != 0
	}
	_, ok := slices.BinarySearch(m.ids, id)
	return ok
}

// Each calls yield for each matching ID that MatchNewSubjects has found, in ascending order, until yield returns false.
func (m *Matcher) Each(yield func(ID) bool) {
	switch {
	case !m.storesIDs:
		for id := range ID(m.numTested) {
			if !yield(id) {
				return
			}
		}
	case m.bits != nil:
		for i, word := range m.bits {
			for ; word != 0; word &= word - 1 {
				if !yield(ID(i<<6 + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	default:
		for _, id := range m.ids {
			if !yield(id) {
				return
			}
		}
	}
}

// MatchingIDs returns an iterator over the IDs of the subjects in t that match. It first tests any subjects that are new.
func (m *Matcher) MatchingIDs(t *Table) iter.Seq[ID] {
	m.MatchNewSubjects(t)
	return m.Each
}

// GetString is like Get, but takes a string. It does not allocate for subjects of up to 256 bytes.
func (t *Table) GetString(name string) (ID, bool) {
	var buf [256]byte
	if len(name) > len(buf) {
		return t.Get([]byte(name))
	}
	return t.Get(buf[:copy(buf[:], name)])
}
