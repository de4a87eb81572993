package subjects

import (
	"iter"
	"math/bits"
	"slices"
	"sort"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Matcher is a set of subject filters, together with the IDs of the subjects in one Table that they match.
// MatchNewSubjects considers only the subjects that were added since its last call, and starts over after
// Table.Compact. A Matcher is not safe for concurrent use.
type Matcher struct {
	literals   []string     // the filters without a wildcard, sorted
	wildcards  []string     // the other filters
	lookup     subject.List // of wildcards
	matchesAll bool

	epoch       uint64 // the Table's epoch at the last MatchNewSubjects
	numTested   int    // all IDs below this value have been tested
	numMatching int    // number of tested IDs that match

	// The matching IDs are stored in the most compact of three forms. While storesIDs is false, every tested ID matches
	// and nothing is stored. Once it is true, the matching IDs are in ids, a sorted list, or, if there are many, in
	// bits, a bitmap. The aim is that a thousand consumers on a million subjects cost only kilobytes each.
	storesIDs bool
	ids       []ID
	bits      []uint64

	search   *search // the search in progress, or nil
	scanEnd  int     // the IDs below this value are tested one by one, because a search for them was given up
	prepared *lastSeqs
	hashes   *hashFilter // nil unless ExpectHashes has found it worthwhile
}

// search is a lookup of a Matcher's filters in the table's hash table and order.
type search struct {
	end       int      // the table's length when the search began; later subjects are left out
	budget    int      // the remaining cost at which the search is given up
	walk      walk     // the walk for wildcards[0]
	wildcards []string // the filters that remain
	found     []ID
}

// scanRatio is how many subjects can be tested one by one, with sequential memory accesses, for the cost that a search
// may spend on one. A search that turns out to visit much of the table thus adds little to the scan that follows it.
const scanRatio = 32

// maxTestCost is the time of a lookup in a long subject.List, in comparisons with one filter.
const maxTestCost = 32

// NewMatcher compiles subject filters, which must be valid. If there are no filters, every subject matches.
func NewMatcher(patterns []string) *Matcher {
	m := &Matcher{matchesAll: len(patterns) == 0}
	for _, p := range patterns {
		if p == ">" || p == "" {
			m.matchesAll = true
		}
		if subject.HasWildcard(p) {
			m.wildcards = append(m.wildcards, p)
		} else {
			m.literals = append(m.literals, p)
		}
	}
	slices.Sort(m.literals)
	m.lookup = subject.NewList(m.wildcards)
	return m
}

// MatchesAll reports whether the filters match every possible subject, in which case no IDs need to be looked up.
func (m *Matcher) MatchesAll() bool { return m.matchesAll }

// MatchesSubject reports whether the filters match the given subject.
func (m *Matcher) MatchesSubject(name []byte) bool {
	if m.matchesAll || m.lookup.Matches(name) {
		return true
	}
	i := sort.Search(len(m.literals), func(i int) bool { return m.literals[i] >= string(name) })
	return i < len(m.literals) && m.literals[i] == string(name)
}

// MatchesAllKnownSubjects reports whether the filters match all subjects that MatchNewSubjects has tested so far.
func (m *Matcher) MatchesAllKnownSubjects() bool {
	return m.matchesAll || (!m.storesIDs && m.numTested > 0)
}

// MatchNewSubjects finds the matches among the subjects that were added to the table since the last call, and returns
// the total number of matching IDs. The count may include subjects that have no messages.
func (m *Matcher) MatchNewSubjects(t *Table) int {
	for done := m.epoch == t.epoch && m.numTested == t.Len(); !done; {
		done = m.MatchSome(t)
	}
	return m.numMatching
}

// MatchSome does one step of MatchNewSubjects, and reports whether all subjects have been tested.
func (m *Matcher) MatchSome(t *Table) (done bool) {
	if m.epoch != t.epoch {
		*m = Matcher{literals: m.literals, wildcards: m.wildcards, lookup: m.lookup, matchesAll: m.matchesAll, epoch: t.epoch}
	}
	numNew := t.Len() - m.numTested
	switch {
	case m.search != nil:
		m.continueSearch(t)
	case m.matchesAll || (!m.storesIDs && m.coversTable(t, numNew)):
		m.numTested, m.numMatching = t.Len(), t.Len()
	case m.numTested < m.scanEnd || numNew < max(len(m.literals), len(m.wildcards), 2*scanRatio):
		m.scanSome(t)
	default:
		m.beginSearch(t)
		m.continueSearch(t)
	}
	return m.numTested == t.Len()
}

// coversTable reports whether one filter is known to match all subjects of t. It does not look if testing the numNew
// untested subjects is cheaper, or has been chosen.
func (m *Matcher) coversTable(t *Table, numNew int) bool {
	isWorthLooking := len(m.wildcards) <= maxTestCost || (len(m.wildcards) <= numNew && m.numTested >= m.scanEnd)
	return isWorthLooking && slices.ContainsFunc(m.wildcards, t.isCoveredBy)
}

// testCost estimates the time of MatchesSubject, in comparisons with one filter.
func (m *Matcher) testCost() int { return min(len(m.wildcards), maxTestCost) }

// scanSome tests the next subjects one by one.
func (m *Matcher) scanSome(t *Table) {
	for end := min(t.Len(), m.numTested+StepSubjects/max(1, m.testCost())+1); m.numTested < end; m.numTested++ {
		switch id := ID(m.numTested); {
		case m.MatchesSubject(t.Name(id)):
			m.add(id)
		case !m.storesIDs:
			m.switchToList(id)
		}
	}
}

// beginSearch starts a search for the untested subjects, and looks up the literal filters.
func (m *Matcher) beginSearch(t *Table) {
	m.search = &search{end: t.Len(), budget: (t.Len() - m.numTested) / scanRatio * m.testCost(), wildcards: m.wildcards}
	for _, p := range m.literals {
		if id, ok := t.GetString(p); ok {
			m.noteFound(id)
		}
	}
}

func (m *Matcher) noteFound(id ID) {
	if int(id) >= m.numTested && int(id) < m.search.end {
		m.search.found = append(m.search.found, id)
	}
}

// continueSearch does one step of the search. If that completes the search, it records the matches.
func (m *Matcher) continueSearch(t *Table) {
	s := m.search
	for left := StepSubjects; len(s.wildcards) > 0; s.wildcards, s.walk.from = s.wildcards[1:], s.walk.from[:0] {
		s.walk.pattern = s.wildcards[0]
		cost, done := s.walk.advance(t, min(left, s.budget), m.noteFound)
		left, s.budget = left-cost-seekCost, s.budget-cost
		if !done {
			if s.budget <= 0 {
				m.search, m.scanEnd = nil, s.end
			}
			return
		}
	}
	slices.Sort(s.found)
	s.found = slices.Compact(s.found) // filters may overlap
	if !m.storesIDs && len(s.found) < s.end-m.numTested {
		m.switchToList(ID(m.numTested))
	}
	for _, id := range s.found {
		m.add(id)
	}
	m.search, m.numTested = nil, s.end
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

// HasID reports whether the subject with the given ID matches. MatchNewSubjects must already have tested the ID.
func (m *Matcher) HasID(id ID) bool {
	switch {
	case m.matchesAll:
		return true
	case !m.storesIDs:
		return int(id) < m.numTested
	case m.bits != nil:
		return int(id>>6) < len(m.bits) && m.bits[id>>6]&(1<<(id&63)) != 0
	}
	if len(m.ids) == 0 || id < m.ids[0] || id > m.ids[len(m.ids)-1] {
		return false
	}
	_, ok := slices.BinarySearch(m.ids, id)
	return ok
}

// Each calls yield for each matching ID that MatchNewSubjects has found, in ascending order, until yield returns false.
func (m *Matcher) Each(yield func(ID) bool) { m.eachFrom(0, yield) }

// eachFrom is like Each, but leaves out the IDs below first.
func (m *Matcher) eachFrom(first ID, yield func(ID) bool) {
	switch {
	case !m.storesIDs:
		for id := first; int(id) < m.numTested; id++ {
			if !yield(id) {
				return
			}
		}
	case m.bits != nil:
		for i := int(first >> 6); i < len(m.bits); i++ {
			for word := m.bits[i]; word != 0; word &= word - 1 {
				if id := ID(i<<6 + bits.TrailingZeros64(word)); id >= first && !yield(id) {
					return
				}
			}
		}
	default:
		skipped, _ := slices.BinarySearch(m.ids, first)
		for _, id := range m.ids[skipped:] {
			if !yield(id) {
				return
			}
		}
	}
}

// MatchingIDs returns an iterator over the IDs of the subjects in t that match. It first tests any subjects that are
// new.
func (m *Matcher) MatchingIDs(t *Table) iter.Seq[ID] {
	m.MatchNewSubjects(t)
	return m.Each
}

// CountDifference returns the number of messages in t that m matches minus the number that other matches. It visits
// only the subjects that one of the two matches, and fails if those are more than half as many as m matches.
func (m *Matcher) CountDifference(other *Matcher, t *Table) (n int64, ok bool) {
	numMatching := m.MatchNewSubjects(t)
	other.MatchNewSubjects(t)
	if !m.storesIDs || !other.storesIDs {
		return 0, m.storesIDs == other.storesIDs
	}
	if m.bits == nil || other.bits == nil { // few subjects match
		return 0, false
	}
	numWords, numDiffering := max(len(m.bits), len(other.bits)), 0
	for i := range numWords {
		numDiffering += bits.OnesCount64(m.word(i) ^ other.word(i))
	}
	if numDiffering > numMatching/2 {
		return 0, false
	}
	for i := range numWords {
		own := m.word(i)
		for differing := own ^ other.word(i); differing != 0; differing &= differing - 1 {
			bit := bits.TrailingZeros64(differing)
			count := int64(t.Entry(ID(i<<6 + bit)).Messages)
			if own&(1<<bit) != 0 {
				n += count
			} else {
				n -= count
			}
		}
	}
	return n, true
}

// word returns the ith word of the bitmap, which ends after the last matching ID.
func (m *Matcher) word(i int) uint64 {
	if i < len(m.bits) {
		return m.bits[i]
	}
	return 0
}

// GetString is like Get, but takes a string. It does not allocate for subjects of up to 256 bytes.
func (t *Table) GetString(name string) (ID, bool) {
	var buf [256]byte
	if len(name) > len(buf) {
		return t.Get([]byte(name))
	}
	return t.Get(buf[:copy(buf[:], name)])
}
