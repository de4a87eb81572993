package file

import (
	"maps"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// markLostLocked records an unreadable message as lost, and removes it from the in-memory state. In a replicated stream
// the message stays in the state, because other replicas have it.
func (s *Store) markLostLocked(g *segment, seq uint64, off int64) {
	if s.lost.Has(seq) {
		return
	}
	g.damaged = true
	g.needsRepair = s.opt.Replicated
	s.lastRepairSegmentID = 0
	f := s.estimateMessageInfoLocked(g, seq, off)
	s.lost.Add(seq, seq)
	s.batch.lost.Add(seq, seq) // the next batch logs the loss
	s.lostBytes += uint64(f.frameBytes)
	if s.opt.Replicated {
		return
	}
	if f.subjectID != subjects.None {
		s.recordLossIfLastOnSubjectLocked(f.subjectID, seq)
	}
	s.removeFromStateLocked(seq, &f)
}

// estimateMessageInfoLocked returns the messageInfo of a message that cannot be read. It takes the subject from the
// index, and estimates the accounted size from the size of the frame.
func (s *Store) estimateMessageInfoLocked(g *segment, seq uint64, off int64) messageInfo {
	f := messageInfo{seg: g, off: off, frameBytes: s.frameSizeLocked(g, off), seq: seq, subjectID: s.subjectOfLocked(g, seq)}
	isMissingFromIndex := f.subjectID == subjects.None && g.idx != nil
	if isMissingFromIndex && s.opt.Replicated && !s.isLoadingLocked() {
		_ = s.reindexLocked(g) // if both the message and the index are damaged, this marks the store as broken
	}
	f.accountedBytes = uint64(max(f.frameBytes-format.MinMessageSize+30, 30))
	return f
}

// recordLossIfLastOnSubjectLocked adds a lost message to s.lostNewestBySubject if it is the newest on its subject. A
// key-value read then reports the loss instead of returning the key's previous value. [J-66]
func (s *Store) recordLossIfLastOnSubjectLocked(id subjects.ID, seq uint64) {
	name := string(s.subjects.Name(id))
	if s.subjects.Entry(id).Last != seq || seq < s.lostNewestBySubject[name] || len(s.lostNewestBySubject) >= store.LostListed {
		return
	}
	if s.lostNewestBySubject == nil {
		s.lostNewestBySubject = map[string]uint64{}
	}
	s.lostNewestBySubject[name] = seq
}

// stopReportingLostRangeLocked stops reporting the sequences in [first, last] as lost, and stages that change in the
// log. It is called when those messages would have been removed anyway, for example by a purge or by expiry.
func (s *Store) stopReportingLostRangeLocked(first, last uint64) {
	for _, r := range s.lost.Ranges {
		if from, to := max(r.First, first), min(r.Last, last); from <= to {
			s.batch.dismissedLost.Add(from, to)
			s.removals.AddUnlisted(to)
		}
	}
	if s.batch.dismissedLost.Count == 0 {
		return
	}
	s.beginBatch()
	s.forgetLostRangeLocked(first, last)
}

// forgetLostRangeLocked drops the sequences from first to last from the in-memory record of lost messages.
func (s *Store) forgetLostRangeLocked(first, last uint64) {
	s.lost.Remove(first, last)
	maps.DeleteFunc(s.lostNewestBySubject, func(_ string, seq uint64) bool { return first <= seq && seq <= last })
	if s.lost.Count == 0 {
		s.lostBytes = 0
	}
}

// frameSizeLocked estimates the size of the message frame at offset off as the distance to the next message, or to
// the end of the segment. It returns 0 if the index cannot be read.
func (s *Store) frameSizeLocked(g *segment, off int64) int64 {
	next := g.end
	for i := range g.numPositions() {
		e, err := g.positionAt(i)
		if err != nil {
			return 0
		}
		if o := e.FileOffset(); o > off && o < next {
			next = o
		}
	}
	return next - off
}

// subjectOfLocked looks up the subject of the message with sequence seq, without reading the message. It returns
// subjects.None if the subject is unknown.
func (s *Store) subjectOfLocked(g *segment, seq uint64) subjects.ID {
	if g.idx == nil {
		if i, err := g.searchPosition(seq); err == nil && i < len(g.subjectIDs) {
			return g.subjectIDs[i]
		}
		return subjects.None
	}
	for i := range g.idx.Rows {
		hash, first, count, err := g.idx.subjectRow(i)
		if err != nil {
			return subjects.None
		}
		k, err := searchPostings(g, first, count, seq)
		if err != nil || k == first+count {
			continue
		}
		if e, err := g.idx.posting(k); err == nil && g.seqOf(e) == seq {
			return s.subjectByHash(hash)
		}
	}
	return subjects.None
}

// subjectByHash returns the ID of a subject with the given hash, or subjects.None if there is no such subject.
func (s *Store) subjectByHash(hash uint64) subjects.ID {
	found := subjects.None
	s.subjects.EachWithHash(hash, func(id subjects.ID) bool {
		found = id
		return false
	})
	return found
}
