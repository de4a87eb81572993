package monitor

import (
	"math"
	"slices"
)

// topConns keeps the first maxLen connections in sort order, out of connections that are added in any order. The last
// kept entry is the cutoff. An entry that sorts after the cutoff is not even copied, which matters because /connz
// usually lists only a few of very many connections.
type topConns struct {
	compare func(a, b *connEntry) int
	maxLen  int
	list    []*connEntry
	sorted  bool // list[:maxLen] is sorted, so list[maxLen-1] is the cutoff
	total   int  // number of connections added, including those not kept
}

func newTopConns(maxLen int, compare func(a, b *connEntry) int) *topConns {
	// The caller passes offset+limit, which is negative if the sum overflowed.
	if maxLen < 0 {
		maxLen = math.MaxInt
	}
	return &topConns{compare: compare, maxLen: maxLen}
}

// add stores a copy of c, unless c sorts after the current cutoff.
func (l *topConns) add(c *connEntry) {
	l.total++
	if l.sorted && l.compare(c, l.list[l.maxLen-1]) > 0 {
		return
	}
	copied := *c
	l.list = append(l.list, &copied)
	if len(l.list)-l.maxLen >= l.maxLen {
		l.sortAndTruncate()
	}
}

// sortAndTruncate sorts the list and shortens it to its maximum length.
func (l *topConns) sortAndTruncate() {
	slices.SortFunc(l.list, l.compare)
	if len(l.list) >= l.maxLen {
		clear(l.list[l.maxLen:])
		l.list, l.sorted = l.list[:l.maxLen], true
	}
}

// sortedFrom returns the kept connections in sort order, skipping the first offset entries.
func (l *topConns) sortedFrom(offset int) []*connEntry {
	l.sortAndTruncate()
	return l.list[min(offset, len(l.list)):]
}
