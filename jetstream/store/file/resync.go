package file

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// On file systems with delayed allocation, a sync may fail for lack of space. The kernel then marks the pages as
// clean although they are not on disk: they can still be read, and a second sync would succeed without writing them.
// The store therefore writes the data again before it retries the sync.

// unsyncedSegmentRange is a part of a segment that may not be on stable storage. It must be written again before it is
// synced, because a failed sync can make the kernel treat unwritten pages as clean.
type unsyncedSegmentRange struct {
	name     string // name of the segment's file
	codec    format.Codec
	from, to int64 // offsets of the start and end of the part
}

// syncActiveSegment syncs the active segment. REQUIRES: wmu.
func (s *Store) syncActiveSegment() error {
	if s.syncFailed {
		return s.rewriteUnsyncedRange(&unsyncedSegmentRange{s.active.file.Name, s.active.codec, s.syncedEnd, s.writtenEnd})
	}
	f, err := s.files.Acquire(s.active.file)
	if err != nil {
		return err
	}
	defer s.files.Release(s.active.file)
	return f.Sync()
}

// syncEarlierSegments rewrites and syncs the unsynced parts of segments that are no longer active. REQUIRES: wmu.
func (s *Store) syncEarlierSegments() error {
	for len(s.unsyncedParts) > 0 {
		if err := s.rewriteUnsyncedRange(&s.unsyncedParts[0]); err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return err
		}
		s.unsyncedParts = s.unsyncedParts[1:]
	}
	return nil
}

// recordUnsyncedRange records the unsynced part of the active segment, before another segment becomes active. REQUIRES:
// wmu.
func (s *Store) recordUnsyncedRange() {
	if s.active != nil && s.syncedEnd < s.writtenEnd {
		s.unsyncedParts = append(s.unsyncedParts, unsyncedSegmentRange{s.active.file.Name, s.active.codec, s.syncedEnd, s.writtenEnd})
	}
	s.syncFailed = false
}

// dropPendingWrites drops the pending syncs and erasures of segments that a compaction has replaced. They are
// unnecessary, because the new file is synced and does not contain the removed messages.
func (s *Store) dropPendingWrites(run []compactionInput) {
	s.unsyncedParts = slices.DeleteFunc(s.unsyncedParts, func(u unsyncedSegmentRange) bool {
		return slices.ContainsFunc(run, func(c compactionInput) bool { return u.name == format.SegmentName(c.seg.id) })
	})
	s.batch.erasures = slices.DeleteFunc(s.batch.erasures, func(e erasure) bool {
		return slices.ContainsFunc(run, func(c compactionInput) bool { return e.seg == c.seg })
	})
}

// rewriteUnsyncedRange reads an unsynced part of a segment, verifies it, writes it back to the same offset and syncs
// the file.
func (s *Store) rewriteUnsyncedRange(u *unsyncedSegmentRange) error {
	f, err := s.opt.FS.Open(s.path(u.name))
	if err != nil {
		return err
	}
	b := make([]byte, u.to-u.from)
	_, err = f.ReadAt(b, u.from)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	got := u.codec.Scan(b, u.from)
	isDamaged := len(got.Damage) > 0 || got.Rest.Size > 0 || len(got.Frames) == 0
	if err == nil && isDamaged {
		err = fmt.Errorf("%s: what was not synced cannot be read any more", u.name)
	}
	if err == nil {
		_, err = f.WriteAt(b, u.from)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// undoWrite undoes the batches that were written but could not be synced, starting at the given offset. It overwrites
// them with zeros, so that later reads do not see them, and reloads the state. REQUIRES: wmu.
func (s *Store) undoWrite(cause error, from int64) error {
	f, err := s.files.Acquire(s.active.file)
	if err == nil {
		_, err = f.WriteAt(make([]byte, s.writtenEnd-from), from)
		s.files.Release(s.active.file)
	}
	if err != nil {
		return s.markFailed(errors.Join(cause, err))
	}
	s.writtenEnd = from
	return s.discardUnwrittenChanges(cause)
}

// resourceShortageError returns ErrFull if the store is marked as broken only because a read failed for lack of a
// resource, such as file descriptors. It returns nil otherwise.
func (s *Store) resourceShortageError() error {
	if b := s.brokenErr.Load(); b != nil && vfs.IsShortage(*b) {
		return fmt.Errorf("%w: %w", store.ErrFull, *b)
	}
	return nil
}
