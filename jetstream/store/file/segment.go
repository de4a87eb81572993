package file

import (
	"cmp"
	"sort"

	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/subjects"
)

// segment is one segment in memory. The newest has its positions and subjects in
// slices; a sealed one reads them from its index file, so it costs memory only
// for the sequences that were removed out of order.
//
// Everything but the first group is guarded by Store.mu.
type segment struct {
	// Immutable after construction.
	head  format.Header
	id    uint64
	base  uint64
	file  *cachedFile
	codec format.Codec

	// end is where the log ends in it, staged frames included.
	end int64
	// lastSeq is the highest sequence in it, base-1 without one.
	lastSeq uint64
	// live, liveBytes, msgBytes: messages not removed, the size of their
	// frames, and what they count for in the stream's state.
	live      uint64
	liveBytes int64
	msgBytes  uint64
	// withHeaders counts the live messages that have headers (accounting.go).
	withHeaders uint64
	// firstTime and lastTime are of its first and last message.
	firstTime int64
	lastTime  int64
	// dead has a bit for each removed sequence from base on; nil without any.
	dead []uint64
	// ents and ids are positions and subjects of the messages, by sequence, as
	// long as there is no index.
	ents []format.Position
	ids  []subjects.ID
	idx  *index
	// damaged is set when a part does not verify. The file is then quarantined instead of being removed.
	damaged bool
	// missed is set when a message could not be read that other replicas have.
	missed bool
	// overhead is what a compaction had to keep besides messages, bytes.
	overhead int64
	// erased counts messages blanked in place, so that a compaction notices.
	erased int
}

// level returns what commits promised when the segment was begun.
func (g *segment) level() SyncLevel { return SyncLevel(g.head.Level) }

// addTotals adds the counts of a later segment that is merged into this one.
func (g *segment) addTotals(o *segment) {
	g.live += o.live
	g.liveBytes += o.liveBytes
	g.msgBytes += o.msgBytes
	g.withHeaders += o.withHeaders
	g.firstTime = cmp.Or(g.firstTime, o.firstTime)
	g.lastTime = cmp.Or(o.lastTime, g.lastTime)
}

// isDead reports whether a sequence of this segment was removed.
func (g *segment) isDead(seq uint64) bool {
	d := seq - g.base
	return d>>6 < uint64(len(g.dead)) && g.dead[d>>6]&(1<<(d&63)) != 0
}

func (g *segment) setDead(seq uint64) {
	d := seq - g.base
	if need := int(d>>6) + 1; need > len(g.dead) {
		grown := make([]uint64, max(need, int((g.lastSeq-g.base)>>6)+1))
		copy(grown, g.dead)
		g.dead = grown
	}
	g.dead[d>>6] |= 1 << (d & 63)
}

// setAllDead marks every sequence up to the last one as removed, and none above:
// the segment may be active.
func (g *segment) setAllDead() {
	if g.lastSeq < g.base {
		return
	}
	g.setDead(g.lastSeq)
	d := g.lastSeq - g.base
	for i := range d >> 6 {
		g.dead[i] = ^uint64(0)
	}
	g.dead[d>>6] |= ^uint64(0) >> (63 - d&63)
}

// count returns the number of positions, removed messages included.
func (g *segment) count() int {
	if g.idx != nil {
		return g.idx.Entries
	}
	return len(g.ents)
}

// seqOf returns the sequence of a position in this segment.
func (g *segment) seqOf(p format.Position) uint64 { return g.base + uint64(p.Delta()) }

// entry returns the ith position.
func (g *segment) entry(i int) (format.Position, error) {
	if g.idx != nil {
		return g.idx.entry(i)
	}
	return g.ents[i], nil
}

// seek finds the first position at or after a sequence, count() if none. In a
// segment without gaps the first guess is right.
func (g *segment) seek(seq uint64) (int, error) {
	n := g.count()
	if n == 0 || seq <= g.base {
		return 0, nil
	}
	if seq > g.lastSeq {
		return n, nil
	}
	delta := uint32(seq - g.base)
	first, err := g.entry(0)
	if err != nil {
		return 0, err
	}
	if delta <= first.Delta() {
		return 0, nil
	}
	if guess := int(delta - first.Delta()); guess < n {
		e, err := g.entry(guess)
		if err != nil {
			return 0, err
		}
		if e.Delta() == delta {
			return guess, nil
		}
		n = guess // positions are at most as dense as sequences
	}
	i := sort.Search(n, func(i int) bool {
		e, eerr := g.entry(i)
		if eerr != nil {
			err = eerr
		}
		return e.Delta() >= delta
	})
	return i, err
}

// locate returns the offset of a live message, 0 if it is not in this segment any
// more.
func (g *segment) locate(seq uint64) (off int64, err error) {
	if seq < g.base || seq > g.lastSeq || g.isDead(seq) {
		return 0, nil
	}
	i, err := g.seek(seq)
	if err != nil || i >= g.count() {
		return 0, err
	}
	e, err := g.entry(i)
	if err != nil || g.seqOf(e) != seq {
		return 0, err
	}
	return e.Off(), nil
}

// findSegment returns the place of the segment that holds seq, or of the first one after it; len(segs) if
// there is none.
func (s *Store) findSegment(seq uint64) int {
	return sort.Search(len(s.segs), func(i int) bool { return s.segs[i].lastSeq >= seq })
}
