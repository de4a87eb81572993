package file

import (
	"cmp"
	"slices"
	"sort"

	"github.com/midge-nats/midge/internal/store/subjects"
)

// This file finds many subjects in many indexes. The rows of an index are sorted by hash, so the subjects are sorted
// likewise and merged with them. Looking each row up in a large subject table instead takes several cache misses.

// hashedSubject is a subject with its hash.
type hashedSubject struct {
	hash uint64
	id   subjects.ID
}

func sortByHash(list []hashedSubject) {
	slices.SortFunc(list, func(a, b hashedSubject) int { return cmp.Compare(a.hash, b.hash) })
}

// skipHashesBelow returns the part of a sorted list that begins at hash. It is fast if that skips little.
func skipHashesBelow(list []hashedSubject, hash uint64) []hashedSubject {
	for i := range min(len(list), 16) {
		if list[i].hash >= hash {
			return list[i:]
		}
	}
	end := 16
	for end < len(list) && list[end-1].hash < hash {
		end *= 2
	}
	return list[sort.Search(min(end, len(list)), func(i int) bool { return list[i].hash >= hash }):]
}

// eachSubjectOf calls yield for each subject of a sorted list that the index has, until yield fails. first and count
// are as for searchPostings.
func (x *index) eachSubjectOf(list []hashedSubject, yield func(id subjects.ID, first, count int) error) error {
	if len(list) == 0 {
		return nil
	}
	isListed := func(hash uint64) bool {
		list = skipHashesBelow(list, hash)
		return len(list) > 0 && list[0].hash == hash
	}
	return x.eachRow(isListed, func(first, count int) error {
		for hash := list[0].hash; len(list) > 0 && list[0].hash == hash; list = list[1:] {
			if err := yield(list[0].id, first, count); err != nil {
				return err
			}
		}
		return nil
	})
}

// needsIndexScanLocked reports whether finding the messages of g that m matches takes a scan of its index.
func (s *Store) needsIndexScanLocked(m *subjects.Matcher, g *segment) bool {
	return g.idx != nil && g.numLive > 0 && !m.MatchesAllKnownSubjects() && g.idx.shouldScanFor(m.MatchNewSubjects(&s.subjects))
}

// isWorthSortingLocked reports whether sorting the subjects that m matches costs less than looking up numRows rows in
// the subject table.
func (s *Store) isWorthSortingLocked(m *subjects.Matcher, numRows int) bool {
	return numRows > m.MatchNewSubjects(&s.subjects)/4
}

// sortedMatchesLocked lists the subjects that m matches and that have messages at or after from. Of subjects with the
// same hash it lists one, because they share their row in an index.
func (s *Store) sortedMatchesLocked(m *subjects.Matcher, from uint64) []hashedSubject {
	list := make([]hashedSubject, 0, m.MatchNewSubjects(&s.subjects))
	for id := range m.Each {
		list = s.appendIfLiveFromLocked(list, id, from)
	}
	return sortDistinctHashes(list)
}

// appendIfLiveFromLocked appends a subject to list if it has messages at or after from.
func (s *Store) appendIfLiveFromLocked(list []hashedSubject, id subjects.ID, from uint64) []hashedSubject {
	if e := s.subjects.Entry(id); e.Messages > 0 && e.Last >= from {
		return append(list, hashedSubject{e.Hash, id})
	}
	return list
}

func sortDistinctHashes(list []hashedSubject) []hashedSubject {
	sortByHash(list)
	return slices.CompactFunc(list, func(a, b hashedSubject) bool { return a.hash == b.hash })
}

// countSubjectsFrom counts the live messages at or after from whose subjects are in a sorted list. g must have an
// index.
func (g *segment) countSubjectsFrom(list []hashedSubject, from uint64) (n uint64, err error) {
	c := postingCounter{seg: g, from: from}
	err = c.addSorted(list)
	return c.n, err
}

// postingCounter counts the live messages at or after from in parts of a sealed segment's posting list.
type postingCounter struct {
	segmentCount
	seg       *segment
	from      uint64
	listsSeqs bool // fill in segmentCount.seqs
	postings  positionReader
}

// addSorted counts the postings of the subjects in a sorted list.
func (c *postingCounter) addSorted(list []hashedSubject) error {
	c.postings.readsAhead = true
	defer c.postings.release()
	return c.seg.idx.eachSubjectOf(list, func(_ subjects.ID, first, count int) error { return c.add(first, count) })
}

// addMatchingLocked counts the postings of the subjects that m matches.
func (c *postingCounter) addMatchingLocked(s *Store, m *subjects.Matcher) error {
	c.postings.readsAhead = true
	defer c.postings.release()
	return s.eachMatchingSubjectLocked(m, c.seg, false, c.add)
}

// add counts the postings of one subject. It reads them only if some may not count.
func (c *postingCounter) add(first, count int) error {
	g := c.seg
	if c.from <= g.base && len(g.removedBits) == 0 {
		c.n += uint64(count)
		return nil
	}
	if c.listsSeqs && c.seqs == nil {
		c.seqs = make([]uint64, (g.lastSeq-g.base)/64+1)
	}
	for k := first; k < first+count; k++ {
		p, err := c.postings.posting(g.idx, k)
		if err != nil {
			return err
		}
		if seq := g.seqOf(p); seq < c.from || g.isRemoved(seq) {
			continue
		}
		c.n++
		if d := p.SeqDelta(); int(d/64) < len(c.seqs) {
			c.seqs[d/64] |= 1 << (d % 64)
		}
	}
	return nil
}

// segmentSkipper speeds up one search for the next matching message, once that has scanned several indexes in vain. The
// zero value is ready for use.
type segmentSkipper struct {
	numRows int             // rows of the indexes that the search has scanned
	sorted  []hashedSubject // nil until sorting is worth it
}

// canSkipLocked reports whether g is known to have no matching message at or after from. If not, the caller scans its
// index, and thereby also meets any error.
func (k *segmentSkipper) canSkipLocked(s *Store, m *subjects.Matcher, g *segment, from uint64) bool {
	if !s.isWorthSortingLocked(m, k.numRows) {
		k.numRows += g.idx.Rows
		return false
	}
	if k.sorted == nil {
		k.sorted = s.sortedMatchesLocked(m, from)
	}
	n, err := g.countSubjectsFrom(k.sorted, from)
	return n == 0 && err == nil
}
