package file

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// messageInfo is the information about a message that is needed to remove it.
type messageInfo struct {
	seg            *segment
	off            int64
	frameBytes     int64  // size of the message's frame in bytes
	accountedBytes uint64 // bytes that the message counts toward the stream's size
	seq            uint64
	subjectID      subjects.ID // the message's subject, or None if it is unknown
	time           int64
	ttl            time.Duration

	hasHeader bool   // the message has headers; also false if that is unknown
	header    []byte // nil if the message was not read; valid until the next use of Store.scratchRecord
}

// readMessageInfoLocked reads a live message and returns the information needed to remove it. It may read from disk
// while mu is held. It reads 64 KiB ahead, because most removals are caused by limits and take the oldest messages in
// order. REQUIRES: wmu.
func (s *Store) readMessageInfoLocked(seq uint64) (messageInfo, error) {
	g, off, err := s.findWithLocked(&s.removalIndex, seq)
	if g != nil && errors.Is(err, format.ErrIndex) {
		err = s.reindexLocked(g)
		if err == nil {
			g, off, err = s.findLocked(seq)
		}
	}
	if err != nil {
		if !errors.Is(err, store.ErrNotFound) && !errors.Is(err, store.ErrDeleted) && !errors.Is(err, store.ErrLost) {
			_ = s.markBroken(err) // err is returned below
		}
		return messageInfo{}, err
	}
	return s.readMessageInfoAtLocked(g, seq, off)
}

// readMessageInfoAtLocked is like readMessageInfoLocked, for a message that is known to be at offset off of g.
func (s *Store) readMessageInfoAtLocked(g *segment, seq uint64, off int64) (messageInfo, error) {
	windowOff := s.removalWindow.off
	b, err := s.peekFrameLocked(g, off, &s.scratchRecord)
	if s.removalWindow.off != windowOff && seq == s.firstLiveSeq && s.subjects.IsLarge() {
		s.prefetchSubjectsLocked(s.removalWindow.buf)
	}
	if err == nil {
		var f messageInfo
		f, err = s.messageInfoLocked(g, b, off)
		if err == nil && f.seq == seq {
			return f, nil
		}
		if err == nil {
			err = format.ErrFrame
		}
	}
	if errors.Is(err, format.ErrFrame) {
		s.markLostLocked(g, seq, off)
		return messageInfo{}, store.ErrLost
	}
	// The read failed. The message that was to be removed is still there, so the batch must not be
	// committed.
	return messageInfo{}, s.markBroken(fmt.Errorf("read message %d: %w", seq, err))
}

// prefetchSubjectsLocked prepares the removal of the messages in frames. Among millions of subjects, the cache misses
// of one lookup after another would take half of its time.
func (s *Store) prefetchSubjectsLocked(frames []byte) {
	hashes := make([]uint64, 0, 128)
	for len(frames) > 0 {
		var name []byte
		name, frames = format.PeekSubject(frames)
		if name != nil {
			hashes = append(hashes, subjects.Hash(s.subjects.Seed, name))
		}
		if len(hashes) == cap(hashes) || len(frames) == 0 {
			s.subjects.Prefetch(hashes)
			hashes = hashes[:0]
		}
	}
}

// peekFrameLocked reads and verifies the frame at offset off of segment g, from memory or through the read-ahead
// window if possible. The result aliases the buffer of m.
func (s *Store) peekFrameLocked(g *segment, off int64, m *store.Record) (format.Frame, error) {
	var f format.Frame
	s.countActiveSegmentRead(g)
	if g == s.active && off >= s.tail.off {
		f = g.codec.VerifyFrame(s.tail.buf[off-s.tail.off:], off)
		if f == nil {
			return nil, format.ErrFrame
		}
	} else {
		f = s.removalWindow.frame(g, off)
		if f == nil && s.removalWindow.isNear(g, off) {
			end := g.end
			if g == s.active {
				end = s.writtenEnd
			}
			s.removalWindow.refill(s, g, off, end)
			f = s.removalWindow.frame(g, off)
		}
	}
	if f == nil {
		s.removalWindow.resetTo(g, off)
		return s.readFrame(g, off, m)
	}
	b := m.Bytes(len(f))
	copy(b, f)
	return b, nil
}

// messageInfoLocked decodes the messageInfo from a message's record, or from the filler that has overwritten an erased
// message.
func (s *Store) messageInfoLocked(g *segment, frame format.Frame, off int64) (messageInfo, error) {
	f := messageInfo{seg: g, off: off, frameBytes: int64(len(frame)), subjectID: subjects.None}
	if frame.Kind() == format.KindVoid {
		v, ok := format.ParseErasedMessage(frame.Body())
		if !ok {
			return f, format.ErrFrame
		}
		f.seq = v.Seq
		f.accountedBytes = v.Account
		f.subjectID = s.subjectByHash(v.Hash)
		return f, nil
	}
	m := &s.scratchRecord
	if err := g.codec.DecodeMessage(frame, off, m); err != nil {
		return f, err
	}
	// Add the subject to the table if necessary, so that a rebuilt index can list it even if all its messages have
	// been removed.
	f.subjectID = s.subjects.Intern(m.Subject)
	f.seq = m.Seq
	f.time = m.Time
	f.ttl = m.TTL
	f.hasHeader = len(m.Header) > 0
	f.header = m.Header
	f.accountedBytes = store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload))
	return f, nil
}

// removeFromStateLocked removes one message from the in-memory state. It does not log the removal.
func (s *Store) removeFromStateLocked(seq uint64, f *messageInfo) {
	if s.opt.Replicated && s.lost.Has(seq) { // a removed message is not reported as lost
		s.clearLostLocked(seq, seq)
		s.lastRepairSegmentID = 0
	}
	s.setHeaderCountLocked(f.seg, f.seg.numWithHeaders-min(f.seg.numWithHeaders, boolToUint(f.hasHeader)))
	s.removeFromTotalsLocked(f.seg, seq, f.frameBytes, f.accountedBytes)
	if f.subjectID != subjects.None {
		s.removeFromSubjectLocked(f.subjectID, seq)
	} else {
		s.subjectsMiscounted = true
	}
	if seq == s.firstLiveSeq {
		s.advanceFirstLiveSeqLocked(seq + 1)
	}
}

// removeFromTotalsLocked marks one message as removed, and subtracts it from the totals of its segment and of the
// stream.
func (s *Store) removeFromTotalsLocked(g *segment, seq uint64, frame int64, account uint64) {
	g.markRemoved(seq)
	g.numLive--
	s.setHeaderCountLocked(g, min(g.numWithHeaders, g.numLive))
	g.liveBytes = max(0, g.liveBytes-frame)
	account = min(account, g.accountedBytes)
	if g.numLive == 0 {
		// This was the segment's last live message, so subtract all remaining bytes. This corrects any error from the
		// estimated sizes of damaged messages.
		account = g.accountedBytes
	}
	g.accountedBytes -= account
	s.totals.Messages--
	s.totals.Bytes -= account
}

// removeFromSubjectLocked updates a subject's message count and its first and last sequence after the message with
// sequence seq has been removed.
func (s *Store) removeFromSubjectLocked(id subjects.ID, seq uint64) {
	e := s.subjects.Entry(id)
	first, last := e.First, e.Last
	if !s.subjects.SubtractMessages(id, 1) {
		return
	}
	if e.Messages == 1 && seq == first && last != seq {
		// Only the subject's last message remains, so no search is needed. This case is typical of key-value buckets.
		e.First, e.FirstStale = last, false
		return
	}
	if seq == first {
		e.First, e.FirstStale = seq+1, true
	}
	if seq == last {
		prev, err := s.lastOfSubjectLocked(id, seq-1)
		if errors.Is(err, format.ErrIndex) {
			err = s.reindexAllLocked()
			if err == nil {
				prev, err = s.lastOfSubjectLocked(id, seq-1)
			}
		}
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			_ = s.markBroken(err) // the subject's last sequence could not be updated
		}
		if err == nil {
			s.subjects.Entry(id).Last = prev
		}
	}
}

// advanceFirstLiveSeqLocked advances the stream's first sequence to the first live message at or after seq. Leading
// segments that are no longer needed become obsolete, and the next checkpoint deletes them.
func (s *Store) advanceFirstLiveSeqLocked(seq uint64) {
	floor := s.nextSeq
	if s.totals.Messages > 0 {
		if first, ok := s.firstLiveLocked(seq); ok {
			floor = first
		}
	}
	s.firstLiveSeq = floor
	if s.opt.Replicated && s.lost.Count > 0 {
		s.clearLostLocked(1, floor-1)
	}
	n := 0
	for n < len(s.segs) && s.segs[n] != s.active && s.segs[n].numLive == 0 && s.segs[n].lastSeq < s.firstLiveSeq &&
		s.segs[n].header.Last < s.consumerSnapshotSeg {
		s.retainForViewsLocked(s.segs[n].id)
		s.obsoleteSegs = append(s.obsoleteSegs, s.segs[n])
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
		if g.numLive == 0 {
			continue
		}
		if g.isGapless() { // so the index need not be read
			if at := g.skipRemoved(max(seq, g.base)); at <= g.lastSeq {
				return at, true
			}
			continue
		}
		k, err := g.searchPosition(seq)
		for ; err == nil && k < g.numPositions(); k++ {
			var e format.Position
			e, err = g.positionAt(k)
			if err != nil {
				break
			}
			if at := g.seqOf(e); !g.isRemoved(at) {
				return at, true
			}
		}
		if err != nil {
			if rerr := s.reindexLocked(g); rerr != nil {
				_ = s.markBroken(rerr) // without the index the first live message cannot be determined
				return 0, false
			}
			i-- // retry this segment with the rebuilt index
		}
	}
	return 0, false
}

// removeLocked removes one message and adds it to the batch's list of removals, which the commit writes to the log. The
// caller sets alreadyLogged if another log record implies the removal; the message is then left off the list.
func (s *Store) removeLocked(seq uint64, alreadyLogged bool) (messageInfo, error) {
	f, err := s.readMessageInfoLocked(seq)
	if s.opt.Replicated && errors.Is(err, store.ErrLost) {
		var g *segment
		g, f.off, err = s.findLocked(seq)
		if err == nil {
			f = s.estimateMessageInfoLocked(g, seq, f.off)
		}
	}
	if err != nil {
		return f, err
	}
	s.listAndRemoveLocked(seq, &f)
	if !alreadyLogged {
		s.beginBatch()
		s.batch.removedSeqs = append(s.batch.removedSeqs, seq)
	}
	return f, nil
}

// listAndRemoveLocked removes one message from the in-memory state, and adds it to the stream's store.RemovalList.
func (s *Store) listAndRemoveLocked(seq uint64, f *messageInfo) {
	var name []byte
	if s.removals.IsEnabled() {
		name = s.subjectName(f.subjectID)
	}
	s.removals.AddWithHeader(seq, name, f.header)
	s.removeFromStateLocked(seq, f)
}

// removeFirstMessageLocked removes the stream's first message. It returns the message's subject, or false if the stream
// is empty. The removal needs no log record of its own, because each commit records the stream's first sequence.
func (s *Store) removeFirstMessageLocked() (subjects.ID, bool) {
	if s.totals.Messages == 0 {
		return subjects.None, false
	}
	if s.active != nil { // there is no active segment during recovery
		s.beginBatch()
		s.stopReportingLostRangeLocked(1, s.firstLiveSeq)
	}
	f, err := s.removeLocked(s.firstLiveSeq, true)
	if err != nil {
		return subjects.None, errors.Is(err, store.ErrLost)
	}
	return f.subjectID, true
}

// enforceLimitsLocked removes the oldest messages until the stream is within its limits. It returns the number of
// removed messages and the subject of the last one.
func (s *Store) enforceLimitsLocked() (removed int, subject []byte) {
	for s.limits.Exceeded(s.accountedTotalsLocked()) {
		s.removals.SetCause(s.limits.ExceededCause(s.accountedTotalsLocked()))
		id, ok := s.removeFirstMessageLocked()
		if !ok {
			break
		}
		removed++
		if id != subjects.None {
			subject = s.subjects.Name(id)
		}
	}
	return removed, subject
}

// enforceSubjectLimitLocked removes the oldest messages of a subject until the subject is within MaxMsgsPerSubject.
func (s *Store) enforceSubjectLimitLocked(name []byte) {
	if s.limits.MaxMsgsPerSubject <= 0 {
		return
	}
	if id, ok := s.subjects.Get(name); ok {
		s.trimSubjectLocked(id, uint64(s.limits.MaxMsgsPerSubject))
	}
}

// trimSubjectLocked removes the oldest messages of a subject until at most maxMsgs remain.
func (s *Store) trimSubjectLocked(id subjects.ID, maxMsgs uint64) {
	for s.subjects.Entry(id).Messages > maxMsgs {
		first, err := s.firstOfSubjectLocked(id)
		if err == nil {
			_, err = s.removeLocked(first, false)
		}
		if err != nil && !errors.Is(err, store.ErrLost) {
			return
		}
	}
}

// TrimSubjects implements store.Stream.
func (s *Store) TrimSubjects(maxMsgs uint64, from uint32, budget int) (next uint32, more bool) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.ensureSpaceForNonMessageFrame(); err != nil {
		_ = s.failBatch(err) // the next Commit returns it
		return from, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removals.SetCause(store.CauseMaxMsgsPerSubject)
	return s.subjects.Trim(maxMsgs, from, budget, s.trimSubjectLocked)
}

// Remove implements store.Stream.
func (s *Store) Remove(seq uint64, secure bool) (bool, error) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.ensureSpaceForNonMessageFrame(); err != nil {
		return false, s.failBatch(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, _, err := s.findLocked(seq); errors.Is(err, store.ErrLost) {
		s.stopReportingLostRangeLocked(seq, seq)
		return true, nil
	}
	if seq == s.firstLiveSeq && s.limits.MaxAge > 0 {
		// Any lost messages with lower sequences are at least as old as this message, so treat them as expired.
		s.stopReportingLostRangeLocked(1, seq)
	}
	// If secure is true, removeLocked does not log the removal, because the erase record written below does.
	f, err := s.removeLocked(seq, secure)
	switch {
	case errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrDeleted) || errors.Is(err, store.ErrLost):
		return false, nil
	case err != nil:
		return false, err
	}
	if secure {
		s.beginBatch()
		v := format.ErasedMessage{Seq: seq, Account: f.accountedBytes}
		if f.subjectID != subjects.None {
			v.Hash = s.subjects.Entry(f.subjectID).Hash
		}
		s.batch.erasures = append(s.batch.erasures, erasure{seg: f.seg, off: f.off, void: v})
	}
	return true, nil
}

// anySubjectOverLimitLocked reports whether any subject has more than maxMsgs messages. SetLimits checks this first, so
// that opening a stream with unchanged limits writes nothing.
func (s *Store) anySubjectOverLimitLocked(maxMsgs uint64) bool {
	for id := range subjects.ID(s.subjects.Len()) {
		if s.subjects.Entry(id).Messages > maxMsgs {
			return true
		}
	}
	return false
}

// SetLimits implements store.Stream.
func (s *Store) SetLimits(l store.Limits) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	trimsSubjects := l.MaxMsgsPerSubject > 0 && !l.DeferSubjectTrim
	var lower bool
	s.withLock(func() {
		old := s.limits
		s.limits = l
		wasEnforced := old.MaxMsgsPerSubject > 0 && old.MaxMsgsPerSubject <= l.MaxMsgsPerSubject && !old.DeferSubjectTrim
		lower = s.limits.Exceeded(s.accountedTotalsLocked()) ||
			(trimsSubjects && !wasEnforced && s.anySubjectOverLimitLocked(uint64(l.MaxMsgsPerSubject)))
	})
	if !lower || s.totals.Messages == 0 {
		return nil
	}
	if err := s.ensureSpaceForNonMessageFrame(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if trimsSubjects {
		if scan := s.planTrimScanLocked(uint64(l.MaxMsgsPerSubject)); scan != nil {
			s.continueTrimScanLocked(scan, s.totals.Messages, time.Time{})
		}
		s.removals.SetCause(store.CauseMaxMsgsPerSubject)
		for id := range subjects.ID(s.subjects.Len()) {
			s.trimSubjectLocked(id, uint64(l.MaxMsgsPerSubject))
		}
	}
	s.enforceLimitsLocked()
	return s.checkWritable()
}

// SetRemovalList implements store.Stream.
func (s *Store) SetRemovalList(l *store.RemovalList) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.removals = l
}
