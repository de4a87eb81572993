package file

import (
	"encoding/binary"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/store"
)

// applyFrames applies the valid frames of a scanned segment, and records the damaged regions between them along with
// the sequences that they contained.
func (r *recoverer) applyFrames(g *segment, sc *format.ScanResult, name string) {
	const from = int64(format.DataStart)
	s := r.s
	r.replayedAny = r.replayedAny || len(sc.Frames) > 0
	g.damaged = g.damaged || len(sc.Damage) > 0
	damage, erasedTo := sc.Damage, 0
	for i, f := range sc.Frames {
		if f.Kind == format.KindPurge && i >= erasedTo {
			erasedTo = i + r.replayErasuresFirst(sc.Frames[i:])
		}
		for len(damage) > 0 && damage[0].Off < f.Off {
			r.recordDamagedRegion(g, damage[0], name)
			damage = damage[1:]
		}
		frame := r.buf[f.Off-from : f.End()-from]
		if !r.applyFrame(g, frame, f.Off) {
			r.recordDamagedRegion(g, f.Span, name)
		}
	}
	for _, d := range damage {
		r.recordDamagedRegion(g, d, name)
	}
	s.loggedSinceCheckpoint += g.end - from
	s.loggedSinceSnapshot += g.end - from
}

// replayErasuresFirst replays a batch's erase frames ahead of their place in the log, so that they precede the batch's
// purge frames. The reason is that a killed process may have left an erased message half overwritten. A purge would
// read that message and mistake it for a damaged one. The result is the number of frames before the batch's commit
// frame.
func (r *recoverer) replayErasuresFirst(frames []format.ScannedFrame) (n int) {
	for ; n < len(frames) && frames[n].Kind != format.KindCommit; n++ {
		if f := frames[n]; f.Kind == format.KindErase {
			v, ok := format.ParseErasedMessage(format.Frame(r.buf[f.Off-format.DataStart : f.End()-format.DataStart]).Body())
			if ok && v.Seq < r.s.nextSeq && !r.maybeLost.Has(v.Seq) {
				// The normal replay reaches this frame again later. Applying it twice is harmless.
				r.replayErase(&v)
			}
		}
	}
	return n
}

// recordDamagedRegion records a damaged region of a segment, and looks up the lost sequences in the segment's index.
// The index lists them only if it was built before the damage. If the lookup finds none, recordSeqsLostInDamage later
// derives them from the next frame that contains a sequence.
func (r *recoverer) recordDamagedRegion(g *segment, d format.Span, name string) {
	s := r.s
	g.damaged = true
	r.damageIsOneMessage = r.pendingDamage == nil && r.spansSingleMessage(d)
	r.pendingDamage = r.reportDamage(Damage{File: name, Offset: d.Off, Bytes: d.Size, What: "record does not verify"})
	x, err := s.openIndex(g)
	if err != nil {
		return
	}
	defer s.files.CloseWhenUnused(x.file)
	known := false
	for i := range x.Entries {
		p, err := x.entry(i)
		if err != nil {
			return
		}
		if p.FileOffset() >= d.Off && p.FileOffset() < d.End() {
			seq := g.seqOf(p)
			r.addLostRange(seq, seq)
			known = true
			if seq >= s.nextSeq {
				s.nextSeq = seq + 1 // so that this sequence is not recorded as lost a second time
			}
		}
	}
	if known {
		r.pendingDamage = nil
	}
}

// spansSingleMessage reports whether a damaged region is a single message, judging by the frame header at its start. An
// interrupted erasure does not change the length in that header, because the filler (a void frame) is as long as the
// erased message.
func (r *recoverer) spansSingleMessage(d format.Span) bool {
	at := d.Off - format.DataStart
	if at < 0 || at+format.FrameHeaderBytes > int64(len(r.buf)) {
		return false
	}
	head := r.buf[at:]
	return int64(format.FrameLen(head)) == d.Size && (format.Frame(head).Kind() == format.KindMessage || format.Frame(head).Kind() == format.KindVoid)
}

// addLostRange records the sequences in [first, last] as lost in the most recently reported Damage.
func (r *recoverer) addLostRange(first, last uint64) {
	d := &r.report.Damage[len(r.report.Damage)-1]
	if r.pendingDamage != nil {
		d = r.pendingDamage
	}
	if n := len(d.Lost); n > 0 && d.Lost[n-1].Last+1 == first {
		d.Lost[n-1].Last = last
	} else {
		d.Lost = append(d.Lost, store.SeqRange{First: first, Last: last})
	}
	r.maybeLost.Add(first, last)
}

// recordSeqsLostInDamage records which sequences were lost in the damaged region r.pendingDamage, if there is one. The
// seq argument is the first sequence that the log shows after the region, so the lost range is [s.nextSeq, seq-1].
func (r *recoverer) recordSeqsLostInDamage(seq uint64) {
	s := r.s
	if r.pendingDamage != nil && seq > s.nextSeq {
		r.addLostRange(s.nextSeq, seq-1)
		s.setNextSeqLocked(seq)
	}
	r.pendingDamage = nil
}

// applyFrame applies one frame. It reports false if the contents are malformed; since the checksum is valid, malformed
// contents point to a bug rather than to disk damage.
func (r *recoverer) applyFrame(g *segment, frame format.Frame, off int64) bool {
	s := r.s
	k := frame.Kind()
	if k == format.KindMessage {
		return r.applyMessage(g, frame, off)
	}
	if k == format.KindVoid {
		v, ok := format.ParseErasedMessage(frame.Body())
		return ok && r.applyErasurePlaceholder(g, &v, off)
	}
	b, ok := g.codec.PlaintextBody(frame, off)
	if !ok {
		return false
	}
	switch k {
	case format.KindErase:
		v, ok := format.ParseErasedMessage(frame.Body())
		if ok {
			r.replayErase(&v)
		}
		return ok
	case format.KindRemove:
		return format.EachRange(b, r.replayRemove)
	case format.KindPurge:
		below, filter, ok := format.ParsePurge(b)
		if ok {
			r.replayPurge(below, filter, frame.Flags()&format.FlagLiteral != 0)
		}
		return ok
	case format.KindSkip:
		if len(b) != 8 {
			return false
		}
		next := binary.LittleEndian.Uint64(b)
		// A skip frame records only where the skipped sequences end. After a damaged region, it is therefore unknown
		// which sequences were lost and which were skipped. The exception is a region of exactly one message, which has
		// lost exactly one sequence.
		if r.pendingDamage != nil && r.damageIsOneMessage {
			r.recordSeqsLostInDamage(s.nextSeq + 1)
		}
		r.pendingDamage = nil
		if next > s.nextSeq {
			s.setNextSeqLocked(next)
		}
		return true
	case format.KindConsumer, format.KindConsumers, format.KindSnapshot, format.KindRemoveConsumer:
		if k == format.KindConsumers {
			s.consumerSnapshotSeg, s.loggedSinceSnapshot = g.id, 0
		}
		return s.replayConsumer(k, b)
	case format.KindLost:
		return format.EachRange(b, func(first, last uint64) bool {
			r.replayLostRange(first, last)
			return true
		})
	case format.KindCommit:
		c, ok := format.ParseCommit(b)
		if ok {
			r.replayCommit(&c)
		}
		return ok
	default:
		return false
	}
}

func (r *recoverer) applyMessage(g *segment, frame format.Frame, off int64) bool {
	s := r.s
	m := &s.scratchRecord
	b := m.Bytes(len(frame))
	copy(b, frame)
	if g.codec.DecodeMessage(b, off, m) != nil || m.Seq < s.nextSeq || m.Seq-g.base > 1<<31 {
		return false
	}
	r.recordSeqsLostInDamage(m.Seq)
	s.addMessageLocked(g, m, off, int64(len(frame)), store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload)))
	return true
}

// applyErasurePlaceholder replays a void frame, the filler that has overwritten an erased message. It marks the message
// as removed, so the erase frame later in the log has no effect. It still adds the message's position to the segment,
// so that an index built now equals one built before the erasure.
func (r *recoverer) applyErasurePlaceholder(g *segment, v *format.ErasedMessage, off int64) bool {
	s := r.s
	if v.Seq < s.nextSeq || v.Seq-g.base > 1<<31 {
		return false
	}
	r.recordSeqsLostInDamage(v.Seq)
	g.positions = append(g.positions, format.MakePosition(uint32(v.Seq-g.base), off))
	g.subjectIDs = append(g.subjectIDs, subjects.None)
	g.lastSeq = v.Seq
	g.markRemoved(v.Seq)
	s.setNextSeqLocked(v.Seq + 1)
	return true
}

func (r *recoverer) replayRemove(first, last uint64) bool {
	s := r.s
	r.maybeLost.Remove(first, last)
	for seq := first; seq <= last && seq < s.nextSeq; seq++ {
		_, _ = s.removeLocked(seq, true) // fails only if the message is already removed or lost
	}
	s.forgetLostRangeLocked(first, last)
	return true
}

// replayErase removes an erased message using only the information in its erase frame, because the message itself may
// already be partly or fully overwritten.
func (r *recoverer) replayErase(v *format.ErasedMessage) {
	s := r.s
	if r.maybeLost.Has(v.Seq) {
		r.maybeLost.Remove(v.Seq, v.Seq)
		// The message is unreadable, probably because it was partly overwritten. Mark it as removed, because a power
		// loss could undo the overwrite and bring the message back.
		r.markLostAsRemoved(store.SeqRange{First: v.Seq, Last: v.Seq})
		return
	}
	i := s.findSegment(v.Seq)
	if i == len(s.segs) || v.Seq < s.firstLiveSeq {
		return
	}
	g := s.segs[i]
	isGone := v.Seq < g.base || g.isRemoved(v.Seq) || g.numLive == 0
	if isGone || (s.lost.Has(v.Seq) && !s.opt.Replicated) {
		return
	}
	off, err := g.messageOffset(v.Seq)
	if err == nil && off == 0 && g.id > s.checkpoint.segment {
		return // a compaction dropped the message, so the replay has not counted it
	}
	// After a restart, overwrite the message again. The previous process may have ended between logging the erasure and
	// overwriting the message.
	if err == nil && off > 0 && !r.tornTailUnacked {
		s.batch.erasures = append(s.batch.erasures, erasure{seg: g, off: off, void: *v})
	}
	s.removeFromStateLocked(v.Seq, &messageInfo{seg: g, accountedBytes: v.Account, subjectID: s.subjectByHash(v.Hash)})
}

func (r *recoverer) replayPurge(below uint64, filter string, literal bool) {
	s := r.s
	if literal {
		if id, ok := s.subjects.GetString(filter); ok {
			s.purgeSubjectIDLocked(id, below)
		}
		return
	}
	s.removeMatchingLocked(subjects.NewMatcher([]string{filter}), below, subject.HasWildcard(filter))
}

// replayLostRange replays a KindLost frame: it marks the sequences in [first, last] as lost. Their messages were found
// unreadable before the restart.
func (r *recoverer) replayLostRange(first, last uint64) {
	s := r.s
	for seq := first; seq <= last && seq < s.nextSeq; seq++ {
		if g, off, err := s.findLocked(seq); err == nil {
			s.markLostLocked(g, seq, off)
		}
	}
	s.batch.lost = seqSet{}
	s.lost.Add(first, last)
}

func (r *recoverer) replayCommit(c *format.Commit) {
	s := r.s
	r.recordSeqsLostInDamage(c.Next)
	if c.Next > s.nextSeq {
		s.setNextSeqLocked(c.Next)
	}
	if c.Floor > s.firstLiveSeq {
		s.dropBelowLocked(min(c.Floor, s.nextSeq))
	}
	if c.Floor > 1 {
		r.maybeLost.Remove(1, c.Floor-1)
	}
	r.commitFloor = c.Floor
	s.applied = c.Applied
	if c.Time != 0 {
		s.setLastTimeLocked(s.nextSeq, c.Time) // the message with that time may have been compacted away
	}
	s.batch.removedSeqs = s.batch.removedSeqs[:0]
}

// reindex rebuilds a segment's index after the index was found to be damaged.
func (s *Store) reindex(g *segment) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.segs, g) {
		return nil // the segment was replaced in the meantime; the caller repeats its lookup
	}
	return s.reindexLocked(g)
}

// reindexAllLocked reads every index and rebuilds those that are damaged.
func (s *Store) reindexAllLocked() error {
	s.indexCache.Clear()
	for _, g := range slices.Clone(s.segs) {
		if g.idx == nil {
			continue
		}
		for p := range g.idx.NumPages() {
			if p == 0 {
				continue
			}
			if _, err := g.idx.page(p); err != nil {
				if err := s.reindexLocked(g); err != nil {
					return err
				}
				break
			}
		}
	}
	return nil
}
