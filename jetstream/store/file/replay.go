package file

import (
	"encoding/binary"
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/subjects"
)

// applyAll applies the frames of a scanned region and finds out what the
// damaged parts between them held.
func (r *recoverer) applyAll(g *segment, sc *format.Scanned, name string) {
	const from = int64(format.DataStart)
	s := r.s
	r.replayed = r.replayed || len(sc.Frames) > 0
	g.damaged = g.damaged || len(sc.Damage) > 0
	damage, erasedTo := sc.Damage, 0
	for i, f := range sc.Frames {
		if f.Kind == format.KindPurge && i >= erasedTo {
			erasedTo = i + r.eraseFirst(sc.Frames[i:])
		}
		for len(damage) > 0 && damage[0].Off < f.Off {
			r.openHole(g, damage[0], name)
			damage = damage[1:]
		}
		frame := r.buf[f.Off-from : f.End()-from]
		if !r.apply(g, frame, f.Off) {
			r.openHole(g, f.Span, name)
		}
	}
	for _, d := range damage {
		r.openHole(g, d, name)
	}
	s.sinceCheckpoint += g.end - from
	s.logged += g.end - from
}

// eraseFirst replays the erasures at the end of a batch before its purges, which would mistake a message
// that a kill has left half blanked for a damaged one. It returns how many frames are left of the batch.
func (r *recoverer) eraseFirst(frames []format.Found) (n int) {
	for ; n < len(frames) && frames[n].Kind != format.KindCommit; n++ {
		if f := frames[n]; f.Kind == format.KindErase {
			v, ok := format.ParseVoid(format.Frame(r.buf[f.Off-format.DataStart : f.End()-format.DataStart]).Body())
			if ok && v.Seq < r.s.next && !r.suspect.Has(v.Seq) {
				r.replayErase(&v) // which does nothing the second time
			}
		}
	}
	return n
}

// openHole records a damaged region. The sequences that it held are known from an index that predates the
// damage, or else from the next frame that names a sequence. An index that was built later does not list
// them.
func (r *recoverer) openHole(g *segment, d format.Span, name string) {
	s := r.s
	g.damaged = true
	r.single = r.hole == nil && r.isOneMessage(d)
	r.hole = r.damage(Damage{File: name, Offset: d.Off, Bytes: d.Size, What: "record does not verify"})
	x, err := s.openIndex(g)
	if err != nil {
		return
	}
	defer s.files.Retire(x.file)
	known := false
	for i := range x.Entries {
		p, err := x.entry(i)
		if err != nil {
			return
		}
		if p.Off() >= d.Off && p.Off() < d.End() {
			seq := g.seqOf(p)
			r.lose(seq, seq)
			known = true
			if seq >= s.next {
				s.next = seq + 1 // settle must not count it again
			}
		}
	}
	if known {
		r.hole = nil
	}
}

// isOneMessage reports whether a damaged region is a single message, going by its frame header. That header
// is intact if a kill has interrupted an erasure, since the void frame has the same length.
func (r *recoverer) isOneMessage(d format.Span) bool {
	at := d.Off - format.DataStart
	if at < 0 || at+format.FrameHead > int64(len(r.buf)) {
		return false
	}
	head := r.buf[at:]
	return int64(format.FrameLen(head)) == d.Size && (format.Frame(head).Kind() == format.KindMessage || format.Frame(head).Kind() == format.KindVoid)
}

// lose adds sequences to the latest damage.
func (r *recoverer) lose(first, last uint64) {
	d := &r.report.Damage[len(r.report.Damage)-1]
	if r.hole != nil {
		d = r.hole
	}
	if n := len(d.Lost); n > 0 && d.Lost[n-1].Last+1 == first {
		d.Lost[n-1].Last = last
	} else {
		d.Lost = append(d.Lost, store.SeqRange{First: first, Last: last})
	}
	r.suspect.Add(first, last)
}

// settle closes a hole: the next sequence in the log is seq, so the hole held those before it.
func (r *recoverer) settle(seq uint64) {
	s := r.s
	if r.hole != nil && seq > s.next {
		r.lose(s.next, seq-1)
		s.advanceLocked(seq)
	}
	r.hole = nil
}

// apply applies one frame. It reports false if the contents are malformed; since the checksum is valid,
// that points to a bug rather than to the disk.
func (r *recoverer) apply(g *segment, frame format.Frame, off int64) bool {
	s := r.s
	k := frame.Kind()
	if k == format.KindMessage {
		return r.applyMessage(g, frame, off)
	}
	if k == format.KindVoid {
		v, ok := format.ParseVoid(frame.Body())
		return ok && r.applyVoid(g, &v, off)
	}
	b, ok := g.codec.Open(frame, off)
	if !ok {
		return false
	}
	switch k {
	case format.KindErase:
		v, ok := format.ParseVoid(frame.Body())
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
		// A hole before a skip may have held anything below the skip's start,
		// which is not known, unless it was one message.
		if r.hole != nil && r.single {
			r.settle(s.next + 1)
		}
		r.hole = nil
		if next > s.next {
			s.advanceLocked(next)
		}
		return true
	case format.KindConsumer, format.KindConsumers, format.KindSnapshot, format.KindForget:
		if k == format.KindConsumers {
			s.snapshotAt, s.logged = g.id, 0
		}
		return s.replayConsumer(k, b)
	case format.KindLost:
		return format.EachRange(b, func(first, last uint64) bool {
			r.replayLost(first, last)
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
	m := &s.meta
	b := m.Bytes(len(frame))
	copy(b, frame)
	if g.codec.DecodeMessage(b, off, m) != nil || m.Seq < s.next || m.Seq-g.base > 1<<31 {
		return false
	}
	r.settle(m.Seq)
	s.addLocked(g, m, off, int64(len(frame)), store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload)))
	return true
}

// applyVoid adds an erased message as a removed one. Its removal follows in the log and has nothing left to
// do. This way the positions of a segment, and so its index, are the same wherever and whenever they are
// computed.
func (r *recoverer) applyVoid(g *segment, v *format.Void, off int64) bool {
	s := r.s
	if v.Seq < s.next || v.Seq-g.base > 1<<31 {
		return false
	}
	r.settle(v.Seq)
	g.ents = append(g.ents, format.MakePosition(uint32(v.Seq-g.base), off))
	g.ids = append(g.ids, subjects.None)
	g.lastSeq = v.Seq
	g.setDead(v.Seq)
	s.advanceLocked(v.Seq + 1)
	return true
}

func (r *recoverer) replayRemove(first, last uint64) bool {
	s := r.s
	r.suspect.Remove(first, last)
	for seq := first; seq <= last && seq < s.next; seq++ {
		_, _ = s.removeLocked(seq, true) // it fails only for one that is removed already, or recorded as lost
	}
	s.forgetLostLocked(first, last)
	return true
}

// replayErase removes a message by what the frame says of it, since there may be
// nothing left of it in its place, or only half of it.
func (r *recoverer) replayErase(v *format.Void) {
	s := r.s
	if r.suspect.Has(v.Seq) {
		r.suspect.Remove(v.Seq, v.Seq)
		r.markDead(store.SeqRange{First: v.Seq, Last: v.Seq}) // a power loss may undo the partial blanking
		return
	}
	i := s.findSegment(v.Seq)
	if i == len(s.segs) || v.Seq < s.floor {
		return
	}
	g := s.segs[i]
	if v.Seq < g.base || g.isDead(v.Seq) || g.live == 0 || s.lost.Has(v.Seq) && !s.opt.Replicated {
		return
	}
	off, err := g.locate(v.Seq)
	if err == nil && off == 0 && g.id > s.checkpoint.segment {
		return // a compaction has left it out, so it was not counted either
	}
	if err == nil && off > 0 && !r.trusted { // the process may have ended before it blanked the message
		s.batch.erase = append(s.batch.erase, erasure{seg: g, off: off, void: *v})
	}
	s.unlinkLocked(v.Seq, &messageInfo{seg: g, account: v.Account, id: s.subjectByHash(v.Hash)})
}

func (r *recoverer) replayPurge(below uint64, filter string, literal bool) {
	s := r.s
	if literal {
		if id, ok := s.subjects.GetString(filter); ok {
			s.purgeIDLocked(id, below)
		}
		return
	}
	for id := range subjects.NewMatch([]string{filter}).Resolve(&s.subjects) {
		s.purgeIDLocked(id, below)
	}
}

// replayLost records as lost the sequences that were found unreadable earlier.
func (r *recoverer) replayLost(first, last uint64) {
	s := r.s
	for seq := first; seq <= last && seq < s.next; seq++ {
		if g, off, err := s.findLocked(seq); err == nil {
			s.loseLocked(g, seq, off)
		}
	}
	s.batch.lost = seqSet{}
	s.lost.Add(first, last)
}

func (r *recoverer) replayCommit(c *format.Commit) {
	s := r.s
	r.settle(c.Next)
	if c.Next > s.next {
		s.advanceLocked(c.Next)
	}
	if c.Floor > s.floor {
		s.dropBelowLocked(min(c.Floor, s.next))
	}
	if c.Floor > 1 {
		r.suspect.Remove(1, c.Floor-1)
	}
	r.rawFloor = c.Floor
	s.applied = c.Applied
	if c.Time != 0 {
		s.lastTime = c.Time
	}
	s.used = true
	s.batch.removed = s.batch.removed[:0]
}

// reindex rebuilds the index of a segment that turned out to be damaged.
func (s *Store) reindex(g *segment) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.segs, g) {
		return nil // replaced meanwhile: the caller looks again
	}
	return s.reindexLocked(g)
}

// reindexAllLocked reads every index and rebuilds those that are damaged.
func (s *Store) reindexAllLocked() error {
	s.cache.Drop()
	for _, g := range slices.Clone(s.segs) {
		if g.idx == nil {
			continue
		}
		for p := range g.idx.Pages() {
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
