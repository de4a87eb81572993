package event

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
)

// SeqRanges is a set of stream sequences in bounded memory. When it is full, it forgets the ranges that were added
// first.
type SeqRanges struct {
	ranges        []store.SeqSpan
	forgottenUpTo uint64 // a sequence up to this one may have been added, even if no range has it
}

// add adds the sequences from first to last, and keeps at most limit ranges. It is on the hot path of filtered
// consumers.
func (s *SeqRanges) add(first, last uint64, limit int) {
	n, added := len(s.ranges), store.SeqSpan{First: first, Last: last}
	switch {
	case first > last, n > 0 && s.ranges[n-1].Join(added):
		return
	case n >= limit:
		// Forgetting half of the ranges at once spreads the cost of moving the others.
		s.ranges = append(s.ranges[:0], s.keepLatest(n-n/2)...)
	}
	s.ranges = append(s.ranges, added)
}

// Has reports whether seq is known to be in the set.
func (s *SeqRanges) Has(seq uint64) bool {
	return slices.ContainsFunc(s.ranges, func(r store.SeqSpan) bool { return r.Contains(seq) })
}

// MayHave reports whether seq is in the set, or may have been.
func (s *SeqRanges) MayHave(seq uint64) bool { return seq <= s.forgottenUpTo || s.Has(seq) }

// removeFrom removes seq and all higher sequences.
func (s *SeqRanges) removeFrom(seq uint64) {
	s.ranges = slices.DeleteFunc(s.ranges, func(r store.SeqSpan) bool { return r.First >= seq })
	for i := range s.ranges {
		s.ranges[i].EndAt(seq - 1)
	}
}

// keepLatest returns the latest n ranges, and notes the others as forgotten.
func (s *SeqRanges) keepLatest(n int) []store.SeqSpan {
	return keepLatest(s.ranges, n, &s.forgottenUpTo, func(r store.SeqSpan) uint64 { return r.Last })
}

// keepLatest returns the last n items of a list, and raises forgottenUpTo to the sequences of the others.
func keepLatest[T any](list []T, n int, forgottenUpTo *uint64, seqOf func(T) uint64) []T {
	first := max(len(list)-n, 0)
	for _, x := range list[:first] {
		*forgottenUpTo = max(*forgottenUpTo, seqOf(x))
	}
	return list[first:]
}
