package file

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/vfs"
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
	if len(s.uncommitted) > 0 {
		return s.checkMayGrow()
	}
	return s.sealActiveSegment()
}

// nextSegment is the job that creates the file of a new segment under a temporary name.
type nextSegment struct {
	job
	header format.Header

	// Valid once the job is done; see createTempSegment.
	seg  *segment
	file vfs.File
	err  error
}

// prepareNextSegment returns a job that has not started. Its result is of use only until the log changes. The job first
// undoes outdated, which is nil or done.
func (s *Store) prepareNextSegment(outdated *nextSegment) *nextSegment {
	n := &nextSegment{header: s.nextSegmentHeader()}
	n.done = make(chan struct{})
	n.work = func() {
		if outdated != nil {
			s.discardTempSegment(outdated)
		}
		n.seg, n.file, n.err = s.createTempSegment(&n.header)
	}
	return n
}

// startSegment starts a new segment, and seals the active one if there is one. On return, the new segment's header and
// directory entry are durable. [J-63] REQUIRES: wmu, nothing staged or uncommitted.
func (s *Store) startSegment() error {
	if err := s.flush(); err != nil {
		return err
	}
	s.startActiveSync() // so that the disk works on both files at once
	if err := s.discardNextSegment(); err != nil {
		return err
	}
	n := s.prepareNextSegment(nil)
	n.run()
	return s.switchToSegment(n, s.syncDir)
}

// switchToSegment seals the active segment, if there is one, and makes n active, whose job is done. It calls syncDir
// after it has given the file its final name.
func (s *Store) switchToSegment(n *nextSegment, syncDir func() error) error {
	numExpected := 0 // growing the lists of a busy stream would allocate five times their size
	s.withReadLock(func() {
		if s.active != nil {
			numExpected = len(s.active.positions) + len(s.active.positions)/16
		}
	})
	// The file gets its final name only after its header and the active segment are synced. A segment without a valid
	// header, or a gap before it, can thus only be the result of damage.
	if err := s.sealActiveSegment(); err != nil {
		s.discardTempSegment(n)
		return err
	}
	err := n.err
	if err == nil {
		err = s.opt.FS.Rename(s.tempSegmentPath(&n.header), s.path(format.SegmentName(n.header.ID)))
	}
	if err == nil {
		err = syncDir()
	}
	if err != nil {
		s.discardTempSegment(n)
		return fmt.Errorf("start segment %d: %w", n.header.ID, wrapResourceShortage(err))
	}
	g := n.seg
	s.files.AddOpenFile(g.file, n.file)
	g.positions, g.subjectIDs = slices.Grow(g.positions, numExpected), slices.Grow(g.subjectIDs, numExpected)
	s.mu.Lock()
	s.segs = append(s.segs, g)
	s.active, g.isTracked = g, true
	s.tail.buf, s.tail.off = s.tail.buf[:0], g.end
	s.mu.Unlock()
	s.writtenEnd = g.end
	s.syncedEnd = g.end
	s.allocatedEnd = g.end
	s.roll.at = s.opt.SegmentBytes
	s.roll.isSnapshotDue = true
	return nil
}

func (s *Store) nextSegmentHeader() format.Header {
	h := format.Header{
		Cipher: s.opt.Cipher, Level: uint8(s.opt.Sync), Stream: s.streamID, ID: 1, Base: s.nextSeq,
		Created: time.Now().UnixNano(), Boot: s.opt.FS.Boot(), SegmentBytes: s.maxSegmentEnd(),
	}
	if n := len(s.segs); n > 0 {
		last := s.segs[n-1]
		h.ID = last.header.Last + 1
		h.Previous = last.header.Last
		h.PreviousEnd = last.end
	}
	for _, g := range s.obsoleteSegs {
		h.ID = max(h.ID, g.header.Last+1)
	}
	h.ID = max(h.ID, s.maxInvalidSegmentID+1)
	h.Last = h.ID
	return h
}

func (s *Store) tempSegmentPath(h *format.Header) string {
	return s.path(format.SegmentName(h.ID) + format.TempSuffix)
}

// createTempSegment creates the file of a segment under a temporary name, and syncs its header. It returns the file if
// it has created one, even with an error.
func (s *Store) createTempSegment(h *format.Header) (*segment, vfs.File, error) {
	codec, err := h.NewCodec(s.opt.Key)
	if err != nil {
		return nil, nil, err
	}
	if err := metafile.RemoveIfMidgeFile(s.opt.FS, s.tempSegmentPath(h)); err != nil {
		return nil, nil, err
	}
	f, err := s.opt.FS.Create(s.tempSegmentPath(h))
	if err != nil {
		return nil, nil, err
	}
	_, err = f.WriteAt(append(h.Encode(), zeros[:paddingBytes]...), 0)
	if err == nil {
		err = f.Sync()
	}
	file := &cachedFile{Name: format.SegmentName(h.ID)}
	return &segment{header: *h, id: h.ID, base: h.Base, lastSeq: h.Base - 1, file: file, codec: codec, end: format.DataStart}, f, err
}

// discardTempSegment undoes the job n, which is done.
func (s *Store) discardTempSegment(n *nextSegment) {
	if n.file != nil {
		_ = n.file.Close()
		_ = s.opt.FS.Remove(s.tempSegmentPath(&n.header)) // the next attempt or recovery removes what is left
	}
}

// sealActiveSegment closes the active segment to further writes. It syncs the segment and starts to write its index.
// REQUIRES: wmu, nothing staged.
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
	s.startIndexLocked(g)
	if s.subjects.NeedsCompaction() {
		s.compactSubjectsLocked()
	}
	return nil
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
	s.reserveCheckpointMemoryLocked()
}
