package file

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A power loss drops unsynced writes in any order. The Raft log of a replicated stream still has them, so
// such a store ends its log before the first part that does not verify, and the rest is applied again.

// endAtDamage ends the log before the first damaged part of a segment, and reports whether there is one. An
// empty KindLost frame marks repaired damage and counts as damage here: the messages came from other
// replicas, but only a checkpoint knows what else was there.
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
	g.damaged = true // until it has been rewritten
	r.report.Torn = &Torn{File: name, Offset: g.end, Bytes: end - g.end}
	return true
}

// startOver discards the whole log, because its first segments are missing and their messages would count
// as removed. Other replicas send the whole stream.
func (r *recoverer) startOver() error {
	s := r.s
	r.damage(Damage{File: format.SegmentName(r.order[0].head.Previous), What: "segment is missing"})
	s.retireAll()
	s.resetState()
	r.suspect, r.hole, r.rawFloor = seqSet{}, nil, 0
	return r.quarantineFrom(0)
}

// resetState resets the state to that of a stream that was never used.
func (s *Store) resetState() {
	s.state = state{stream: s.stream, maxUnusableID: s.maxUnusableID, consumers: map[string]*consumer{}, next: s.opt.FirstSeq, floor: s.opt.FirstSeq}
	s.subjects.Seed = s.stream
}

// quarantineFrom ends the log before the ith segment, and quarantines that one and all later ones.
func (r *recoverer) quarantineFrom(i int) error {
	s := r.s
	for _, g := range r.order[i:] {
		s.files.Retire(g.file)
		s.maxUnusableID = max(s.maxUnusableID, g.head.Last)
		if err := s.quarantine(g.id); err != nil {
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
