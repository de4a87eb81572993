package file

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// minGarbageBytes is how much reclaimable space the active segment must have before a store on a full disk writes a
// checkpoint to reclaim it.
const minGarbageBytes = 32 << 10

const (
	// maxSubjectOverhead is about the most that a checkpoint takes for a subject besides its name, in bytes.
	maxSubjectOverhead = 14
	// A store is small while it has fewer than minLargeSegments, and its checkpoint is below that share of a segment.
	minLargeSegments = 8
)

// ScratchBytes estimates the disk space that the store needs before it can free any: it has to write another checkpoint
// and compact a segment. That includes the growth of the checkpoint, which the next one takes for good, because it may
// be written before anything is removed. The result is 0 for a small store, which should not make a small disk
// smaller. [J-70]
func (s *Store) ScratchBytes() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	subjectBytes := int64(s.subjects.NumLive()) * int64(s.subjects.MeanNameBytes()+maxSubjectOverhead)
	size := max(subjectBytes, s.checkpointBytes)
	if len(s.segs) < minLargeSegments && size < s.opt.SegmentBytes/minLargeSegments {
		return 0
	}
	growth := size - s.checkpointBytes
	return growth + size + s.opt.SegmentBytes
}

// isDiskFull reports whether the disk is short of space. REQUIRES: wmu.
func (s *Store) isDiskFull() bool { return s.diskFull || (s.opt.DiskFull != nil && s.opt.DiskFull()) }

// hasGarbageLocked reports whether a checkpoint would free space, or let a compaction do so.
func (s *Store) hasGarbageLocked() bool {
	g := s.active
	return len(s.obsoleteSegs) > 0 || (g != nil && g.end-g.liveBytes >= max(g.liveBytes, minGarbageBytes))
}

// recordDiskFull sets s.diskFull if err reports a full disk, so that the next Maintain frees as much space as it can.
// It returns err. REQUIRES: wmu.
func (s *Store) recordDiskFull(err error) error {
	s.diskFull = s.diskFull || (err != nil && vfs.IsNoSpace(err))
	return err
}

// ensureSpaceForNonMessageFrame makes sure that a change other than a new message, such as a removal, can be staged.
// REQUIRES: wmu.
func (s *Store) ensureSpaceForNonMessageFrame() error {
	return s.recordDiskFull(s.ensureSpaceForFrame(batchReserveBytes))
}

// failBatch handles the failure to stage a change, and returns the error to report. The rest of the batch must not be
// committed without that change. For example, an acknowledgement could be stored without the removal of its message.
// After ErrFull the next Commit therefore discards the whole batch, even if the disk has space again. Any other error
// makes the stream read-only.
func (s *Store) failBatch(err error) error {
	if errors.Is(err, store.ErrFull) {
		s.stageErr = err
	} else if s.checkWritable() == nil {
		return s.markFailed(err)
	}
	return err
}
