package file

import (
	"errors"
	"fmt"
	"io"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// reindexLocked rebuilds a sealed segment's index from the segment's file. Any live message that is missing from the
// file is recorded as lost.
func (s *Store) reindexLocked(g *segment) error {
	if err := s.rebuildIndexLocked(g); err != nil {
		return err
	}
	if s.recovering || !s.isIndexIncompleteLocked(g) {
		return nil
	}
	s.markUnindexedAsLostLocked(g)
	return nil
}

// isIndexIncompleteLocked reports whether a segment's index lists fewer live messages than the expected number,
// g.numLive.
func (s *Store) isIndexIncompleteLocked(g *segment) bool {
	live := uint64(0)
	for i := range g.numPositions() {
		e, err := g.positionAt(i)
		if err != nil {
			return false // the damaged index is dealt with when it is next used
		}
		if seq := g.seqOf(e); seq >= s.firstLiveSeq && !g.isRemoved(seq) {
			live++
		}
	}
	return live < g.numLive
}

// isLoadingLocked reports whether the state is being loaded from disk. Checking s.recovering is not enough, because
// Apply sets that field too.
func (s *Store) isLoadingLocked() bool { return s.recovering && s.active == nil }

// errMissingMessages means that a segment's damaged index cannot be rebuilt, because some of the segment's messages are
// damaged too. The replica must be reopened.
var errMissingMessages = errors.New("index and messages are damaged")

// rebuildIndexLocked scans a sealed segment and writes a new index for it.
//
// A replicated stream needs special care if the segment lacks messages: a new index would make them look removed. In
// that case rebuildIndexLocked only deletes the old index and marks the store as broken. When the replica is reopened,
// recovery finds the segment without an index and ends the log there. The other replicas then send the rest.
func (s *Store) rebuildIndexLocked(g *segment) error {
	s.installIndexLocked(s.findIndexJobLocked(g)) // it writes the same file
	ents, names, err := s.scanMessagesLocked(g)
	if err != nil {
		return fmt.Errorf("rebuild index of segment %d: %w", g.id, err)
	}
	short := false
	if s.opt.Replicated {
		found := *g
		found.idx, found.positions = nil, ents
		short = s.isIndexIncompleteLocked(&found)
	}
	if short {
		if err := s.opt.FS.Remove(s.path(format.IndexName(g.id))); err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return s.markBroken(fmt.Errorf("remove index of segment %d: %w", g.id, err))
		}
		if !s.isLoadingLocked() || g.idx != nil {
			return s.markBroken(fmt.Errorf("segment %d: %w", g.id, errMissingMessages))
		}
	}
	if g.idx != nil {
		s.files.CloseWhenUnused(g.idx.file)
		g.idx = nil
	}
	g.positions, g.subjectIDs = ents, names
	if !short {
		s.buildIndexLocked(g)
	}
	return nil
}

// scanMessagesLocked scans a sealed segment's file and returns the positions and subjects of its messages, including
// erased messages. It overwrites s.scratchRecord. The caller must hold mu exclusively, but need not hold wmu.
func (s *Store) scanMessagesLocked(g *segment) ([]format.Position, []subjects.ID, error) {
	b := make([]byte, max(0, g.end-format.DataStart))
	n, err := s.files.ReadAt(g.file, b, format.DataStart)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	sc := g.codec.Scan(b[:n], format.DataStart)
	var ents []format.Position
	var ids []subjects.ID
	for _, fr := range sc.Frames {
		if fr.Kind != format.KindMessage && fr.Kind != format.KindVoid {
			continue
		}
		frame := s.scratchRecord.Bytes(int(fr.Size))
		copy(frame, b[fr.Off-format.DataStart:])
		fact, err := s.messageInfoLocked(g, frame, fr.Off)
		if err != nil || fact.seq < g.base || fact.seq > g.lastSeq {
			continue
		}
		ents = append(ents, format.MakePosition(uint32(fact.seq-g.base), fr.Off))
		ids = append(ids, fact.subjectID)
	}
	return ents, ids, nil
}

// markUnindexedAsLostLocked records as lost the live messages that are missing from a segment's rebuilt index. The
// subjects of those messages are unknown, so it recomputes the message counts of all subjects from the remaining
// messages.
func (s *Store) markUnindexedAsLostLocked(g *segment) {
	g.damaged = true
	have := map[uint64]bool{}
	for i := range g.numPositions() {
		if e, err := g.positionAt(i); err == nil {
			have[g.seqOf(e)] = true
		}
	}
	for seq := max(g.base, s.firstLiveSeq); seq <= g.lastSeq; seq++ {
		if have[seq] || g.isRemoved(seq) || s.lost.Has(seq) {
			continue
		}
		s.lost.Add(seq, seq)
		s.batch.lost.Add(seq, seq)
		if g.numLive > 0 {
			s.removeFromTotalsLocked(g, seq, 0, g.accountedBytes/g.numLive)
		}
	}
	s.recountSubjectsLocked()
}

// recountSubjectsLocked recomputes each subject's message count and its first and last sequence from the positions in
// all segments.
func (s *Store) recountSubjectsLocked() {
	type sum struct{ n, first, last uint64 }
	sums := make([]sum, s.subjects.Len())
	count := func(g *segment, id subjects.ID, p format.Position) {
		seq := g.seqOf(p)
		if seq < s.firstLiveSeq || g.isRemoved(seq) {
			return
		}
		c := &sums[id]
		c.n++
		c.last = max(c.last, seq)
		if c.first == 0 || seq < c.first {
			c.first = seq
		}
	}
	for _, g := range s.segs {
		if g.idx == nil {
			for i, id := range g.subjectIDs {
				if id != subjects.None {
					count(g, id, g.positions[i])
				}
			}
			continue
		}
		for i := range g.idx.Rows {
			hash, first, n, err := g.idx.subjectRow(i)
			if err != nil {
				break // the damaged index is rebuilt when it is next used
			}
			s.subjects.EachWithHash(hash, func(id subjects.ID) bool {
				for k := first; k < first+n; k++ {
					if p, err := g.idx.posting(k); err == nil {
						count(g, id, p)
					}
				}
				return false
			})
		}
	}
	for id, c := range sums {
		id := subjects.ID(id)
		s.subjects.SubtractMessages(id, s.subjects.Entry(id).Messages)
		if c.n > 0 {
			s.subjects.RestoreEntry(append([]byte(nil), s.subjects.Name(id)...), c.n, c.first, c.last, false)
		}
	}
}
