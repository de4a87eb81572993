package file

import (
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
)

// trailingZeros returns the number of zero bytes at the end of b.
func trailingZeros(b []byte) int64 {
	n := len(b)
	for n > 0 && b[n-1] == 0 {
		n--
	}
	return int64(len(b) - n)
}

// findLogEnd finds the end of the log: the end of the last intact batch in the last segment. It also works out how many
// sequences recovery must skip. Data after the end was never acknowledged, so it is not applied. That data can stay on
// disk, because the next batch starts a new segment. [J-65] [J-67]
func (r *recoverer) findLogEnd(g *segment, sc *format.ScanResult, size int64, name string) {
	n := countCommittedFrames(sc.Frames)
	if n > 0 && r.isBatchTorn(sc, n-1) {
		// The commit frame reached the disk before other parts of its batch, so drop that batch. With SyncAlways, each
		// batch is durable before the next is written, so only the last batch can be torn. Invalid data in an earlier
		// batch then counts as damage.
		n = countCommittedFrames(sc.Frames[:n-1])
		for g.syncLevel() != SyncAlways && n > 0 && r.isBatchTorn(sc, n-1) {
			n = countCommittedFrames(sc.Frames[:n-1])
		}
	}
	g.end = format.DataStart
	if n > 0 {
		g.end = sc.Frames[n-1].End()
	}
	skip := uint64(0)
	tornEnd := g.end
	for _, f := range sc.Frames[n:] {
		tornEnd = f.End()
		if f.Kind == format.KindMessage {
			skip++
		}
	}
	whole := true
	for i, d := range sc.Damage {
		if d.Off >= g.end {
			for _, t := range sc.Damage[i:] {
				skip += uint64(t.Size)/format.MinMessageSize + 1
				tornEnd = max(tornEnd, t.End())
			}
			sc.Damage = sc.Damage[:i]
			whole = false
			break
		}
	}
	if sc.Rest.Size > 0 {
		skip += uint64(sc.Rest.Size)/format.MinMessageSize + 1
		tornEnd = max(tornEnd, sc.Rest.End())
	}
	sc.Frames = sc.Frames[:n]
	capacity := uint64(max(g.header.SegmentBytes-g.end, 0)) / format.MinMessageSize
	cut := g.syncLevel() == SyncAlways && r.isTruncated(sc.Rest, tornEnd, size)
	sameBoot := r.isSameBoot(g)
	switch {
	case cut:
		// The store writes zero padding after the log, but this file has none. There are two possible causes. The file
		// may have been truncated, losing acknowledged messages. Or an unsynced final batch may have reached the disk
		// without its padding. To be safe, skip as many sequences as the rest of the segment could have held. [J-67]
		skip += capacity
	case g.syncLevel() != SyncAlways && !sameBoot:
		// The system may have lost power. Messages that were acknowledged before they were synced may be missing, and
		// their sequences must not be reused. They were in the rest of g, or in a successor whose name was not synced
		// yet; see syncDirBefore. [J-67]
		skip += uint64(g.header.SegmentBytes)/format.MinMessageSize + maxBatchMessages
	case g.syncLevel() == SyncAsync:
		// The process may have been killed while acknowledged messages were only in memory, and their sequences must
		// not be reused. [J-67]
		skip += maxUnwrittenBytes/format.MinMessageSize + maxBatchMessages
	case sameBoot && whole && r.endsInInterruptedWrite(tornEnd, sc.Rest):
		skip = 0
	}
	if tornEnd > g.end || cut {
		r.report.Torn = &Torn{File: name, Offset: g.end, Bytes: tornEnd - g.end, Cut: cut}
	}
	r.report.Skipped = skip
}

// isSameBoot reports whether the segment was created during the current boot of the operating system. If so, no data
// that was written to it has been lost, even if it was not synced.
func (r *recoverer) isSameBoot(g *segment) bool {
	return g.header.Boot != 0 && g.header.Boot == r.s.opt.FS.Boot()
}

// memoryPageBytes is the unit in which the kernel copies a write: if the process is killed during a write, the written
// data ends at a page boundary.
const memoryPageBytes = 4096

// endsInInterruptedWrite reports whether the log ends inside a frame, at a page boundary. This is the sign of a process
// that was killed in the middle of a write. Nothing in the interrupted batch was acknowledged, so its sequences can be
// reused. In contrast, a fully written batch may have been acknowledged. Even if it is damaged later, it still ends
// with its commit frame.
func (r *recoverer) endsInInterruptedWrite(end int64, rest format.Span) bool {
	if rest.Size == 0 {
		rest.Off = end
	}
	border := (end + memoryPageBytes - 1) / memoryPageBytes * memoryPageBytes
	if border-rest.Off < format.FrameHeaderBytes {
		return true
	}
	head := r.buf[rest.Off-format.DataStart:]
	if len(head) < format.FrameHeaderBytes {
		return false
	}
	n := format.FrameLen(head)
	return rest.Off+int64(n) > border && (format.Frame(head).Kind() != format.KindCommit || n == format.CommitSize)
}

// isTruncated reports whether a segment's file was truncated. A truncated file either lacks the zero padding after its
// contents, or ends in the middle of a frame.
func (r *recoverer) isTruncated(rest format.Span, end, size int64) bool {
	if size-end < paddingBytes {
		return true
	}
	if rest.Size < format.FrameHeaderBytes {
		return false
	}
	n := format.FrameLen(r.buf[rest.Off-format.DataStart:])
	return rest.Off+int64(n) > size
}

// countCommittedFrames returns the number of frames up to and including the last commit frame, or 0 if there is none.
func countCommittedFrames(frames []format.ScannedFrame) int {
	n := len(frames)
	for n > 0 && frames[n-1].Kind != format.KindCommit {
		n--
	}
	return n
}

// isBatchTorn reports whether the batch that ends with the commit frame sc.Frames[i] contains invalid data.
func (r *recoverer) isBatchTorn(sc *format.ScanResult, i int) bool {
	f := sc.Frames[i]
	c, ok := format.ParseCommit(format.Frame(r.buf[f.Off-format.DataStart : f.End()-format.DataStart]).Body())
	return !ok || slices.ContainsFunc(sc.Damage, func(d format.Span) bool { return d.Off < f.Off && d.End() > int64(c.Start) })
}
