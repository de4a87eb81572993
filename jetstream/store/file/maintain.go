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
	"github.com/midge-nats/midge/jetstream/vfs"
)

// defaultMaintainBytes is the default limit on the bytes that one compaction copies.
const defaultMaintainBytes = 16 << 20

// Maintain implements store.Stream.
//
// Recovery replays the removals that were logged after the checkpoint, and has to read each removed message to do so. A
// compaction may therefore drop only messages that the checkpoint on disk already records as removed. For that reason
// Maintain writes a checkpoint whenever it plans compactions. Each call then runs one of them.
func (s *Store) Maintain(budget int64) (bool, error) {
	s.maintainMu.Lock()
	defer s.maintainMu.Unlock()
	if s.opt.MemorySizes {
		budget = maxSegmentBytes // a copy in memory takes no time to speak of
	} else if budget <= 0 {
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
	isPostponed, err := s.checkpointIfDue(budget)
	if errors.Is(err, store.ErrUncommitted) {
		return false, nil // the next call tries again
	}
	if errors.Is(err, errDiskStalled) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	run := s.takePlannedRun()
	if run == nil {
		return isPostponed, nil
	}
	if err := s.compact(run); err != nil {
		return false, fmt.Errorf("compact segments %d to %d: %w", run[0].seg.id, run[len(run)-1].seg.header.Last, err)
	}
	return true, nil
}

// checkpointIfDue writes a checkpoint if one is due. Once that is on disk, its plan replaces s.plannedRuns. REQUIRES:
// maintainMu.
func (s *Store) checkpointIfDue(budget int64) (isPostponed bool, err error) {
	var isDue bool
	var runs [][]compactionInput
	err = s.checkpointBesideWriter(
		func() (bool, error) {
			isDue, isPostponed = s.isCheckpointDue(budget)
			return isDue, nil
		},
		func() {
			if s.opt.MemorySizes {
				runs = s.planCompactionsLocked(budget, s.memoryGarbageDivisorLocked(), len(s.segs))
			} else {
				runs = s.planCompactionsLocked(budget, usualGarbageDivisor, s.countCallsPerCheckpointLocked())
			}
		},
	)
	if isDue {
		s.recordPlan(runs, err)
	}
	return isPostponed, err
}

// recordPlan takes the result of a checkpoint, and the compactions that it allows. REQUIRES: maintainMu.
func (s *Store) recordPlan(runs [][]compactionInput, err error) {
	if err == nil {
		s.plannedRuns = runs
		s.retry = checkpointRetry{}
		s.checkpointCall = s.maintainCalls
	}
	if vfs.IsNoSpace(err) {
		s.withReadLock(func() {
			s.retry = checkpointRetry{s.maintainCalls + s.countCallsPerCheckpointLocked(), s.totals.Messages}
		})
	}
}

// checkpointRetry says when a checkpoint that has not fit on the disk is tried again. Each attempt uses up the free
// space for a moment.
type checkpointRetry struct {
	call        int    // at this call of Maintain
	numMessages uint64 // or once the store has fewer messages than this
}

// isAwaitingRetryLocked reports whether a checkpoint has to wait for s.retry. REQUIRES: maintainMu.
func (s *Store) isAwaitingRetryLocked() bool {
	return s.maintainCalls < s.retry.call && s.totals.Messages >= s.retry.numMessages
}

// isCheckpointDue reports whether the log has grown enough for a checkpoint, or there is something to repair, to
// free or to erase. One that would only free or erase may be postponed, unless the disk is full. REQUIRES: maintainMu,
// wmu.
func (s *Store) isCheckpointDue(budget int64) (isDue, isPostponed bool) {
	if !s.isMaintainable() {
		return false, false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.isAwaitingRetryLocked() {
		return false, true
	}
	numCalls := s.countCallsPerCheckpointLocked()
	// With the default options, the log may grow by about four times the size of a large checkpoint.
	hasGrown := s.loggedSinceCheckpoint/int64(max(numCalls/2, 1)) >= s.opt.CheckpointBytes
	if hasGrown || s.diskFull || s.chooseSegmentToRepairLocked() != nil {
		return true, false
	}
	if s.opt.MemorySizes {
		return len(s.plannedRuns) == 0 && (s.numSealedErasures > 0 || s.wastesMemoryLocked()), false
	}
	waste := int64(0)
	for _, g := range s.obsoleteSegs {
		waste += g.end
	}
	freesSpace := waste >= s.opt.CheckpointBytes/8 || len(s.chooseSegmentsToCompactLocked(0, budget, usualGarbageDivisor)) > 0
	if s.isDiskFull() {
		return freesSpace || s.hasGarbageLocked(), false
	}
	isWanted := freesSpace || s.numSealedErasures > 0
	isEarly := s.maintainCalls-s.checkpointCall < numCalls
	return isWanted && !isEarly, isWanted && isEarly
}

// countCallsPerCheckpointLocked returns how many calls of Maintain share a checkpoint that frees space. On
// average, a call then writes less than the size of a segment.
func (s *Store) countCallsPerCheckpointLocked() int {
	return 1 + int(s.checkpointBytes/s.opt.SegmentBytes)
}

// planCompactionsLocked returns up to numRuns runs of segments to compact once a checkpoint of the current state is on
// disk. A damaged segment that other replicas can repair is returned alone. REQUIRES: maintainMu, wmu.
func (s *Store) planCompactionsLocked(budget, divisor int64, numRuns int) (runs [][]compactionInput) {
	if g := s.chooseSegmentToRepairLocked(); g != nil {
		return [][]compactionInput{s.describeRunLocked([]*segment{g})}
	}
	from := 0
	for range numRuns {
		segs := s.chooseSegmentsToCompactLocked(from, budget, divisor)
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

// takePlannedRun returns the next run to compact, or nil. It skips those whose segments have left the log or were found
// damaged since the plan was made. REQUIRES: maintainMu.
func (s *Store) takePlannedRun() []compactionInput {
	if len(s.plannedRuns) == 0 {
		return nil
	}
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.mu.RLock()
	defer s.mu.RUnlock()
	isStale := func(e compactionInput) bool { return e.seg.damaged != e.repair || !slices.Contains(s.segs, e.seg) }
	for len(s.plannedRuns) > 0 && s.isMaintainable() {
		run := s.plannedRuns[0]
		s.plannedRuns = slices.Delete(s.plannedRuns, 0, 1)
		if !slices.ContainsFunc(run, isStale) {
			return run
		}
	}
	return nil
}

// isMaintainable reports whether the files may be rewritten now. REQUIRES: wmu.
func (s *Store) isMaintainable() bool {
	hasFailed := s.writeErr != nil || s.brokenErr.Load() != nil || s.stageErr != nil
	return !s.closed && !hasFailed && len(s.unfinishedRollups) == 0
}
