package file

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// This file is on the hot path of message handling.

const (
	// maxPreallocBytes is the maximum number of zero bytes that one preallocation adds to the active segment. Only
	// SyncAlways preallocates. Writing into preallocated space makes the sync a third cheaper, because the file's size
	// and extents do not change. A stream that writes little preallocates only as much as it has written so far, but at
	// least minPreallocBytes.
	maxPreallocBytes = 1 << 20
	minPreallocBytes = 24 << 10
	// paddingBytes is the minimum number of zero bytes after the log in a segment's file.
	paddingBytes = 8
	// batchReserveBytes is the space reserved in each batch for the frames that are not messages.
	batchReserveBytes = 4 << 10
	// smallTailBytes is the size at which the in-memory tail of the log starts to grow in large steps. A smaller tail
	// grows only as needed, except for a large batch.
	smallTailBytes = 16 << 10
	// keptTailBytes limits the memory that the in-memory tail of the log keeps after a large batch. A buffer with a
	// larger capacity is not reused. Little free memory lowers it.
	keptTailBytes = 8 << 20
	// unreadTailBytes replaces Options.TailBytes until the active segment has been read readsBeforeFullTail times. A
	// few reads do not count, because State reads the first message.
	unreadTailBytes     = 1 << 10
	readsBeforeFullTail = 8
)

var zeros [maxPreallocBytes]byte

// Append implements store.Stream.
func (s *Store) Append(recs []store.Record, atomic bool) (int, error) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	size := int64(batchReserveBytes)
	for i := range recs {
		r := &recs[i]
		size += int64(format.MessageOverhead + len(r.Subject) + len(r.Header) + len(r.Payload))
	}
	if err := s.ensureSpaceForFrame(size); err != nil {
		s.diskFull = s.diskFull || errors.Is(err, store.ErrFull)
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if atomic {
		s.makeRoomLocked(recs)
		if err := s.checkAtomicLocked(recs); err != nil {
			return 0, err
		}
	}
	stored, numTTLs := 0, len(s.ttls)
	for i := range recs {
		s.makeRoomLocked(recs[i : i+1])
		recs[i].Err = s.appendLocked(&recs[i])
		if recs[i].Err != nil {
			recs[i].Seq = 0
			continue
		}
		stored++
	}
	s.dropRemovedTTLsLocked(numTTLs)
	return stored, s.checkWritable()
}

// checkAtomicLocked checks whether an atomic batch fits within the limits as a whole. It ignores the space that is
// freed when one message of the batch replaces another, so near a limit it may refuse a batch that would just fit.
func (s *Store) checkAtomicLocked(recs []store.Record) error {
	have, before := s.accountedTotalsLocked(), map[string]uint64{}
	for i := range recs {
		r := &recs[i]
		size, err := s.checkLimitsLocked(r, have, before[string(r.Subject)])
		if err != nil {
			for j := range recs {
				recs[j].Seq, recs[j].Err = 0, err
			}
			return err
		}
		have.Messages++
		have.Bytes += s.accountedSize(size, len(r.Header) > 0)
		if s.limits.DiscardNew { // no other limit needs the counts, which allocate
			before[string(r.Subject)]++
		}
	}
	return nil
}

// CheckRoom implements store.Stream.
func (s *Store) CheckRoom(r *store.Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.checkLimitsLocked(r, s.accountedTotalsLocked(), 0)
	return err
}

// checkLimitsLocked checks one message against the limits, given the stream's current totals. It returns the message's
// store.FileMsgBytes. earlierInBatch counts the messages on the same subject that precede r in its batch and are not
// stored yet.
func (s *Store) checkLimitsLocked(r *store.Record, have store.Totals, earlierInBatch uint64) (size uint64, err error) {
	if len(r.Subject)+len(r.Header)+len(r.Payload) > store.MaxRecordBytes || len(r.Subject) > math.MaxUint16 {
		return 0, store.ErrTooLarge
	}
	if r.Seq != 0 && r.Seq < s.nextSeq {
		return 0, store.ErrSequence
	}
	size = store.FileMsgBytes(len(r.Subject), len(r.Header), len(r.Payload))
	if !s.limits.DiscardNew || r.IsMarker {
		return size, nil
	}
	a := store.Arrival{
		Size: s.accountedSize(size, len(r.Header) > 0), Rollup: r.Rollup, Least: s.accountedSize(store.FileMsgBytes(len(r.Subject), 0, 0), false),
	}
	replaces := r.Rollup == store.RollupSubject
	if id, ok := s.subjects.Get(r.Subject); ok && (replaces || s.limits.MaxMsgsPerSubject > 0) {
		a.OnSubject = s.subjects.Entry(id).Messages
		replaces = replaces || a.OnSubject >= uint64(s.limits.MaxMsgsPerSubject)
		if replaces && a.OnSubject > 0 && s.limits.MaxBytes > 0 {
			if first, ferr := s.firstOfSubjectLocked(id); ferr == nil {
				if m, merr := s.readMessageInfoLocked(first); merr == nil {
					a.Oldest = s.accountedSize(m.accountedBytes, m.hasHeader)
				}
			}
		}
	}
	a.OnSubject += earlierInBatch
	return size, s.limits.Refuse(have, &a)
}

// appendLocked stages one message, along with the removals that its rollup or the limits cause.
func (s *Store) appendLocked(r *store.Record) error {
	size, err := s.checkLimitsLocked(r, s.accountedTotalsLocked(), 0)
	if err != nil {
		return err
	}
	if r.Seq == 0 {
		r.Seq = s.nextSeq
	} else if r.Seq > s.nextSeq {
		s.skipToSeqLocked(r.Seq)
	}
	if r.Seq-s.active.base > math.MaxInt32 {
		return store.ErrSequence // r.Seq is too far above the segment's base; the next batch starts a new segment
	}
	if r.Rollup == store.RollupAll {
		s.dropAllForRollupLocked()
	}
	off := s.encodeMessage(r)
	if s.limits.MaxMsgsPerSubject == 1 && (r.Rollup == store.RollupNone || r.Rollup == store.RollupSubject) {
		s.addReplacingLocked(r, off, s.active.end-off, size)
	} else {
		s.addMessageLocked(s.active, r, off, s.active.end-off, size)
	}
	if r.Rollup != store.RollupNone {
		s.rollupLocked(r)
	}
	s.removals.SetCause(store.CauseMaxMsgsPerSubject)
	s.enforceSubjectLimitLocked(r.Subject)
	r.Evicted, r.EvictedSubject = s.enforceLimitsLocked()
	return nil
}

// addMessageLocked adds r to the in-memory state as the stream's newest message. The message is at offset off in
// segment g. The frame argument is the message's length on disk. The size argument is its store.FileMsgBytes.
func (s *Store) addMessageLocked(g *segment, r *store.Record, off, frame int64, size uint64) {
	id := s.subjects.Intern(r.Subject)
	s.subjects.AddMessage(id, r.Seq)
	s.reserveCheckpointMemoryLocked()
	if len(s.lostNewestBySubject) > 0 {
		delete(s.lostNewestBySubject, string(r.Subject))
	}
	g.positions = append(g.positions, format.MakePosition(uint32(r.Seq-g.base), off))
	g.subjectIDs = append(g.subjectIDs, id)
	g.lastSeq = r.Seq
	g.numLive++
	g.liveBytes += frame
	g.accountedBytes += size
	s.setHeaderCountLocked(g, g.numWithHeaders+boolToUint(len(r.Header) > 0))
	if g.firstTime == 0 {
		g.firstTime = r.Time
	}
	g.lastTime = r.Time
	if s.totals.Messages == 0 {
		s.firstLiveSeq = r.Seq
	}
	s.totals.Messages++
	s.totals.Bytes += size
	s.nextSeq = r.Seq + 1
	s.setLastTimeLocked(r.Seq, r.Time)
	s.everUsed = true
	if e := r.Expires(); e != 0 {
		s.ttls.Add(e, r.Seq)
	}
}

// encodeMessage appends a message's record to the log's write buffer, and returns its offset.
func (s *Store) encodeMessage(r *store.Record) int64 {
	s.beginBatch()
	off := s.tail.off + int64(len(s.tail.buf))
	s.tail.buf = s.active.codec.AppendMessage(s.tail.buf, off, r, s.compressMessage(r))
	s.active.end = s.tail.off + int64(len(s.tail.buf))
	return off
}

// SetCompress changes Options.Compress for the messages that are appended from now on.
func (s *Store) SetCompress(on bool) { s.compress.Store(on) }

// compressMessage compresses the headers and payload of r as one block. It returns nil if they should be stored
// uncompressed.
func (s *Store) compressMessage(r *store.Record) []byte {
	if !s.compress.Load() {
		return nil
	}
	return format.CompressRecord(r, &s.compressBuf)
}

// beginBatch starts a batch at the end of the active segment, unless a batch is already open.
func (s *Store) beginBatch() {
	if !s.batch.dirty {
		s.batch.dirty = true
		s.batch.start = s.active.end
	}
}

// beginFrame begins a frame other than a message. The caller appends the frame's body to the returned slice and passes
// the result to finishFrame.
func (s *Store) beginFrame(k format.Kind, flags byte) []byte {
	s.beginBatch()
	s.active.trackNextFrame(k)
	return s.active.codec.BeginFrame(s.tail.buf, k, flags)
}

// finishFrame completes a frame and stages it.
func (s *Store) finishFrame(b []byte) {
	start := len(s.tail.buf)
	s.tail.buf = s.active.codec.FinishFrame(b, start, s.tail.off+int64(start))
	s.active.end = s.tail.off + int64(len(s.tail.buf))
}

// Skip implements store.Stream.
func (s *Store) Skip(next uint64) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.ensureSpaceForFrame(batchReserveBytes); err != nil {
		return s.failBatch(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if next < s.nextSeq {
		return store.ErrSequence
	}
	if next > s.nextSeq {
		s.skipToSeqLocked(next)
	}
	return nil
}

// skipToSeqLocked advances the stream's next sequence to the given value, and stages a log record of the gap.
func (s *Store) skipToSeqLocked(next uint64) {
	s.finishFrame(binary.LittleEndian.AppendUint64(s.beginFrame(format.KindSkip, 0), next))
	s.setNextSeqLocked(next)
}

// setNextSeqLocked sets the stream's next sequence in memory, without staging a frame.
func (s *Store) setNextSeqLocked(next uint64) {
	s.nextSeq = next
	s.everUsed = true
	if s.totals.Messages == 0 {
		s.firstLiveSeq = next
	}
}

// ensureSpaceForFrame makes sure that an active segment exists and has disk space for size more bytes. It may do I/O.
// If it fails, the stream is unchanged. REQUIRES: wmu.
func (s *Store) ensureSpaceForFrame(size int64) error {
	if err := s.checkWritable(); err != nil {
		return err
	}
	var err error
	switch {
	case s.active == nil:
		err = s.startSegmentAfterSeal()
	case s.batch.dirty || (s.active.end < s.roll.at && s.hasSeqsForActiveSegment()):
		err = s.syncAheadIfDue()
	case len(s.uncommitted) > 0:
		err = s.checkMayGrow()
	default:
		err = s.startSegmentOrPostpone()
	}
	if err == nil && s.roll.isSnapshotDue {
		s.roll.isSnapshotDue = false
		err = s.snapshotConsumers()
	}
	if err != nil {
		return err
	}
	s.trimTailBuffer()
	s.growTailBuffer(int(size))
	return s.preallocate(size)
}

// hasSeqsForActiveSegment reports whether the sequences of further batches fit into the active segment's positions.
func (s *Store) hasSeqsForActiveSegment() bool { return s.nextSeq-s.active.base <= math.MaxInt32/2 }

// preallocate makes sure that at least size zero bytes follow the log in the active segment's file. It does nothing
// unless the sync level is SyncAlways. At that level every segment file ends in zeros, so recovery can treat a file
// without them as truncated. REQUIRES: wmu.
func (s *Store) preallocate(size int64) error {
	need := s.active.end + size
	if s.opt.Sync != SyncAlways || need <= s.allocatedEnd {
		return nil
	}
	f, err := s.files.Acquire(s.active.file)
	if err != nil {
		return wrapResourceShortage(err)
	}
	defer s.files.Release(s.active.file)
	from := max(s.allocatedEnd, s.active.end)
	step := min(max(s.loggedTotal, s.active.end, minPreallocBytes), maxPreallocBytes)
	to := max(need, min(from+step, s.opt.SegmentBytes))
	if s.isDiskFull() {
		to = need
	}
	if to-from <= maxPreallocBytes {
		_, err = f.WriteAt(zeros[:to-from], from)
	} else {
		err = f.Truncate(to) // extend without writing zeros: the batch will fill nearly all of the space
	}
	if err != nil {
		return wrapResourceShortage(err)
	}
	s.allocatedEnd = to
	return nil
}

// wrapResourceShortage wraps err in ErrFull if err reports a full disk or another resource shortage. It returns other
// errors unchanged.
func wrapResourceShortage(err error) error {
	if vfs.IsShortage(err) && !errors.Is(err, store.ErrFull) {
		return fmt.Errorf("%w: %w", store.ErrFull, err)
	}
	return err
}

// tailLimit returns how many written bytes the in-memory tail of the log keeps. The tail of a store that nobody reads,
// such as that of a follower, would only cost memory and page faults.
func (s *Store) tailLimit() int {
	if s.activeSegmentReads.Load() < readsBeforeFullTail {
		return min(s.opt.TailBytes, unreadTailBytes)
	}
	return int(memlimit.Slack(int64(s.opt.TailBytes)))
}

// countActiveSegmentRead counts a read of segment g for tailLimit. REQUIRES: mu, at least for reading.
func (s *Store) countActiveSegmentRead(g *segment) {
	if g == s.active && s.activeSegmentReads.Load() < readsBeforeFullTail {
		s.activeSegmentReads.Add(1)
	}
}

// trimTailBuffer drops the older half of the in-memory tail of the log.
func (s *Store) trimTailBuffer() {
	limit := s.tailLimit()
	if len(s.tail.buf) < 2*limit {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	cut := min(len(s.tail.buf)-limit, int(s.writtenEnd-s.tail.off))
	if cut <= 0 {
		return
	}
	n := copy(s.tail.buf, s.tail.buf[cut:])
	s.tail.buf = s.tail.buf[:n]
	s.tail.off += int64(cut)
	if cap(s.tail.buf) > 8*limit && memlimit.ExceedsSlack(int64(cap(s.tail.buf)/8), keptTailBytes/8) {
		s.tail.buf = append(make([]byte, 0, 3*limit), s.tail.buf...)
	}
}

// growTailBuffer makes space for size more bytes in the in-memory tail of the log. It grows the buffer in large steps.
// The built-in append would copy a busy stream's tail twenty times, and each new buffer would cause page faults.
func (s *Store) growTailBuffer(size int) {
	need := len(s.tail.buf) + size
	if need <= cap(s.tail.buf) || (len(s.tail.buf) < smallTailBytes && need <= idleBytes) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tail.buf = append(make([]byte, 0, max(need+need/4, min(4*need, 2*s.tailLimit()+2*size))), s.tail.buf...)
}
