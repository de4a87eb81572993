package monitor

import (
	"math"
	"slices"
)

// shortlist keeps the first N connections, in sort order, of those that are added to it in any order. /connz usually
// lists only a few of very many connections, so entries that sort after the cutoff are not even copied.
type shortlist struct {
	compare func(a, b *connEntry) int
	most    int
	list    []*connEntry
	sorted  bool // list is full and sorted, so its last entry is the cutoff
	total   int  // number of connections added, including those not kept
}

func newShortlist(most int, compare func(a, b *connEntry) int) *shortlist {
	// The caller passes offset+limit, which is negative if the sum overflowed.
	if most < 0 {
		most = math.MaxInt
	}
	return &shortlist{compare: compare, most: most}
}

// add stores a copy of c, unless c sorts after the current cutoff.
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

// from returns the kept connections in sort order, skipping the first offset entries.
func (l *shortlist) from(offset int) []*connEntry {
	l.cut()
	return l.list[min(offset, len(l.list)):]
}
