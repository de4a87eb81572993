package file

// This file is on the hot path of message handling.
//
// A segment must be durable before its successor exists. Unless each commit is synced, that would stop the writer for
// as long as the disk needs for a whole segment. So the store syncs most of the segment ahead, while the writer goes on
// appending to it.

import (
	"fmt"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// minSyncAheadDivisor gives the share of a segment from which a sync ahead is worthwhile: 256 KiB by default.
const minSyncAheadDivisor = 32

// activeSync is a sync of the active segment that runs without wmu. No other sync of that file may overlap it, because
// the kernel reports a write error to only one of them.
type activeSync struct {
	job
	end int64 // offset up to which it covers the segment
	err error // valid once the job is done
}

// syncAheadIfDue starts a sync in the background when the unsynced part of the active segment is twice as large as its
// free part. That happens three times, at 2/3, 8/9 and 26/27 of its size. REQUIRES: wmu, an active segment.
func (s *Store) syncAheadIfDue() error {
	if s.activeSync != nil {
		if !s.activeSync.isDone.Load() {
			return nil
		}
		return s.awaitActiveSync()
	}
	unsynced, free := s.writtenEnd-s.syncedEnd, s.opt.SegmentBytes-s.active.end
	if unsynced >= 2*free && unsynced >= s.opt.SegmentBytes/minSyncAheadDivisor {
		s.startActiveSync()
	}
	return nil
}

// startActiveSync starts a sync in the background, if that is possible and none is running. REQUIRES: wmu.
func (s *Store) startActiveSync() {
	if s.opt.Go != nil && s.activeSync == nil && s.prepareActiveSync() {
		s.opt.Go("store sync", s.activeSync.run)
	}
}

// prepareActiveSync sets s.activeSync to a job that has not started. It returns false if there is nothing to sync, or
// if only Store.sync can do it. REQUIRES: wmu.
func (s *Store) prepareActiveSync() bool {
	if s.opt.Sync == SyncAlways || s.active == nil || s.syncedEnd == s.writtenEnd {
		return false
	}
	if s.syncFailed || s.writeErr != nil || s.closed {
		return false
	}
	h := s.active.file
	f, err := s.files.Acquire(h)
	if err != nil {
		return false
	}
	j := &activeSync{end: s.writtenEnd}
	j.done = make(chan struct{})
	j.work = func() {
		defer s.files.Release(h)
		j.err = f.Sync()
	}
	s.activeSync = j
	return true
}

// awaitActiveSync waits for s.activeSync, if there is one, and takes over its result. A lack of space is not an error
// here, because Store.sync writes the data again. [J-70] REQUIRES: wmu.
func (s *Store) awaitActiveSync() error {
	j := s.activeSync
	if j == nil {
		return nil
	}
	err := j.finish()
	if err == nil {
		err = j.err
	}
	s.activeSync = nil
	switch {
	case err == nil:
		s.syncedEnd = j.end
	case vfs.IsShortage(err):
		s.syncFailed = true
	default:
		return s.markFailed(fmt.Errorf("sync: %w", err))
	}
	return nil
}

// syncBesideWriter tries to sync what has been written so far, and reports whether all of that is durable. It releases
// wmu while it waits for the disk. REQUIRES: wmu.
func (s *Store) syncBesideWriter() (isSynced bool, err error) {
	g, end := s.active, s.writtenEnd
	if j := s.roll.dirSync; j != nil {
		s.withoutWriteLock(j.run)
		if s.roll.dirSync == j { // no other goroutine has taken the result
			if err := s.awaitDirSync(); err != nil {
				return false, err
			}
		}
	}
	// Once g is no longer active, it has been synced or is among the unsyncedParts.
	for g != nil && s.active == g && s.syncedEnd < end {
		if s.activeSync == nil && !s.prepareActiveSync() {
			return false, nil
		}
		j := s.activeSync
		s.withoutWriteLock(j.run)
		if s.activeSync != j { // another goroutine has taken the result
			continue
		}
		if err := s.awaitActiveSync(); err != nil {
			return false, err
		}
	}
	return len(s.unsyncedParts) == 0 && !s.roll.isDirUnsynced, nil
}

// withoutWriteLock releases wmu while it calls f. REQUIRES: wmu.
func (s *Store) withoutWriteLock(f func()) {
	s.wmu.Unlock()
	defer s.wmu.Lock()
	f()
}
