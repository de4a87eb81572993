package file

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A loss of power takes some of what was not synced, in any order. Of a stream that has
// copies the log of their group still has it, so the stream ends before the first part that
// does not verify, and is given the rest again.

// endAtDamage ends the log before the first damaged part of a segment, and reports whether
// there is one. A record of nothing lost is in the place of damage that was healed: the messages came
// from other copies, but only a checkpoint knows what else was there.
func (r *recoverer) endAtDamage(g *segment, sc *format.Scanned, name string) bool {
	for _, f := range sc.Frames {
		if f.Kind == format.KindLost && f.Size == format.FrameOverhead {
			sc.Damage = slices.Insert(sc.Damage, 0, f.Span)
			break
		}
	}
	if len(sc.Damage) == 0 {
		return false
	}
	n := 0
	for n < len(sc.Frames) && sc.Frames[n].Off < sc.Damage[0].Off {
		n++
	}
	n = lastCommit(sc.Frames[:n])
	end := g.end
	if g.end = format.DataStart; n > 0 {
		g.end = sc.Frames[n-1].End()
	}
	sc.Frames, sc.Damage = sc.Frames[:n], nil
	g.kept = true // until it has been written anew
	r.report.Torn = &Torn{File: name, Offset: g.end, Bytes: end - g.end}
	return true
}

// beginAnew ends the log before its first segment: what was in front of that is missing, and would
// count as removed. Other copies give the whole stream.
func (r *recoverer) beginAnew() error {
	s := r.s
	r.damage(Damage{File: format.SegmentName(r.order[0].head.Previous), What: "segment is missing"})
	s.retireAll()
	s.forgetAll()
	r.suspect, r.hole, r.rawFloor = seqSet{}, nil, 0
	return r.leaveOut(0)
}

// forgetAll leaves the state of a stream that was never used.
func (s *Store) forgetAll() {
	s.state = state{stream: s.stream, taken: s.taken, consumers: map[string]*consumer{}, next: s.opt.FirstSeq, floor: s.opt.FirstSeq}
	s.subjects.Seed = s.stream
}

// leaveOut ends the log before the ith segment. The files stay, under other names.
func (r *recoverer) leaveOut(i int) error {
	s := r.s
	for _, g := range r.order[i:] {
		s.files.Retire(g.file)
		s.taken = max(s.taken, g.head.Last)
		if err := s.setAside(g.id); err != nil {
			return err
		}
		if err := s.opt.FS.Remove(s.path(format.IndexName(g.id))); err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return err
		}
	}
	r.order = r.order[:i]
	r.ended = true
	return nil
}
