package consumer

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
)

// seqRanges is a set of stream sequences in bounded memory. When it is full, it forgets the ranges that were added
// first.
type seqRanges struct {
	ranges        []store.SeqSpan
	forgottenUpTo uint64 // a sequence up to this one may have been added, even if no range has it
}

// add adds the sequences from first to last, and keeps at most limit ranges. It is on the hot path of filtered
// consumers.
func (s *seqRanges) add(first, last uint64, limit int) {
	n, added := len(s.ranges), store.SeqSpan{First: first, Last: last}
	switch {
	case first > last, n > 0 && s.ranges[n-1].Join(added):
		return
	case n >= limit:
		// Forgetting half of the ranges at once spreads the cost of moving the others.
		for _, r := range s.ranges[:n/2] {
			s.forgottenUpTo = max(s.forgottenUpTo, r.Last)
		}
		s.ranges = slices.Delete(s.ranges, 0, n/2)
	}
	s.ranges = append(s.ranges, added)
}

// has reports whether seq is known to be in the set.
func (s *seqRanges) has(seq uint64) bool {
	return slices.ContainsFunc(s.ranges, func(r store.SeqSpan) bool { return r.Contains(seq) })
}

// mayHave reports whether seq is in the set, or may have been.
func (s *seqRanges) mayHave(seq uint64) bool { return seq <= s.forgottenUpTo || s.has(seq) }

// removeFrom removes seq and all higher sequences.
func (s *seqRanges) removeFrom(seq uint64) {
	s.ranges = slices.DeleteFunc(s.ranges, func(r store.SeqSpan) bool { return r.First >= seq })
	for i := range s.ranges {
		s.ranges[i].EndAt(seq - 1)
	}
}
