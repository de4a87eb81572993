package file

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// This file is on the hot path of message handling.

// maxUnwrittenBytes is how many committed bytes a SyncAsync stream may keep in memory before a commit writes them.
const maxUnwrittenBytes = 1 << 20

// Commit implements store.Stream.
//
// ErrFull means that everything staged since the last Commit was undone, and the stream stays usable. After any other
// error the stream is read-only. [J-70]
func (s *Store) Commit(applied uint64) error { return s.CommitAt(applied, s.opt.Sync) }

// CommitAt is like Commit, but uses the given sync level instead of the store's. Do not pass a weaker level to a
// SyncAlways store: after a power loss, its recovery assumes that every commit was synced.
func (s *Store) CommitAt(applied uint64, level SyncLevel) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	err := s.resourceShortageError()
	if err == nil {
		err = s.stageErr
	}
	s.stageErr = nil
	if err != nil {
		return s.discardUnwrittenChanges(err)
	}
	if err := s.checkWritable(); err != nil {
		return err
	}
	return s.commit(applied, level)
}

// Quick implements store.Stream. It reports whether a small commit would return without blocking. That requires a sync
// level other than SyncAlways, space in the active segment, and that no other goroutine holds wmu.
//
// During a long removal the result is false too. A follower's small entries then take milliseconds each to apply, and
// would hold up the route that has brought them.
func (s *Store) Quick() bool {
	if s.opt.Sync == SyncAlways || !s.wmu.TryLock() {
		return false
	}
	defer s.wmu.Unlock()
	return s.active != nil && s.active.end < s.roll.at && !s.consumers.HasRemoval()
}

// commit ends the batch, and writes and syncs it as the sync level requires.
func (s *Store) commit(applied uint64, level SyncLevel) error {
	if len(s.uncommitted) > 0 {
		return store.ErrUncommitted
	}
	if !s.batch.dirty {
		if len(s.changedConsumers) == 0 && (applied == s.applied || s.active == nil) {
			return nil
		}
		if err := s.ensureSpaceForNonMessageFrame(); err != nil {
			if errors.Is(err, store.ErrFull) {
				return s.discardUnwrittenChanges(err)
			}
			return err
		}
	}
	s.withLock(func() {
		s.beginBatch()
		s.stageConsumersLocked()
		s.finishBatchLocked(applied)
		s.eraseUnwrittenMessagesLocked()
	})
	return s.writeBatch(s.batch.start, level)
}

// writeBatch writes and syncs the finished batches as the sync level requires, and then overwrites erased messages.
// The parameter from is the offset of the first of these batches.
func (s *Store) writeBatch(from int64, level SyncLevel) error {
	if level == SyncAsync && s.active.end-s.writtenEnd < maxUnwrittenBytes && len(s.batch.erasures) == 0 {
		return nil
	}
	// At SyncAlways a segment file must end in zeros, or recovery treats it as truncated. The staged frames may have
	// used up the preallocated zeros, so add more if necessary.
	err := s.recordDiskFull(s.preallocate(paddingBytes))
	if errors.Is(err, store.ErrFull) {
		return s.discardUnwrittenChanges(err)
	} else if err != nil {
		return s.markFailed(err)
	}
	if err := s.flush(); err != nil {
		return err
	}
	if level == SyncAlways || len(s.batch.erasures) > 0 {
		if err := s.syncBatch(from); errors.Is(err, store.ErrFull) {
			return s.undoWrite(err, from)
		} else if err != nil {
			return err
		}
	}
	s.writeEndMark(level)
	return s.overwriteErasedMessages()
}

// maxRemovalsPerFrame keeps a list of removed messages within format.MaxFrameBytes, however they are scattered.
const maxRemovalsPerFrame = 1 << 20

// finishBatchLocked appends the frames that list the batch's removed, erased and lost messages, followed by the
// commit frame.
func (s *Store) finishBatchLocked(applied uint64) {
	// The commit frame records the stream's first sequence (Commit.Floor), so removals below it need not be listed.
	removed := slices.DeleteFunc(s.batch.removedSeqs, func(seq uint64) bool { return seq < s.firstLiveSeq })
	slices.Sort(removed)
	for seqs := range slices.Chunk(removed, maxRemovalsPerFrame) {
		s.finishFrame(format.AppendRanges(s.beginFrame(format.KindRemove, 0), seqs))
	}
	s.batch.removedSeqs = removed[:0]
	for i := range s.batch.erasures {
		s.finishFrame(format.AppendErasedMessage(s.beginFrame(format.KindErase, 0), &s.batch.erasures[i].void))
	}
	if s.batch.dismissedLost.Count > 0 {
		s.finishFrame(format.AppendRanges(s.beginFrame(format.KindRemove, 0), s.batch.dismissedLost.List(math.MaxInt)))
		s.batch.dismissedLost = seqSet{}
	}
	if s.batch.lost.Count > 0 {
		s.finishFrame(format.AppendRanges(s.beginFrame(format.KindLost, 0), s.batch.lost.List(math.MaxInt)))
		s.batch.lost = seqSet{}
	}
	c := format.Commit{Start: uint32(s.batch.start), Applied: applied, Next: s.nextSeq, Floor: s.firstLiveSeq, Time: s.lastTime}
	s.finishFrame(format.AppendCommit(s.beginFrame(format.KindCommit, 0), &c))
	s.loggedSinceSnapshot += s.active.end - s.batch.start
	s.loggedSinceCheckpoint += s.active.end - s.batch.start
	s.loggedTotal += s.active.end - s.batch.start
	s.applied = applied
	s.batch.dirty = false
}

// flush writes all committed batches to the active segment in one write. Changes that are only staged, or that Raft
// has not committed yet, stay in memory. REQUIRES: wmu.
func (s *Store) flush() error {
	if s.active == nil {
		return nil
	}
	end := s.active.end
	if s.batch.dirty {
		end = s.batch.start
	}
	if len(s.uncommitted) > 0 {
		end = s.uncommitted[0].start
	}
	if s.writtenEnd >= end {
		return nil
	}
	err := s.recordDiskFull(s.writeActiveSegment(end))
	if vfs.IsShortage(err) {
		return s.discardUnwrittenChanges(err)
	} else if err != nil {
		return s.markFailed(fmt.Errorf("write segment %d: %w", s.active.id, err))
	}
	s.writtenEnd = end
	return nil
}

// writeActiveSegment writes the unwritten part of the log, up to the offset end, to the active segment's file.
func (s *Store) writeActiveSegment(end int64) error {
	f, err := s.files.Acquire(s.active.file)
	if err != nil {
		return err
	}
	defer s.files.Release(s.active.file)
	_, err = f.WriteAt(s.tail.buf[s.writtenEnd-s.tail.off:end-s.tail.off], s.writtenEnd)
	return err
}

// discardUnwrittenChanges discards all unwritten changes by reloading the state from disk, typically because the disk
// is full. None of these changes was acknowledged. The next batch starts a new segment, so nothing is appended after a
// partial write. If the reload fails for lack of file descriptors, the next commit retries it. REQUIRES: wmu.
func (s *Store) discardUnwrittenChanges(cause error) error {
	_ = s.awaitJobs()           // after a failure the store is read-only, which its next use reports
	_ = s.replayLoggedBatches() // a failure matters only if the reload then misses batches
	s.mu.Lock()
	defer s.mu.Unlock()
	s.undoCount.Add(1)
	// The replay repeats old removals, and may run on another goroutine than the one that owns the list.
	defer func(l *store.RemovalList) { s.removals = l }(s.removals)
	s.removals = nil
	before, limits := s.state, s.limits
	s.recordUnsyncedRange()
	s.closeAllFilesWhenUnused()
	if err := s.reloadLocked(true); vfs.IsShortage(err) {
		s.closeAllFilesWhenUnused()
		s.state = before
		s.writtenEnd, s.syncedEnd = 0, 0 // safe to reset: recordUnsyncedRange has listed the ranges that still need a sync
		s.brokenErr.Store(&err)
		return wrapResourceShortage(cause)
	} else if err != nil {
		return s.markFailed(errors.Join(cause, err))
	}
	s.limits = limits
	if s.lacksLoggedBatchesLocked() {
		return s.markFailed(errors.Join(cause, errLoggedBatchesMissing))
	}
	return wrapResourceShortage(cause)
}

// markFailed makes the stream read-only and returns err wrapped in ErrFailed. The result never matches ErrFull or
// vfs.IsShortage, even if a shortage caused the failure. Those errors would tell the caller that the batch was undone
// and the stream is still usable.
func (s *Store) markFailed(err error) error {
	if errors.Is(err, store.ErrFull) || vfs.IsShortage(err) {
		err = errors.New(err.Error())
	}
	s.writeErr = err
	return fmt.Errorf("%w: %w", store.ErrFailed, err)
}

// sync writes all committed data to stable storage. If the sync fails with an I/O error, the stream becomes
// read-only: the kernel may have dropped the dirty pages, and a second sync would succeed without them. ErrFull means
// that nothing has changed and the call can be retried. [J-70] REQUIRES: wmu.
func (s *Store) sync() error {
	if err := s.flush(); err != nil {
		return err
	}
	if err := s.awaitActiveSync(); err != nil {
		return err
	}
	if err := s.awaitDirSync(); err != nil {
		return err
	}
	var err error
	if s.roll.isDirUnsynced {
		err = s.syncDir()
	}
	if err == nil {
		err = s.syncEarlierSegments()
	}
	if err == nil && s.active != nil && s.syncedEnd < s.writtenEnd {
		err = s.syncActiveSegment()
		s.syncFailed = err != nil
	}
	err = s.reportSyncToRedoLog(err)
	if vfs.IsShortage(err) {
		return wrapResourceShortage(err)
	} else if err != nil {
		return s.markFailed(fmt.Errorf("sync: %w", err))
	}
	if s.active != nil {
		s.syncedEnd = s.writtenEnd
	}
	s.lastSync.Store(time.Now().UnixNano())
	return nil
}

// Flush writes the committed data of a SyncAsync stream to the operating system. The engine calls it every few
// milliseconds. [J-62]
func (s *Store) Flush() error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.checkWritable(); err != nil {
		return err
	}
	return s.flush()
}

// Sync implements store.Stream. It may be called while a batch is being staged, and does not write that batch. Unless
// the level is SyncAlways, commits go on while it waits for the disk.
func (s *Store) Sync() error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.checkWritable(); err != nil {
		return err
	}
	if s.opt.Sync == SyncAlways {
		return s.sync()
	}
	began := time.Now().UnixNano()
	if err := s.flush(); err != nil {
		return err
	}
	isSynced, err := s.syncBesideWriter()
	if err == nil {
		err = s.checkWritable()
	}
	if err != nil {
		return err
	}
	if !isSynced {
		return s.sync()
	}
	s.lastSync.Store(max(began, s.lastSync.Load()))
	return nil
}

// eraseUnwrittenMessagesLocked handles messages that are appended and erased in the same batch. It overwrites them in
// memory, so their contents never reach the disk. Overwriting them on disk would be unsafe: a crash during that write
// could make the whole batch look torn.
func (s *Store) eraseUnwrittenMessagesLocked() {
	s.batch.erasures = slices.DeleteFunc(s.batch.erasures, func(e erasure) bool {
		if e.seg != s.active || e.off < s.batch.start {
			return false
		}
		f := s.tail.buf[e.off-s.tail.off:]
		copy(f, e.seg.codec.ErasurePlaceholderFrame(format.FrameLen(f), e.off, &e.void))
		return true
	})
}

// overwriteErasedMessages overwrites the erased messages whose removal is durable. Each message frame is replaced by a
// void frame of the same size, so the neighbouring frames are not affected. An erasure that fails for lack of disk
// space or file descriptors is retried with the next batch. [J-14: erase]
func (s *Store) overwriteErasedMessages() error {
	for len(s.batch.erasures) > 0 {
		if err := s.awaitCleanup(); err != nil { // the files that a compaction has replaced may have a copy
			return err
		}
		e := &s.batch.erasures[0]
		if err := s.overwriteMessage(e); vfs.IsShortage(err) {
			e.isRetry = true
			return nil
		} else if err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return s.markFailed(fmt.Errorf("erase in segment %d: %w", e.seg.id, err))
		}
		if e.seg != s.active {
			s.numSealedErasures++
		}
		s.batch.erasures = s.batch.erasures[1:]
	}
	s.batch.erasures = nil
	return nil
}

// finishErasures overwrites the erased messages that recovery found in the log, in case a crash interrupted the first
// attempt. If the log could not be synced, it leaves this work to the next batch.
//
// It must run before the next checkpoint is written. A later recovery replays only the log after that checkpoint, so it
// would not find these erasures, and the data would stay on disk.
func (s *Store) finishErasures() error {
	s.batch.erasures = slices.DeleteFunc(s.batch.erasures, func(e erasure) bool { return !slices.Contains(s.segs, e.seg) })
	if len(s.unsyncedParts) > 0 {
		return nil
	}
	return s.overwriteErasedMessages()
}

func (s *Store) overwriteMessage(e *erasure) error {
	f, err := s.files.Acquire(e.seg.file)
	if err != nil {
		return err
	}
	defer s.files.Release(e.seg.file)
	var head [format.MinMessageSize]byte
	if _, err := f.ReadAt(head[:], e.off); errors.Is(err, io.EOF) {
		return nil // the file was truncated before the message, so there is nothing to erase
	} else if err != nil {
		return err
	}
	n := format.FrameLen(head[:])
	validLength := n >= format.MinMessageSize && n <= format.MaxFrameBytes
	if !validLength || (!e.isRetry && !format.IsMessageWithSeq(head[:], e.void.Seq)) {
		return nil // the frame is damaged or has already been erased
	}
	blank := e.seg.codec.ErasurePlaceholderFrame(n, e.off, &e.void)
	if _, err := f.WriteAt(blank, e.off); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e.seg.numErased++
	s.removalWindow = readAhead{}
	if e.seg == s.active && e.off >= s.tail.off {
		copy(s.tail.buf[e.off-s.tail.off:], blank)
	}
	return nil
}
