package file

import (
	"errors"
	"io"
	"math"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// compactionInput is one segment to compact. It records which of the segment's messages had been removed at the latest
// checkpoint.
type compactionInput struct {
	seg          *segment
	removedBits  []uint64 // bitmap of the segment's removed messages
	numErased    int      // the segment's count of erased messages when the compaction was planned
	firstLiveSeq uint64   // the stream's first sequence when the compaction was planned
	numLive      uint64   // the segment's live messages when the compaction was planned; valid if isSparse is set
	isSparse     bool     // few frames are needed, and they can be found without a scan; see compact_sparse.go
	repair       bool     // fetch damaged messages from other replicas

	edit func(*store.Record) // see NewEditingSweep; may be nil
}

// isLive reports whether a message of the segment had not been removed when the compaction was planned.
func (e *compactionInput) isLive(seq uint64) bool {
	planned := segment{base: e.seg.base, removedBits: e.removedBits}
	return seq >= e.firstLiveSeq && !planned.isRemoved(seq)
}

// maxMergedSeqSpan limits the range of sequences that a merged segment may cover, because a format.Position stores a
// sequence as a 32-bit offset from the segment's base.
const maxMergedSeqSpan = 1 << 30

// chooseSegmentsToCompactLocked returns adjacent segments that are worth rewriting as one segment, from the index from
// on. Each of them is small, or at least one part in divisor is garbage. A segment from before the store had a key is
// rewritten in any case, alone. [J-127] REQUIRES: mu, and wmu if the store is ShortLived.
func (s *Store) chooseSegmentsToCompactLocked(from int, budget, divisor int64) []*segment {
	for i := from; i < len(s.segs); i++ {
		var live, size int64
		j := i
		best := 0
		for ; j < len(s.segs); j++ {
			g := s.segs[j]
			garbage, n := s.garbageBytesLocked(g), g.end-format.DataStart
			lacksIndex := g.idx == nil && len(g.positions) > 0 && s.findIndexJobLocked(g) == nil
			isLargeAndMostlyLive := divisor*garbage < n && n > s.opt.SegmentBytes/4
			isSettled := g != s.active && !g.damaged && !lacksIndex
			if isSettled && j == i && g.header.Cipher == format.NoCipher && s.opt.Cipher != format.NoCipher {
				return []*segment{g}
			}
			if !isSettled || isLargeAndMostlyLive || s.expectsRemovalsLocked(g) {
				break
			}
			if j > i && g.base-s.segs[j-1].lastSeq > MaxGap {
				break
			}
			live += n - garbage
			size += n
			if live > budget || (j > i && (live > s.opt.SegmentBytes || g.lastSeq >= s.segs[i].base+maxMergedSeqSpan)) {
				break
			}
			if j > i || (divisor*garbage >= n && garbage > 0) {
				best = j - i + 1
			}
		}
		if best > 0 {
			return slices.Clone(s.segs[i : i+best])
		}
	}
	return nil
}

// compaction is the state of one compaction, which builds a new segment in memory.
type compaction struct {
	s         *Store
	newSeg    *segment
	buf       []byte // frames of the new segment, starting at offset format.DataStart
	positions []format.Position
	rec       store.Record // the message being copied
	// subjectNames has the subjects of the copied messages, concatenated. subjectLens has their lengths.
	subjectNames     []byte
	subjectLens      []uint16
	lastCommit       format.Commit // the last commit frame of the old segments; valid if hasCommit is set
	hasCommit        bool
	hasOlderSegments bool // the log has segments before those being compacted
	// repairing makes the compaction skip damaged regions instead of aborting.
	repairing bool
	repairState
	cleanupErr error // see replaceSegments
}

// compact rewrites adjacent segments as one segment. It writes a temporary file and atomically renames it to the name
// of the first segment. REQUIRES: maintainMu.
func (s *Store) compact(run []compactionInput) error {
	c, err := s.newCompaction(run)
	if err == nil && run[0].repair {
		err = c.beginRepair(&run[0])
	}
	if err != nil {
		return err
	}
	for _, e := range run {
		damaged, err := c.copySegment(e)
		if err != nil {
			return err
		}
		if damaged {
			// The compaction has found new damage. Mark the segment as damaged, so that its file is kept and reads of
			// the affected messages report them as lost.
			s.mu.Lock()
			defer s.mu.Unlock()
			e.seg.damaged = true
			if s.opt.Replicated {
				return nil
			}
			return s.reindexLocked(e.seg)
		}
	}
	if ok, err := c.shouldAcceptRepair(run[0].seg); !ok {
		return err
	}
	c.finish()
	tmp := format.SegmentName(c.newSeg.id) + format.TempSuffix
	data := append(c.newSeg.header.Encode(), c.buf...)
	if err := metafile.CreateFile(s.opt.FS, s.path(tmp), data, true); err != nil {
		return wrapResourceShortage(err)
	}
	return c.replaceSegments(run, tmp)
}

func (s *Store) newCompaction(run []compactionInput) (*compaction, error) {
	first, last := run[0].seg, run[len(run)-1].seg
	h := format.Header{
		Cipher: s.opt.Cipher, Level: uint8(s.opt.Sync), Stream: first.header.Stream, ID: first.id, Last: last.header.Last, Base: first.base,
		Previous: first.header.Previous, PreviousEnd: first.header.PreviousEnd, Created: time.Now().UnixNano(),
		Boot: s.opt.FS.Boot(), SegmentBytes: s.opt.SegmentBytes,
	}
	for _, e := range run {
		h.Generation = max(h.Generation, e.seg.header.Generation+1)
	}
	codec, err := h.NewCodec(s.opt.Key)
	if err != nil {
		return nil, err
	}
	g := &segment{id: h.ID, base: h.Base, lastSeq: last.lastSeq, file: &cachedFile{Name: format.SegmentName(h.ID)}, header: h, codec: codec}
	s.mu.RLock()
	older, liveBytes := len(s.segs) > 0 && s.segs[0] != first, int64(0)
	for _, e := range run {
		liveBytes += e.seg.liveBytes
	}
	s.mu.RUnlock()
	return &compaction{s: s, newSeg: g, hasOlderSegments: older, buf: make([]byte, 0, liveBytes+liveBytes/8)}, nil
}

// copySegment copies the frames of one segment that are still needed into the new segment. Unless c.repairing is set,
// it stops at the first damage and returns true.
func (c *compaction) copySegment(e compactionInput) (damaged bool, err error) {
	s := c.s
	s.mu.RLock()
	snapshotAt := s.consumerSnapshotSeg
	offsets, isSparse := c.locateNeededFramesLocked(&e)
	s.mu.RUnlock()
	from := int64(format.DataStart)
	if isSparse {
		from = max(from, e.seg.lastCommitOff)
		if damaged, err := c.copyFramesAt(&e, offsets, from, snapshotAt); damaged || err != nil {
			return damaged, err
		}
	}
	b := make([]byte, e.seg.end-from)
	n, err := s.files.ReadAt(e.seg.file, b, from)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	sc := e.seg.codec.Scan(b, from)
	if !c.repairing && (n < len(b) || len(sc.Damage) > 0 || sc.Rest.Size > 0) {
		return true, nil
	}
	if e.repair && len(sc.Damage)+int(sc.Rest.Size)+len(b)-n > 0 {
		c.appendFrame(format.KindLost, 0, nil) // an empty KindLost frame marks repaired damage; see truncateLogAtDamage
	}
	for _, fr := range sc.Frames {
		if !c.copyFrame(&e, b[fr.Off-from:fr.End()-from], fr.Off, snapshotAt) && !c.repairing {
			return true, nil
		}
	}
	c.fetchMissingMessages(e.seg, math.MaxUint64)
	return false, nil
}

// copyFrame copies a frame if it is still needed. It returns false if the frame is invalid.
func (c *compaction) copyFrame(e *compactionInput, frame format.Frame, off int64, snapshotAt uint64) bool {
	switch frame.Kind() {
	case format.KindMessage:
		seq, ok := format.MessageSeq(frame)
		if !ok || !e.isLive(seq) {
			return ok
		}
		c.fetchMissingMessages(e.seg, seq)
		return c.copyMessage(e, frame, off)
	case format.KindVoid:
		v, ok := format.ParseErasedMessage(frame.Body())
		if !ok || !e.isLive(v.Seq) {
			return ok
		}
		c.fetchMissingMessages(e.seg, v.Seq)
		return c.copyErasurePlaceholder(e.seg, &v)
	}
	return c.copyNonMessageFrame(e, frame, off, snapshotAt)
}

// copyMessage re-encodes one message with the current options for compression and encryption.
func (c *compaction) copyMessage(e *compactionInput, frame format.Frame, off int64) bool {
	from, b := e.seg, c.rec.Bytes(len(frame))
	copy(b, frame)
	if from.codec.DecodeMessage(b, off, &c.rec) != nil || c.rec.Seq < c.newSeg.base {
		return false
	}
	if e.edit != nil {
		e.edit(&c.rec)
	}
	c.writeMessage(from.codec.CompressedBlock(frame, off))
	return true
}

// copyErasurePlaceholder copies a void frame (the placeholder for an erased message) into the new segment.
//
// The frame is needed only while the store still counts the erased message as live. That happens if recovery has
// truncated a damaged log, and so dropped the record of the erasure. Raft later applies the erasure again, and the
// store must then find the placeholder in order to subtract the message from its totals.
func (c *compaction) copyErasurePlaceholder(from *segment, v *format.ErasedMessage) bool {
	if v.Seq < c.newSeg.base {
		return false
	}
	at := format.DataStart + int64(len(c.buf))
	c.recordMessage(v.Seq, c.subjectOf(from, v.Seq), at, v.Account)
	c.buf = append(c.buf, c.newSeg.codec.ErasurePlaceholderFrame(format.MinMessageSize, at, v)...)
	return true
}

// subjectOf looks up the subject of an unreadable message in the segment's index. It returns nil if the subject is
// unknown.
func (c *compaction) subjectOf(g *segment, seq uint64) []byte {
	s := c.s
	s.mu.RLock()
	defer s.mu.RUnlock()
	if id := s.subjectOfLocked(g, seq); id != subjects.None {
		return slices.Clone(s.subjects.Name(id))
	}
	return nil
}

// writeMessage appends the message in c.rec to the new segment. If packed is not nil, it is the message's compressed
// header and payload.
func (c *compaction) writeMessage(packed []byte) {
	r, at := &c.rec, format.DataStart+int64(len(c.buf))
	c.buf = c.newSeg.codec.AppendMessage(c.buf, at, r, packed)
	c.recordMessage(r.Seq, r.Subject, at, store.FileMsgBytes(len(r.Subject), len(r.Header), len(r.Payload)))
}

// recordMessage records the position, subject and accounted size of a message in the new segment.
func (c *compaction) recordMessage(seq uint64, subject []byte, at int64, size uint64) {
	c.positions = append(c.positions, format.MakePosition(uint32(seq-c.newSeg.base), at))
	c.subjectNames = append(c.subjectNames, subject...)
	c.subjectLens = append(c.subjectLens, uint16(len(subject)))
	c.sizes = append(c.sizes, size)
	if len(c.remainingSeqs) > 0 && c.remainingSeqs[0] == seq {
		c.remainingSeqs = c.remainingSeqs[1:]
	}
}

// copyNonMessageFrame is copyFrame for a frame that is not a message.
func (c *compaction) copyNonMessageFrame(e *compactionInput, frame format.Frame, off int64, snapshotAt uint64) bool {
	k := frame.Kind()
	b, ok := e.seg.codec.PlaintextBody(frame, off)
	if !ok {
		return false
	}
	switch k {
	case format.KindCommit:
		c.lastCommit, ok = format.ParseCommit(b)
		c.hasCommit = true
		return ok
	case format.KindRemove:
		// The compaction leaves out the removed messages, so their removal records are no longer needed. Keep only the
		// removal records for older segments, because those files may still contain the messages.
		var seqs []uint64
		ok = format.EachRange(b, func(first, last uint64) bool {
			for seq := max(first, e.firstLiveSeq); seq <= last && seq < c.newSeg.base; seq++ {
				seqs = append(seqs, seq)
			}
			return true
		})
		if len(seqs) > 0 {
			c.appendFrame(k, 0, format.AppendRanges(nil, seqs))
		}
		return ok
	case format.KindErase:
		if v, vok := format.ParseErasedMessage(b); vok && v.Seq >= e.firstLiveSeq && v.Seq < c.newSeg.base {
			c.appendFrame(k, 0, b)
		}
	case format.KindPurge:
		if c.hasOlderSegments {
			c.appendFrame(k, frame.Flags()&format.FlagLiteral, b)
		}
	case format.KindConsumer, format.KindConsumers, format.KindSnapshot, format.KindRemoveConsumer:
		if e.seg.header.Last >= snapshotAt {
			c.appendFrame(k, 0, b)
			c.newSeg.consumerBytes += int64(len(frame))
		}
	case format.KindLost:
		c.appendFrame(k, 0, b)
	case format.KindSkip:
	default:
		return false
	}
	return true
}

func (c *compaction) appendFrame(k format.Kind, flags byte, b []byte) {
	c.buf = c.newSeg.codec.AppendFrame(c.buf, format.DataStart+int64(len(c.buf)), k, flags, b)
}

// finish appends a commit frame, so that the whole new segment is a single batch, and records the segment's end.
func (c *compaction) finish() {
	if c.hasCommit {
		c.lastCommit.Start = format.DataStart
		c.appendFrame(format.KindCommit, 0, format.AppendCommit(nil, &c.lastCommit))
	}
	c.newSeg.end = int64(format.DataStart + len(c.buf))
	c.newSeg.header.End = c.newSeg.end
}

// replaceSegments replaces the old segments with the new segment. If an old segment has changed during the compaction,
// it discards the new segment instead. A segment counts as changed if it was dropped, was found to be damaged, or had a
// message erased.
func (c *compaction) replaceSegments(run []compactionInput, tmp string) error {
	cleanup, err := c.switchToNewSegment(run, tmp)
	if err != nil {
		return err
	}
	if err := cleanup.finish(); err != nil {
		c.s.wmu.Lock()
		defer c.s.wmu.Unlock()
		return c.s.markFailed(err) // as in awaitCleanup
	}
	return c.cleanupErr
}

// switchToNewSegment is the part of replaceSegments for which the writer and the readers stop. It returns the job for
// the rest.
func (c *compaction) switchToNewSegment(run []compactionInput, tmp string) (*job, error) {
	s := c.s
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	at := slices.Index(s.segs, run[0].seg)
	ok := at >= 0 && at+len(run) <= len(s.segs) && !s.closed && s.writeErr == nil
	for i := 0; ok && i < len(run); i++ {
		ok = s.segs[at+i] == run[i].seg && run[i].seg.numErased == run[i].numErased && (c.repairing || !run[i].seg.damaged)
	}
	if !ok || s.hasCopiedPendingErasure(run) {
		// The new segment is out of date; a later compaction retries. A reload may have removed its file.
		return &job{work: func() { c.cleanupErr = metafile.RemoveIfMidgeFile(s.opt.FS, s.path(tmp)) }}, nil
	}
	for _, e := range run {
		s.retainForViewsLocked(e.seg.id)
	}
	if err := s.opt.FS.Rename(s.path(tmp), s.path(format.SegmentName(c.newSeg.id))); err != nil {
		return nil, err
	}
	// The rename has replaced the first old file, so the in-memory state must switch to the new segment even if a
	// later step fails.
	if len(s.unsyncedParts) > 0 { // some may be durable only in the new file
		c.cleanupErr = s.opt.FS.SyncDir(s.opt.Dir)
	}
	s.dropPendingWrites(run)
	c.inheritSegmentState(run)
	c.finishRepairLocked()
	s.segs = slices.Replace(s.segs, at, at+len(run), c.newSeg)
	s.addIndexJobLocked(c.newSeg)
	if c.repairing && !c.newSeg.damaged && s.subjectsMiscounted {
		s.subjectsMiscounted = false
		s.recountSubjectsLocked()
	}
	var replaced []segment
	for _, e := range run {
		replaced = append(replaced, *e.seg)
	}
	s.cleanup = &job{work: func() { c.removeReplacedFiles(replaced) }}
	return s.cleanup, nil
}

// hasCopiedPendingErasure reports whether the compaction of run has copied a message that is waiting to be overwritten.
// The erasure knows only the message's place in the old file. REQUIRES: wmu.
func (s *Store) hasCopiedPendingErasure(run []compactionInput) bool {
	isCopied := func(e erasure) bool {
		return slices.ContainsFunc(run, func(in compactionInput) bool { return e.seg == in.seg && in.isLive(e.void.Seq) })
	}
	return slices.ContainsFunc(s.batch.erasures, isCopied) ||
		slices.ContainsFunc(s.uncommitted, func(b uncommittedBatch) bool { return slices.ContainsFunc(b.erasures, isCopied) })
}

// removeReplacedFiles makes the rename of the new segment durable, removes the other old files, and writes the new
// index.
func (c *compaction) removeReplacedFiles(replaced []segment) {
	s := c.s
	if c.cleanupErr == nil {
		c.cleanupErr = s.opt.FS.SyncDir(s.opt.Dir)
	}
	for i := range replaced {
		g := &replaced[i]
		if i > 0 && c.cleanupErr == nil {
			_ = s.opt.FS.Remove(s.path(format.SegmentName(g.id))) // on failure, recovery removes the file
			_ = s.opt.FS.Remove(s.path(format.IndexName(g.id)))
		}
		s.closeSegmentFilesWhenUnused(g)
	}
	s.awaitIndexes()
}

// inheritSegmentState computes the new segment's totals, positions and removed sequences from the current state of the
// old segments.
func (c *compaction) inheritSegmentState(run []compactionInput) {
	g := c.newSeg
	for _, e := range run {
		g.addTotals(e.seg)
	}
	g.overheadBytes = g.end - format.DataStart - g.liveBytes
	// A sequence counts as removed if it was not copied, or if it was removed during the compaction. Mark all as
	// removed, then unmark the live messages.
	g.markAllRemoved()
	g.positions = c.positions
	name, k := 0, 0
	for i, p := range c.positions {
		seq := g.seqOf(p)
		for k+1 < len(run) && run[k].seg.lastSeq < seq {
			k++
		}
		g.subjectIDs = append(g.subjectIDs, c.s.subjects.Intern(c.subjectNames[name:name+int(c.subjectLens[i])]))
		name += int(c.subjectLens[i])
		if !run[k].seg.isRemoved(seq) && seq >= c.s.firstLiveSeq {
			d := seq - g.base
			g.removedBits[d>>6] &^= 1 << (d & 63)
		}
	}
}
