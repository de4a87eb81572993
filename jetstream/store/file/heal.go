package file

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/metafile"
)

// A message that is damaged in one copy of a stream still counts there: a copy that counted
// without it would decide differently from the others when it leads. Whoever reads the message
// gets it from another copy, and Maintain writes its segment anew with what they have. What none
// of them has stays on record as lost.

// HealFrom has messages that are damaged here read from other copies of the stream. ask fails with
// store.ErrLost if none of them has the message either. It is set before the store is used.
func (s *Store) HealFrom(ask func(seq uint64, into *store.Record) error) { s.ask = ask }

// Load implements store.Stream.
func (s *Store) Load(seq uint64, into *store.Record) error {
	err := s.loadHere(seq, into)
	if err != nil && s.ask != nil && errors.Is(err, store.ErrLost) {
		return s.ask(seq, into)
	}
	return err
}

// Next implements store.Stream.
func (s *Store) Next(f *store.Filter, from uint64, into *store.Record) (uint64, error) {
	for {
		seq, err := s.nextHere(f, from, into)
		if err == nil || s.ask == nil || !errors.Is(err, store.ErrLost) {
			return seq, err
		}
		err = s.ask(seq, into)
		if m := s.cursor(f).match; err == nil && (m.All() || m.Has(into.Subject)) || err != nil && !errors.Is(err, store.ErrDeleted) {
			return seq, err
		}
		from = seq + 1
	}
}

// LoadAgreed reads a message for another copy, as it is on this server. It fails with
// store.ErrNotFound where that is not agreed on yet, or not sure: a store that has failed may have
// removed in memory what is still there.
func (s *Store) LoadAgreed(seq uint64, into *store.Record) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.mu.RLock()
	g, off, err := s.whereLocked(seq)
	ahead := err == nil && g == s.active && off >= s.written
	s.mu.RUnlock()
	if ahead || errors.Is(err, store.ErrDeleted) && (len(s.ahead) > 0 || s.batch.dirty || s.writable() != nil) {
		return store.ErrNotFound
	}
	return s.loadHere(seq, into)
}

// healRounds is how many calls of Maintain there are until what could not be healed is tried again.
const healRounds = 60

// chooseDamagedLocked returns a segment to heal, nil if there is none that was not tried lately.
func (s *Store) chooseDamagedLocked() *segment {
	for _, g := range s.segs {
		if s.ask != nil && g.kept && g.id > s.healed {
			return g
		}
	}
	return nil
}

// healing is what the compaction of a damaged segment knows of its messages.
type healing struct {
	wanted  []uint64 // live ones that are not written yet
	gaps    []uint64 // those that no copy gives
	fetched int
	sizes   []uint64 // what each message counts for
}

// beginHealing has a compaction take from other copies what a segment lacks.
func (c *compaction) beginHealing(e *compactee) error {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	c.s.healed, c.mending = e.seg.id, true
	err := c.wantLocked(e)
	if errors.Is(err, format.ErrIndex) {
		if err = c.s.reindexLocked(e.seg); err == nil {
			err = c.wantLocked(e)
		}
	}
	return err
}

// wantLocked lists the live messages of a segment.
func (c *compaction) wantLocked(e *compactee) error {
	dead := segment{base: e.seg.base, dead: e.dead}
	c.wanted = nil
	for i := range e.seg.count() {
		p, err := e.seg.entry(i)
		if err != nil {
			return err
		}
		if seq := e.seg.seqOf(p); seq >= e.floor && !dead.isDead(seq) {
			c.wanted = append(c.wanted, seq)
		}
	}
	return nil
}

// fillUp writes the messages below a sequence that a damaged segment lacks.
func (c *compaction) fillUp(g *segment, below uint64) bool {
	s := c.s
	for len(c.wanted) > 0 && c.wanted[0] < below {
		seq := c.wanted[0]
		if s.ask(seq, &c.rec) == nil {
			c.fetched++
			c.writeMessage(nil)
			continue
		}
		s.mu.Lock()
		if !g.isDead(seq) && seq >= s.floor {
			s.lost.Add(seq, seq)
			s.batch.lost.Add(seq, seq)
		}
		s.mu.Unlock()
		c.gaps = append(c.gaps, seq)
		c.note(seq, c.subjectOf(g, seq), int64(format.DataStart+len(c.buf)), 0)
		c.buf = append(c.buf, make([]byte, format.MinMessageSize)...) // it keeps its place
	}
	return true
}

// hasHealed reports whether the new segment is better than the old one. Where something is still
// missing a copy of that is kept.
func (c *compaction) hasHealed(g *segment) (bool, error) {
	if len(c.gaps) == 0 {
		return true, nil
	}
	if c.fetched == 0 {
		return false, nil
	}
	err := c.s.keepCopy(g)
	return err == nil, err
}

// clearLostLocked takes sequences off the record that are whole again, or removed.
func (s *Store) clearLostLocked(first, last uint64) {
	s.forgetLostLocked(first, last)
	s.batch.lost.Remove(first, last)
}

// finishHealingLocked takes off the record what is whole again, and counts it anew: what was
// removed while it was damaged may have been counted wrong.
func (c *compaction) finishHealingLocked() {
	s, g, sum := c.s, c.g, uint64(0)
	if s.ask == nil || !c.mending {
		return
	}
	for i, p := range c.ents {
		seq := g.seqOf(p)
		if _, gap := slices.BinarySearch(c.gaps, seq); gap {
			g.kept = true
		} else if !g.isDead(seq) {
			s.clearLostLocked(seq, seq)
			sum += c.sizes[i]
		}
	}
	if !g.kept {
		s.totals.Bytes += sum - g.msgBytes
		g.msgBytes = sum
	}
}

// standIn puts an empty file in the place of a segment that is missing, or whose header is damaged.
// Its index says what it had, and other copies give that.
func (r *recoverer) standIn(g *segment) {
	s := r.s
	r.damage(Damage{File: format.SegmentName(g.id), Bytes: g.end, What: "segment is missing"})
	g.file, g.kept, g.head.Stream = &cachedFile{Name: format.SegmentName(g.id)}, true, s.stream
	if n := len(s.segs); n > 0 {
		g.head.Previous, g.head.PreviousEnd = s.segs[n-1].head.Last, s.segs[n-1].end
	}
	_ = metafile.CreateFile(s.opt.FS, s.path(g.file.Name), nil, false) // it may be there
}
