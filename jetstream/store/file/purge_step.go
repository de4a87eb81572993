package file

import (
	"time"

	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// maxScatteredReads is how many messages of sealed segments may be read without a deadline. Each may be a read from the
// disk.
const maxScatteredReads = 128

// IsSearchLong reports whether finding and reading all messages that match f may take more than one step. A few
// messages may be spread over thousands of segments, and only the first and the last of each subject are known without
// a search.
func (s *Store) IsSearchLong(f *store.Filter) bool {
	c := s.cursorInSteps(f)
	s.mu.RLock()
	defer s.mu.RUnlock()
	if c.match.MatchesAll() {
		return false
	}
	c.match.MatchNewSubjects(&s.subjects)
	numLookups, numReads := 0, uint64(0)
	for id := range c.match.Each {
		e := s.subjects.Entry(id)
		if e.Messages > 2 || (e.Messages > 0 && e.FirstStale) {
			numLookups += s.findSegment(e.Last) - s.findSegment(e.First)
		}
		if s.active == nil || e.First < s.active.base {
			numReads += e.Messages
		}
	}
	return numLookups > maxLookupsPerStep || numReads > maxScatteredReads
}

// RemoveMatching is one step of a purge with a filter. It removes the matching messages in [from, end) in order, and
// logs them as Remove does. It stops at the deadline, or when it has removed as much as limit or has searched for as
// long. It returns the sequence at which to continue; that is end after the last step.
//
// It does not deal with damage. After an error, the caller continues from next with Next and Remove, which do.
func (s *Store) RemoveMatching(f *store.Filter, from, end uint64, limit store.Totals, deadline time.Time) (next uint64, err error) {
	c := s.cursorInSteps(f).ensureRemovalCursor()
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.ensureSpaceForNonMessageFrame(); err != nil {
		return from, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before, cost := s.totals, 0
	next, last, _ := s.matchBoundsLocked(c.match, max(from, s.firstLiveSeq))
	for n := 0; cost < stepRows && !store.IsStepOverdue(n, deadline); n++ {
		if before.Messages-s.totals.Messages >= limit.Messages || before.Bytes-s.totals.Bytes >= limit.Bytes {
			break
		}
		i := s.findSegment(next)
		if i == len(s.segs) || next >= end || next > last {
			return end, nil
		}
		g := s.segs[i]
		if c.seg != g {
			cost += s.searchCostLocked(c.match, g)
		}
		next, err = s.removeNextMatchLocked(c, g, next, end)
		if err != nil {
			return next, err
		}
	}
	return min(next, end), nil
}

// ensureRemovalCursor returns the cursor of RemoveMatching for the same filter. Its positions are not exact enough for
// the filter's other uses.
func (c *filterCursor) ensureRemovalCursor() *filterCursor {
	if c.removal == nil {
		c.removal = &filterCursor{match: c.match, checksSubjects: true}
	}
	return c.removal
}

// removeNextMatchLocked removes the first matching message of g in [from, end), if there is one, and returns the
// sequence at which to continue.
func (s *Store) removeNextMatchLocked(c *filterCursor, g *segment, from, end uint64) (next uint64, err error) {
	if g.numLive == 0 {
		return g.lastSeq + 1, nil
	}
	c.match.MatchNewSubjects(&s.subjects)
	p, found, err := s.nextInSegmentLocked(c, g, from, s.nextSeq-1)
	seq := g.seqOf(p)
	switch {
	case err != nil:
		return from, err
	case !found || seq >= end:
		return g.lastSeq + 1, nil
	}
	f, err := s.readMessageInfoAtLocked(g, seq, p.FileOffset())
	switch {
	case err != nil:
		return seq, err
	case f.subjectID == subjects.None:
		return seq, store.ErrLost
	case c.match.MatchesSubject(s.subjects.Name(f.subjectID)): // the index finds a few other subjects too
		s.listAndRemoveLocked(seq, &f)
		s.beginBatch()
		s.batch.removedSeqs = append(s.batch.removedSeqs, seq)
	}
	return seq + 1, nil
}
