package file

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
)

// A stream with copies on several servers changes by what they agree on. The one that leads
// applies everything at once, as ever, but ends a batch by Changes instead of Commit: what
// was changed goes to the others, who do the same by Redo. Nothing of it is in a file
// before Release says that it was agreed on, so Rollback needs only to read again what the
// files have. A copy decides nothing: which messages a limit removes is in the changes.

// batchAhead is a batch that has not been agreed on.
type batchAhead struct {
	before  uint64 // what was applied before it
	applied uint64
	start   int64     // in the active segment
	erase   []erasure // when it is agreed on
}

// Changes ends the batch as Commit does, but writes nothing: it returns what has changed,
// nil if nothing has. applied is the index that this gets among all changes of the stream.
// It is followed by Release or Rollback; several may be ahead.
func (s *Store) Changes(applied uint64) ([]byte, error) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.writable(); err != nil {
		return nil, err
	}
	if s.spoiled != nil { // until Rollback
		return nil, s.spoiled
	}
	if !s.batch.dirty {
		if len(s.changed) == 0 {
			return nil, nil
		}
		if err := s.prepareToRemove(); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begin()
	s.stageConsumersLocked()
	before := s.applied
	s.finishBatchLocked(applied)
	s.eraseStagedLocked()
	s.ahead = append(s.ahead, batchAhead{before, applied, s.batch.start, s.batch.erase})
	s.batch.erase = nil
	return s.encodeChangesLocked(s.batch.start)
}

// Begin begins a batch that counts even if nothing changes the stream: something beside it is
// agreed on with its index.
func (s *Store) Begin() error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.prepareToRemove(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begin()
	return s.writable()
}

// encodeChangesLocked returns the frames of the log from an offset on, without the commit
// at their end.
func (s *Store) encodeChangesLocked(from int64) ([]byte, error) {
	log := s.tail.buf[from-s.tail.off:]
	b := format.AppendChangesHead(make([]byte, 0, len(log)+64), s.stream, &format.Commit{Next: s.next, Floor: s.floor, Time: s.lastTime})
	for off := from; len(log) > 0; {
		n := format.FrameLen(log)
		frame := format.Frame(log[:n])
		log = log[n:]
		if k := frame.Kind(); k != format.KindCommit && k != format.KindLost { // the damage of this copy is its own
			var ok bool
			if b, ok = s.active.codec.AppendLogged(b, frame, off); !ok {
				return nil, s.fail(fmt.Errorf("frame at %d cannot be read back", off))
			}
		}
		off += int64(n)
	}
	return b, nil
}

// IsSegmentFull reports whether the next batch would begin a new segment. That needs a moment in which
// nothing is ahead, so a leader should wait for one.
func (s *Store) IsSegmentFull() bool {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	return s.active != nil && s.active.end >= s.opt.SegmentBytes
}

// endSegment seals the active segment or, while a part of it is not agreed on, lets it grow.
func (s *Store) endSegment() error {
	if len(s.ahead) == 0 {
		return s.seal()
	}
	if s.active.end >= maxSegmentBytes {
		return store.ErrUncommitted
	}
	return nil
}

// Release writes what has been agreed on: all that is ahead up to an index. After ErrFull
// the store has nothing any more that was ahead, and has to be given it by Redo.
func (s *Store) Release(applied uint64) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.writable(); err != nil {
		return err
	}
	n := 0
	var erase []erasure
	for n < len(s.ahead) && s.ahead[n].applied <= applied {
		erase = append(erase, s.ahead[n].erase...)
		n++
	}
	if n == 0 {
		return nil
	}
	from := s.ahead[0].start
	s.ahead = slices.Delete(s.ahead, 0, n)
	staged := s.batch.erase
	s.batch.erase = erase
	if err := s.writeBatch(from, s.opt.Sync); err != nil {
		return err
	}
	s.batch.erase = append(s.batch.erase, staged...)
	return nil
}

// Rollback takes back all that was not released, and what is staged. Limits stay as they
// are. After ErrFull it has to be called again.
func (s *Store) Rollback() error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if s.closed {
		return store.ErrClosed
	}
	spoiled := s.spoiled != nil
	s.spoiled = nil
	if !spoiled && len(s.ahead) == 0 && !s.batch.dirty && len(s.changed) == 0 && s.short() == nil {
		return nil
	}
	return s.rollback()
}

// rollback goes on in a new segment. What the old one has is put on disk first: a loss of power
// could take its end, and leave what comes later.
func (s *Store) rollback() error {
	agreed := s.applied
	if len(s.ahead) > 0 {
		agreed = s.ahead[0].before
	}
	if s.writable() == nil {
		if err := s.sync(); err != nil && !errors.Is(err, store.ErrFull) {
			return err
		}
	}
	if err := s.undo(nil); err != nil {
		return err
	}
	if err := s.short(); err != nil || s.applied >= agreed || !s.opt.Replicated {
		return err
	}
	// The group does not know, until the copy is opened anew.
	return s.fail(fmt.Errorf("of %d committed changes, %d can be read back", agreed, s.applied))
}

// Apply does what Changes has returned on another server, and commits it. Nothing may be
// staged or ahead. After an error nothing has changed. seen is called with each message that
// comes, also with those that go again; it borrows them, and must not call the store.
func (s *Store) Apply(applied uint64, changes []byte, seen func(m *store.Record)) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if len(s.ahead) > 0 || s.batch.dirty {
		return errors.New("apply changes: others are uncommitted")
	}
	v := store.Varints{Rest: changes}
	stream, c, ok := format.ReadChangesHead(&v)
	if c.Applied = applied; !ok || stream != s.stream || c.Next < s.next || c.Next > math.MaxInt64 || c.Floor > c.Next {
		return format.ErrChanges
	}
	if err := s.prepareFor(c.Next, int64(len(changes))); err != nil {
		return errors.Join(err, s.rollback()) // it may have begun a segment
	}
	r := &redoer{recoverer: recoverer{s: s, report: &Recovery{}, trusted: true}, next: c.Next, seen: seen}
	s.locked(func() {
		s.begin()
		s.recovering = true
		if ok = r.redoAll(&v); ok {
			r.replayCommit(&c)
			s.finishBatchLocked(applied)
		}
		s.recovering = false
	})
	if err := s.writable(); !ok || err != nil {
		if err == nil {
			err = format.ErrChanges
		}
		return errors.Join(err, s.rollback())
	}
	return s.writeBatch(s.batch.start, s.opt.Sync)
}

// prepareFor makes room for changes after which the next sequence is next.
func (s *Store) prepareFor(next uint64, size int64) error {
	if s.active != nil && next-s.active.base > math.MaxInt32/2 {
		if err := s.seal(); err != nil {
			return err
		}
	}
	return s.prepare(size + batchSlack)
}

// redoer does changes as recovery does the log.
type redoer struct {
	recoverer
	next uint64 // after them
	seen func(m *store.Record)
}

func (r *redoer) redoAll(v *store.Varints) bool {
	for len(v.Rest) > 0 {
		k, flags, b, ok := format.ReadChange(v)
		if !ok || !r.redo(k, flags, b) || r.s.next > r.next {
			return false
		}
	}
	return true
}

// redo does one frame, and puts it into this copy's log.
func (r *redoer) redo(k format.Kind, flags byte, b []byte) bool {
	s := r.s
	switch k {
	case format.KindErase:
		return r.redoErase(b)
	case format.KindRemove:
		if !format.EachRange(b, s.removeRangeLocked) {
			return false
		}
		frame, _ := s.adoptLocked(k, flags, b)
		return frame != nil
	case format.KindMessage, format.KindVoid, format.KindPurge, format.KindSkip, format.KindConsumer, format.KindConsumers, format.KindSnapshot, format.KindForget:
	default:
		return false
	}
	frame, off := s.adoptLocked(k, flags, b)
	ok := frame != nil && r.apply(s.active, frame, off)
	if ok && k == format.KindMessage {
		r.seen(&s.meta)
	}
	return ok
}

// removeRangeLocked removes what there is from one sequence to another one. Most of it may
// be gone, in a copy that has the image of a later state. The frames of the batch say so.
func (s *Store) removeRangeLocked(first, last uint64) bool {
	for seq := first; seq <= last && seq < s.next; seq++ {
		if _, err := s.removeLocked(seq, true); err != nil && last-seq > 64 {
			live, ok := s.firstLiveLocked(seq + 1)
			if !ok {
				break
			}
			seq = live - 1
		}
	}
	s.forgetLostLocked(first, min(last, s.next-1))
	return true
}

// redoErase removes a message that is going to be blanked in this copy, too.
func (r *redoer) redoErase(b []byte) bool {
	s := r.s
	if len(b) != format.VoidBody {
		return false
	}
	v, _ := format.ParseVoid(b)
	if f, err := s.inspectLocked(v.Seq); err == nil {
		s.unlinkLocked(v.Seq, &f)
		s.batch.erase = append(s.batch.erase, erasure{seg: f.seg, off: f.off, void: v})
	} else if errors.Is(err, store.ErrLost) {
		_, _ = s.removeLocked(v.Seq, true) // what is left of it goes when its segment is healed
	}
	return true // it was blanked in the batch that brought it
}

// adoptLocked puts a frame into the log as this copy keeps it. It returns the frame to apply
// it, nil if its head makes no sense.
func (s *Store) adoptLocked(k format.Kind, flags byte, b []byte) (frame format.Frame, off int64) {
	start := len(s.tail.buf)
	off = s.tail.off + int64(start)
	log := s.active.codec.Append(s.tail.buf, off, k, flags, b)
	if log == nil {
		return nil, 0
	}
	s.tail.buf = log
	s.active.end = s.tail.off + int64(len(s.tail.buf))
	frame = s.tail.buf[start:]
	if frame.Encrypted() {
		frame = slices.Clone(frame) // it is opened in place
	}
	return frame, off
}
