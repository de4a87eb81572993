package file

// This file is on the hot path of message handling.
//
// Starting a segment takes three syncs, whatever the sync level. A disk can stall for a few hundred milliseconds, for
// example while it writes for another program. Publishers who have not asked for syncs should not wait that long. So
// the writer waits only for Options.MaxRollWait, goes on in the full segment, and tries again a little later.

import (
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// DefaultMaxRollWait is a value for Options.MaxRollWait. A publisher may wait twice as long: for the batch before its
// own, and for that.
const DefaultMaxRollWait = 40 * time.Millisecond

const (
	// maxSegmentGrowth is the multiple of Options.SegmentBytes from which the writer waits for as long as it takes.
	maxSegmentGrowth = 2
	// attemptsPerSegment is the number of attempts up to that size. Each slows a writer that is too fast for the disk.
	attemptsPerSegment = 8
)

// rollState is what the writer keeps between two attempts to start a segment.
type rollState struct {
	at int64 // the end of the active segment from which the next attempt is due
	// isDiskSlow is set if the writer has had to wait for longer than MaxRollWait in the end. It then waits at once
	// the next time, because on a disk that is always slow, attempts would only add syncs.
	isDiskSlow bool

	// numLateCheckpoints counts the checkpoints in a row that were postponed.
	numLateCheckpoints int
	isSnapshotDue      bool // nothing has been staged in the active segment yet; see snapshotConsumers

	next *nextSegment // the job of an attempt that was given up, or nil

	isDirUnsynced bool     // the name of the last segment may not be durable
	dirSync       *dirSync // the job that makes it so, or nil
}

// dirSync is a sync of the store's directory that runs without wmu.
type dirSync struct {
	job
	err error // valid once the job is done
}

// maxSegmentEnd returns the size from which a segment takes no further batch.
func (s *Store) maxSegmentEnd() int64 {
	if s.opt.MaxRollWait == 0 {
		return s.opt.SegmentBytes
	}
	return min(maxSegmentGrowth*s.opt.SegmentBytes, maxSegmentBytes)
}

// startSegmentOrPostpone is startSegment for a full active segment, which stays active if the disk stalls.
func (s *Store) startSegmentOrPostpone() error {
	if !s.mayPostponeRoll() {
		began := time.Now()
		err := s.startSegment()
		s.roll.isDiskSlow = time.Since(began) > s.opt.MaxRollWait
		return err
	}
	err := s.tryRoll(func() error { return nil })
	if errors.Is(err, errDiskStalled) {
		s.roll.at = min(s.active.end+s.opt.SegmentBytes/attemptsPerSegment, s.maxSegmentEnd())
		return nil
	}
	return err
}

// startSegmentAfterSeal is startSegment for a store without an active segment. The segments of a stream with limits may
// all end at checkpoints, so this too has to notice that a slow disk has recovered.
func (s *Store) startSegmentAfterSeal() error {
	began := time.Now()
	err := s.startSegment()
	if time.Since(began) <= s.opt.MaxRollWait {
		s.roll.isDiskSlow = false
	}
	return err
}

// errDiskStalled means that the active segment was not sealed, because the disk has taken too long.
var errDiskStalled = errors.New("the disk has stalled")

// tryRoll replaces the active segment, unless that takes longer than MaxRollWait. It calls beforeSwitch when nothing
// is left to wait for.
func (s *Store) tryRoll(beforeSwitch func() error) error {
	if err := s.flush(); err != nil {
		return err
	}
	timer := time.NewTimer(s.opt.MaxRollWait)
	defer timer.Stop()
	isReady, err := s.prepareRollBefore(timer.C)
	if err != nil {
		return err
	}
	if !isReady {
		return errDiskStalled
	}
	if err := beforeSwitch(); err != nil {
		return err
	}
	n := s.roll.next
	s.roll.next = nil
	if err := n.finish(); err != nil {
		return s.markFailed(err)
	}
	return s.switchToSegment(n, func() error { return s.syncDirBefore(timer.C) })
}

// rollForCheckpoint calls seal, which ends the active segment for a checkpoint. If it can, it also starts the next
// segment, which the writer would otherwise have to wait for. It may return errDiskStalled instead, but not for ever.
func (s *Store) rollForCheckpoint(seal func() error) error {
	// An empty segment gets no successor, or each checkpoint would leave work for another.
	isInUse := s.active != nil && s.active.end > format.DataStart
	if !isInUse || !s.mayPostponeRoll() || s.roll.numLateCheckpoints == attemptsPerSegment {
		s.roll.numLateCheckpoints = 0
		return seal()
	}
	err := s.tryRoll(seal)
	if errors.Is(err, errDiskStalled) {
		s.roll.numLateCheckpoints++
	} else {
		s.roll.numLateCheckpoints = 0
	}
	return err
}

func (s *Store) mayPostponeRoll() bool {
	hasRoom := s.active.end < s.maxSegmentEnd() && s.hasSeqsForActiveSegment() && !s.isDiskFull()
	return s.opt.MaxRollWait > 0 && hasRoom && !s.roll.isDiskSlow
}

// prepareRollBefore creates s.roll.next and syncs the active segment, and reports whether both were done before the
// timeout. If not, their jobs go on.
func (s *Store) prepareRollBefore(timeout <-chan time.Time) (isReady bool, err error) {
	s.startActiveSync()
	if j := s.roll.dirSync; j != nil && !j.isDoneBefore(timeout) {
		return false, nil
	}
	if n := s.roll.next; n != nil && !n.isDoneBefore(timeout) {
		return false, nil
	}
	s.roll.next = s.prepareNextSegment(s.roll.next)
	s.opt.Go("store segment", s.roll.next.run)
	for ; s.activeSync != nil; s.startActiveSync() { // a sync ahead may not cover the segment's end
		if !s.activeSync.isDoneBefore(timeout) {
			return false, nil
		}
		if err := s.awaitActiveSync(); err != nil {
			return false, err
		}
	}
	return s.roll.next.isDoneBefore(timeout), nil
}

// discardNextSegment waits for s.roll.next, if there is one, and removes its file. REQUIRES: wmu.
func (s *Store) discardNextSegment() error {
	n := s.roll.next
	if n == nil {
		return nil
	}
	s.roll.next = nil
	if err := n.finish(); err != nil {
		return s.markFailed(err)
	}
	s.discardTempSegment(n)
	return nil
}

// syncDirBefore makes the name of a new segment durable, but waits for that only until the timeout. A power loss may
// then drop the whole segment, as it may any unsynced data. Store.sync therefore waits for the job, and recovery skips
// the segment's sequences. [J-63] [J-67]
func (s *Store) syncDirBefore(timeout <-chan time.Time) error {
	j := new(dirSync)
	j.done = make(chan struct{})
	j.work = func() { j.err = s.opt.FS.SyncDir(s.opt.Dir) }
	s.roll.dirSync = j
	s.roll.isDirUnsynced = true
	s.opt.Go("store directory sync", j.run)
	if !j.isDoneBefore(timeout) {
		return nil
	}
	return s.awaitDirSync()
}

// awaitDirSync waits for s.roll.dirSync, if there is one, and takes over its result. A shortage is not an error here,
// because Store.sync tries again. REQUIRES: wmu.
func (s *Store) awaitDirSync() error {
	j := s.roll.dirSync
	if j == nil {
		return nil
	}
	s.roll.dirSync = nil
	err := j.finish()
	if err == nil {
		err = j.err
	}
	if err != nil && !vfs.IsShortage(err) {
		return s.markFailed(fmt.Errorf("sync directory: %w", err))
	}
	s.roll.isDirUnsynced = err != nil
	return nil
}

// syncDir makes the names of all segments durable. REQUIRES: wmu, no s.roll.dirSync.
func (s *Store) syncDir() error {
	err := s.opt.FS.SyncDir(s.opt.Dir)
	if err == nil {
		s.roll.isDirUnsynced = false
	}
	return err
}
