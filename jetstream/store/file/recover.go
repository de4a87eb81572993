package file

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/store/redo"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Recovery reports what Open found while recovering a stream. The JetStream engine writes the Damage and Torn fields to
// the server log, and also reports Damage in an advisory and as an error in /healthz.
type Recovery struct {
	// Clean is set if the checkpoint covered the whole log, so that no message had to be read.
	Clean bool
	// Rebuilt is set if the checkpoint was missing or invalid, so that the whole log was read.
	Rebuilt bool
	Why     string // what was wrong with the checkpoint, if Rebuilt is set
	// BytesRead is the number of log bytes that were read.
	BytesRead int64
	// Torn describes the incomplete batch at the end of the log, if any. That batch was never acknowledged, unless
	// the disk has damaged data that it had reported as synced.
	Torn *Torn
	// Skipped is the number of sequences after the last message that will never be assigned, because messages with
	// those sequences may have been acknowledged before the crash. [J-67]
	Skipped uint64
	// Trimmed is set if the limits have removed messages, because they were lowered just before the crash. The
	// consumers' states do not reflect that yet.
	Trimmed bool
	// Damage lists everything that failed verification.
	Damage []Damage
}

// Torn describes the incomplete data that recovery dropped from the end of the log.
type Torn struct {
	File   string
	Offset int64
	Bytes  int64 // size of the dropped data
	// Cut is set if the file seems to be truncated: it lacks the zeros that should follow the log.
	Cut bool
}

// Damage describes a region of a file, or a whole file, that is missing or cannot be read.
type Damage struct {
	File   string
	Offset int64
	Bytes  int64 // size of the damaged region
	// Lost lists the sequences that were stored in the damaged region, as far as they are known.
	Lost []store.SeqRange
	What string // description of the problem, such as "segment is missing"
}

// String describes the damage for a log line.
func (d Damage) String() string {
	var lost strings.Builder
	for _, r := range d.Lost {
		fmt.Fprintf(&lost, ", lost %d-%d", r.First, r.Last)
	}
	return fmt.Sprintf("%s: %s at offset %d, %d bytes%s", d.File, d.What, d.Offset, d.Bytes, lost.String())
}

// addLost adds seq, which must be higher than all sequences in d.Lost.
func (d *Damage) addLost(seq uint64) {
	if n := len(d.Lost); n > 0 && d.Lost[n-1].Last == seq-1 {
		d.Lost[n-1].Last = seq
	} else {
		d.Lost = append(d.Lost, store.SeqRange{First: seq, Last: seq})
	}
}

// maxBatchMessages is an upper bound on the number of messages in a segment's last batch, which may extend beyond the
// configured segment size.
const maxBatchMessages = 1 << 16

// recoverer is the state of one recovery.
type recoverer struct {
	s         *Store
	report    *Recovery
	files     map[uint64]*segment // by segment number
	segments  []*segment
	maybeLost seqSet // sequences that are lost, unless a later frame shows that they were removed
	// pendingDamage is the latest damaged region whose lost sequences are not known yet, or nil if there is none.
	pendingDamage      *Damage
	damageIsOneMessage bool   // the latest damaged region is exactly one message
	commitFloor        uint64 // the stream's first sequence (Commit.Floor) in the last commit frame
	// reindexedSegs lists the checkpoint's segments whose index had to be rebuilt. Their files may hold fewer messages
	// than the checkpoint says, so they are checked after the replay.
	reindexedSegs   []*segment
	replayedAny     bool   // at least one frame was replayed
	tornTailUnacked bool   // incomplete data at the end of the log is known not to have been acknowledged
	logShortened    bool   // recovery ended the log early and discarded the data that follows
	hasRedoSkip     bool   // the directory has the metadata redo.SkipName
	buf             []byte // contents of the segment that is being replayed, from format.DataStart on
}

// loadState recovers the in-memory state from the store's files.
func (s *Store) loadState() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reloadLocked(false)
}

// reloadLocked rebuilds the in-memory state from disk. The log may end in an incomplete batch. Recovery normally skips
// that batch's sequences, in case they were acknowledged. A caller sets tornTailUnacked if it knows that they were not;
// no sequences are skipped then.
func (s *Store) reloadLocked(tornTailUnacked bool) error {
	old := s.consumers
	s.state = state{limits: store.Limits{}, nextSeq: s.opt.FirstSeq, firstLiveSeq: s.opt.FirstSeq}
	s.batch, s.uncommitted = batch{}, nil
	s.brokenErr.Store(nil)
	s.removalWindow = readAhead{}
	s.indexCache.Clear()
	s.recovery = Recovery{}
	r := &recoverer{s: s, report: &s.recovery, files: map[uint64]*segment{}}
	r.tornTailUnacked = tornTailUnacked
	// errMissingMessages means that the replay found a segment that lacks messages, and deleted its index. Start again:
	// the next attempt notices the missing index while it reads the checkpoint.
	if err := r.run(); errors.Is(err, errMissingMessages) {
		s.consumers = old
		return s.reloadLocked(tornTailUnacked)
	} else if err != nil {
		return err
	}
	s.reserveCheckpointMemoryLocked()
	// Carry over the old consumer objects, so that the engine's handles stay valid for the consumers that still
	// exist.
	for name, c := range old.All() {
		c.stagedChanges = nil
		n := s.consumers.Get(name)
		if n == nil {
			c.state, c.removed = store.ConsumerState{}, true // the consumer was created by a batch that has been undone
			continue
		}
		c.state = n.state
		s.consumers.Put(name, c)
	}
	for name, c := range s.consumers.All() {
		if !store.IsSourceCursor(name) {
			c.state.Clamp(s.nextSeq - 1)
		}
	}
	return nil
}

func (r *recoverer) run() error {
	if err := r.readHeaders(); err != nil {
		return err
	}
	s := r.s
	s.limits = store.Limits{}
	s.recovering = true
	defer func() { s.recovering = false }()
	err := s.readCheckpoint(r)
	if errors.Is(err, store.ErrKey) || vfs.IsShortage(err) {
		return err
	}
	if err != nil {
		if len(r.segments) > 0 || !errors.Is(err, vfs.ErrNotExist) {
			r.report.Rebuilt, r.report.Why = true, err.Error()
		}
		r.reindexedSegs = nil
		for _, g := range r.segments { // reset the segments, which the bad checkpoint may have partly filled in
			if g.idx != nil {
				s.files.CloseWhenUnused(g.idx.file)
			}
			*g = segment{header: g.header, id: g.id, base: g.base, lastSeq: g.base - 1, file: g.file, codec: g.codec, end: g.header.End}
		}
		s.resetState()
		if !errors.Is(err, vfs.ErrNotExist) {
			r.reportDamage(Damage{File: format.CheckpointName, What: "checkpoint is damaged: " + err.Error()})
		}
	}
	if err := r.replayAll(); err != nil {
		return err
	}
	if s.opt.Replicated && r.lacksFirstSegments() {
		if err := r.discardLog(); err != nil {
			return err
		}
	}
	if s.opt.Replicated {
		if err := s.quarantineUnusedHeaderlessSegments(); err != nil {
			return err
		}
	}
	markedNext, err := s.readEndMark()
	if err != nil {
		return err
	}
	r.recordLostEnd(markedNext)
	r.finish()
	s.logShortened = r.logShortened
	if b := s.brokenErr.Load(); b != nil {
		return *b
	}
	return nil
}

func (r *recoverer) reportDamage(d Damage) *Damage {
	r.report.Damage = append(r.report.Damage, d)
	return &r.report.Damage[len(r.report.Damage)-1]
}

// readHeaders reads the header of every segment file and determines which segments make up the log. It also removes
// leftover files.
func (r *recoverer) readHeaders() error {
	s := r.s
	names, err := s.opt.FS.List(s.opt.Dir)
	if err != nil {
		return fmt.Errorf("list segments: %w", err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, format.TempSuffix) {
			_ = metafile.RemoveIfMidgeFile(s.opt.FS, s.path(name)) // a leftover from an interrupted write
			continue
		}
		if format.IsGuardName(name) {
			s.redo.mayHaveGuard = true
			continue
		}
		s.endMark.mayExist = s.endMark.mayExist || name == endMarkFile
		r.hasRedoSkip = r.hasRedoSkip || strings.HasPrefix(name, redo.SkipName)
		id, ok := format.ParseName(name, format.SegmentSuffix)
		if !ok {
			continue
		}
		g, err := r.readHeader(id, name)
		if err != nil {
			return err
		}
		if g != nil {
			r.segments = append(r.segments, g)
		}
	}
	// An interrupted compaction may have left behind the segments that it replaced. Remove them.
	kept := r.segments[:0]
	for _, g := range r.segments {
		if n := len(kept); n > 0 && g.id <= kept[n-1].header.Last {
			s.files.CloseWhenUnused(g.file)
			_ = s.opt.FS.Remove(s.path(format.SegmentName(g.id))) // on failure, the next recovery retries
			_ = s.opt.FS.Remove(s.path(format.IndexName(g.id)))
			continue
		}
		kept = append(kept, g)
		r.files[g.id] = g
	}
	r.segments = kept
	return nil
}

// readHeader opens one segment and decodes its header. If the header is damaged or belongs to another segment or
// stream, it reports the damage and returns a nil segment.
func (r *recoverer) readHeader(id uint64, name string) (*segment, error) {
	s := r.s
	h := &cachedFile{Name: name}
	b := make([]byte, format.DataStart)
	n, err := s.files.ReadAt(h, b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	head, healthy, err := format.DecodeHeader(b[:n])
	if errors.Is(err, format.ErrVersion) {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if err != nil && !slices.Contains(s.headerlessSegments, id) {
		s.headerlessSegments = append(s.headerlessSegments, id)
	}
	if err == nil && head.ID != id {
		err = fmt.Errorf("%w: it is that of segment %d", format.ErrHeader, head.ID)
	}
	if err == nil && s.streamID != 0 && head.Stream != s.streamID {
		err = fmt.Errorf("%w: it belongs to another stream", format.ErrHeader)
	}
	if err != nil {
		// Leave the file with the invalid header in place, and make sure that its segment number is not reused.
		s.files.CloseWhenUnused(h)
		s.maxInvalidSegmentID = max(s.maxInvalidSegmentID, id)
		r.reportDamage(Damage{File: name, Bytes: int64(n), What: err.Error()})
		return nil, nil
	}
	if !healthy {
		r.reportDamage(Damage{File: name, Bytes: format.HeaderBytes, What: "one of two header copies is damaged"})
	}
	g := &segment{header: head, id: id, base: head.Base, lastSeq: head.Base - 1, file: h, end: head.End}
	g.codec, err = head.OpenCodec(s.opt.keys())
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	s.streamID = head.Stream
	return g, nil
}

// replayAll replays the part of the log that the checkpoint does not cover.
func (r *recoverer) replayAll() error {
	s := r.s
	if s.streamID == 0 {
		s.streamID = s.opt.Identity
		if s.streamID == 0 {
			var b [8]byte
			_, _ = rand.Read(b[:]) // never fails
			s.streamID = binary.LittleEndian.Uint64(b[:]) | 1
		}
	}
	s.subjects.Seed = s.streamID
	last := s.checkpoint
	for i, g := range r.segments {
		if g.header.Last <= s.checkpoint.segment {
			continue // readCheckpoint has already handled this segment
		}
		followsGap := g.header.Previous > last.segment && last.segment > 0
		if s.opt.Replicated && (r.logShortened || followsGap) {
			return r.quarantineFrom(i)
		}
		s.segs = append(s.segs, g)
		r.checkForMissingSegment(g, last)
		end, known := r.logEndOf(i)
		if err := r.replaySegment(g, end, known); err != nil {
			return err
		}
		last = logPosition{g.header.Last, g.end}
		s.buildIndexLocked(g)
		// The log may have far more subjects than there were at any one time.
		if s.subjects.NeedsCompaction() || (s.subjects.Len() > s.subjects.NumLive() && memlimit.IsShort()) {
			s.compactSubjectsLocked()
		}
	}
	return nil
}

// checkForMissingSegment reports damage if a segment is missing just before segment g. It also advances the stream's
// next sequence to g.base. The prevEnd argument is the position that the replay has reached.
func (r *recoverer) checkForMissingSegment(g *segment, prevEnd logPosition) {
	s := r.s
	missing := g.header.Previous > prevEnd.segment
	if prevEnd.segment == 0 && g.header.Previous != 0 {
		return // earlier segments may have been deleted normally; recoverer.finish checks whether they were
	}
	if missing {
		r.pendingDamage, r.damageIsOneMessage = r.reportDamage(Damage{File: format.SegmentName(g.header.Previous), What: "segment is missing"}), false
	}
	r.recordSeqsLostInDamage(g.base)
	if g.base > s.nextSeq {
		s.setNextSeqLocked(g.base)
	}
}

// logEndOf returns the offset at which the log ends in the ith segment. The offset comes from that segment's header or
// from the next segment's header; it is 0 if neither records it. The result known is false only for a last segment
// without a recorded end. Such a segment may end in a torn batch.
func (r *recoverer) logEndOf(i int) (end int64, known bool) {
	g := r.segments[i]
	if g.header.End > 0 {
		return g.header.End, true
	}
	if i+1 < len(r.segments) && r.segments[i+1].header.Previous == g.header.Last {
		return r.segments[i+1].header.PreviousEnd, true
	}
	return 0, i+1 < len(r.segments)
}

// replaySegment applies the frames of segment g up to offset end, or up to the end of the file if end is 0. If known is
// false, g is the last segment and may end in a torn batch, so replaySegment has to find where the log ends.
func (r *recoverer) replaySegment(g *segment, end int64, known bool) error {
	const from = int64(format.DataStart)
	f, err := r.s.files.Acquire(g.file)
	if err != nil {
		return err
	}
	defer r.s.files.Release(g.file)
	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("size of segment %d: %w", g.id, err)
	}
	stop := size
	if end > 0 {
		stop = min(size, end)
	}
	g.end = max(from, end)
	if stop > from {
		r.buf = slices.Grow(r.buf[:0], int(stop-from))[:stop-from]
		if _, err := f.ReadAt(r.buf, from); err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("read segment %d: %w", g.id, err)
		}
	} else {
		r.buf = r.buf[:0]
	}
	sc := g.codec.Scan(r.buf, from)
	r.report.BytesRead += int64(len(r.buf)) - trailingZeros(r.buf)
	name := format.SegmentName(g.id)
	if known {
		if sc.Rest.Size > 0 {
			sc.Damage = append(sc.Damage, sc.Rest)
		}
		if size < end {
			sc.Damage = append(sc.Damage, format.Span{Off: size, Size: end - size})
		}
		if end == 0 {
			// No header records where the log ends in this segment, so use the end of its last frame.
			if n := len(sc.Frames); n > 0 {
				g.end = sc.Frames[n-1].End()
			}
		}
	} else {
		r.findLogEnd(g, &sc, size, name)
		if err := r.skipSeqsLostInRedoLog(g); err != nil {
			return err
		}
	}
	endsAtGap := r.s.opt.Replicated || (r.s.opt.EndAtGap && !known && g.syncLevel() != SyncAlways && !r.isSameBoot(g))
	r.logShortened = endsAtGap && r.truncateLogAtDamage(g, &sc, name)
	r.applyFrames(g, &sc, name)
	r.syncReplayedSegment(g, f)
	return nil
}

// syncReplayedSegment syncs a segment that has just been replayed, because a killed process may have left it unsynced.
// Future acknowledgements and newer segments will depend on its contents. If this sync fails, the store's next sync
// rewrites the segment's data. [J-60]
func (r *recoverer) syncReplayedSegment(g *segment, f vfs.File) {
	// If tornTailUnacked is set, the running process is reloading its state rather than recovering from a crash. No
	// sync is needed then, because unsyncedParts already lists the unsynced data.
	if r.tornTailUnacked || g.end <= format.DataStart {
		return
	}
	r.s.roll.isDirUnsynced = r.s.roll.isDirUnsynced || g.syncLevel() != SyncAlways // see syncDirBefore
	if f.Sync() != nil {
		r.s.unsyncedParts = append(r.s.unsyncedParts, unsyncedSegmentRange{g.file.Name, g.codec, format.DataStart, g.end})
	}
}

// lacksFirstSegments reports whether segments are missing from the start of the log and may have held live messages.
// With a checkpoint it returns false, because the checkpoint's segment list then reveals missing segments.
func (r *recoverer) lacksFirstSegments() bool {
	if r.s.checkpoint.segment > 0 || len(r.segments) == 0 || r.segments[0].header.Previous == 0 {
		return false
	}
	return r.commitFloor < r.segments[0].base && (r.commitFloor != 0 || r.s.opt.Replicated)
}

// finish completes the recovery after the whole log has been replayed: it determines which messages are lost and how
// many sequences to skip.
func (r *recoverer) finish() {
	s := r.s
	for _, g := range r.reindexedSegs {
		r.checkRebuiltSegment(g)
	}
	for _, g := range slices.Clone(s.segs) {
		if g.file == nil {
			r.markSegmentLost(g)
		}
	}
	if r.lacksFirstSegments() {
		first := r.segments[0]
		d := r.reportDamage(Damage{File: format.SegmentName(first.header.Previous), What: "segment is missing"})
		d.Lost = []store.SeqRange{{First: r.commitFloor, Last: first.base - 1}}
		r.maybeLost.Add(r.commitFloor, first.base-1)
	}
	if n := len(r.segments); s.maxInvalidSegmentID > 0 && (n == 0 || s.maxInvalidSegmentID > r.segments[n-1].header.Last) {
		// The newest segment has an invalid header and its contents are unknown, so skip as many sequences as a
		// segment can hold. A repair does not know the server's options, but the previous header shows them.
		size := s.maxSegmentEnd()
		if n > 0 {
			size = max(size, r.segments[n-1].header.SegmentBytes)
		}
		r.report.Skipped += uint64(size)/format.MinMessageSize + 1
	}
	// Sequences are skipped so that one that may have been acknowledged is never given to a second message. That is not
	// needed if nothing was acknowledged, or if the next sequence is known. A mirror or a replica must not skip,
	// because its origin or its group decides the sequences.
	assignsSequences := !s.opt.Mirror && !s.opt.Replicated
	if r.tornTailUnacked || s.isNextSeqKnown || !assignsSequences {
		r.report.Skipped = 0
	}
	if n := r.report.Skipped; n > 0 {
		s.seqAfterSkip = s.nextSeq + n
	}
	if s.seqAfterSkip > s.nextSeq {
		s.setNextSeqLocked(s.seqAfterSkip)
	}
	r.ignoreDamageFromErasures()
	for _, x := range r.maybeLost.Ranges {
		s.lost.Add(x.First, x.Last)
		r.markLostAsRemoved(x)
	}
	for _, d := range r.report.Damage {
		if len(d.Lost) > 0 {
			s.lostBytes += uint64(d.Bytes)
		}
	}
	s.advanceFirstLiveSeqLocked(s.firstLiveSeq)
	r.report.Clean = !r.replayedAny && !r.report.Rebuilt && len(r.report.Damage) == 0
}

// checkRebuiltSegment compares a segment with the checkpoint after the segment's index was rebuilt. If the file lacks
// messages that the checkpoint counts, they are recorded as lost.
func (r *recoverer) checkRebuiltSegment(g *segment) {
	s := r.s
	if !slices.Contains(s.segs, g) || !s.isIndexIncompleteLocked(g) {
		return
	}
	before := s.lost
	before.Ranges = slices.Clone(before.Ranges)
	s.markUnindexedAsLostLocked(g)
	d := r.reportDamage(Damage{File: format.SegmentName(g.id), What: "messages of the checkpoint are missing"})
	for _, x := range s.lost.Ranges {
		for seq := max(x.First, g.base); seq <= min(x.Last, g.lastSeq); seq++ {
			if !before.Has(seq) {
				d.addLost(seq)
				r.maybeLost.Add(seq, seq)
			}
		}
	}
}

// ignoreDamageFromErasures removes false alarms from the damage report. An interrupted erasure leaves a
// half-overwritten message that looks like damage, but a later frame in the log shows that the message was removed.
func (r *recoverer) ignoreDamageFromErasures() {
	bad := map[string]bool{}
	r.report.Damage = slices.DeleteFunc(r.report.Damage, func(d Damage) bool {
		gone := len(d.Lost) > 0
		for _, x := range d.Lost {
			i := r.maybeLost.Search(x.First)
			gone = gone && (i == len(r.maybeLost.Ranges) || r.maybeLost.Ranges[i].First > x.Last)
		}
		bad[d.File] = bad[d.File] || !gone
		return gone
	})
	for _, g := range r.s.segs {
		if !g.damaged || g.needsRepair {
			continue
		}
		wasReplayed := g.file != nil && g.id > r.s.checkpoint.segment
		if wasReplayed && !bad[g.file.Name] {
			g.damaged = false
		}
	}
}

// markLostAsRemoved marks lost sequences as removed in their segments, because an index written before the damage may
// still list them.
func (r *recoverer) markLostAsRemoved(x store.SeqRange) {
	s := r.s
	for i := s.findSegment(x.First); i < len(s.segs) && s.segs[i].base <= x.Last; i++ {
		g := s.segs[i]
		for seq := max(x.First, g.base); seq <= min(x.Last, g.lastSeq); seq++ {
			g.markRemoved(seq)
		}
	}
}

// markSegmentLost handles a segment that is listed in the checkpoint but missing on disk. It records the segment's
// messages as lost.
func (r *recoverer) markSegmentLost(g *segment) {
	s := r.s
	d := Damage{File: format.SegmentName(g.id), Bytes: g.end, What: "segment is missing"}
	for seq := max(g.base, s.firstLiveSeq); seq <= g.lastSeq && g.numLive > 0; seq++ {
		if g.isRemoved(seq) {
			continue
		}
		r.maybeLost.Add(seq, seq)
		d.addLost(seq)
	}
	if g.numLive == 0 {
		d.What = "segment without messages is missing"
	}
	r.reportDamage(d)
	s.segs = slices.DeleteFunc(s.segs, func(o *segment) bool { return o == g })
	s.totals.Messages -= g.numLive
	s.totals.Bytes -= g.accountedBytes
	s.setHeaderCountLocked(g, 0)
	// The subjects of the lost messages are unknown, so recount the messages of all subjects.
	s.recountSubjectsLocked()
}
