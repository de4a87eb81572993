package subjects

import "math/bits"

// hashFilter rules out most hashes of the subjects that a Matcher does not match, without a lookup in the table. It is
// a bitmap of the hashes' highest bits, so a scan of an index, which is sorted by hash, reads it in order.
type hashFilter struct {
	words []uint64
	shift int
	next  ID // the matching IDs below this value have been added
}

// filterBitsPerSubject is the least size of a hashFilter. It lets one in so many other hashes pass.
const filterBitsPerSubject = 16

func (f *hashFilter) locate(hash uint64) (word *uint64, bit uint64) {
	i := hash >> f.shift
	return &f.words[i/64], 1 << (i % 64)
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
		word, bit := f.locate(t.Entry(id).Hash)
		*word |= bit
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

func (m *Matcher) rulesOut(hash uint64) bool {
	if m.hashes == nil || int(m.hashes.next) < m.numTested {
		return false
	}
	word, bit := m.hashes.locate(hash)
	return *word&bit == 0
}
