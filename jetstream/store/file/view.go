package file

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A view reads the messages that still exist like any other reader. A removed message stays in its segment's file, so
// the view finds it by a scan of that file, and by the segment's bitmap of removals as it was. The two share that
// bitmap until the segment changes it. Before the store deletes or replaces a file that the view has yet to pass, the
// view opens it, which keeps its contents.

// maxRetainedFiles is how many deleted segments a view keeps open.
const maxRetainedFiles = 1024

// view implements store.View.
type view struct {
	// Immutable after construction.
	s           *Store
	lastSeq     uint64
	undoCount   uint64
	maxRetained int

	// Guarded by Store.mu. The view's reader may change them with a read lock, because no other reader uses them.
	segs        []viewedSegment // those that the reader has yet to pass
	numRetained int

	// Owned by the reader.
	nextSeq   uint64
	filter    *store.Filter
	stored    store.Record // the next message that still exists
	storedSeq uint64       // its sequence, or lastSeq+1 if there is none
	removed   store.Record
	scanOff   int64 // of the next frame to scan in segs[0]
	window    readAhead
}

// viewedSegment is a segment as it was when a view was opened.
type viewedSegment struct {
	// Immutable after construction.
	seg         *segment
	removedBits []uint64
	lastSeq     uint64
	end         int64

	// Guarded like view.segs.
	file      vfs.File // nil until it is needed
	isRetired bool     // the store has given the file up
	err       error    // why the file cannot be read
}

// OpenView implements store.Viewer. The view keeps no removed messages in memory.
func (s *Store) OpenView(int) store.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := &view{
		s: s, lastSeq: s.nextSeq - 1, undoCount: s.undoCount.Load(), nextSeq: max(s.firstLiveSeq, 1), filter: store.NewFilter(),
		scanOff: format.DataStart, maxRetained: maxRetainedFiles,
	}
	for _, g := range s.segs {
		if g.numLive > 0 {
			g.sharesRemovedBits = true
			v.segs = append(v.segs, viewedSegment{seg: g, removedBits: g.removedBits, lastSeq: g.lastSeq, end: g.end})
		}
	}
	s.views = append(s.views, v)
	return v
}

// Next implements store.View.
func (v *view) Next() (*store.Record, error) {
	if v.storedSeq < v.nextSeq {
		if err := v.readStored(); err != nil {
			return nil, err
		}
	}
	for v.passSegments(); v.nextSeq < v.storedSeq; v.passSegments() {
		found, err := v.readRemoved()
		if err != nil {
			return nil, fmt.Errorf("message %d: %w", v.nextSeq, err)
		}
		if found {
			return &v.removed, nil
		}
	}
	if v.storedSeq > v.lastSeq {
		return nil, store.ErrNotFound
	}
	v.nextSeq++
	return &v.stored, nil
}

// readStored reads the next message that still exists.
func (v *view) readStored() error {
	seq, err := v.s.Next(v.filter, v.nextSeq, &v.stored)
	switch {
	case errors.Is(err, store.ErrNotFound) || seq > v.lastSeq:
		seq = v.lastSeq + 1
	case err != nil:
		return fmt.Errorf("message %d: %w", seq, err)
	}
	v.storedSeq = seq
	return nil
}

// passSegments releases the segments before nextSeq.
func (v *view) passSegments() {
	for len(v.segs) > 0 && v.segs[0].lastSeq < v.nextSeq {
		v.s.mu.RLock()
		g := v.segs[0]
		v.segs[0] = viewedSegment{}
		v.segs = v.segs[1:]
		if g.isRetired && g.file != nil {
			v.numRetained--
		}
		v.s.mu.RUnlock()
		closeFile(g.file)
		v.scanOff = format.DataStart
	}
}

// readRemoved reads the next message of the first segment that precedes storedSeq, and reports whether there is one. It
// advances nextSeq in either case.
func (v *view) readRemoved() (found bool, err error) {
	if len(v.segs) == 0 {
		v.nextSeq = v.storedSeq
		return false, nil
	}
	g := &v.segs[0]
	then := segment{base: g.seg.base, removedBits: g.removedBits}
	endSeq := min(v.storedSeq, g.lastSeq+1)
	mayHaveRemoved := then.skipRemoved(max(v.nextSeq, then.base)) < endSeq && v.hasChanged(g)
	for mayHaveRemoved && v.scanOff < g.end {
		off := v.scanOff
		frame, size, err := v.readFrame(g, off)
		if err != nil {
			return false, err
		}
		seq := uint64(0)
		if frame != nil && frame.Kind() == format.KindMessage {
			seq, _ = format.MessageSeq(frame) // the frame is verified
		}
		if seq >= endSeq {
			break
		}
		v.scanOff += size
		if seq >= v.nextSeq && !then.isRemoved(seq) {
			b := v.removed.Bytes(len(frame))
			copy(b, frame)
			v.nextSeq = seq + 1
			return true, g.seg.codec.DecodeMessage(b, off, &v.removed)
		}
	}
	v.nextSeq = endSeq
	return false, nil
}

// hasChanged reports whether messages of g may have been removed since the view was opened.
func (v *view) hasChanged(g *viewedSegment) bool {
	v.s.mu.RLock()
	defer v.s.mu.RUnlock()
	if g.isRetired || v.s.undoCount.Load() != v.undoCount { // the store no longer updates g.seg
		return true
	}
	now := g.seg.removedBits
	return len(now) != len(g.removedBits) || (len(now) > 0 && &now[0] != &g.removedBits[0])
}

// readFrame returns the verified frame at off, and its size. The frame is nil if it is too large to be a message.
func (v *view) readFrame(g *viewedSegment, off int64) (frame format.Frame, size int64, err error) {
	frame = v.window.frame(g.seg, off)
	if frame != nil {
		return frame, int64(len(frame)), nil
	}
	if err := v.fillWindow(g, off, readAheadBytes); err != nil {
		return nil, 0, err
	}
	if len(v.window.buf) < format.FrameOverhead {
		return nil, 0, store.ErrLost
	}
	n := format.FrameLen(v.window.buf)
	if n > format.MaxFrameBytes && off+int64(n) <= g.end {
		return nil, int64(n), nil
	}
	if n > len(v.window.buf) {
		if err := v.fillWindow(g, off, n); err != nil {
			return nil, 0, err
		}
	}
	frame = v.window.frame(g.seg, off)
	if frame == nil {
		return nil, 0, store.ErrLost
	}
	return frame, int64(n), nil
}

// fillWindow reads up to size bytes of g, from off on.
func (v *view) fillWindow(g *viewedSegment, off int64, size int) error {
	size = int(min(int64(size), g.end-off))
	v.window = readAhead{seg: g.seg, off: off, buf: slices.Grow(v.window.buf[:0], size)[:size]}
	f, rest, err := v.readTail(g, v.window.buf, off)
	if err != nil || len(rest) == 0 {
		return err
	}
	n, err := f.ReadAt(rest, off)
	if errors.Is(err, io.EOF) {
		clear(rest[n:]) // which is no valid frame
		return nil
	}
	return err
}

// readTail fills the end of b with the bytes that may only be in memory. It returns the rest of b, and the file that
// has those.
func (v *view) readTail(g *viewedSegment, b []byte, off int64) (f vfs.File, rest []byte, err error) {
	s := v.s
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return nil, nil, store.ErrClosed
	}
	if g.seg == s.active && off+int64(len(b)) > s.tail.off {
		from := max(off, s.tail.off)
		copy(b[from-off:], s.tail.buf[from-s.tail.off:])
		b = b[:from-off]
	}
	v.openLocked(g)
	return g.file, b, g.err
}

// openLocked opens the file of g, unless that was tried before.
func (v *view) openLocked(g *viewedSegment) {
	if g.file != nil || g.err != nil {
		return
	}
	f, err := v.s.opt.FS.Open(v.s.path(format.SegmentName(g.seg.id)))
	if err != nil {
		g.err = err
		return
	}
	g.file = f
}

// Close implements store.View.
func (v *view) Close() {
	var segs []viewedSegment
	v.s.withLock(func() {
		v.s.views = slices.DeleteFunc(v.s.views, func(o *view) bool { return o == v })
		segs, v.segs = v.segs, nil
	})
	for i := range segs {
		closeFile(segs[i].file)
	}
}

// retainForViewsLocked must be called before the file of a segment is deleted or replaced.
func (s *Store) retainForViewsLocked(segmentID uint64) {
	for _, v := range s.views {
		i, found := slices.BinarySearchFunc(v.segs, segmentID, func(g viewedSegment, id uint64) int { return cmp.Compare(g.seg.id, id) })
		if !found || v.segs[i].isRetired {
			continue
		}
		g := &v.segs[i]
		g.isRetired = true
		if g.file == nil && v.numRetained >= v.maxRetained {
			g.err = store.ErrViewOutdated
		}
		v.openLocked(g)
		if g.file != nil {
			v.numRetained++
		}
	}
}

// releaseRetainedIfDiskFull frees the space of the deleted files that views keep open. Publishers need it more.
func (s *Store) releaseRetainedIfDiskFull() {
	for _, f := range s.takeRetainedIfDiskFull() {
		closeFile(f)
	}
}

func (s *Store) takeRetainedIfDiskFull() (files []vfs.File) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if !s.isDiskFull() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.views {
		for i := range v.segs {
			if g := &v.segs[i]; g.isRetired && g.file != nil {
				files = append(files, g.file)
				g.file, g.err = nil, fmt.Errorf("%w on a full disk", store.ErrViewOutdated)
			}
		}
		v.numRetained = 0
	}
	return files
}
