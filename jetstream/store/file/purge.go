package file

import (
	"errors"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// Purge removes messages by filter, by sequence, or all but the newest p.Keep, and returns the number removed. The
// removal is not durable until Commit.
func (s *Store) Purge(p store.Purge) (uint64, error) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.ensureSpaceForNonMessageFrame(); err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.totals.Messages
	below := s.purgeBoundLocked(p)
	all := p.Filter == "" || p.Filter == ">"
	s.beginBatch()
	s.removals.SetPurging(true)
	defer s.removals.SetPurging(false)
	if all {
		s.stopReportingLostRangeLocked(1, below-1)
		s.dropBelowLocked(below)
	} else {
		s.stagePurgeLocked(p.Filter, below)
		s.removeMatchingLocked(subjects.NewMatcher([]string{p.Filter}), below, subject.HasWildcard(p.Filter))
	}
	return before - s.totals.Messages, s.checkWritable()
}

// PurgeBound implements store.Stream.
func (s *Store) PurgeBound(p store.Purge) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.purgeBoundLocked(p)
}

func (s *Store) purgeBoundLocked(p store.Purge) uint64 {
	switch {
	case p.Keep > 0:
		return s.purgeBoundForKeepLocked(p.Filter, p.Keep)
	case p.Seq > 0:
		return min(p.Seq, s.nextSeq)
	}
	return s.nextSeq
}

// stagePurgeLocked stages the purge frame for the messages before the given sequence that match a filter.
func (s *Store) stagePurgeLocked(filter string, below uint64) {
	s.finishFrame(format.AppendPurge(s.beginFrame(format.KindPurge, 0), below, []byte(filter)))
	for name, seq := range s.lostNewestBySubject {
		if seq < below && subject.Matches(name, filter) {
			s.stopReportingLostRangeLocked(seq, seq)
		}
	}
}

// minPurgeInOrder is the number of matching messages from which a purge removes them in the order of their sequences.
const minPurgeInOrder = 4096

// removeMatchingLocked removes the messages before the given sequence that m matches. It does not log the removals.
func (s *Store) removeMatchingLocked(m *subjects.Matcher, below uint64, hasWildcard bool) {
	numMatching := uint64(0)
	for id := range m.MatchingIDs(&s.subjects) {
		numMatching += s.subjects.Entry(id).Messages
	}
	// One pass through the segments reads each part of them once, whereas a removal by subject returns to them for each
	// subject.
	if numMatching >= minPurgeInOrder && hasWildcard {
		s.removeInOrderLocked(&orderedRemoval{cursor: filterCursor{match: m}, below: below}, s.totals.Messages, time.Time{})
	}
	s.removeBySubjectLocked(m, below)
}

// removeBySubjectLocked is like removeMatchingLocked, but takes one subject after another. It also removes damaged
// messages.
func (s *Store) removeBySubjectLocked(m *subjects.Matcher, below uint64) {
	for id := range m.MatchingIDs(&s.subjects) {
		s.purgeSubjectIDLocked(id, below)
	}
}

// orderedRemoval is the progress of removing the matching messages in [from, below) in the order of their sequences.
type orderedRemoval struct {
	cursor      filterCursor
	from, below uint64
	skippedSome bool // a message or an index could not be read, so removeBySubjectLocked must follow
}

// removeInOrderLocked continues r for up to maxMessages messages or until the deadline, if there is one. It reports
// whether r has reached its end. It does not log the removals.
func (s *Store) removeInOrderLocked(r *orderedRemoval, maxMessages uint64, deadline time.Time) (done bool) {
	for n := 0; uint64(n) < maxMessages && !store.IsStepOverdue(n, deadline); n++ {
		seq, _, _, err := s.nextMatchLocked(&r.cursor, r.from)
		if err != nil || seq >= r.below {
			r.skippedSome = r.skippedSome || (err != nil && !errors.Is(err, store.ErrNotFound))
			return true
		}
		// The index may have found another subject with the same hash.
		if f, err := s.readMessageInfoLocked(seq); err != nil || f.subjectID == subjects.None {
			r.skippedSome = true
		} else if r.cursor.match.MatchesSubject(s.subjects.Name(f.subjectID)) {
			s.listAndRemoveLocked(seq, &f)
		}
		r.from = seq + 1
	}
	return false
}

// purgeBoundForKeepLocked returns the sequence below which matching messages must be purged so that only the newest
// numToKeep messages remain.
func (s *Store) purgeBoundForKeepLocked(filter string, numToKeep uint64) uint64 {
	f := store.NewFilter()
	if filter != "" {
		f = store.NewFilter(filter)
	}
	have, err := s.numPendingLocked(s.cursorFor(f), s.firstLiveSeq) // count all matching messages, which needs no index read
	if err != nil {
		return s.firstLiveSeq
	}
	if have <= numToKeep {
		return s.firstLiveSeq
	}
	// Step over the oldest matching messages until only numToKeep are left.
	c := s.cursorFor(f)
	seq, numToSkip := s.firstLiveSeq, have-numToKeep
	if numToKeep < numToSkip || c.match.MatchesAllKnownSubjects() {
		if g, surplus, ok := s.findSegmentOfNewestLocked(c, numToKeep); ok {
			seq, numToSkip = max(seq, g.base), surplus
		}
	}
	for range numToSkip {
		at, g, _, err := s.nextMatchLocked(c, seq)
		if errors.Is(err, format.ErrIndex) {
			err = s.reindexLocked(g)
			if err == nil {
				at, _, _, err = s.nextMatchLocked(c, seq)
			}
		}
		if err != nil {
			_ = s.markBroken(err) // even ErrNotFound is a fault here: the count above showed that more messages match
			break
		}
		seq = at + 1
	}
	return seq
}

// findSegmentOfNewestLocked returns the segment in which the newest n matching messages begin, and how many older
// matches that segment has. It returns false if an index cannot be read.
func (s *Store) findSegmentOfNewestLocked(c *filterCursor, n uint64) (g *segment, surplus uint64, ok bool) {
	for _, g := range slices.Backward(s.segs) {
		count, err := s.countInSegmentLocked(c, g, g.base, s.nextSeq-1)
		if err != nil {
			break
		}
		if count >= n {
			return g, count - n, true
		}
		n -= count
	}
	return nil, 0, false
}

// stageRollupLocked stages the purge frame of a subject rollup.
func (s *Store) stageRollupLocked(name []byte, below uint64) {
	s.finishFrame(format.AppendPurge(s.beginFrame(format.KindPurge, format.FlagLiteral), below, name))
}

// purgeSubjectIDLocked removes the messages of one subject before the given sequence. It does not log the removals.
func (s *Store) purgeSubjectIDLocked(id subjects.ID, below uint64) {
	for s.subjects.Entry(id).Messages > 0 {
		first, err := s.firstOfSubjectLocked(id)
		if err != nil || first >= below {
			return
		}
		if _, err := s.removeLocked(first, true); err != nil && !errors.Is(err, store.ErrLost) {
			return
		}
	}
}
