package file

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A power loss can drop any subset of the unsynced writes. For a replicated stream those changes are still in the
// Raft log. Recovery therefore ends the store's log before the first part that fails verification, and the later
// changes are applied again from the Raft log.

// truncateLogAtDamage ends the log before the first damaged region of a segment, and reports whether there is such a
// region.
//
// An empty KindLost frame also counts as damage here. It marks the place where a segment was repaired. A repair fetches
// only messages from other replicas, so the other frames of the damaged region are gone. Only a checkpoint still
// reflects their changes. The log therefore cannot be replayed past this point.
func (r *recoverer) truncateLogAtDamage(g *segment, sc *format.ScanResult, name string) bool {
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
	n = countCommittedFrames(sc.Frames[:n])
	end := g.end
	g.end = format.DataStart
	if n > 0 {
		g.end = sc.Frames[n-1].End()
	}
	sc.Frames, sc.Damage = sc.Frames[:n], nil
	g.damaged = true // the mark stays until the segment is rewritten
	r.report.Torn = &Torn{File: name, Offset: g.end, Bytes: end - g.end}
	return true
}

// discardLog discards the whole log of a replica whose first segments are missing. The other replicas then send it the
// whole stream. Keeping the rest of the log would make the missing messages look as if they had been removed.
func (r *recoverer) discardLog() error {
	s := r.s
	r.reportDamage(Damage{File: format.SegmentName(r.segments[0].header.Previous), What: "segment is missing"})
	s.closeAllFilesWhenUnused()
	s.resetState()
	r.maybeLost = seqSet{}
	r.pendingDamage = nil
	r.commitFloor = 0
	return r.quarantineFrom(0)
}

// resetState resets the state to that of a stream that was never used.
func (s *Store) resetState() {
	s.state = state{streamID: s.streamID, maxInvalidSegmentID: s.maxInvalidSegmentID, nextSeq: s.opt.FirstSeq, firstLiveSeq: s.opt.FirstSeq}
	s.subjects.Seed = s.streamID
}

// quarantineFrom ends the log before the ith segment, and quarantines that segment and all later ones by renaming
// their files to lost-*.
func (r *recoverer) quarantineFrom(i int) error {
	s := r.s
	for _, g := range r.segments[i:] {
		s.files.CloseWhenUnused(g.file)
		s.maxInvalidSegmentID = max(s.maxInvalidSegmentID, g.header.Last)
		if err := s.quarantineAndDropIndex(g.id); err != nil {
			return err
		}
	}
	r.segments = r.segments[:i]
	r.logShortened = true
	return nil
}

// quarantineUnusedHeaderlessSegments quarantines the segment files of a replica that have no readable header and are
// not part of the recovered log. The other replicas send their contents again, into new segments.
func (s *Store) quarantineUnusedHeaderlessSegments() error {
	for _, id := range s.headerlessSegments {
		if slices.ContainsFunc(s.segs, func(g *segment) bool { return g.id == id }) {
			continue // the segment is still part of the log, and will be repaired; see createPlaceholderSegment
		}
		if err := s.quarantineAndDropIndex(id); err != nil {
			return err
		}
	}
	s.headerlessSegments = nil
	return nil
}

// quarantineAndDropIndex quarantines a segment's file, and removes its index.
func (s *Store) quarantineAndDropIndex(id uint64) error {
	if err := s.quarantine(id); err != nil {
		return err
	}
	if err := s.opt.FS.Remove(s.path(format.IndexName(id))); !errors.Is(err, vfs.ErrNotExist) {
		return err
	}
	return nil
}
