package file

// This file is on the hot path of message handling.

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/store/redo"
	"github.com/midge-nats/midge/jetstream/store"
)

// redoState is what a store needs to share syncs through the redo log. It is guarded by Store.wmu.
type redoState struct {
	writer *redo.Writer // nil if the store does not use the log
	// zerosEnd is the end of the preallocated zeros that have been synced.
	zerosEnd logPosition
	// failedSegment is the last segment whose sync has failed. A retry rewrites its batches but not its zeros.
	failedSegment uint64
	// end is the end of the last batch that is durable only in the redo log, or zero if there is none.
	end logPosition
	// pinned keeps that batch's file open: the next sync needs the same open file to learn of write errors.
	pinned *cachedFile
	// mayHaveGuard is set if the guard file may exist, and isGuardDurable if it is known to survive a power loss.
	mayHaveGuard, isGuardDurable bool
	// hasOverlapped is set if the last commit began while enough others were under way to share a sync.
	hasOverlapped bool
	// inUse is set if the last batch went to the redo log. It may be read without wmu.
	inUse atomic.Bool
}

var errLoggedBatchesMissing = errors.New("the segment lacks batches that are in the redo log")

// IsSharingSyncs reports whether the last commit shared its sync with other stores, whose commits then returned at the
// same time.
func (s *Store) IsSharingSyncs() bool { return s.redo.inUse.Load() }

// syncBatch makes the written batch at offset from durable. After ErrFull the caller must undo it. REQUIRES: wmu.
func (s *Store) syncBatch(from int64) error {
	w := s.redo.writer
	if w == nil {
		return s.sync()
	}
	w.BeginCommit()
	defer w.EndCommit()
	overlaps := w.IsSharingWorthwhile()
	keepsOverlapping := overlaps && s.redo.hasOverlapped
	s.redo.hasOverlapped = overlaps
	if !s.canUseRedoLog() || !s.ensureGuard(keepsOverlapping) {
		return s.sync()
	}
	if s.redo.pinned == nil {
		if _, err := s.files.Acquire(s.active.file); err != nil {
			return s.sync()
		}
		s.redo.pinned = s.active.file
	}
	if w.Append(&s.active.header, from, s.tail.buf[from-s.tail.off:s.writtenEnd-s.tail.off]) {
		s.redo.end = logPosition{s.active.id, s.writtenEnd}
		s.redo.inUse.Store(true)
		s.lastSync.Store(time.Now().UnixNano())
		return nil
	}
	err := s.sync()
	if errors.Is(err, store.ErrFull) && w.IsLastBatchInDoubt() {
		return s.markFailed(err) // a replay could bring the batch back, so it cannot be undone
	}
	return err
}

// canUseRedoLog reports whether the batch that was just written may go to the redo log. See the invariants of package
// redo.
func (s *Store) canUseRedoLog() bool {
	overwritesSyncedZeros := s.redo.zerosEnd.segment == s.active.id && s.writtenEnd+paddingBytes <= s.redo.zerosEnd.off
	return s.opt.Sync == SyncAlways && overwritesSyncedZeros && len(s.batch.erasures) == 0 && !s.isDiskFull()
}

// reportSyncToRedoLog takes the result of syncing the segments, and returns the result of the whole sync. REQUIRES:
// wmu.
func (s *Store) reportSyncToRedoLog(err error) error {
	if s.redo.writer == nil {
		return err
	}
	s.unpinRedoFile()
	err = s.redo.writer.FinishSync(err)
	if err != nil {
		s.redo.zerosEnd = (logPosition{})
		if s.active != nil {
			s.redo.failedSegment = s.active.id
		}
		return err
	}
	s.redo.end = logPosition{}
	// The active segment was synced only if it had new batches.
	if s.active != nil && s.syncedEnd < s.writtenEnd && s.active.id != s.redo.failedSegment {
		s.redo.zerosEnd = logPosition{s.active.id, s.allocatedEnd}
	}
	return nil
}

func (s *Store) unpinRedoFile() {
	if s.redo.pinned != nil {
		s.files.Release(s.redo.pinned)
		s.redo.pinned = nil
		s.redo.inUse.Store(false)
	}
}

// syncLoggedBatches makes the store independent of the redo log, even if the store has failed or is closed.
func (s *Store) syncLoggedBatches() error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if s.checkWritable() == nil && s.sync() == nil {
		return nil
	}
	return s.replayLoggedBatches()
}

// replayLoggedBatches restores the batches that are durable only in the redo log, which an error may have dropped from
// their segment. If it fails, the redo log keeps them and tries again later. REQUIRES: wmu.
func (s *Store) replayLoggedBatches() error {
	if s.redo.writer == nil {
		return nil
	}
	s.unpinRedoFile()
	s.redo.zerosEnd = logPosition{}
	return s.redo.writer.Replay()
}

// lacksLoggedBatchesLocked reports whether a reload has missed acknowledged batches, because they could not be
// replayed.
func (s *Store) lacksLoggedBatchesLocked() bool {
	for _, g := range s.segs {
		if g.id == s.redo.end.segment && g.header.Generation == 0 {
			return g.end < s.redo.end.off
		}
	}
	return false
}
