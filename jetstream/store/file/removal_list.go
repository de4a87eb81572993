package file

import (
	"sort"

	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// listSegmentLocked adds the live messages of a segment that is about to be dropped to the store.RemovalList. It reads
// no message, and leaves out those for which the index cannot be read. numDropped counts the messages of the whole
// removal.
func (s *Store) listSegmentLocked(g *segment, numDropped uint64) {
	if !s.removals.IsKeepingDetails() || g.numLive == 0 {
		return
	}
	if g.idx == nil && s.removals.WantsEach(numDropped) {
		for i, id := range g.subjectIDs {
			if seq := g.seqOf(g.positions[i]); seq >= s.firstLiveSeq && !g.isRemoved(seq) {
				s.removals.Add(seq, s.subjectName(id))
			}
		}
		return
	}
	var r positionReader
	for seq := max(g.base, s.firstLiveSeq); ; {
		first, end := r.findLiveRun(g, seq)
		if first == end || !s.removals.AddRange(first, end-1) {
			return
		}
		seq = end
	}
}

// subjectName returns the name of a subject, or nil for subjects.None.
func (s *Store) subjectName(id subjects.ID) []byte {
	if id == subjects.None {
		return nil
	}
	return s.subjects.Name(id)
}

// findLiveRun returns the first range [first, end) at or after seq in which each sequence has a live message in g. The
// range is empty if there is none, or if the index cannot be read.
func (r *positionReader) findLiveRun(g *segment, seq uint64) (first, end uint64) {
	for seq = g.skipRemoved(seq); seq <= g.lastSeq; seq = g.skipRemoved(seq) {
		end = g.skipLive(seq)
		if end > seq {
			return seq, end
		}
		k, err := r.search(g, seq)
		if err != nil || k == g.numPositions() {
			break
		}
		p, err := r.at(g, k)
		if err != nil {
			break
		}
		if g.seqOf(p) > seq {
			seq = g.seqOf(p)
			continue
		}
		numAdjacent := sort.Search(g.numPositions()-k, func(i int) bool {
			p, err := r.at(g, k+i)
			return err != nil || g.seqOf(p) != seq+uint64(i)
		})
		for end = seq; end < seq+uint64(numAdjacent) && !g.isRemoved(end); {
			end++
		}
		return seq, end
	}
	return 0, 0
}

// LoadRemoved reads a message that has just been removed, as long as its segment still has it. It is for the messages
// that a write replaces without reading them; see sizeNote. Only the stream's goroutine may call it.
func (s *Store) LoadRemoved(seq uint64, into *store.Record) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.findSegment(seq)
	if s.closed || i == len(s.segs) {
		return store.ErrNotFound
	}
	g := s.segs[i]
	k, err := g.searchPosition(seq)
	if err != nil || k == g.numPositions() {
		return store.ErrNotFound
	}
	p, err := g.positionAt(k)
	if err != nil || g.seqOf(p) != seq {
		return store.ErrNotFound
	}
	frame, err := s.peekFrameLocked(g, p.FileOffset(), into)
	if err != nil {
		return err
	}
	return g.codec.DecodeMessage(frame, p.FileOffset(), into)
}

// EachRemoved calls yield, in order, for the removed messages from the sequence from to just before end that are still
// on disk, and were stored at or after the time since. It passes over those that it cannot read. yield must not use the
// store or keep the record. Only the stream's goroutine may call it.
func (s *Store) EachRemoved(from, end uint64, since int64, yield func(*store.Record)) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	obsolete := s.obsoleteSegs
	if len(s.segs) > 0 && from >= s.segs[0].base {
		obsolete = nil
	}
	for _, segs := range [][]*segment{obsolete, s.segs[s.findSegment(from):]} {
		s.eachRemovedLocked(segs, from, end, since, yield)
	}
}

func (s *Store) eachRemovedLocked(segs []*segment, from, end uint64, since int64, yield func(*store.Record)) {
	var r store.Record
	for _, g := range segs {
		if s.closed || g.base >= end {
			return
		}
		if g.lastTime < since || g.lastSeq < from {
			continue
		}
		var positions positionReader
		first, err := positions.search(g, from)
		for i := first; err == nil && i < g.numPositions(); i++ {
			p, err := positions.at(g, i)
			if err != nil || g.seqOf(p) >= end {
				break
			}
			if !g.isRemoved(g.seqOf(p)) {
				continue
			}
			frame, err := s.peekFrameLocked(g, p.FileOffset(), &r)
			if err == nil && g.codec.DecodeMessage(frame, p.FileOffset(), &r) == nil && r.Time >= since {
				yield(&r)
			}
		}
	}
}
