package monitor

import (
	"math"
	"slices"
)

// shortlist keeps the first connections in sort order from an unsorted sequence. A page lists few of
// very many connections, so the others are not even copied.
type shortlist struct {
	compare func(a, b *connEntry) int
	most    int
	list    []*connEntry
	sorted  bool // list is full and sorted, so its last entry is the cutoff
	total   int  // connections added
}

func newShortlist(most int, compare func(a, b *connEntry) int) *shortlist {
	if most < 0 { // the sum overflowed
		most = math.MaxInt
	}
	return &shortlist{compare: compare, most: most}
}

// add takes a copy of a connection if it is among the first ones so far.
func (l *shortlist) add(c *connEntry) {
	l.total++
	if l.sorted && l.compare(c, l.list[l.most-1]) > 0 {
		return
	}
	copied := *c
	l.list = append(l.list, &copied)
	if len(l.list)-l.most >= l.most {
		l.cut()
	}
}

// cut sorts the list and shortens it to its maximum length.
func (l *shortlist) cut() {
	slices.SortFunc(l.list, l.compare)
	if len(l.list) >= l.most {
		clear(l.list[l.most:])
		l.list, l.sorted = l.list[:l.most], true
	}
}

// from returns the connections after the first offset ones.
func (l *shortlist) from(offset int) []*connEntry {
	l.cut()
	return l.list[min(offset, len(l.list)):]
}
