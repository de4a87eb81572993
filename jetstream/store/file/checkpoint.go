package file

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The checkpoint contains the state as of a position in the log, so that Open has to replay only the frames after
// that position. It is replaced atomically by a rename. Everything in it can also be derived from the log, so a
// damaged checkpoint only costs a scan of the whole log.
//
// The body consists of uvarints; the values marked ± are signed (zigzag) varints. "n, (...)..." is a count followed by
// that many items:
//
//	position: segment, offset | nextSeq | firstLiveSeq | lastTime± | applied | messages | bytes | everUsed
//	ageScanFrom | consumerSnapshotSeg | loggedSinceSnapshot | lostBytes | lost ranges: n, (first, length-1)...
//	segments: n, (id, last, generation, base, last sequence-base+1, end, live, live bytes, accounted bytes,
//	              first time±, last time±, damaged, bitmap of removed sequences: n, 8 bytes each)...
//	subjects: n, (length, name, messages, first, last-first, stale)...
//	ttls:     n, (expires±, sequence)...
//	consumers: n, (length, name, state)...
//	subjects whose newest message is lost: n, (length, name, sequence)...
//	optional:  for each segment, the number of its messages with headers (accounting.go)
//	optional, and only after those: setbacks of the timestamps: n, (sequence, nanoseconds)...
//	              | clock readings of the consumers with pending messages: n, (length, name, time±)...

// checkpointDraft is the state at one moment. All but the subjects, which may be millions, is encoded already.
type checkpointDraft struct {
	head, tail   []byte // the sections before and after the subjects
	subjects     *subjects.Snapshot
	numSubjects  int
	subjectBytes int64 // an upper bound on the size of their section
}

// draftCheckpointLocked captures the whole state. REQUIRES: wmu, mu for writing, nothing staged, no active segment.
func (s *Store) draftCheckpointLocked() checkpointDraft {
	return checkpointDraft{
		head: s.encodeCheckpointHeadLocked(), tail: s.encodeCheckpointTailLocked(),
		subjects: s.subjects.Snapshot(), numSubjects: s.subjects.NumLive(), subjectBytes: s.maxSubjectSectionBytesLocked(),
	}
}

// maxSubjectSectionBytesLocked returns an upper bound on the size of the subjects in a checkpoint.
func (s *Store) maxSubjectSectionBytesLocked() int64 {
	seqBytes := int64(bits.Len64(s.nextSeq)/7 + 1) // no count is larger either
	return binary.MaxVarintLen64 + s.subjects.NameBytes() + int64(s.subjects.NumLive())*(binary.MaxVarintLen16+3*seqBytes+1)
}

// reserveCheckpointMemoryLocked keeps memory free for a checkpoint that is held whole: one that is encrypted, or that
// of a memory stream.
func (s *Store) reserveCheckpointMemoryLocked() {
	if s.opt.Cipher != NoCipher || s.opt.MemorySizes {
		s.checkpointMemory.Set(s.maxSubjectSectionBytesLocked())
	}
}

// writeDraft writes a checkpoint to an empty file, and returns its size. REQUIRES: mu is not held.
func (s *Store) writeDraft(f vfs.File, d *checkpointDraft, streamID uint64) (int64, error) {
	bodyBytes := len(d.head) + int(d.subjectBytes) + len(d.tail)
	if s.opt.MemorySizes { // a file in memory would grow by doubling
		if err := f.Truncate(format.CheckpointOverhead + int64(bodyBytes)); err != nil {
			return 0, err
		}
	}
	w, err := format.NewCheckpointWriter(f, streamID, s.opt.Cipher, s.opt.Key, bodyBytes)
	if err != nil {
		return 0, err
	}
	const runBytes = 4 << 10 // the checksum is slow for short runs
	u := binary.AppendUvarint
	w.Append(d.head)
	b := u(nil, uint64(d.numSubjects))
	d.subjects.Read(s.mu.RLocker(), func(name []byte, e *subjects.Entry) {
		b = append(u(b, uint64(len(name))), name...)
		b = u(u(u(u(b, e.Messages), e.First), e.Last-min(e.First, e.Last)), boolToUint(e.FirstStale))
		if len(b) >= runBytes {
			w.Append(b)
			b = b[:0]
		}
	})
	w.Append(b)
	w.Append(d.tail)
	size, err := w.Finish()
	if err == nil && s.opt.MemorySizes {
		err = f.Truncate(size)
	}
	return size, err
}

func (s *Store) encodeCheckpointHeadLocked() []byte {
	u, v := binary.AppendUvarint, binary.AppendVarint
	size := 256
	for _, g := range s.segs {
		size += 96 + 8*len(g.removedBits)
	}
	b := make([]byte, 0, size)
	at := s.logEndLocked()
	for _, x := range [...]uint64{at.segment, uint64(at.off), s.nextSeq, s.firstLiveSeq} {
		b = u(b, x)
	}
	b = v(b, s.lastTime)
	for _, x := range [...]uint64{s.applied, s.totals.Messages, s.totals.Bytes, boolToUint(s.everUsed), s.ageScanFrom, s.consumerSnapshotSeg,
		uint64(s.loggedSinceSnapshot), s.lostBytes, uint64(len(s.lost.Ranges))} {
		b = u(b, x)
	}
	for _, r := range s.lost.Ranges {
		b = u(u(b, r.First), r.Last-r.First)
	}
	b = u(b, uint64(len(s.segs)))
	for _, g := range s.segs {
		for _, x := range [...]uint64{g.id, g.header.Last, uint64(g.header.Generation), g.base, g.lastSeq + 1 - g.base, uint64(g.end),
			g.numLive, uint64(g.liveBytes), g.accountedBytes} {
			b = u(b, x)
		}
		b = u(v(v(b, g.firstTime), g.lastTime), boolToUint(g.damaged))
		b = u(b, uint64(len(g.removedBits)))
		for _, w := range g.removedBits {
			b = binary.LittleEndian.AppendUint64(b, w)
		}
	}
	return b
}

func (s *Store) encodeCheckpointTailLocked() []byte {
	u, v := binary.AppendUvarint, binary.AppendVarint
	b := u(make([]byte, 0, 256+14*len(s.ttls)), uint64(len(s.ttls)))
	for _, e := range s.ttls {
		b = u(v(b, e.Expires), e.Seq)
	}
	b = u(b, uint64(s.consumers.Len()))
	for name, c := range s.consumers.All() {
		b = c.state.AppendState(format.AppendConsumerName(b, name))
	}
	b = u(b, uint64(len(s.lostNewestBySubject)))
	for name, seq := range s.lostNewestBySubject {
		b = u(append(u(b, uint64(len(name))), name...), seq)
	}
	clocks := s.encodeClocksLocked()
	if clocks != nil || (s.opt.MemorySizes && s.numWithHeaders > 0) {
		b = s.appendHeaderCountsLocked(b)
	}
	return append(b, clocks...)
}

// encodeClocksLocked returns the last section of a checkpoint, or nil if it would be empty.
func (s *Store) encodeClocksLocked() []byte {
	var readings []byte
	var n uint64
	for name, c := range s.consumers.All() {
		if c.state.ClockReading != 0 {
			readings = binary.AppendVarint(format.AppendConsumerName(readings, name), c.state.ClockReading)
			n++
		}
	}
	if n == 0 && s.timeRuns.IsOrdered() {
		return nil
	}
	return append(binary.AppendUvarint(s.timeRuns.AppendTo(nil), n), readings...)
}

// decodeClocks decodes the section of encodeClocksLocked, if the checkpoint has one.
func (s *Store) decodeClocks(v *store.Varints) {
	if v.Bad || len(v.Rest) == 0 {
		return
	}
	s.timeRuns.Decode(v)
	for range v.Count(3) {
		name, rest, ok := format.CutConsumerName(v.Rest)
		c := s.consumers.Get(name)
		if !ok || c == nil {
			v.Bad = true
			return
		}
		v.Rest = rest
		c.state.ClockReading = v.Int()
	}
}

func boolToUint(v bool) uint64 {
	if v {
		return 1
	}
	return 0
}

// logEndLocked returns the position of the end of the log. It assumes that there is no active segment.
func (s *Store) logEndLocked() logPosition {
	if n := len(s.segs); n > 0 {
		g := s.segs[n-1]
		return logPosition{g.header.Last, g.end}
	}
	if n := len(s.obsoleteSegs); n > 0 {
		g := s.obsoleteSegs[n-1]
		return logPosition{g.header.Last, g.end}
	}
	return s.checkpoint
}

// readCheckpoint loads the state from the checkpoint and matches it with the segment files that r has found. On an
// error the state is left partly filled in.
func (s *Store) readCheckpoint(r *recoverer) error {
	h := &cachedFile{Name: format.CheckpointName}
	f, err := s.files.Acquire(h)
	if err != nil {
		return err
	}
	defer s.files.CloseWhenUnused(h)
	defer s.files.Release(h)
	c, size, err := s.openCheckpoint(f)
	if err != nil {
		return err
	}
	s.streamID, s.subjects.Seed = c.Stream, c.Stream
	s.checkpointBytes = size
	body := newCheckpointReader(c.Body)
	s.decodeTotals(body)
	table := decodeSegments(body)
	s.decodeSubjects(body)
	v := body.readRest()
	s.decodeTables(v)
	s.decodeHeaderCounts(v, table)
	s.decodeClocks(v)
	if body.err != nil {
		return body.err
	}
	if v.Bad || len(v.Rest) > 0 || s.firstLiveSeq > s.nextSeq || s.nextSeq == 0 {
		return format.ErrCheckpoint
	}
	return r.matchSegmentsToFiles(table)
}

// openCheckpoint verifies that f is a checkpoint of this stream.
func (s *Store) openCheckpoint(f vfs.File) (c format.Checkpoint, size int64, err error) {
	size, err = f.Size()
	if err != nil {
		return c, 0, fmt.Errorf("%w: %w", format.ErrCheckpoint, err)
	}
	c, err = format.OpenCheckpoint(f, size, s.opt.keys())
	if err == nil && s.streamID != 0 && s.streamID != c.Stream {
		err = fmt.Errorf("%w: it belongs to another stream", format.ErrCheckpoint)
	}
	return c, size, err
}

func (s *Store) decodeTotals(v *checkpointReader) {
	s.checkpoint = logPosition{v.Uint(), int64(v.Uint())}
	s.nextSeq = v.Uint()
	s.firstLiveSeq = v.Uint()
	s.lastTime = v.Int()
	s.applied = v.Uint()
	s.totals = store.Totals{Messages: v.Uint(), Bytes: v.Uint()}
	s.everUsed = v.Uint() == 1
	s.ageScanFrom = v.Uint()
	s.consumerSnapshotSeg = v.Uint()
	s.loggedSinceSnapshot, s.lostBytes = int64(v.Uint()), v.Uint()
	for range v.Count(2) {
		first := v.Uint()
		s.lost.Add(first, first+v.Uint())
	}
}

func decodeSegments(v *checkpointReader) (table []*segment) {
	for range v.Count(12) {
		g := &segment{}
		g.id = v.Uint()
		g.header.Last = v.Uint()
		g.header.Generation = uint32(v.Uint())
		g.base = v.Uint()
		g.lastSeq = g.base + v.Uint() - 1
		g.end = int64(v.Uint())
		g.numLive = v.Uint()
		g.liveBytes = int64(v.Uint())
		g.accountedBytes = v.Uint()
		g.firstTime = v.Int()
		g.lastTime = v.Int()
		g.damaged = v.Uint() == 1
		n := v.Count(8)
		b := v.fill(8 * n)
		words := b.Bytes(8 * n)
		if b.Bad {
			return nil
		}
		for i := range n {
			g.removedBits = append(g.removedBits, binary.LittleEndian.Uint64(words[8*i:]))
		}
		table = append(table, g)
	}
	return table
}

func (s *Store) decodeSubjects(r *checkpointReader) {
	const maxSubjectBytes = math.MaxUint16 + 5*binary.MaxVarintLen64
	n := r.Count(5)
	s.subjects.Load(n, func() {
		for range n {
			v := r.fill(maxSubjectBytes)
			name := v.Bytes(int(min(v.Uint(), math.MaxUint16)))
			messages, first := v.Uint(), v.Uint()
			last := first + v.Uint()
			stale := v.Uint() == 1
			if v.Bad {
				return
			}
			s.subjects.RestoreEntry(name, messages, first, last, stale)
		}
	})
}

func (s *Store) decodeTables(v *store.Varints) {
	for range v.Count(2) {
		s.ttls = append(s.ttls, store.Expiry{Expires: v.Int(), Seq: v.Uint()})
	}
	for range v.Count(2) {
		name, rest, ok := format.CutConsumerName(v.Rest)
		if !ok {
			v.Bad = true
			return
		}
		c := &consumer{s: s, name: name}
		if rest, err := c.state.Decode(rest); err == nil {
			v.Rest = rest
		} else {
			v.Bad = true
			return
		}
		s.consumers.Put(name, c)
	}
	for range v.Count(2) {
		name := string(v.Bytes(int(min(v.Uint(), math.MaxUint16))))
		if s.lostNewestBySubject == nil {
			s.lostNewestBySubject = map[string]uint64{}
		}
		s.lostNewestBySubject[name] = v.Uint()
	}
}

// matchSegmentsToFiles matches the segments listed in the checkpoint with the segment files on disk, and opens their
// indexes. A compaction may have merged several listed segments into one file since the checkpoint was written.
func (r *recoverer) matchSegmentsToFiles(table []*segment) error {
	s := r.s
	var again []*segment
	known := map[uint64]bool{}
	for _, t := range table {
		if t.lastSeq < t.base-1 || t.lastSeq >= s.nextSeq {
			return format.ErrCheckpoint
		}
		g := r.findCoveringSegment(t.id)
		if g == nil && s.opt.Replicated && t.numLive > 0 {
			r.createPlaceholderSegment(t)
			g = t
		}
		if g == nil {
			t.file = nil // recoverer.finish reports the segment as missing
			s.segs = append(s.segs, t)
			continue
		}
		known[g.id] = true
		if n := len(s.segs); n > 0 && s.segs[n-1] == g {
			mergeSegment(g, t)
			continue
		}
		if g.base != t.base {
			return format.ErrCheckpoint
		}
		g.lastSeq = t.lastSeq
		g.numLive = t.numLive
		g.liveBytes = t.liveBytes
		g.accountedBytes = t.accountedBytes
		g.numWithHeaders = t.numWithHeaders
		g.firstTime = t.firstTime
		g.lastTime = t.lastTime
		g.damaged = t.damaged
		g.removedBits = t.removedBits
		if g.header.Generation == t.header.Generation {
			g.end = t.end
		}
		s.segs = append(s.segs, g)
	}
	for _, g := range r.segments {
		if g.header.Last > s.checkpoint.segment || known[g.id] {
			continue
		}
		if next := r.seqAfter(g); next > s.firstLiveSeq {
			return fmt.Errorf("%w: it does not know segment %d", format.ErrCheckpoint, g.id)
		}
		s.obsoleteSegs = append(s.obsoleteSegs, g) // the file was to be deleted, but the deletion did not reach the disk
	}
	for _, g := range s.segs {
		if g.file == nil {
			continue
		}
		x, err := s.openIndex(g)
		g.idx = x
		if err != nil || (!s.opt.Replicated && s.isFileTruncated(g)) {
			again = append(again, g)
		}
	}
	for _, g := range again {
		if err := s.reindexLocked(g); err != nil {
			return err
		}
		// If a replica's segment has lost messages, reject the checkpoint. Recovery then replays the whole log and ends
		// it at this segment, and other replicas send the rest.
		if s.opt.Replicated && s.isIndexIncompleteLocked(g) {
			return fmt.Errorf("%w: segment %d and its index are damaged", format.ErrCheckpoint, g.id)
		}
		r.reindexedSegs = append(r.reindexedSegs, g)
	}
	return nil
}

// isFileTruncated reports whether a segment's file is shorter than the log that it should contain.
func (s *Store) isFileTruncated(g *segment) bool {
	size, err := s.files.Size(g.file)
	return err != nil || size < g.end
}

// findCoveringSegment returns the segment on disk with the given ID or, if a compaction has merged that segment, the
// result of the merge. It returns nil if there is neither.
func (r *recoverer) findCoveringSegment(id uint64) *segment {
	for _, g := range r.segments {
		if g.id <= id && id <= g.header.Last {
			return g
		}
	}
	return nil
}

// seqAfter returns the first sequence after segment g: the base of the next segment or, if g is the last, the stream's
// next sequence.
func (r *recoverer) seqAfter(g *segment) uint64 {
	if i := slices.Index(r.segments, g); i+1 < len(r.segments) {
		return r.segments[i+1].base
	}
	return r.s.nextSeq
}

// mergeSegment adds the totals and removed sequences of t to g. t is a segment listed in the checkpoint, and g is the
// segment into which a compaction has since merged it.
func mergeSegment(g, t *segment) {
	g.lastSeq = max(g.lastSeq, t.lastSeq)
	g.addTotals(t)
	for i, w := range t.removedBits {
		for k := range 64 {
			if seq := t.base + uint64(64*i+k); w&(1<<k) != 0 && seq <= t.lastSeq {
				g.markRemoved(seq)
			}
		}
	}
}
