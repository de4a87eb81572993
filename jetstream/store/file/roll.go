package file

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/store/subjects"
)

// MaxGap is the longest run of unused sequences that one segment should span. After a longer gap, callers start a new
// segment. Long gaps waste memory, because a segment tracks removals in a bitmap with one bit for every sequence, used
// or not.
const MaxGap = 1 << 16

// EndSegment makes the next change start a new segment. It does nothing while changes are uncommitted.
func (s *Store) EndSegment() error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.checkWritable(); err != nil || s.active == nil || s.batch.dirty {
		return err
	}
	return s.sealIfCommitted()
}

// startSegment starts a new segment. It syncs the segment's header and directory entry, which must be durable before any data
// in the segment is acknowledged. [J-63] REQUIRES: wmu, no active segment.
func (s *Store) startSegment() error {
	h := format.Header{
		Cipher: s.opt.Cipher, Level: uint8(s.opt.Sync), Stream: s.streamID, ID: 1, Base: s.nextSeq,
		Created: time.Now().UnixNano(), Boot: s.opt.FS.Boot(), SegmentBytes: s.opt.SegmentBytes,
	}
	if n := len(s.segs); n > 0 {
		last := s.segs[n-1]
		h.ID, h.Previous, h.PreviousEnd = last.header.Last+1, last.header.Last, last.end
	}
	for _, g := range s.obsoleteSegs {
		h.ID = max(h.ID, g.header.Last+1)
	}
	h.ID = max(h.ID, s.maxInvalidSegmentID+1)
	h.Last = h.ID
	g, err := s.createSegment(&h, format.SegmentName(h.ID))
	if err != nil {
		return fmt.Errorf("start segment %d: %w", h.ID, wrapResourceShortage(err))
	}
	s.mu.Lock()
	s.segs = append(s.segs, g)
	s.active, g.isTracked = g, true
	s.tail.buf, s.tail.off = s.tail.buf[:0], g.end
	s.mu.Unlock()
	s.writtenEnd, s.syncedEnd, s.allocatedEnd = g.end, g.end, g.end
	return s.snapshotConsumers()
}

// createSegment creates the file of a segment. The file is renamed to its final name only after the header is synced,
// so a segment file without a valid header can only be the result of damage.
func (s *Store) createSegment(h *format.Header, name string) (*segment, error) {
	codec, err := h.NewCodec(s.opt.Key)
	if err != nil {
		return nil, err
	}
	g := &segment{header: *h, id: h.ID, base: h.Base, lastSeq: h.Base - 1, file: &cachedFile{Name: name}, codec: codec, end: format.DataStart}
	tmp := s.path(name + format.TempSuffix)
	if err := metafile.RemoveIfMidgeFile(s.opt.FS, tmp); err != nil {
		return nil, err
	}
	f, err := s.opt.FS.Create(tmp)
	if err != nil {
		return nil, err
	}
	_, err = f.WriteAt(append(h.Encode(), zeros[:paddingBytes]...), 0)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = s.opt.FS.Rename(tmp, s.path(name))
	}
	if err == nil {
		err = s.opt.FS.SyncDir(s.opt.Dir)
	}
	if err != nil {
		_ = f.Close()
		_ = s.opt.FS.Remove(tmp) // report the first error instead
		return nil, err
	}
	s.files.AddOpenFile(g.file, f)
	return g, nil
}

// sealActiveSegment closes the active segment to further writes. It syncs the segment, writes its index file and frees
// the in-memory positions. REQUIRES: wmu, nothing staged.
func (s *Store) sealActiveSegment() error {
	g := s.active
	if g == nil {
		return nil
	}
	if err := s.sync(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active = nil
	s.tail.buf = s.tail.buf[:0]
	if s.allocatedEnd > g.end {
		// Release the preallocated space. Errors are ignored, because the end of the log can be found regardless of
		// the file's size. Some padding is kept, because recovery treats a file without padding as truncated.
		if f, err := s.files.Acquire(g.file); err == nil {
			_ = f.Truncate(g.end + paddingBytes)
			s.files.Release(g.file)
		}
	}
	s.buildIndexLocked(g)
	if s.subjects.NeedsCompaction() {
		s.compactSubjectsLocked()
	}
	return nil
}

// buildIndexLocked writes the index file of a segment whose message positions are in memory, and then frees that
// memory. If writing fails, the positions stay in memory and no error is reported, since the store works without the
// index.
//
// The index also lists removed messages. Recovery may start from a checkpoint that is older than the index, and must
// then find the messages that were live when that checkpoint was written.
func (s *Store) buildIndexLocked(g *segment) {
	s.builder.build(g.positions, g.subjectIDs, &s.subjects)
	if err := s.writeIndex(g, &s.builder, g.positions); err != nil {
		return
	}
	x, err := s.openIndex(g)
	if err != nil {
		return
	}
	g.idx, g.positions, g.subjectIDs = x, nil, nil
}

// compactSubjectsLocked removes the subjects that have no messages from the subject table, and updates the subject
// IDs in the segments.
func (s *Store) compactSubjectsLocked() {
	ids := s.subjects.Compact()
	for _, g := range s.segs {
		for i, id := range g.subjectIDs {
			if id != subjects.None {
				g.subjectIDs[i] = ids[id]
			}
		}
	}
}
