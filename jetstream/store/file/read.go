package file

import (
	"errors"
	"fmt"
	"io"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file is on the hot path of message handling.

// initialReadBytes is the size of the first read for a message whose size is not known yet. Most messages fit in it,
// which saves a second system call.
const initialReadBytes = 1024

// loadLocal is like Load, but reads only this server's files and never fetches a damaged message from another
// replica.
func (s *Store) loadLocal(seq uint64, into *store.Record) error {
	for {
		at, err := s.locateMessage(seq, into)
		g, off := at.seg, at.off
		if err != nil {
			if g != nil && errors.Is(err, format.ErrIndex) {
				err = s.reindex(g)
				if err == nil {
					continue
				}
			}
			return err
		}
		err = at.err
		if !at.loaded {
			err = s.loadFromDisk(g, off, into)
		}
		if err == nil && into.Seq == seq {
			return nil
		}
		err = s.handleReadError(g, seq, off, err)
		if err != nil {
			return err
		}
	}
}

// messageLocation is where a message is stored.
type messageLocation struct {
	seg    *segment
	off    int64
	end    int64 // offset up to which seg's file may be read; set by locateNext
	loaded bool  // the message was in memory, so it has already been read
	err    error // error of that read, if loaded is set
}

// locateMessage finds a message, and reads it if it is still in memory.
func (s *Store) locateMessage(seq uint64, into *store.Record) (at messageLocation, err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	at.seg, at.off, err = s.findLocked(seq)
	if err == nil {
		at.loaded, at.err = s.loadFromTailLocked(at.seg, at.off, into)
	}
	return at, err
}

// findLocked returns the segment and offset of a live message, or the reason why there is none.
func (s *Store) findLocked(seq uint64) (*segment, int64, error) {
	return s.findWithLocked(new(positionReader), seq)
}

// findWithLocked is like findLocked, for a caller that keeps its place in the index.
func (s *Store) findWithLocked(r *positionReader, seq uint64) (*segment, int64, error) {
	switch {
	case s.closed:
		return nil, 0, store.ErrClosed
	case seq == 0 || seq >= s.nextSeq:
		return nil, 0, store.ErrNotFound
	case seq < s.firstLiveSeq:
		return nil, 0, s.missingErrorLocked(seq)
	}
	i := s.findSegment(seq)
	if i == len(s.segs) {
		return nil, 0, s.missingErrorLocked(seq)
	}
	g := s.segs[i]
	off, err := r.messageOffset(g, seq)
	if err == nil && off == 0 {
		err = s.missingErrorLocked(seq)
	}
	return g, off, err
}

// missingErrorLocked returns the error for a sequence without a message: ErrLost or ErrDeleted.
func (s *Store) missingErrorLocked(seq uint64) error {
	if s.lost.Has(seq) {
		return store.ErrLost
	}
	return store.ErrDeleted
}

// handleReadError handles a failed read of the message with sequence seq. It marks a damaged message as lost, and
// returns the error to report. A nil result tells the caller to retry: the segment was replaced, or the message was
// removed, during the read.
func (s *Store) handleReadError(g *segment, seq uint64, off int64, err error) error {
	if err != nil && !errors.Is(err, format.ErrFrame) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		if s.closed {
			return store.ErrClosed
		}
		// The file of a segment may be removed between looking a message up and reading it.
		cur, _, werr := s.findLocked(seq)
		if (werr == nil && cur != g) || (werr != nil && !errors.Is(werr, format.ErrIndex)) {
			return nil
		}
		return fmt.Errorf("read message %d: %w", seq, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	cur, now, werr := s.findLocked(seq)
	if werr != nil || cur != g || now != off {
		if errors.Is(werr, store.ErrLost) {
			return werr
		}
		if errors.Is(werr, format.ErrIndex) {
			return fmt.Errorf("read message %d: %w", seq, werr)
		}
		return nil
	}
	s.markLostLocked(g, seq, off)
	return store.ErrLost
}

// loadFromTailLocked reads a message from the in-memory tail of the log. The result done is false if the message is not
// in the tail.
func (s *Store) loadFromTailLocked(g *segment, off int64, into *store.Record) (done bool, err error) {
	s.countActiveSegmentRead(g)
	if g != s.active || off < s.tail.off {
		return false, nil
	}
	f := g.codec.VerifyFrame(s.tail.buf[off-s.tail.off:], off)
	if f == nil {
		return true, format.ErrFrame
	}
	b := into.Bytes(len(f))
	copy(b, f)
	return true, g.codec.DecodeMessage(b, off, into)
}

// loadFromDisk reads a message from the file of its segment, without locks.
func (s *Store) loadFromDisk(g *segment, off int64, into *store.Record) error {
	b, err := s.readFrame(g, off, into)
	if err != nil {
		return err
	}
	return g.codec.DecodeMessage(b, off, into)
}

// readFrame reads and verifies the frame at off. The result aliases the buffer of the record passed as into.
func (s *Store) readFrame(g *segment, off int64, into *store.Record) (format.Frame, error) {
	f, err := s.files.Acquire(g.file)
	if err != nil {
		return nil, err
	}
	defer s.files.Release(g.file)
	b := into.Bytes(max(initialReadBytes, cap(into.Bytes(0))))
	n, err := f.ReadAt(b, off)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if n < format.FrameOverhead {
		return nil, format.ErrFrame
	}
	size := format.FrameLen(b[:n])
	if size == 0 || size > format.MaxFrameBytes { // only a consumer's state is larger, and that is not read here
		return nil, format.ErrFrame
	}
	if size > n {
		b = into.Bytes(size)
		n, err = f.ReadAt(b, off)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	if g.codec.VerifyFrame(b[:n], off) == nil {
		return nil, format.ErrFrame
	}
	return b[:size], nil
}

// The size of a sequential reader's read-ahead window. It starts small, because many readers want only a few messages.
const (
	minReadAheadBytes = 4 << 10
	readAheadBytes    = 64 << 10
)

// readAhead is a buffered window of one segment's file, used by one sequential reader.
type readAhead struct {
	seg *segment
	off int64
	buf []byte
}

// frame returns the frame at offset off of segment g, or nil if the window does not contain a complete, valid frame
// there.
func (r *readAhead) frame(g *segment, off int64) format.Frame {
	if r.seg != g || off < r.off || off >= r.off+int64(len(r.buf)) {
		return nil
	}
	return g.codec.VerifyFrame(r.buf[off-r.off:], off)
}

// isNear reports whether offset off of segment g is in the window or shortly after it, which indicates sequential
// reading. Reading the same message again does not; a new consumer does that with its first message.
func (r *readAhead) isNear(g *segment, off int64) bool {
	return r.seg == g && off > r.off && off < r.off+2*readAheadBytes
}

// refill fills the window from segment g, starting at offset off and reading no further than offset end. For the
// active segment, the end argument must not lie beyond the data that has been written to the file.
func (r *readAhead) refill(s *Store, g *segment, off, end int64) {
	if cap(r.buf) < readAheadBytes {
		r.buf = make([]byte, max(minReadAheadBytes, 4*cap(r.buf)))
	}
	r.seg, r.off = g, off
	n := min(int64(cap(r.buf)), end-off)
	if n <= 0 {
		r.buf = r.buf[:0]
		return
	}
	got, err := s.files.ReadAt(g.file, r.buf[:n], off)
	if err != nil && !errors.Is(err, io.EOF) {
		got = 0 // the caller falls back to a direct read, which reports the error
	}
	r.buf = r.buf[:got]
}

// resetTo records the position of a read and empties the read-ahead buffer. The buffer is filled only for a
// sequential reader, that is, if the next read comes shortly after this position.
func (r *readAhead) resetTo(g *segment, off int64) {
	r.seg = g
	r.off = off
	r.buf = r.buf[:0]
}
