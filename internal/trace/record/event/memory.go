package event

import (
	"maps"
	"slices"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

// The memory that the records of an Observer take, in bytes, with their share of lists and maps.
const (
	endingBytes  = 128
	listBytes    = 128
	attemptBytes = 64
	rangeBytes   = 32 // also for a run or a first try
)

// charge brings the Observer's part of Shared.Bytes up to date.
func (o *Observer) charge() {
	numRanges := len(o.Inherited.ranges) + len(o.Passed.ranges) + cap(o.runs) + len(o.firstTries)
	size := int64(len(o.Endings)*endingBytes + len(o.lists)*(listBytes+o.longestList*attemptBytes) + numRanges*rangeBytes)
	o.shared.Bytes += size - o.charged
	o.charged = size
}

// Close takes the Observer out of what its stream shares.
func (o *Observer) Close() {
	o.shared.Bytes -= o.charged
	o.shared = new(Shared)
}

// Shed forgets the oldest records, and keeps the given share of them.
func (o *Observer) Shed(share float64) {
	part := func(n int) int { return int(float64(n) * share) }
	o.Endings = slices.Clone(o.keepLatestEndings(part(len(o.Endings))))
	for _, set := range [...]*SeqRanges{&o.Inherited, &o.Passed} {
		set.ranges = slices.Clone(set.keepLatest(part(len(set.ranges))))
	}
	o.dropOldLists(part(len(o.lists)))
	o.lists, o.bySeq = slices.Clone(o.lists), maps.Collect(maps.All(o.bySeq)) // a map does not shrink
	o.runs, o.hasGap = slices.Clone(o.runs[:part(len(o.runs))]), true         // people ask about the oldest
	o.charge()
}

// limitGrowth returns the limit for a list of n records, which is lower while the server is short of memory.
func limitGrowth(limit, n int) int {
	if memlimit.MayRecord() {
		return limit
	}
	return min(limit, max(n, 1))
}
