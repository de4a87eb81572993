package file

// A segment is sparse if few of its messages are live. That is the usual end of a segment in the journal or in a work
// queue. A compaction reads its needed frames one by one, because a scan would take time and memory for all the removed
// messages.

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
)

// The limits of a sparse segment: the number of its live messages, and their share of Options.SegmentBytes.
const (
	maxSparseMessages  = 512
	sparseBytesDivisor = 16
)

// recentSegments is the number of segments in which the messages of a ShortLived store are expected to be removed. By
// default that is 128 MiB, twice what a journal grows between two saves. It also limits the space that the waiting
// costs.
const recentSegments = 16

// hasFewMessages reports whether g is within the limits of a sparse segment. REQUIRES: mu.
func (s *Store) hasFewMessages(g *segment) bool {
	return g.numLive <= maxSparseMessages && g.liveBytes <= s.opt.SegmentBytes/sparseBytesDivisor
}

// expectsRemovalsLocked reports whether the compaction of g should wait until it is sparse. Messages that have outlived
// one compaction are likely to stay. REQUIRES: wmu.
func (s *Store) expectsRemovalsLocked(g *segment) bool {
	isRecent := g.header.Generation == 0 && g.id+recentSegments > s.segs[len(s.segs)-1].header.Last
	return s.opt.ShortLived && isRecent && !s.hasFewMessages(g) && !s.isDiskFull()
}

// locateNeededFramesLocked returns the ascending offsets of the live messages and the removals in a sparse segment. It
// returns false if the segment has to be scanned instead.
func (c *compaction) locateNeededFramesLocked(e *compactionInput) (offsets []int64, ok bool) {
	g := e.seg
	// Only older segments can still have the messages of a purge.
	if !e.isSparse || (g.hasUntrackedPurges && c.hasOlderSegments) {
		return nil, false
	}
	var r positionReader
	planned := segment{base: g.base, removedBits: e.removedBits}
	for seq := max(g.base, e.firstLiveSeq); ; seq++ {
		i, err := r.search(g, planned.skipRemoved(seq))
		if err != nil {
			return nil, false
		}
		if i == g.numPositions() {
			break
		}
		p, err := r.at(g, i)
		if err != nil {
			return nil, false
		}
		seq = g.seqOf(p)
		if e.isLive(seq) {
			offsets = append(offsets, p.FileOffset())
		}
	}
	if uint64(len(offsets)) != e.numLive {
		return nil, false
	}
	offsets = append(offsets, g.removalOffs...)
	slices.Sort(offsets)
	return offsets, true
}

// copyFramesAt reads the frames at those of the ascending offsets that are below end, and copies the ones that are
// still needed.
func (c *compaction) copyFramesAt(e *compactionInput, offsets []int64, end int64, snapshotAt uint64) (damaged bool, err error) {
	for _, off := range offsets {
		if off >= end {
			break
		}
		frame, err := c.s.readFrame(e.seg, off, new(store.Record))
		if err != nil && !errors.Is(err, format.ErrFrame) {
			return false, err
		}
		if err != nil || !c.copyFrame(e, frame, off, snapshotAt) {
			return true, nil
		}
	}
	return false, nil
}
