package file

// This file removes the oldest messages without reading them.

import (
	"slices"

	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// DropSegmentOverLimits removes the messages of the oldest segment, if the limits l would remove them all and they
// precede the sequence end. Unlike SetLimits it reads no message, so the RemovalList gets no subjects. The removal is
// not durable until Commit, which also reports any error.
func (s *Store) DropSegmentOverLimits(l store.Limits, end uint64) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if s.ensureSpaceForNonMessageFrame() != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.segs, func(g *segment) bool { return g.numLive > 0 })
	if i < 0 || s.segs[i].idx == nil || s.segs[i].lastSeq >= end {
		return
	}
	g, rest := s.segs[i], s.accountedTotalsLocked()
	rest.Messages -= min(g.numLive, rest.Messages)
	rest.Bytes -= min(g.accountedBytes, rest.Bytes)
	if !l.Exceeded(rest) {
		return
	}
	s.beginBatch()
	s.removals.SetCause(l.ExceededCause(rest))
	s.stopReportingLostRangeLocked(1, g.lastSeq)
	s.dropBelowLocked(g.lastSeq + 1)
}

// dropBelowLocked removes all messages before the given sequence. It first drops whole segments, reading only their
// indexes, and then drops the remaining messages one by one. The removals are not logged individually, because the
// commit frame records the stream's new first sequence.
func (s *Store) dropBelowLocked(below uint64) {
	if below >= s.nextSeq {
		s.dropAllLocked()
		return
	}
	top := s.firstLiveSeq
	for _, g := range s.segs {
		if g == s.active || g.lastSeq >= below {
			break
		}
		if g.numLive > 0 && !s.dropSegmentLocked(g) {
			break
		}
		top = max(top, g.lastSeq+1)
	}
	if top > s.firstLiveSeq {
		s.advanceFirstLiveSeqLocked(top)
	}
	for s.totals.Messages > 0 && s.firstLiveSeq < below {
		at := s.firstLiveSeq
		if _, ok := s.removeFirstMessageLocked(); !ok || s.firstLiveSeq == at {
			return
		}
	}
}

// dropAllLocked removes all messages without reading any of them.
func (s *Store) dropAllLocked() {
	for _, g := range s.segs {
		s.listSegmentLocked(g, s.totals.Messages)
	}
	s.removals.AddUnlisted(s.nextSeq - 1)
	s.subjects.Reset()
	s.reserveCheckpointMemoryLocked()
	s.ttls = nil
	for _, g := range s.segs {
		g.numLive = 0
		g.liveBytes = 0
		g.accountedBytes = 0
		s.setHeaderCountLocked(g, 0)
		for i := range g.subjectIDs {
			g.subjectIDs[i] = subjects.None
		}
		g.markAllRemoved()
	}
	s.totals = store.Totals{}
	s.advanceFirstLiveSeqLocked(s.nextSeq)
}

// dropSegmentLocked removes all messages of a sealed segment from the in-memory state, reading only the segment's
// index. No earlier segment may have live messages on the same subjects. It returns false, and changes nothing, if
// the index cannot be read.
func (s *Store) dropSegmentLocked(g *segment) bool {
	if g.idx == nil {
		return false
	}
	hashes, counts, err := g.countLiveBySubject()
	if err != nil {
		return false
	}
	const numPrefetched = 128
	for i, hash := range hashes {
		if i%numPrefetched == 0 && s.subjects.IsLarge() {
			s.subjects.Prefetch(hashes[i:min(i+numPrefetched, len(hashes))])
		}
		id := s.subjectByHash(hash)
		if id != subjects.None && s.subjects.SubtractMessages(id, uint64(counts[i])) {
			e := s.subjects.Entry(id)
			e.First, e.FirstStale = max(e.First, g.lastSeq+1), true
		}
	}
	s.listSegmentLocked(g, g.numLive)
	s.removals.AddUnlisted(g.lastSeq)
	s.totals.Messages -= g.numLive
	s.totals.Bytes -= g.accountedBytes
	s.setHeaderCountLocked(g, 0)
	g.numLive = 0
	g.liveBytes = 0
	g.accountedBytes = 0
	g.markAllRemoved()
	return true
}

// countLiveBySubject returns the hashes of the subjects that have live messages in a segment with an index, and how
// many each has.
func (g *segment) countLiveBySubject() (hashes []uint64, counts []uint32, err error) {
	hashes, counts = make([]uint64, 0, g.idx.Rows), make([]uint32, 0, g.idx.Rows)
	postings := positionReader{readsAhead: true}
	defer postings.release()
	var hash uint64 // of the row that is being visited
	noteHash := func(h uint64) bool {
		hash = h
		return true
	}
	err = g.idx.eachRow(noteHash, func(first, count int) error {
		numLive := uint32(0)
		for k := first; k < first+count; k++ {
			p, err := postings.posting(g.idx, k)
			if err != nil {
				return err
			}
			if !g.isRemoved(g.seqOf(p)) {
				numLive++
			}
		}
		if numLive > 0 {
			hashes, counts = append(hashes, hash), append(counts, numLive)
		}
		return nil
	})
	return hashes, counts, err
}
