package file

// This file decides when a store writes a checkpoint, and what it then compacts. [J-74]
//
// A checkpoint lists all subjects, so that of a grown stream has hundreds of megabytes. The larger it is, the less
// often it is written, and the more compactions follow it.

import (
	"errors"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
)

// defaultMaintainBytes is the default limit on the bytes that one compaction copies.
const defaultMaintainBytes = 16 << 20

// Maintain implements store.Stream.
//
// Recovery replays the removals that were logged after the checkpoint, and has to read each removed message to do so. A
// compaction may therefore drop only messages that the checkpoint on disk already records as removed. For that reason
// Maintain writes a checkpoint whenever it plans compactions.
func (s *Store) Maintain(budget int64) (bool, error) {
	s.maintainMu.Lock()
	defer s.maintainMu.Unlock()
	if budget <= 0 {
		budget = defaultMaintainBytes
	}
	s.releaseResourcesIfIdle()
	s.releaseRetainedIfDiskFull()
	s.maintainCalls++
	if s.maintainCalls%repairRetryCalls == 0 {
		s.mu.Lock()
		s.lastRepairSegmentID = 0
		s.mu.Unlock()
	}
	s.awaitIndexes()
	var isPostponed bool
	var runs [][]compactionInput
	err := s.checkpointBesideWriter(
		func() (isDue bool, _ error) {
			isDue, isPostponed = s.isCheckpointDue(budget)
			return isDue, nil
		},
		func() {
			runs = s.planCompactionsLocked(budget)
			s.checkpointCall = s.maintainCalls
		},
	)
	if errors.Is(err, store.ErrUncommitted) {
		return false, nil // the next call tries again
	}
	if err != nil {
		return false, err
	}
	for _, run := range runs {
		if !s.hasSegmentsOf(run) {
			continue
		}
		if err := s.compact(run); err != nil {
			return false, fmt.Errorf("compact segments %d to %d: %w", run[0].seg.id, run[len(run)-1].seg.header.Last, err)
		}
	}
	return isPostponed || len(runs) > 0, nil
}

// isCheckpointDue reports whether the log has grown enough for a checkpoint, or there is something to repair or to
// free. A checkpoint that would only free space may be postponed, unless the disk is full. REQUIRES: maintainMu, wmu.
func (s *Store) isCheckpointDue(budget int64) (isDue, isPostponed bool) {
	if s.closed || s.writeErr != nil || s.brokenErr.Load() != nil || s.stageErr != nil || len(s.unfinishedRollups) > 0 {
		return false, false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	numCalls := s.countCallsPerCheckpointLocked()
	// With the default options, the log may grow by about four times the size of a large checkpoint.
	hasGrown := s.loggedSinceCheckpoint/int64(max(numCalls/2, 1)) >= s.opt.CheckpointBytes
	if hasGrown || s.diskFull || s.chooseSegmentToRepairLocked() != nil {
		return true, false
	}
	waste := int64(0)
	for _, g := range s.obsoleteSegs {
		waste += g.end
	}
	freesSpace := waste >= s.opt.CheckpointBytes/8 || len(s.chooseSegmentsToCompactLocked(0, budget)) > 0
	if s.isDiskFull() {
		return freesSpace || s.hasGarbageLocked(), false
	}
	isEarly := s.maintainCalls-s.checkpointCall < numCalls
	return freesSpace && !isEarly, freesSpace && isEarly
}

// countCallsPerCheckpointLocked returns how many calls of Maintain share a checkpoint that frees space. On
// average, a call then writes less than the size of a segment.
func (s *Store) countCallsPerCheckpointLocked() int {
	return 1 + int(s.checkpointBytes/s.opt.SegmentBytes)
}

// planCompactionsLocked returns the runs of segments to compact once a checkpoint of the current state is on disk: one
// for each call of Maintain that shares the checkpoint. A damaged segment that other replicas can repair is returned
// alone. REQUIRES: maintainMu, wmu.
func (s *Store) planCompactionsLocked(budget int64) (runs [][]compactionInput) {
	if g := s.chooseSegmentToRepairLocked(); g != nil {
		return [][]compactionInput{s.describeRunLocked([]*segment{g})}
	}
	from := 0
	for range s.countCallsPerCheckpointLocked() {
		segs := s.chooseSegmentsToCompactLocked(from, budget)
		if len(segs) == 0 {
			break
		}
		runs = append(runs, s.describeRunLocked(segs))
		from += slices.Index(s.segs[from:], segs[0]) + len(segs)
	}
	return runs
}

func (s *Store) describeRunLocked(segs []*segment) (run []compactionInput) {
	for _, g := range segs {
		run = append(run, compactionInput{
			seg: g, removedBits: slices.Clone(g.removedBits), numErased: g.numErased, firstLiveSeq: s.firstLiveSeq, repair: g.damaged,
			numLive: g.numLive, isSparse: g.isTracked && s.hasFewMessages(g) && !g.damaged && g.header.Last < s.consumerSnapshotSeg,
		})
	}
	return run
}

// hasSegmentsOf reports whether a run is still part of the log. A limit or a reload may have dropped its segments since
// it was planned. Segments are dropped from the front, so the first one tells.
func (s *Store) hasSegmentsOf(run []compactionInput) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Contains(s.segs, run[0].seg)
}
