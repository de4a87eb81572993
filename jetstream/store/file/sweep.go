package file

import (
	"errors"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
)

// SweepProgress tracks the progress of one pass that rewrites a store's files until they contain no removed messages.
// (Ordinary compaction leaves removed messages on disk unless a rewrite frees much space.) The zero value starts a new
// pass.
type SweepProgress struct {
	// Rewritten is the size of the segments that were rewritten so far, in bytes.
	Rewritten int64

	fromSeq uint64 // sequences below this one have been swept
	endSeq  uint64 // the stream's next sequence when the pass began; 0 before it begins

	edits *sweepEdits // nil unless the pass is from NewEditingSweep
}

// sweepEdits has the arguments of NewEditingSweep.
type sweepEdits struct {
	seqs []uint64
	edit func(*store.Record)
}

// concerns reports whether the segment g has one of the sequences. e may be nil.
func (e *sweepEdits) concerns(g *segment) bool {
	if e == nil {
		return false
	}
	i, _ := slices.BinarySearch(e.seqs, g.base)
	return i < len(e.seqs) && e.seqs[i] <= g.lastSeq
}

// NewEditingSweep starts a pass that also rewrites the segments with the given sequences, which are sorted. edit gets
// each message of a rewritten segment, and may overwrite its payload in place. The store must not compress.
func NewEditingSweep(seqs []uint64, edit func(*store.Record)) *SweepProgress {
	return &SweepProgress{edits: &sweepEdits{seqs, edit}}
}

// NewSweepFrom starts a pass that skips the segments whose sequences are all below seq.
func NewSweepFrom(seq uint64) *SweepProgress { return &SweepProgress{fromSeq: seq} }

// MayHaveRemovedMessagesOnDisk reports whether any of the store's files may still contain a removed message.
func (s *Store) MayHaveRemovedMessagesOnDisk() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.obsoleteSegs) > 0 || slices.ContainsFunc(s.segs, (*segment).containsRemovedMessages)
}

// containsRemovedMessages reports whether the segment's file still contains removed messages.
func (g *segment) containsRemovedMessages() bool {
	if g.idx != nil {
		return uint64(g.idx.Entries) > g.numLive
	}
	return uint64(len(g.positions)) > g.numLive
}

// SweepRemovedMessages performs the next step of the pass w: it rewrites about defaultMaintainBytes bytes of segments
// without their removed messages. It returns true when the pass is complete. At that point, only damaged files can
// still contain a message that was removed before the pass began. Sweep may be called again after an error.
func (s *Store) SweepRemovedMessages(w *SweepProgress) (done bool, err error) {
	s.maintainMu.Lock()
	defer s.maintainMu.Unlock()
	// A compaction may drop only messages that the checkpoint records as removed. The checkpoint also deletes the
	// obsolete segments.
	var plan []compactionInput
	err = s.checkpointBesideWriter(
		func() (bool, error) { return s.prepareSweep(w) },
		func() { plan = s.planSweepLocked(w) },
	)
	if errors.Is(err, errDiskStalled) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	for i := range plan {
		g := plan[i].seg
		if err := s.compact(plan[i : i+1]); err != nil {
			return false, fmt.Errorf("sweep segment %d: %w", g.id, err)
		}
		s.mu.RLock()
		unchanged := slices.Contains(s.segs, g)
		next, size := g.lastSeq+1, g.end
		s.mu.RUnlock()
		// A compaction leaves the segment unchanged if it finds damage, or if a message is erased during the rewrite.
		// Stop here; the next call of Sweep makes a new plan.
		if unchanged {
			break
		}
		w.fromSeq, w.Rewritten = next, w.Rewritten+size
	}
	return len(plan) == 0, nil
}

// prepareSweep reports whether the pass w has work left. It begins the pass if necessary. REQUIRES: wmu.
func (s *Store) prepareSweep(w *SweepProgress) (bool, error) {
	if err := s.checkWritable(); err != nil {
		return false, err
	}
	if s.stageErr != nil || len(s.unfinishedRollups) > 0 {
		return false, store.ErrUncommitted
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.hasUncommittedChanges() {
		return true, nil // it is known only after the commit
	}
	if w.endSeq == 0 {
		w.endSeq = s.nextSeq
	}
	return len(s.obsoleteSegs) > 0 || slices.ContainsFunc(s.segs, w.needsRewrite), nil
}

// planSweepLocked returns the next segments to rewrite.
func (s *Store) planSweepLocked(w *SweepProgress) []compactionInput {
	var plan []compactionInput
	size := int64(0)
	for _, g := range s.segs {
		if size < defaultMaintainBytes && w.needsRewrite(g) {
			size += g.end
			in := compactionInput{seg: g, removedBits: slices.Clone(g.removedBits), numErased: g.numErased, firstLiveSeq: s.firstLiveSeq}
			if w.edits != nil {
				in.edit = w.edits.edit
			}
			plan = append(plan, in)
		}
	}
	return plan
}

// needsRewrite reports whether this pass still has to rewrite the segment g.
func (w *SweepProgress) needsRewrite(g *segment) bool {
	if g.lastSeq < w.fromSeq || g.base >= w.endSeq || g.damaged {
		return false
	}
	return w.edits.concerns(g) || g.containsRemovedMessages()
}
