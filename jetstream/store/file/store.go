package file

import (
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/longlock"
	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// Store is the file store of one stream. It implements store.Stream.
type Store struct {
	// Immutable after construction.
	opt        Options
	unlock     func() error // releases the lock on the stream's directory
	files      *fileCache
	indexCache *pageCache // index pages

	lastSync           atomic.Int64 // time of the last sync, in Unix nanoseconds
	activeSegmentReads atomic.Int32 // see tailLimit
	compress           atomic.Bool  // whether to compress new messages
	// brokenErr is the error that has made the in-memory state unsafe to write to disk, such as a read error while a
	// message was being removed. It is nil while the state is sound.
	brokenErr  atomic.Pointer[error]
	recovery   Recovery
	maintainMu longlock.Mutex // serializes Maintain, Sweep and Close
	// firstTimeCache caches the timestamp of the stream's first message.
	firstTimeCache struct {
		mu   sync.Mutex
		seq  uint64
		time time.Time
		rec  store.Record // buffer for reading the message

		undoCount uint64 // value of Store.undoCount when the timestamp was cached
	}
	undoCount atomic.Uint64 // number of rollbacks so far; each one invalidates firstTimeCache

	skipsCheckpointOnClose atomic.Bool

	// The writer's state, guarded by wmu.
	wmu        sync.Mutex
	writeErr   error // the failure that has made the store read-only, or nil
	closed     bool
	writtenEnd int64 // offset up to which the active segment has been written
	syncedEnd  int64 // offset up to which the active segment is on stable storage
	syncFailed bool  // a sync has failed, so the unsynced part must be written again
	// unsyncedParts are the parts of earlier segments that are not synced.
	unsyncedParts []unsyncedSegmentRange
	allocatedEnd  int64 // offset up to which the active segment is preallocated with zeros
	batch         batch
	uncommitted   []uncommittedBatch // batches that Raft has not committed yet, oldest first
	compressBuf   []byte             // buffer for compression
	scratchRecord store.Record       // buffer for decoding a message; requires mu locked exclusively, but not wmu
	removalWindow readAhead          // read-ahead window for removing the oldest messages in order
	removalIndex  positionReader     // finds those messages

	activeSync *activeSync // nil unless a sync runs without wmu, or its result has yet to be taken
	roll       rollState
	// cleanup is the last job with which maintenance has replaced or removed files, or nil. It may take mu.
	cleanup *job

	removals    *store.RemovalList // nil unless SetRemovalList was called
	rollupSteps RollupSteps        // zero unless SetRollupSteps was called

	redo    redoState
	endMark endMark

	// seqAfterSkip is the first sequence after those that Open has skipped, or 0. It keeps the skip in force if the
	// state is reloaded before a new segment has recorded it.
	seqAfterSkip uint64
	// isNextSeqKnown is set if seqAfterSkip comes from Repair, which has read it from the checkpoint that it then
	// deleted.
	isNextSeqKnown bool

	diskFull bool  // the disk was found full, so the next checkpoint frees as much space as it can
	stageErr error // set if a change could not be staged; the next Commit discards the batch

	// logShortened is set if recovery ended the log early and discarded the data after that point, which is still on
	// disk.
	logShortened bool

	// fetch reads a message from another replica. It is nil if the stream is not replicated, and does not change once
	// the store is in use.
	fetch func(seq uint64, into *store.Record) error

	// Guarded by maintainMu.
	maintainCalls  int // number of Maintain calls so far
	checkpointCall int // the last of them that has written a checkpoint
	retry          checkpointRetry
	plannedRuns    [][]compactionInput // the compactions that this checkpoint allows, and that are yet to run

	loggedTotal       int64 // bytes logged since Open
	loggedAtIdleCheck int64 // total bytes written to the log as of the last check for idleness

	// recovering is set while the log is being replayed. A message that is missing during the replay is not yet
	// considered lost, because a later frame may show that it was removed.
	recovering bool

	// The stream's contents, guarded by mu. Changing them also requires wmu, except when a reader marks a message as
	// lost.
	mu sync.RWMutex
	state

	indexJobs    []*indexJob   // the indexes that have yet to be installed, oldest first; guarded by mu
	spareBuilder *indexBuilder // for the next indexJob, or nil; guarded by mu
	views        []*view       // the open ones; guarded by mu

	checkpointMemory memlimit.Reservation // see reserveCheckpointMemoryLocked; guarded by mu

	// headerlessSegments lists the segment files whose header recovery could not read.
	headerlessSegments []uint64
}

// state is everything that recovery rebuilds.
type state struct {
	streamID     uint64 // random ID that all replicas share
	limits       store.Limits
	segs         []*segment // sorted by number, and so by sequence; the last may be the active segment
	active       *segment   // the segment being written; nil until a change is staged
	tail         tailBuffer
	subjects     subjects.Table
	ttls         store.ExpiryHeap
	timeRuns     store.TimeRuns
	totals       store.Totals
	nextSeq      uint64 // sequence of the next message
	firstLiveSeq uint64 // sequence of the first live message; the next sequence if there is none
	lastTime     int64  // timestamp of the last message, in Unix nanoseconds
	applied      uint64 // index of the last applied Raft entry

	numWithHeaders uint64 // number of live messages with headers, in all segments

	unfinishedRollups []*unfinishedRollup // oldest first; see rollup.go

	lost                seqSet            // sequences of the messages that were lost to damage
	lostBytes           uint64            // size of the lost messages on disk
	lostNewestBySubject map[string]uint64 // maps a subject to the sequence of its newest message, if that message is lost

	consumers        store.ConsumerTable[consumer]
	changedConsumers []*consumer // consumers changed since the last commit; may contain duplicates
	// consumerSnapshotSeg is the number of the segment with the latest snapshot of all consumers; consumer frames in
	// earlier segments are obsolete. loggedSinceSnapshot counts the bytes logged since that snapshot.
	consumerSnapshotSeg   uint64
	loggedSinceSnapshot   int64
	ageScanFrom           uint64      // sequence at which the search for messages older than max_age begins
	checkpoint            logPosition // end of the log that the last checkpoint covers
	loggedSinceCheckpoint int64       // bytes of log after the checkpoint
	// numSealedErasures counts the erasures since the checkpoint was drafted whose message it may know, and with that
	// its subject. Guarded by wmu.
	numSealedErasures   int
	checkpointBytes     int64      // size of the last checkpoint that was written or read
	obsoleteSegs        []*segment // segments without live messages; the next checkpoint deletes them
	maxInvalidSegmentID uint64     // highest number of a segment with an invalid header; new segments are numbered above it
	everUsed            bool       // set once the stream has stored a message or skipped a sequence
	// lastRepairSegmentID is the number of the segment whose repair was last attempted. Only segments with higher
	// numbers are tried next, so resetting it to 0 retries all damaged segments.
	lastRepairSegmentID uint64
	// subjectsMiscounted is set if a message with an unknown subject was removed, so that the per-subject message
	// counts are wrong.
	subjectsMiscounted bool
}

// logPosition is a position in the log: a segment number and an offset in that segment.
type logPosition struct {
	segment uint64
	off     int64
}

// tailBuffer is an in-memory copy of the end of the active segment. It contains the staged frames and the most recently
// written frames.
type tailBuffer struct {
	buf []byte
	off int64 // offset of buf[0] in the segment
}

// batch describes the changes that have been staged since the last commit.
type batch struct {
	start         int64    // offset of the batch's first frame in the active segment
	dirty         bool     // a batch is open: it has begun and has not ended yet
	removedSeqs   []uint64 // sequences of the removed messages
	erasures      []erasure
	lost          seqSet // sequences found unreadable since the last commit
	dismissedLost seqSet // sequences to take off the list of lost messages
}

// erasure is a securely deleted message whose bytes must be overwritten once its removal is durable.
type erasure struct {
	seg  *segment
	off  int64
	void format.ErasedMessage
	// isRetry is set if an earlier attempt to overwrite the message failed. That attempt's write may not have reached
	// the disk.
	isRetry bool
}

// Open opens or creates the store of a stream. Damaged data does not make Open fail; Store.Recovery reports it. Open
// fails if the directory is in use or cannot be read, or if none of the keys decrypts the stream.
func Open(opt Options) (*Store, error) { return openWithNextSeq(opt, 0) }

// openWithNextSeq is like Open. If nextSeq is not 0, the caller knows that no message has ever had that sequence or a
// higher one. The stream then continues there, and recovery skips no sequences of its own accord.
func openWithNextSeq(opt Options, nextSeq uint64) (*Store, error) {
	if err := opt.setDefaults(); err != nil {
		return nil, err
	}
	if err := opt.FS.MkdirAll(opt.Dir); err != nil {
		return nil, fmt.Errorf("make stream directory: %w", err)
	}
	unlock, err := opt.FS.Lock(opt.Dir)
	if err != nil {
		return nil, fmt.Errorf("lock stream directory %s: %w", opt.Dir, err)
	}
	s := &Store{
		opt: opt, unlock: unlock, indexCache: newPageCache(opt.CacheBytes),
		files: newFileCache(opt.FS, opt.Dir),
	}
	s.seqAfterSkip, s.isNextSeqKnown = nextSeq, nextSeq > 0
	s.removalIndex.readsAhead = true
	s.compress.Store(opt.Compress)
	s.lastSync.Store(time.Now().UnixNano())
	if opt.Redo != nil {
		s.redo.writer, err = opt.Redo.NewWriter(opt.Dir, s.syncLoggedBatches)
	}
	if err == nil {
		err = s.loadState()
	}
	if err == nil {
		s.removeGuard()
		err = s.finishErasures()
	}
	if err == nil && s.logShortened {
		err = s.writeCheckpoint() // so that later recoveries do not replay the discarded data
	}
	if err != nil {
		s.closeAllFilesWhenUnused()
		_ = unlock() // report the first error instead
		return nil, fmt.Errorf("open stream store %s: %w", opt.Dir, err)
	}
	numRecovered := s.totals.Messages
	// If this file store holds a replica of a memory stream, set the limits without enforcing them. The replica may
	// count the same messages as larger than the leader does (see accounting.go). Enforcing the limits could then
	// remove messages that the leader keeps. The same holds while the leader enforces lowered limits in steps.
	if opt.Replicated && (opt.MemorySizes || s.consumers.Get(store.LimitsRemovalState) != nil) {
		s.limits = opt.Limits
	} else if err := s.SetLimits(opt.Limits); err != nil {
		_ = s.awaitJobs() // report the first error instead
		s.closeAllFilesWhenUnused()
		_ = unlock()
		return nil, fmt.Errorf("open stream store %s: limits: %w", opt.Dir, err)
	}
	s.recovery.Trimmed = s.totals.Messages < numRecovered
	return s, nil
}

// Recovery returns the report of the recovery that Open performed.
func (s *Store) Recovery() Recovery { return s.recovery }

// closeAllFilesWhenUnused closes the files of all segments when their readers are done.
func (s *Store) closeAllFilesWhenUnused() {
	s.checkpointMemory.Set(0)
	for _, g := range s.segs {
		s.closeSegmentFilesWhenUnused(g)
	}
	for _, g := range s.obsoleteSegs {
		s.closeSegmentFilesWhenUnused(g)
	}
	if s.endMark.file != nil {
		s.files.CloseWhenUnused(s.endMark.file)
		s.endMark = endMark{mayExist: true}
	}
}

// closeSegmentFilesWhenUnused closes the files of one segment when their readers are done.
func (s *Store) closeSegmentFilesWhenUnused(g *segment) {
	if g.file != nil { // nil if the segment is missing on disk
		s.files.CloseWhenUnused(g.file)
	}
	if g.idx != nil {
		s.files.CloseWhenUnused(g.idx.file)
	}
}

// path returns the path of a file of this stream.
func (s *Store) path(name string) string { return path.Join(s.opt.Dir, name) }

// Identity returns the stream's ID. All replicas of the stream have the same ID, and no other stream has it.
func (s *Store) Identity() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.streamID
}

// checkWritable returns nil if changes can be staged, and otherwise the error that prevents it. REQUIRES: wmu.
func (s *Store) checkWritable() error {
	if s.closed {
		return store.ErrClosed
	}
	if s.writeErr == nil {
		if err := s.resourceShortageError(); err != nil {
			return err // the error is temporary, because the next commit reloads the state
		}
		if b := s.brokenErr.Load(); b != nil {
			s.writeErr = *b
		}
	}
	if s.writeErr != nil {
		return fmt.Errorf("%w: %w", store.ErrFailed, s.writeErr)
	}
	return nil
}

// markBroken makes the stream read-only after a read error has left the in-memory state unreliable. It returns err.
func (s *Store) markBroken(err error) error {
	s.brokenErr.CompareAndSwap(nil, &err)
	return err
}

// DisableWrites stops all further writes, including those that Close would make. It is for callers that can no longer
// trust the staged or in-memory state. Reopening the store restores the state of the last commit.
func (s *Store) DisableWrites(why error) { s.brokenErr.Store(&why) }

// withLock calls f with mu held, and releases mu even if f panics.
func (s *Store) withLock(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// withReadLock calls f with mu held for reading, and releases mu even if f panics.
func (s *Store) withReadLock(f func()) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f()
}

// Close implements store.Stream. If an earlier commit has failed, Close writes nothing, and the next recovery decides
// which data is valid. Close does not report that failure again, unless more changes were staged after it.
func (s *Store) Close() error {
	s.maintainMu.Lock()
	defer s.maintainMu.Unlock()
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if s.closed {
		return nil
	}
	isClean := false
	err := s.checkWritable()
	if err == nil && (len(s.uncommitted) > 0 || s.stageErr != nil) {
		err = s.rollback()
	}
	if err == nil {
		err = s.closeCleanly()
		isClean = err == nil
	} else if !s.batch.dirty && len(s.changedConsumers) == 0 {
		err = nil
	}
	jobErr := s.awaitJobs()
	if err == nil {
		err = jobErr
	}
	// The replay does nothing after a clean close. The redo log reports and retries a failure.
	if s.replayLoggedBatches() == nil {
		s.removeGuard()
	}
	s.mu.Lock()
	s.closed = true
	s.closeAllFilesWhenUnused()
	s.mu.Unlock()
	if isClean {
		s.removeEndMark()
	}
	uerr := s.unlock()
	if err == nil {
		err = uerr
	}
	if err != nil {
		return fmt.Errorf("close stream store %s: %w", s.opt.Dir, err)
	}
	return nil
}

// SkipCheckpointOnClose is for a store whose files are about to be removed. A checkpoint of millions of subjects takes
// a second. If the store is opened again after all, it recovers as after a crash.
func (s *Store) SkipCheckpointOnClose() { s.skipsCheckpointOnClose.Store(true) }

// closeCleanly commits, seals the active segment and writes the checkpoint.
func (s *Store) closeCleanly() error {
	s.withLock(s.finishRollupsLocked)
	if err := s.checkWritable(); err != nil {
		return err
	}
	if err := s.commit(s.applied, s.opt.Sync); err != nil {
		return err
	}
	if err := s.sync(); err != nil {
		return err
	}
	if s.skipsCheckpointOnClose.Load() {
		return nil // without a checkpoint, recovery would build the last segment's index again
	}
	if err := s.sealActiveSegment(); err != nil {
		return err
	}
	s.awaitIndexes()
	if s.isCheckpointCurrent() {
		return nil
	}
	return s.writeCheckpoint()
}

// isCheckpointCurrent reports whether the checkpoint on disk is up to date. If it is, Close does not rewrite it, so a
// server with many idle streams stops and starts without writing.
func (s *Store) isCheckpointCurrent() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.recovery.Clean && s.checkpoint.segment > 0 && s.checkpoint == s.logEndLocked() &&
		s.loggedSinceCheckpoint == 0 && len(s.obsoleteSegs) == 0 && s.batch.lost.Count == 0
}
