package store

import (
	"cmp"
	"iter"
	"slices"
	"sort"
)

// maxChunkMarks keeps a change in the middle of a long list from moving all that follows.
const maxChunkMarks = 512

// markList holds marks that do not overlap, in order. Adjacent marks that are alike are one, so equal contents have
// equal marks.
type markList struct {
	chunks     [][]Mark // none is empty
	len        int
	counts     [numOutcomes]uint64 // of sequences
	numRetried uint64
}

func compareMarks(a, b Mark) int { return cmp.Compare(a.First, b.First) }

// seek returns the place of the first mark that ends at or after seq. chunk is len(l.chunks) if there is none.
func (l *markList) seek(seq uint64) (chunk, index int) {
	chunk = sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i][len(l.chunks[i])-1].Last >= seq })
	if chunk == len(l.chunks) {
		return chunk, 0
	}
	marks := l.chunks[chunk]
	return chunk, sort.Search(len(marks), func(i int) bool { return marks[i].Last >= seq })
}

func (l *markList) find(seq uint64) Mark {
	if c, i := l.seek(seq); c < len(l.chunks) && l.chunks[c][i].First <= seq {
		return l.chunks[c][i]
	}
	return Mark{}
}

func (l *markList) within(first, last uint64) iter.Seq[Mark] {
	return func(yield func(Mark) bool) {
		for c, i := l.seek(first); c < len(l.chunks) && first <= last; c, i = c+1, 0 {
			for _, x := range l.chunks[c][i:] {
				if x.First > last || !yield(x.Within(first, last)) {
					return
				}
			}
		}
	}
}

// count adds n sequences like those of x, or subtracts them if n has wrapped around.
func (l *markList) count(x Mark, n uint64) {
	l.counts[x.Outcome] += n
	if x.IsRetried {
		l.numRetried += n
	}
}

// remove takes the sequences from first to last out of the marks.
func (l *markList) remove(first, last uint64) {
	for {
		c, i := l.seek(first)
		if c == len(l.chunks) || l.chunks[c][i].First > last {
			return
		}
		x := &l.chunks[c][i]
		l.count(*x, -x.Within(first, last).Len())
		switch {
		case x.First < first && x.Last > last:
			rest := x.Within(last+1, x.Last)
			x.Last = first - 1
			l.insertAt(c, i+1, rest)
		case x.First < first:
			x.Last = first - 1
		case x.Last > last:
			x.First = last + 1
		default:
			l.deleteAt(c, i)
		}
	}
}

// insert adds x, which overlaps no mark, and whose sequences are not 0.
func (l *markList) insert(x Mark) {
	l.count(x, x.Len())
	isAlike := func(y Mark) bool {
		return y.Outcome == x.Outcome && y.Deliveries == x.Deliveries && y.IsRetried == x.IsRetried
	}
	if next := l.find(x.Last + 1); isAlike(next) {
		l.deleteAt(l.seek(next.First))
		x.Last = next.Last
	}
	if isAlike(l.find(x.First - 1)) {
		c, i := l.seek(x.First - 1)
		l.chunks[c][i].Last = x.Last
		return
	}
	c, i := l.seek(x.First)
	if c == len(l.chunks) && c > 0 && len(l.chunks[c-1]) < maxChunkMarks {
		c, i = c-1, len(l.chunks[c-1])
	} else if c == len(l.chunks) {
		l.chunks = append(l.chunks, nil)
	}
	l.insertAt(c, i, x)
}

func (l *markList) insertAt(c, i int, x Mark) {
	l.len++
	marks := slices.Insert(l.chunks[c], i, x)
	l.chunks[c] = marks
	if len(marks) > maxChunkMarks {
		half := len(marks) / 2
		l.chunks = slices.Replace(l.chunks, c, c+1, slices.Clone(marks[:half]), slices.Clone(marks[half:]))
	}
}

func (l *markList) deleteAt(c, i int) {
	l.len--
	marks := slices.Delete(l.chunks[c], i, i+1)
	switch {
	case len(marks) == 0:
		l.chunks = slices.Delete(l.chunks, c, c+1)
	case len(marks) < cap(marks)/4:
		l.chunks[c] = slices.Clone(marks)
	default:
		l.chunks[c] = marks
	}
}

func (l *markList) clone() markList {
	c := *l
	c.chunks = slices.Clone(l.chunks)
	for i, marks := range c.chunks {
		c.chunks[i] = slices.Clone(marks)
	}
	return c
}
