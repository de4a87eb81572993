package file

// Maintain lets a store grow to twice the size of its messages, and further while it is written faster than it is
// compacted. That saves copying. On a disk that is low on space, Reclaim copies more instead. [J-70]

import (
	"errors"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
)

// A segment is compacted once one part in this many is garbage.
const (
	usualGarbageDivisor = 2
	// maxGarbageDivisor lets messages take 75 % of a disk, which is the default limit. At most seven bytes are copied
	// for each that is freed.
	maxGarbageDivisor = 8
)

// reclaimRunsPerCall is how many more compactions share a checkpoint in Reclaim than in Maintain.
const reclaimRunsPerCall = 4

// LoggedBytes returns how many bytes the store has added to its log since Open.
func (s *Store) LoggedBytes() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.loggedTotal
}

// CanReclaim reports whether Reclaim has something to free.
func (s *Store) CanReclaim(budget int64) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.canReclaimLocked(budget)
}

func (s *Store) canReclaimLocked(budget int64) bool {
	if len(s.obsoleteSegs) > 0 {
		return true
	}
	// The checkpoint seals the active segment. It is not worth that for little garbage.
	if g := s.active; g != nil && g.liveBytes <= budget && g.end-format.DataStart-g.liveBytes >= s.opt.SegmentBytes/maxGarbageDivisor {
		return true
	}
	return len(s.chooseSegmentsToCompactLocked(0, budget, maxGarbageDivisor)) > 0
}

// Reclaim frees some disk space, by a checkpoint or by a compaction that writes at most budget bytes. It reports
// whether it has done so. It never calls Options.Drain, so the writer may call it between two batches.
func (s *Store) Reclaim(budget int64) (bool, error) {
	if s.opt.Drain == nil {
		s.maintainMu.Lock()
	} else if !s.maintainMu.TryLock() { // Maintain may be waiting for the caller
		return false, nil
	}
	defer s.maintainMu.Unlock()
	if len(s.plannedRuns) > 0 && s.plannedRuns[0][0].repair {
		return false, nil // the writer must not wait for other replicas
	}
	if run := s.takePlannedRun(); run != nil {
		return true, s.compact(run)
	}
	s.awaitIndexes()
	var runs [][]compactionInput
	j, err := s.sealForCheckpoint(
		func() (bool, error) {
			s.mu.RLock()
			defer s.mu.RUnlock()
			return s.isMaintainable() && !s.isAwaitingRetryLocked() && s.canReclaimLocked(budget), nil
		},
		func() {
			// The segments with the most garbage go first.
			for divisor := int64(usualGarbageDivisor); divisor <= maxGarbageDivisor && len(runs) == 0; divisor *= 2 {
				runs = s.planCompactionsLocked(budget, divisor, reclaimRunsPerCall*s.countCallsPerCheckpointLocked())
			}
		},
	)
	if errors.Is(err, store.ErrUncommitted) || errors.Is(err, errDiskStalled) {
		return false, nil
	}
	if j == nil {
		return false, err
	}
	err = s.finishCheckpoint(j)
	s.recordPlan(runs, err)
	return err == nil && (len(runs) > 0 || j.numRemoved > 0), err
}
