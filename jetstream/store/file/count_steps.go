package file

// This file counts matching messages from the middle of a long stream, which reads the indexes of all later segments.
// It holds mu for at most one segment at a time. A last step makes the sum exact, and reads only what has changed
// meanwhile.

import (
	"errors"
	"math/bits"
	"slices"

	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	stepRows = store.MaxStepRows
	// The work of turning to another index, which may have to be read from disk, and of a lookup in it, in rows.
	rowsPerIndex, rowsPerLookup = 1024, 8
	maxLookupsPerStep           = stepRows / rowsPerIndex
)

// errNeedsSteps means that a count would hold mu for too long.
var errNeedsSteps = errors.New("count needs several steps")

// searchCostLocked estimates the work of finding the messages of g that m matches, in rows of an index.
func (s *Store) searchCostLocked(m *subjects.Matcher, g *segment) int {
	if g.idx == nil || g.numLive == 0 || m.MatchesAllKnownSubjects() {
		return 0
	}
	return rowsPerIndex + min(g.idx.Rows, rowsPerLookup*m.MatchNewSubjects(&s.subjects))
}

// segmentCounts has the matching messages at or after from of some segments.
type segmentCounts struct {
	from    uint64
	byIndex map[uint64]segmentCount // by index.cacheID, which a compaction or a reload changes
}

type segmentCount struct {
	n uint64
	// seqs has the counted messages, in the form of segment.removedBits. It is nil if they were not read, because the
	// segment had no removals.
	seqs []uint64
}

// get returns the present number of matching messages of g at or after from, if that is known. c may be nil.
func (c *segmentCounts) get(g *segment, from uint64) (n uint64, ok bool) {
	if c == nil || g.idx == nil || max(from, g.base) != max(c.from, g.base) {
		return 0, false
	}
	count, ok := c.byIndex[g.idx.cacheID]
	if !ok || (count.n > 0 && count.seqs == nil && len(g.removedBits) > 0) {
		return 0, false
	}
	for i := range min(len(count.seqs), len(g.removedBits)) {
		count.n -= uint64(bits.OnesCount64(count.seqs[i] & g.removedBits[i]))
	}
	return count.n, true
}

// NumPending implements store.Stream.
func (s *Store) NumPending(f *store.Filter, from uint64) uint64 {
	c := s.cursorInSteps(f)
	n := s.count(c, from, stepRows)
	if c.counts != nil && from >= c.counts.from {
		c.counts = nil // they have served their purpose
	}
	return n
}

// PrepareCount does nearly all the work of the next call of NumPending with the same arguments, whose result is exact
// even if the stream changes in between. It holds up the stream's goroutine only for a moment at a time, so call it on
// another.
func (s *Store) PrepareCount(f *store.Filter, from uint64) {
	s.count(s.cursorInSteps(f), from, rowsPerIndex) // only steps keep their results
}

// count is NumPending. It uses c.counts, and sets them if it takes several steps. It does that if the work exceeds
// maxRows.
func (s *Store) count(c *filterCursor, from uint64, maxRows int) (n uint64) {
	query := func() (err error) {
		n, err = s.numPendingLocked(&filterCursor{match: c.match, counts: c.counts, maxRows: maxRows}, from)
		return err
	}
	err := s.withIndexRetry(query)
	if errors.Is(err, errNeedsSteps) {
		c.counts = s.countInSteps(c.match, from)
		err = s.withIndexRetry(query)
	}
	if err != nil {
		return 0
	}
	return n
}

// countInSteps counts the matching messages of the segments that have an index. It leaves out those that it cannot
// read, so that the last step meets the error.
func (s *Store) countInSteps(m *subjects.Matcher, from uint64) *segmentCounts {
	var last, undoCount uint64
	var merges bool
	s.withReadLock(func() {
		last, undoCount = s.nextSeq-1, s.undoCount.Load()
		numRows, _ := s.measureCountLocked(&filterCursor{match: m}, s.segs[s.findSegment(from):], from)
		merges = s.isWorthSortingLocked(m, numRows)
	})
	var sorted []hashedSubject
	if merges {
		sorted, merges = s.sortMatchesInSteps(m, from)
	}
	counts := &segmentCounts{from: from, byIndex: map[uint64]segmentCount{}}
	for next, done := from, false; !done; {
		var toMerge *segment
		s.withReadLock(func() {
			i := s.findSegment(next)
			done = i == len(s.segs) || s.segs[i] == s.active || s.closed || s.undoCount.Load() != undoCount
			if done {
				return
			}
			g := s.segs[i]
			next = g.lastSeq + 1
			if g.idx == nil || g.numLive == 0 {
				return
			}
			if merges && g.lastSeq <= last && s.needsIndexScanLocked(m, g) { // a later segment may have other subjects
				toMerge = &segment{base: g.base, lastSeq: g.lastSeq, idx: g.idx, removedBits: slices.Clone(g.removedBits)}
				return
			}
			counts.add(g, func(c *postingCounter) error { return c.addMatchingLocked(s, m) })
		})
		// A merge reads the whole index, perhaps from a busy disk. It needs no lock, because an index is immutable.
		if toMerge != nil {
			counts.add(toMerge, func(c *postingCounter) error { return c.addSorted(sorted) })
		}
	}
	return counts
}

// add records the messages of g that count finds, unless it fails.
func (c *segmentCounts) add(g *segment, count func(*postingCounter) error) {
	counter := postingCounter{seg: g, from: c.from, listsSeqs: true}
	if count(&counter) == nil {
		c.byIndex[g.idx.cacheID] = counter.segmentCount
	}
}

// sortMatchesInSteps is like sortedMatchesLocked, for a caller that does not hold mu. It fails if the subjects are
// renumbered meanwhile.
func (s *Store) sortMatchesInSteps(m *subjects.Matcher, from uint64) (list []hashedSubject, ok bool) {
	list = make([]hashedSubject, 0, m.MatchInSteps(&s.subjects, s.mu.RLocker()))
	ok = m.EachInSteps(&s.subjects, s.mu.RLocker(), func(id subjects.ID) bool {
		list = s.appendIfLiveFromLocked(list, id, from)
		return true
	})
	return sortDistinctHashes(list), ok
}

// measureCountLocked returns how many rows a count in segs must scan, and the sum of searchCostLocked.
func (s *Store) measureCountLocked(c *filterCursor, segs []*segment, from uint64) (numRows, cost int) {
	for _, g := range segs {
		if _, isKnown := c.counts.get(g, from); isKnown {
			continue
		}
		cost += s.searchCostLocked(c.match, g)
		if s.needsIndexScanLocked(c.match, g) {
			numRows += g.idx.Rows
		}
	}
	return numRows, cost
}
