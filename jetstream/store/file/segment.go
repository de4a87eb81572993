package file

import (
	"cmp"
	"sort"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/subjects"
)

// segment is the in-memory state of one segment file. The newest segment keeps the positions and subjects of its
// messages in slices. A sealed segment reads them from its index file, so it uses memory only to track the sequences
// that were removed out of order.
//
// All fields except the immutable ones are guarded by Store.mu.
type segment struct {
	// Immutable after construction.
	header format.Header
	id     uint64 // segment number
	base   uint64 // lower bound on the sequences of the segment's messages
	file   *cachedFile
	codec  format.Codec

	// end is the offset at which the log ends in this segment, including staged frames.
	end int64
	// lastSeq is the highest sequence in the segment, or base-1 if it has no messages.
	lastSeq uint64
	// numLive is the number of messages that have not been removed. liveBytes is the size of their frames, and
	// accountedBytes is their size as counted in the stream's state.
	numLive        uint64
	liveBytes      int64
	accountedBytes uint64
	// numWithHeaders counts the live messages that have headers (accounting.go).
	numWithHeaders uint64
	// firstTime and lastTime are the timestamps of the segment's first and last message.
	firstTime int64
	lastTime  int64
	// removedBits is a bitmap of the removed sequences, in which bit 0 stands for base. It is nil if none was removed.
	removedBits []uint64
	// sharesRemovedBits is set if a view may use removedBits, which must then be copied before a change.
	sharesRemovedBits bool
	// positions has the position of each message, in sequence order, and subjectIDs has the subject of each. Both are
	// used only while the segment has no index.
	positions  []format.Position
	subjectIDs []subjects.ID
	idx        *index // nil while the segment has no index file
	// damaged is set if a part of the file fails verification. The file of a damaged segment is quarantined instead of
	// deleted when it is no longer needed.
	damaged bool
	// needsRepair is set if the stream is replicated and one of the segment's messages could not be read on this
	// replica.
	needsRepair bool
	// overheadBytes is the number of bytes that the last compaction had to keep in the segment in addition to the live
	// messages. They do not count as space that another compaction could free.
	overheadBytes int64
	// consumerBytes is the part of overheadBytes that the next snapshot of the consumers makes obsolete.
	consumerBytes int64
	// numErased counts the messages that were overwritten in place. A compaction compares the count before and after
	// copying the segment, to detect a concurrent erasure.
	numErased int
	// isTracked is set if the three fields below are valid, which requires that this process has written the whole
	// segment. They locate the frames that a compaction may need besides the live messages.
	isTracked          bool
	removalOffs        []int64 // offsets of the frames that remove messages or report them as lost
	hasUntrackedPurges bool    // removalOffs had no room for some purge frames
	lastCommitOff      int64

	localFrames format.Span // frames that are not sent to other replicas; see Store.snapshotConsumers
}

// maxTrackedRemovals limits segment.removalOffs. With many more, one read of the whole segment is cheaper than one for
// each.
const maxTrackedRemovals = 32

// trackNextFrame updates removalOffs and lastCommitOff for a frame of kind k that is about to be appended.
func (g *segment) trackNextFrame(k format.Kind) {
	switch k {
	case format.KindCommit:
		g.lastCommitOff = g.end
	case format.KindMessage, format.KindVoid, format.KindSkip, format.KindConsumer, format.KindConsumers, format.KindSnapshot, format.KindRemoveConsumer:
	default:
		switch {
		case g.isTracked && len(g.removalOffs) < maxTrackedRemovals:
			g.removalOffs = append(g.removalOffs, g.end)
		case k == format.KindPurge:
			g.hasUntrackedPurges = true
		default:
			g.isTracked, g.removalOffs = false, nil
		}
	}
}

// syncLevel returns the sync level with which the segment was created.
func (g *segment) syncLevel() SyncLevel { return SyncLevel(g.header.Level) }

// addTotals adds the counts of a later segment that is merged into this one.
func (g *segment) addTotals(o *segment) {
	g.numLive += o.numLive
	g.liveBytes += o.liveBytes
	g.accountedBytes += o.accountedBytes
	g.numWithHeaders += o.numWithHeaders
	g.firstTime = cmp.Or(g.firstTime, o.firstTime)
	g.lastTime = cmp.Or(o.lastTime, g.lastTime)
}

// garbageBytesLocked returns how many bytes a compaction of g would free.
func (s *Store) garbageBytesLocked(g *segment) int64 {
	garbage := g.end - format.DataStart - g.liveBytes - g.overheadBytes
	if g.header.Last < s.consumerSnapshotSeg {
		garbage += g.consumerBytes
	}
	return garbage
}

// isRemoved reports whether a sequence of this segment was removed.
func (g *segment) isRemoved(seq uint64) bool {
	d := seq - g.base
	return d>>6 < uint64(len(g.removedBits)) && g.removedBits[d>>6]&(1<<(d&63)) != 0
}

func (g *segment) markRemoved(seq uint64) {
	d := seq - g.base
	if need := int(d>>6) + 1; need > len(g.removedBits) || g.sharesRemovedBits {
		grown := make([]uint64, max(need, len(g.removedBits), int((g.lastSeq-g.base)>>6)+1))
		copy(grown, g.removedBits)
		g.removedBits, g.sharesRemovedBits = grown, false
	}
	g.removedBits[d>>6] |= 1 << (d & 63)
}

// markAllRemoved marks every sequence up to lastSeq as removed. It leaves the bitmap clear for later sequences, because
// the segment may be active and receive more messages.
func (g *segment) markAllRemoved() {
	if g.lastSeq < g.base {
		return
	}
	g.markRemoved(g.lastSeq)
	d := g.lastSeq - g.base
	for i := range d >> 6 {
		g.removedBits[i] = ^uint64(0)
	}
	g.removedBits[d>>6] |= ^uint64(0) >> (63 - d&63)
}

// numPositions returns the number of message positions in the segment, including those of removed messages.
func (g *segment) numPositions() int {
	if g.idx != nil {
		return g.idx.Entries
	}
	return len(g.positions)
}

// seqOf returns the sequence of the message at position p of this segment.
func (g *segment) seqOf(p format.Position) uint64 { return g.base + uint64(p.SeqDelta()) }

// findSegment returns the index in s.segs of the segment that covers seq or, failing that, of the first later
// segment. It returns len(s.segs) if there is neither.
func (s *Store) findSegment(seq uint64) int {
	if len(s.segs) > 0 && s.segs[0].lastSeq >= seq { // as for each message that a limit removes
		return 0
	}
	return sort.Search(len(s.segs), func(i int) bool { return s.segs[i].lastSeq >= seq })
}
