package file

import (
	"math/bits"
	"sort"

	"github.com/midge-nats/midge/internal/store/format"
)

// This file is on the hot path of message handling.

// positionReader reads the message positions of segments. It keeps the index page of its last read, because successive
// reads are mostly on one page. The zero value is ready for use.
type positionReader struct {
	idx        *index
	pageNumber int
	page       []byte

	// If readsAhead is set, the reader takes a window when it finds that it reads in order; see release.
	readsAhead bool
	numInOrder int // how many times in a row it has turned to the next page
	window     *pageWindow
}

// at returns the position of the ith message of g, counting removed messages too.
func (r *positionReader) at(g *segment, i int) (format.Position, error) {
	if g.idx == nil {
		return g.positions[i], nil
	}
	n, off := g.idx.LocateEntry(i)
	page, err := r.readPage(g.idx, n)
	if err != nil {
		return 0, err
	}
	return format.ParsePosition(page[off:]), nil
}

// readPage returns the nth page of an index. The page is valid until the next use of r.
func (r *positionReader) readPage(x *index, n int) ([]byte, error) {
	if r.idx != x || r.pageNumber != n {
		if err := r.turnToPage(x, n); err != nil {
			return nil, err
		}
	}
	return r.page, nil
}

// search returns the index of the first position in g whose sequence is at least seq, or the number of positions if
// there is none. It starts at the index that seq would have if the segment's gaps were evenly spread.
func (r *positionReader) search(g *segment, seq uint64) (int, error) {
	n := g.numPositions()
	if n == 0 || seq <= g.base {
		return 0, nil
	}
	if seq > g.lastSeq {
		return n, nil
	}
	return r.searchNear(g, seq, int((seq-g.base)*uint64(n)/(g.lastSeq-g.base+1)))
}

// searchNear is like search, but starts at the index guess. From there it takes growing steps until it has passed seq,
// and then bisects.
func (r *positionReader) searchNear(g *segment, seq uint64, guess int) (int, error) {
	lo, hi := 0, g.numPositions()
	for step := 1; lo < hi; step *= 2 {
		if guess < lo || guess >= hi {
			guess = (lo + hi) / 2
		}
		p, err := r.at(g, guess)
		switch found := g.seqOf(p); {
		case err != nil:
			return 0, err
		case found == seq:
			return guess, nil
		case found < seq:
			lo, guess = guess+1, guess+step
		default:
			hi, guess = guess, guess-step
		}
	}
	return lo, nil
}

// positionAt returns the position of the segment's ith message, counting removed messages too.
func (g *segment) positionAt(i int) (format.Position, error) { return new(positionReader).at(g, i) }

// searchPosition returns the index of the first position whose sequence is at least seq, or the number of positions if
// there is none.
func (g *segment) searchPosition(seq uint64) (int, error) { return new(positionReader).search(g, seq) }

// messageOffset returns the offset of a live message, or 0 if the segment has no live message with this sequence.
func (g *segment) messageOffset(seq uint64) (off int64, err error) {
	return new(positionReader).messageOffset(g, seq)
}

func (r *positionReader) messageOffset(g *segment, seq uint64) (off int64, err error) {
	if seq < g.base || seq > g.lastSeq || g.isRemoved(seq) {
		return 0, nil
	}
	if g.isGapless() {
		p, err := r.at(g, int(seq-g.base))
		if err != nil || g.seqOf(p) == seq {
			return p.FileOffset(), err
		}
	}
	i, err := r.search(g, seq)
	if err != nil || i >= g.numPositions() {
		return 0, err
	}
	p, err := r.at(g, i)
	if err != nil || g.seqOf(p) != seq {
		return 0, err
	}
	return p.FileOffset(), nil
}

// skipRemoved returns the first sequence at or after seq that is not marked as removed. seq must be at least g.base.
func (g *segment) skipRemoved(seq uint64) uint64 {
	d := seq - g.base
	for d>>6 < uint64(len(g.removedBits)) {
		if kept := ^g.removedBits[d>>6] >> (d & 63); kept != 0 {
			return g.base + d + uint64(bits.TrailingZeros64(kept))
		}
		d = (d | 63) + 1
	}
	return g.base + d
}

// isGapless reports whether each of the segment's sequences has a position.
func (g *segment) isGapless() bool { return uint64(g.numPositions()) == g.lastSeq+1-g.base }

// skipLive returns the first sequence at or after seq that may have no live message in g. seq must be at least g.base.
func (g *segment) skipLive(seq uint64) uint64 {
	if !g.isGapless() { // the bitmap does not show the gaps between positions
		return seq
	}
	for d := seq - g.base; d>>6 < uint64(len(g.removedBits)); d = (d | 63) + 1 {
		if removed := g.removedBits[d>>6] >> (d & 63); removed != 0 {
			return min(g.base+d+uint64(bits.TrailingZeros64(removed)), g.lastSeq+1)
		}
	}
	return g.lastSeq + 1
}

// countLiveFrom counts the live messages whose sequence is at least from.
func (g *segment) countLiveFrom(from uint64) (n uint64, err error) {
	if from <= g.base {
		return g.numLive, nil
	}
	var r positionReader
	first, err := r.search(g, from)
	if err != nil {
		return 0, err
	}
	if count := uint64(g.numPositions() - first); from+count == g.lastSeq+1 { // without gaps, the bitmap is enough
		return count - g.countRemovedFrom(from), nil
	}
	// A compaction leaves gaps, and marks them as removed. Only skipped sequences are neither live nor marked.
	if from <= g.lastSeq && g.numLive+g.countRemovedFrom(g.base) == g.lastSeq+1-g.base {
		return g.lastSeq + 1 - from - g.countRemovedFrom(from), nil
	}
	for i := first; i < g.numPositions(); i++ {
		p, err := r.at(g, i)
		if err != nil {
			return 0, err
		}
		if !g.isRemoved(g.seqOf(p)) {
			n++
		}
	}
	return n, nil
}

// countRemovedFrom counts the sequences from seq to g.lastSeq that are marked as removed.
func (g *segment) countRemovedFrom(seq uint64) (n uint64) {
	for d, last := seq-g.base, g.lastSeq-g.base; d <= last && d>>6 < uint64(len(g.removedBits)); d = (d | 63) + 1 {
		word := g.removedBits[d>>6]
		if d>>6 == last>>6 {
			word &= ^uint64(0) >> (63 - last&63)
		}
		n += uint64(bits.OnesCount64(word >> (d & 63)))
	}
	return n
}

// dropRemovedSeqsLocked deletes the sequences of removed messages from a sorted list. All of them must have had a
// message.
func (s *Store) dropRemovedSeqsLocked(seqs []uint64) []uint64 {
	kept := seqs[:0]
	seqs = seqs[sort.Search(len(seqs), func(i int) bool { return seqs[i] >= s.firstLiveSeq }):]
	for _, g := range s.segs {
		for ; len(seqs) > 0 && seqs[0] <= g.lastSeq; seqs = seqs[1:] {
			if seqs[0] >= g.base && !g.isRemoved(seqs[0]) {
				kept = append(kept, seqs[0])
			}
		}
	}
	return kept
}
