package file

import (
	"errors"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// checkpointJob encodes and writes a checkpoint, and then removes the files that only the old checkpoint
// needed.
type checkpointJob struct {
	job
	at          logPosition
	loggedBytes int64 // Store.loggedSinceCheckpoint at that position
	numErasures int   // Store.numSealedErasures at that position
	obsolete    []*segment
	undoCount   uint64
	// isDirUnsynced is set if a power loss could still drop the next segment. Recovery skips that segment's sequences
	// only if it has something to replay, so the checkpoint must not be durable first. [J-67]
	isDirUnsynced bool

	// Valid once the job is done.
	err        error
	size       int64 // of the file
	numRemoved int   // of the obsolete segments
}

// prepareCheckpoint drafts the state, and returns the job that writes it. REQUIRES: wmu, nothing staged, no active
// segment.
func (s *Store) prepareCheckpoint() *checkpointJob {
	s.mu.Lock()
	defer s.mu.Unlock()
	j := &checkpointJob{at: s.logEndLocked(), loggedBytes: s.loggedSinceCheckpoint, obsolete: slices.Clone(s.obsoleteSegs), undoCount: s.undoCount.Load()}
	j.numErasures = s.numSealedErasures
	draft, streamID := s.draftCheckpointLocked(), s.streamID
	lastSeq := s.nextSeq - 1
	j.work = func() {
		defer draft.subjects.Close(s.mu.RLocker())
		if s.opt.BeforeCheckpoint != nil {
			j.err = s.opt.BeforeCheckpoint(lastSeq)
		}
		if j.err != nil {
			return
		}
		s.awaitIndexes() // recovery would have to rebuild them
		if j.isDirUnsynced {
			j.err = s.opt.FS.SyncDir(s.opt.Dir)
		}
		if j.err == nil {
			j.err = metafile.ReplaceFileFunc(s.opt.FS, s.path(format.CheckpointName), func(f vfs.File) (err error) {
				j.size, err = s.writeDraft(f, &draft, streamID)
				return err
			}, true)
		}
		if j.err == nil {
			j.numRemoved = s.removeObsoleteSegments(j.obsolete)
		}
	}
	s.cleanup = &j.job
	return j
}

// recordCheckpoint takes over the result of a job that is done. REQUIRES: wmu.
func (s *Store) recordCheckpoint(j *checkpointJob) error {
	s.cleanup = nil
	if err := j.finish(); err != nil {
		return s.markFailed(fmt.Errorf("checkpoint: %w", err))
	}
	if j.err != nil {
		s.diskFull = s.diskFull || (len(j.obsolete) > 0 && vfs.IsNoSpace(j.err))
		return fmt.Errorf("checkpoint: %w", wrapResourceShortage(j.err))
	}
	s.diskFull = false
	s.numSealedErasures -= j.numErasures
	if s.undoCount.Load() != j.undoCount {
		return nil // the state has been reloaded, from the new checkpoint
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkpoint = j.at
	s.checkpointBytes = j.size
	s.loggedSinceCheckpoint -= j.loggedBytes
	s.obsoleteSegs = slices.Delete(s.obsoleteSegs, 0, j.numRemoved)
	return nil
}

// writeCheckpoint writes a checkpoint for a store that has no other writer. REQUIRES: as prepareCheckpoint.
func (s *Store) writeCheckpoint() error {
	j := s.prepareCheckpoint()
	j.run()
	return s.recordCheckpoint(j)
}

// checkpointBesideWriter writes a checkpoint, and stops the writer only to seal the active segment and to draft the
// state. At that moment it calls plan, with mu held for reading. Nothing is written unless isDue returns true, which is
// called with wmu held. The error is ErrUncommitted if staged or uncommitted changes prevent the checkpoint, and
// errDiskStalled if it should be tried again later. REQUIRES: maintainMu.
func (s *Store) checkpointBesideWriter(isDue func() (bool, error), plan func()) error {
	if due, err := s.syncBeforeCheckpoint(isDue); !due {
		return err
	}
	j, err := s.sealForCheckpoint(isDue, plan)
	if errors.Is(err, store.ErrUncommitted) && s.opt.Drain != nil {
		resume := s.opt.Drain()
		j, err = s.sealForCheckpoint(isDue, plan)
		resume()
	}
	if j == nil {
		return err
	}
	return s.finishCheckpoint(j)
}

// finishCheckpoint runs the job of sealForCheckpoint, while the writer goes on.
func (s *Store) finishCheckpoint(j *checkpointJob) error {
	j.run()
	s.wmu.Lock()
	defer s.wmu.Unlock()
	return s.recordCheckpoint(j)
}

// syncBeforeCheckpoint reports whether a checkpoint is due, and if so leaves little for the seal to sync.
func (s *Store) syncBeforeCheckpoint(isDue func() (bool, error)) (bool, error) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if due, err := isDue(); !due {
		return false, err
	}
	for range 2 { // the second sync is for what was written during the first
		if _, err := s.syncBesideWriter(); err != nil {
			return false, err
		}
	}
	return true, nil
}

// sealForCheckpoint is the part of checkpointBesideWriter for which the writer stops. The job is nil if no checkpoint
// can be written.
func (s *Store) sealForCheckpoint(isDue func() (bool, error), plan func()) (*checkpointJob, error) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if due, err := isDue(); !due {
		return nil, err
	}
	if s.hasUncommittedChanges() {
		return nil, store.ErrUncommitted
	}
	var j *checkpointJob
	err := s.rollForCheckpoint(func() error {
		if err := s.sealActiveSegment(); err != nil {
			return err
		}
		s.withReadLock(plan)
		j = s.prepareCheckpoint()
		return nil
	})
	if j == nil {
		return nil, err
	}
	// If only the next segment could not be started, the writer tries that again, and reports the error.
	j.isDirUnsynced = s.roll.isDirUnsynced
	return j, nil
}

// hasUncommittedChanges reports whether a checkpoint has to wait for a commit. It would include the uncommitted
// consumer changes. That is harmful only in a replicated stream, where they can be rolled back. An unreplicated stream
// does not wait for them, because busy consumers would delay its checkpoint forever. REQUIRES: wmu.
func (s *Store) hasUncommittedChanges() bool {
	return s.batch.dirty || len(s.uncommitted) > 0 || (s.opt.Replicated && len(s.changedConsumers) > 0)
}

// removeObsoleteSegments removes the files of segments that the checkpoint on disk no longer refers to, and returns how
// many it has removed. Failing to remove a file is harmless; the removal is retried after the next checkpoint.
func (s *Store) removeObsoleteSegments(obsolete []*segment) int {
	for i, g := range obsolete {
		var current segment
		s.withReadLock(func() { current = *g })
		var err error
		if current.damaged {
			err = s.quarantine(g.id)
		} else {
			err = s.opt.FS.Remove(s.path(format.SegmentName(g.id)))
		}
		if err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return i
		}
		_ = s.opt.FS.Remove(s.path(format.IndexName(g.id))) // the index may never have been written
		s.closeSegmentFilesWhenUnused(&current)
	}
	return len(obsolete)
}
