package subjects

import "math/bits"

// hashFilter rules out most hashes of the subjects that a Matcher does not match, without a lookup in the table. It is
// a Bloom filter with three bits of one word for each hash. The hash's highest bits select the word, so a scan of an
// index, which is sorted by hash, reads the filter in order.
type hashFilter struct {
	words []uint64
	shift int
	next  ID // the matching IDs below this value have been added
}

// filterBitsPerSubject is the least size of a hashFilter. It lets about one in a hundred other hashes pass.
const filterBitsPerSubject = 16

func (f *hashFilter) locate(hash uint64) (word *uint64, mask uint64) {
	i := hash >> f.shift
	return &f.words[i/64], 1<<(i%64) | 1<<(hash%64) | 1<<(hash/64%64)
}

// ExpectHashes announces n calls of HasHash. If few subjects of a large table match, it spends a part of the time that
// those calls take on making later ones faster.
func (m *Matcher) ExpectHashes(t *Table, n int) {
	numMatching := m.MatchNewSubjects(t)
	if !t.IsLarge() || numMatching > t.Len()/4 {
		m.hashes = nil
		return
	}
	if needed := max(numMatching*filterBitsPerSubject, 64); m.hashes == nil || needed > 64*len(m.hashes.words) {
		width := bits.Len(uint(needed - 1))
		m.hashes = &hashFilter{words: make([]uint64, 1<<width/64), shift: 64 - width}
	}
	f, first := m.hashes, m.hashes.next
	f.next = ID(m.numTested)
	m.eachFrom(first, func(id ID) bool {
		if n == 0 {
			f.next = id
			return false
		}
		n--
		word, mask := f.locate(t.Entry(id).Hash)
		*word |= mask
		return true
	})
}

// HasHash reports whether a subject with the given hash matches. MatchNewSubjects must have tested all subjects.
func (m *Matcher) HasHash(t *Table, hash uint64) (found bool) {
	if m.rulesOut(hash) {
		return false
	}
	t.EachWithHash(hash, func(id ID) bool {
		found = m.HasID(id)
		return !found
	})
	return found
}

// MayHaveHash is like HasHash, but may return true for a few other hashes. That saves the lookup in a large table.
func (m *Matcher) MayHaveHash(t *Table, hash uint64) bool {
	if m.isFilterComplete() {
		return !m.rulesOut(hash)
	}
	return m.HasHash(t, hash)
}

func (m *Matcher) isFilterComplete() bool {
	return m.hashes != nil && int(m.hashes.next) >= m.numTested
}

func (m *Matcher) rulesOut(hash uint64) bool {
	if !m.isFilterComplete() {
		return false
	}
	word, mask := m.hashes.locate(hash)
	return *word&mask != mask
}
