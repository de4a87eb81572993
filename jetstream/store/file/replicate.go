package file

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
)

// The files of a replicated stream are changed only by committed Raft entries. The leader applies each change in memory
// immediately, like an unreplicated stream. But it ends a batch by calling Changes instead of Commit, and proposes the
// result to the Raft group. The followers pass that result to Apply. Once Raft has committed the batch, the leader
// writes it with WriteCommitted. Until then the files are untouched, so Rollback only has to reload the state from
// them. Followers make no decisions of their own: the changes even list the messages that a limit removes.

// uncommittedBatch is a batch that has been proposed, and that Raft has not committed yet.
type uncommittedBatch struct {
	appliedBefore uint64    // the applied index before this batch
	applied       uint64    // Raft log index of this batch
	start         int64     // offset of the batch in the active segment
	erasures      []erasure // messages to overwrite once the batch is committed
}

// Changes ends the batch as Commit does, but writes nothing: it returns the encoded changes, or nil if there are none.
// The applied argument is the batch's Raft log index. WriteCommitted or Rollback must follow; several batches may be
// uncommitted at a time.
func (s *Store) Changes(applied uint64) ([]byte, error) { return s.ChangesWithPrefix(nil, applied) }

// ChangesWithPrefix is like Changes, but a result other than nil begins with a copy of prefix. That saves the caller
// from copying the changes.
func (s *Store) ChangesWithPrefix(prefix []byte, applied uint64) ([]byte, error) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.checkWritable(); err != nil {
		return nil, err
	}
	if s.stageErr != nil { // the error persists until Rollback
		return nil, s.stageErr
	}
	if !s.batch.dirty {
		if len(s.changedConsumers) == 0 {
			return nil, nil
		}
		if err := s.ensureSpaceForNonMessageFrame(); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginBatch()
	s.stageConsumersLocked()
	before := s.applied
	s.finishBatchLocked(applied)
	s.eraseUnwrittenMessagesLocked()
	s.uncommitted = append(s.uncommitted, uncommittedBatch{before, applied, s.batch.start, s.batch.erasures})
	s.batch.erasures = nil
	return s.encodeChangesLocked(prefix, s.batch.start)
}

// Begin starts an empty batch. It is for Raft entries that change only state outside the store: the empty batch lets
// the store still record such an entry's log index.
func (s *Store) Begin() error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.ensureSpaceForNonMessageFrame(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginBatch()
	return s.checkWritable()
}

// encodeChangesLocked encodes the frames from the given offset to the end of the log as changes for the other
// replicas. It leaves out the commit frame.
func (s *Store) encodeChangesLocked(prefix []byte, from int64) ([]byte, error) {
	log := s.tail.buf[from-s.tail.off:]
	b := append(make([]byte, 0, len(prefix)+len(log)), prefix...) // the header takes the place of the commit frame
	b = format.AppendChangesHeader(b, s.streamID, &format.Commit{Next: s.nextSeq, Floor: s.firstLiveSeq, Time: s.lastTime})
	for off := from; len(log) > 0; {
		n := format.FrameLen(log)
		frame := format.Frame(log[:n])
		log = log[n:]
		// KindLost describes damage on this replica only.
		isLocal := frame.Kind() == format.KindLost || (off >= s.active.localFrames.Off && off < s.active.localFrames.End())
		if frame.Kind() != format.KindCommit && !isLocal {
			var ok bool
			b, ok = s.active.codec.AppendFrameAsChange(b, frame, off)
			if !ok {
				return nil, s.markFailed(fmt.Errorf("frame at %d cannot be read back", off))
			}
		}
		off += int64(n)
	}
	return b, nil
}

// IsSegmentFull reports whether the active segment has reached its size limit. A new segment can be started only while
// no batch is uncommitted, so when the segment is full, the leader should wait for its proposals to be committed.
func (s *Store) IsSegmentFull() bool {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	return s.active != nil && s.active.end >= s.roll.at
}

// checkMayGrow is for an active segment that cannot be sealed, because some of its batches are not committed. It may
// grow up to maxSegmentBytes; at that size checkMayGrow returns ErrUncommitted.
func (s *Store) checkMayGrow() error {
	if s.active.end >= maxSegmentBytes {
		return store.ErrUncommitted
	}
	return nil
}

// WriteCommitted writes the pending batches that Raft has committed: those with a log index up to committedIndex. If
// it returns ErrFull, the store has dropped all pending batches, and the caller must pass them to Apply again.
func (s *Store) WriteCommitted(committedIndex uint64) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.checkWritable(); err != nil {
		return err
	}
	n := 0
	var erase []erasure
	for n < len(s.uncommitted) && s.uncommitted[n].applied <= committedIndex {
		erase = append(erase, s.uncommitted[n].erasures...)
		n++
	}
	if n == 0 {
		return nil
	}
	from := s.uncommitted[0].start
	s.uncommitted = slices.Delete(s.uncommitted, 0, n)
	staged := s.batch.erasures
	s.batch.erasures = erase
	if err := s.writeBatch(from, s.opt.Sync); err != nil {
		return err
	}
	s.batch.erasures = append(s.batch.erasures, staged...)
	return nil
}

// Rollback discards the uncommitted batches and the staged changes. The limits stay as they are. If Rollback returns
// ErrFull, it must be called again.
func (s *Store) Rollback() error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if s.closed {
		return store.ErrClosed
	}
	spoiled := s.stageErr != nil
	s.stageErr = nil
	hasChanges := len(s.uncommitted) > 0 || s.batch.dirty || len(s.changedConsumers) > 0
	if !spoiled && !hasChanges && s.resourceShortageError() == nil {
		return nil
	}
	return s.rollback()
}

// rollback discards all uncommitted changes by reloading the state from disk, after which writing continues in a new
// segment. It first syncs the old segment; otherwise a power loss could drop the end of the old segment but keep the
// new one.
func (s *Store) rollback() error {
	committed := s.applied
	if len(s.uncommitted) > 0 {
		committed = s.uncommitted[0].appliedBefore
	}
	if s.checkWritable() == nil {
		if err := s.sync(); err != nil && !errors.Is(err, store.ErrFull) {
			return err
		}
	}
	if err := s.discardUnwrittenChanges(nil); err != nil {
		return err
	}
	if err := s.resourceShortageError(); err != nil || s.applied >= committed || !s.opt.Replicated {
		return err
	}
	// The reloaded state lacks changes that Raft has committed. Mark the store as failed, which forces the replica to
	// be reopened. Only reopening tells the Raft group that this replica has lost those changes.
	return s.markFailed(fmt.Errorf("of %d committed changes, %d can be read back", committed, s.applied))
}

// maxAppliedSeq keeps the arithmetic on a leader's sequences from overflowing. No stream grows to it, because none may
// start or continue above 2^63 + 2^62.
const maxAppliedSeq = math.MaxUint64 - 1<<61

// Apply applies and commits a batch that another server has encoded with Changes. The store must have no staged or
// uncommitted changes. If Apply fails, the store is unchanged.
//
// onMessage is called for each added message, including messages that the same batch also removes. It must not retain
// the message or call the store.
func (s *Store) Apply(applied uint64, changes []byte, onMessage func(m *store.Record)) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if len(s.uncommitted) > 0 || s.batch.dirty {
		return errors.New("apply changes: others are uncommitted")
	}
	v := store.Varints{Rest: changes}
	stream, c, ok := format.ReadChangesHeader(&v)
	c.Applied = applied
	validSeqs := c.Next >= s.nextSeq && c.Next <= maxAppliedSeq && c.Floor <= c.Next
	if !ok || stream != s.streamID || !validSeqs {
		return format.ErrInvalidChanges
	}
	if err := s.prepareForChanges(c.Next, int64(len(changes))); err != nil {
		return errors.Join(err, s.rollback()) // starting a new segment may have staged frames
	}
	r := &changeApplier{recoverer: recoverer{s: s, report: &Recovery{}, tornTailUnacked: true}, nextSeq: c.Next, onMessage: onMessage}
	s.withLock(func() {
		s.beginBatch()
		s.recovering = true
		// If none of the present messages will be left, as after a rollup of everything, none has to be read. An
		// erasure needs its message.
		if c.Floor >= s.nextSeq && s.totals.Messages >= minPurgeInOrder && !format.HasErasures(changes) {
			s.dropAllLocked()
		}
		numTTLs := len(s.ttls)
		ok = r.applyChanges(&v)
		if ok {
			r.replayCommit(&c)
			s.dropRemovedTTLsLocked(numTTLs)
			s.finishBatchLocked(applied)
		}
		s.recovering = false
	})
	if err := s.checkWritable(); !ok || err != nil {
		if err == nil {
			err = format.ErrInvalidChanges
		}
		return errors.Join(err, s.rollback())
	}
	return s.writeBatch(s.batch.start, s.opt.Sync)
}

// prepareForChanges makes sure that the active segment can take encoded changes of the given size in bytes. The next
// argument is the stream's next sequence after the changes. If that sequence is too far above the active segment's base
// sequence, a new segment is started.
func (s *Store) prepareForChanges(next uint64, size int64) error {
	if s.active != nil && next-s.active.base > math.MaxInt32/2 {
		if err := s.sealActiveSegment(); err != nil {
			return err
		}
	}
	return s.ensureSpaceForFrame(size + batchReserveBytes)
}

// changeApplier applies the changes from a leader, using the code with which recovery replays the log.
type changeApplier struct {
	recoverer
	nextSeq   uint64 // the next sequence after the changes
	onMessage func(m *store.Record)
}

func (r *changeApplier) applyChanges(v *store.Varints) bool {
	for len(v.Rest) > 0 {
		k, flags, b, ok := format.ReadChange(v)
		if !ok || !r.applyChange(k, flags, b) || r.s.nextSeq > r.nextSeq {
			return false
		}
	}
	return true
}

// applyChange applies one frame and appends it to this replica's log.
func (r *changeApplier) applyChange(k format.Kind, flags byte, b []byte) bool {
	s := r.s
	switch k {
	case format.KindErase:
		return r.applyErase(b)
	case format.KindRemove:
		if !format.EachRange(b, s.removeRangeLocked) {
			return false
		}
		frame, _ := s.stageLeaderFrameLocked(k, flags, b)
		return frame != nil
	case format.KindMessage, format.KindVoid, format.KindPurge, format.KindSkip, format.KindConsumer,
		format.KindConsumers, format.KindSnapshot, format.KindRemoveConsumer:
	default:
		return false
	}
	frame, off := s.stageLeaderFrameLocked(k, flags, b)
	ok := frame != nil && r.applyFrame(s.active, frame, off)
	if ok && k == format.KindMessage {
		r.onMessage(&s.scratchRecord)
	}
	return ok
}

// removeRangeLocked removes the messages with sequences in [first, last]. Most of them may already be gone, if the
// replica has installed a snapshot that includes the removal. removeRangeLocked writes nothing to the log, because the
// caller appends the leader's removal frame.
func (s *Store) removeRangeLocked(first, last uint64) bool {
	for seq := first; seq <= last && seq < s.nextSeq; seq++ {
		if _, err := s.removeLocked(seq, true); err != nil && last-seq > 64 {
			live, ok := s.firstLiveLocked(seq + 1)
			if !ok {
				break
			}
			seq = live - 1
		}
	}
	s.forgetLostRangeLocked(first, min(last, s.nextSeq-1))
	return true
}

// applyErase applies the leader's erase frame: it removes the message and schedules it to be overwritten on this
// replica too.
func (r *changeApplier) applyErase(b []byte) bool {
	s := r.s
	if len(b) != format.VoidBodyBytes {
		return false
	}
	v, _ := format.ParseErasedMessage(b)
	if f, err := s.readMessageInfoLocked(v.Seq); err == nil {
		s.removeFromStateLocked(v.Seq, &f)
		s.batch.erasures = append(s.batch.erasures, erasure{seg: f.seg, off: f.off, void: v})
	} else if errors.Is(err, store.ErrLost) {
		_, _ = s.removeLocked(v.Seq, true) // the damaged bytes are dropped when the segment is repaired
	}
	// A missing message is not an error: the leader may have appended and erased it in the same batch.
	return true
}

// stageLeaderFrameLocked appends a frame from the leader to the log, with this replica's encryption and checksum. It
// returns the frame to apply and its offset, or nil if the frame is malformed.
func (s *Store) stageLeaderFrameLocked(k format.Kind, flags byte, b []byte) (frame format.Frame, off int64) {
	start := len(s.tail.buf)
	off = s.tail.off + int64(start)
	log := s.active.codec.AppendFrame(s.tail.buf, off, k, flags, b)
	if log == nil {
		return nil, 0
	}
	s.tail.buf = log
	s.active.trackNextFrame(k)
	s.active.end = s.tail.off + int64(len(s.tail.buf))
	frame = s.tail.buf[start:]
	if frame.Encrypted() {
		frame = slices.Clone(frame) // applying the frame decrypts it in place
	}
	return frame, off
}
