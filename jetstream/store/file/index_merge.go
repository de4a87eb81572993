package file

import (
	"cmp"
	"slices"
	"sort"

	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/subjects"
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
	end := 1
	for end < len(list) && list[end-1].hash < hash {
		end *= 2
	}
	return list[sort.Search(min(end, len(list)), func(i int) bool { return list[i].hash >= hash }):]
}

// eachSubjectOf calls yield for each subject of a sorted list that the index has, until yield fails. first and count
// are as for searchPostings.
func (x *index) eachSubjectOf(list []hashedSubject, yield func(id subjects.ID, first, count int) error) error {
	var rows positionReader
	for i := 0; i < x.Rows && len(list) > 0; i++ {
		n, off := x.LocateRow(i)
		page, err := rows.readPage(x, n)
		if err != nil {
			return err
		}
		hash, first, count, err := x.parseRow(page[off:])
		if err != nil {
			return err
		}
		for list = skipHashesBelow(list, hash); len(list) > 0 && list[0].hash == hash; list = list[1:] {
			if err := yield(list[0].id, first, count); err != nil {
				return err
			}
		}
	}
	return nil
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
		if e := s.subjects.Entry(id); e.Messages > 0 && e.Last >= from {
			list = append(list, hashedSubject{e.Hash, id})
		}
	}
	sortByHash(list)
	return slices.CompactFunc(list, func(a, b hashedSubject) bool { return a.hash == b.hash })
}

// countSubjectsFrom counts the live messages at or after from whose subjects are in a sorted list. g must have an
// index.
func (g *segment) countSubjectsFrom(list []hashedSubject, from uint64) (n uint64, err error) {
	c := postingCounter{seg: g, from: from}
	err = g.idx.eachSubjectOf(list, func(_ subjects.ID, first, count int) error { return c.add(first, count) })
	return c.n, err
}

// postingCounter counts the live messages at or after from in parts of a sealed segment's posting list.
type postingCounter struct {
	seg      *segment
	from, n  uint64
	postings positionReader
}

// add counts the postings of one subject. It reads them only if some may not count.
func (c *postingCounter) add(first, count int) error {
	g := c.seg
	if c.from <= g.base && len(g.removedBits) == 0 {
		c.n += uint64(count)
		return nil
	}
	for k := first; k < first+count; k++ {
		number, off := g.idx.LocatePosting(k)
		page, err := c.postings.readPage(g.idx, number)
		if err != nil {
			return err
		}
		if seq := g.seqOf(format.ParsePosition(page[off:])); seq >= c.from && !g.isRemoved(seq) {
			c.n++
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
