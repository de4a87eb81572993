package file

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/subjects"
)

// messageInfo is what has to be known of a message to remove it.
type messageInfo struct {
	seg     *segment
	off     int64
	frame   int64 // bytes
	account uint64
	seq     uint64
	id      subjects.ID // of its subject, None if that is unknown
	time    int64
	ttl     time.Duration

	hasHeader bool // false if that is unknown
}

// inspectLocked reads a live message to remove it. It may read the disk under
// mu, in windows of 64 KiB at the front of the stream, where limits remove.
// REQUIRES: wmu.
func (s *Store) inspectLocked(seq uint64) (messageInfo, error) {
	g, off, err := s.findLocked(seq)
	if g != nil && errors.Is(err, format.ErrIndex) {
		if err = s.reindexLocked(g); err == nil {
			g, off, err = s.findLocked(seq)
		}
	}
	if err != nil {
		if !errors.Is(err, store.ErrNotFound) && !errors.Is(err, store.ErrDeleted) && !errors.Is(err, store.ErrLost) {
			_ = s.markBroken(err) // it is returned
		}
		return messageInfo{}, err
	}
	b, err := s.peekFrameLocked(g, off, &s.meta)
	if err == nil {
		var f messageInfo
		if f, err = s.messageInfoLocked(g, b, off); err == nil && f.seq == seq {
			return f, nil
		}
		if err == nil {
			err = format.ErrFrame
		}
	}
	if errors.Is(err, format.ErrFrame) {
		s.loseLocked(g, seq, off)
		return messageInfo{}, store.ErrLost
	}
	// The read failed. The message that was to be removed is still there, so the batch must not be
	// committed.
	return messageInfo{}, s.markBroken(fmt.Errorf("read message %d: %w", seq, err))
}

// peekFrameLocked reads and verifies a frame into the buffer of m.
func (s *Store) peekFrameLocked(g *segment, off int64, m *store.Record) (format.Frame, error) {
	var f format.Frame
	if g == s.active && off >= s.tail.off {
		if f = g.codec.Check(s.tail.buf[off-s.tail.off:], off); f == nil {
			return nil, format.ErrFrame
		}
	} else if f = s.peek.frame(g, off); f == nil && s.peek.near(g, off) {
		end := g.end
		if g == s.active {
			end = s.written
		}
		s.peek.move(s, g, off, end)
		f = s.peek.frame(g, off)
	}
	if f == nil {
		s.peek.mark(g, off)
		return s.readFrame(g, off, m)
	}
	b := m.Bytes(len(f))
	copy(b, f)
	return b, nil
}

// messageInfoLocked returns what a message frame, or what is left of an erased one, has about
// its message.
func (s *Store) messageInfoLocked(g *segment, frame format.Frame, off int64) (messageInfo, error) {
	f := messageInfo{seg: g, off: off, frame: int64(len(frame)), id: subjects.None}
	if frame.Kind() == format.KindVoid {
		v, ok := format.ParseVoid(frame.Body())
		if !ok {
			return f, format.ErrFrame
		}
		f.seq, f.account, f.id = v.Seq, v.Account, s.subjectByHash(v.Hash)
		return f, nil
	}
	m := &s.meta
	if err := g.codec.DecodeMessage(frame, off, m); err != nil {
		return f, err
	}
	// Interned, so that an index has it even if all its messages are gone.
	f.id = s.subjects.Intern(m.Subject)
	f.seq, f.time, f.ttl, f.hasHeader = m.Seq, m.Time, m.TTL, len(m.Header) > 0
	f.account = store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload))
	return f, nil
}

// unlinkLocked takes one message out of the state. It does not log it.
func (s *Store) unlinkLocked(seq uint64, f *messageInfo) {
	if s.opt.Replicated && s.lost.Has(seq) { // a removed message is not reported as lost
		s.clearLostLocked(seq, seq)
		s.lastRepaired = 0
	}
	s.setWithHeadersLocked(f.seg, f.seg.withHeaders-min(f.seg.withHeaders, bit(f.hasHeader)))
	s.uncountLocked(f.seg, seq, f.frame, f.account)
	if f.id != subjects.None {
		s.unsubjectLocked(f.id, seq)
	} else {
		s.miscounted = true
	}
	if seq == s.floor {
		s.raiseFloorLocked(seq + 1)
	}
}

// uncountLocked takes one message out of the totals.
func (s *Store) uncountLocked(g *segment, seq uint64, frame int64, account uint64) {
	g.setDead(seq)
	g.live--
	s.setWithHeadersLocked(g, min(g.withHeaders, g.live))
	g.liveBytes = max(0, g.liveBytes-frame)
	if account = min(account, g.msgBytes); g.live == 0 {
		account = g.msgBytes // corrects the estimated sizes of damaged messages
	}
	g.msgBytes -= account
	s.totals.Messages--
	s.totals.Bytes -= account
}

// unsubjectLocked takes one message off its subject.
func (s *Store) unsubjectLocked(id subjects.ID, seq uint64) {
	e := s.subjects.Entry(id)
	first, last := e.First, e.Last
	if !s.subjects.Drop(id, 1) {
		return
	}
	if e.Messages == 1 && seq == first && last != seq {
		e.First, e.FirstStale = last, false // typical of key-value buckets, and needs no search
		return
	}
	if seq == first {
		e.First, e.FirstStale = seq+1, true
	}
	if seq == last {
		prev, err := s.lastOfLocked(id, seq-1)
		if errors.Is(err, format.ErrIndex) {
			if err = s.reindexAllLocked(); err == nil {
				prev, err = s.lastOfLocked(id, seq-1)
			}
		}
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			_ = s.markBroken(err) // the count is right, the last sequence is not
		}
		if err == nil {
			s.subjects.Entry(id).Last = prev
		}
	}
}

// raiseFloorLocked moves the floor to the first live message at or after seq and
// removes segments that hold no messages any more.
func (s *Store) raiseFloorLocked(seq uint64) {
	floor := s.next
	if s.totals.Messages > 0 {
		if first, ok := s.firstLiveLocked(seq); ok {
			floor = first
		}
	}
	if s.floor = floor; s.opt.Replicated && s.lost.Count > 0 {
		s.clearLostLocked(1, floor-1)
	}
	n := 0
	for n < len(s.segs) && s.segs[n] != s.active && s.segs[n].live == 0 && s.segs[n].lastSeq < s.floor &&
		s.segs[n].head.Last < s.snapshotAt {
		s.trash = append(s.trash, s.segs[n])
		n++
	}
	if n > 0 {
		s.segs = slices.Delete(s.segs, 0, n)
	}
}

// firstLiveLocked finds the first live message at or after seq.
func (s *Store) firstLiveLocked(seq uint64) (uint64, bool) {
	for i := s.findSegment(seq); i < len(s.segs); i++ {
		g := s.segs[i]
		if g.live == 0 {
			continue
		}
		k, err := g.seek(seq)
		for ; err == nil && k < g.count(); k++ {
			var e format.Position
			if e, err = g.entry(k); err != nil {
				break
			}
			if at := g.seqOf(e); !g.isDead(at) {
				return at, true
			}
		}
		if err != nil {
			if rerr := s.reindexLocked(g); rerr != nil {
				_ = s.markBroken(rerr) // what follows is not the first
				return 0, false
			}
			i-- // once more, with a new index
		}
	}
	return 0, false
}

// removeLocked removes one message for good; logged says that the frames of the
// batch already imply it.
func (s *Store) removeLocked(seq uint64, logged bool) (messageInfo, error) {
	f, err := s.inspectLocked(seq)
	if s.opt.Replicated && errors.Is(err, store.ErrLost) {
		var g *segment
		if g, f.off, err = s.findLocked(seq); err == nil {
			f = s.guessLocked(g, seq, f.off)
		}
	}
	if err != nil {
		return f, err
	}
	s.unlinkLocked(seq, &f)
	if !logged {
		s.begin()
		s.batch.removed = append(s.batch.removed, seq)
	}
	return f, nil
}

// dropFirstLocked removes the first message. The floor in the commit frame
// implies it. It returns its subject, and whether there was one.
func (s *Store) dropFirstLocked() (subjects.ID, bool) {
	if s.totals.Messages == 0 {
		return subjects.None, false
	}
	if s.active != nil { // not during recovery
		s.begin()
		s.settleLocked(1, s.floor)
	}
	f, err := s.removeLocked(s.floor, true)
	if err != nil {
		return subjects.None, errors.Is(err, store.ErrLost)
	}
	return f.id, true
}

// enforceLocked removes from the front until the limits hold. It returns how many, and the
// subject of the last one.
func (s *Store) enforceLocked() (removed int, subject []byte) {
	for s.limits.Exceeded(s.accountedLocked()) {
		id, ok := s.dropFirstLocked()
		if !ok {
			break
		}
		if removed++; id != subjects.None {
			subject = s.subjects.Name(id)
		}
	}
	return removed, subject
}

// enforceSubjectLocked removes the oldest of a subject until its limit holds.
func (s *Store) enforceSubjectLocked(name []byte) {
	if s.limits.MaxMsgsPerSubject <= 0 {
		return
	}
	if id, ok := s.subjects.Get(name); ok {
		s.trimSubjectLocked(id, uint64(s.limits.MaxMsgsPerSubject))
	}
}

// trimSubjectLocked leaves the newest keep messages of a subject.
func (s *Store) trimSubjectLocked(id subjects.ID, keep uint64) {
	for s.subjects.Entry(id).Messages > keep {
		first, err := s.firstOfLocked(id)
		if err == nil {
			_, err = s.removeLocked(first, false)
		}
		if err != nil && !errors.Is(err, store.ErrLost) {
			return
		}
	}
}

// Remove implements store.Stream.
func (s *Store) Remove(seq uint64, secure bool) (bool, error) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.prepareToRemove(); err != nil {
		return false, s.spoil(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, _, err := s.findLocked(seq); errors.Is(err, store.ErrLost) {
		s.settleLocked(seq, seq)
		return true, nil
	}
	if seq == s.floor && s.limits.MaxAge > 0 {
		s.settleLocked(1, seq) // they are as old as this one
	}
	f, err := s.removeLocked(seq, secure) // erasing has a frame of its own
	switch {
	case errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrDeleted) || errors.Is(err, store.ErrLost):
		return false, nil
	case err != nil:
		return false, err
	}
	if secure {
		s.begin()
		v := format.Void{Seq: seq, Account: f.account}
		if f.id != subjects.None {
			v.Hash = s.subjects.Entry(f.id).Hash
		}
		s.batch.erase = append(s.batch.erase, erasure{seg: f.seg, off: f.off, void: v})
	}
	return true, nil
}

// anySubjectAboveLocked reports whether any subject has more than keep messages. A stream that
// is opened with the limits that it had before has nothing to write.
func (s *Store) anySubjectAboveLocked(keep uint64) bool {
	for id := range subjects.ID(s.subjects.Len()) {
		if s.subjects.Entry(id).Messages > keep {
			return true
		}
	}
	return false
}

// SetLimits implements store.Stream.
func (s *Store) SetLimits(l store.Limits) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	var lower bool
	s.locked(func() {
		old := s.limits
		s.limits = l
		lower = s.limits.Exceeded(s.accountedLocked()) ||
			l.MaxMsgsPerSubject > 0 && (old.MaxMsgsPerSubject <= 0 || l.MaxMsgsPerSubject < old.MaxMsgsPerSubject) && s.anySubjectAboveLocked(uint64(l.MaxMsgsPerSubject))
	})
	if !lower || s.totals.Messages == 0 {
		return nil
	}
	if err := s.prepareToRemove(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.MaxMsgsPerSubject > 0 {
		for id := range subjects.ID(s.subjects.Len()) {
			s.trimSubjectLocked(id, uint64(l.MaxMsgsPerSubject))
		}
	}
	s.enforceLocked()
	return s.writable()
}
