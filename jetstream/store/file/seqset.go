package file

import (
	"slices"
	"sort"

	"github.com/midge-nats/midge/jetstream/store"
)

// seqSet is a set of sequences, such as those of lost messages. It stores them as sorted, disjoint ranges, and is
// meant for a small number of ranges. The zero value is an empty set.
type seqSet struct {
	Ranges []store.SeqRange
	Count  uint64 // number of sequences in the set
}

// Search returns the index of the first range that ends at or after seq, or len(s.Ranges) if there is none.
func (s *seqSet) Search(seq uint64) int {
	return sort.Search(len(s.Ranges), func(i int) bool { return s.Ranges[i].Last >= seq })
}

// Has reports whether a sequence is in the set.
func (s *seqSet) Has(seq uint64) bool {
	i := s.Search(seq)
	return i < len(s.Ranges) && s.Ranges[i].First <= seq
}

// Add adds the sequences in [first, last] to the set. Sequences that are already in the set are not counted twice.
func (s *seqSet) Add(first, last uint64) {
	if first > last || first == 0 {
		return
	}
	i := s.Search(first - 1)
	j := i
	for j < len(s.Ranges) && (last == ^uint64(0) || s.Ranges[j].First <= last+1) {
		first, last = min(first, s.Ranges[j].First), max(last, s.Ranges[j].Last)
		s.Count -= s.Ranges[j].Last - s.Ranges[j].First + 1
		j++
	}
	s.Ranges = slices.Replace(s.Ranges, i, j, store.SeqRange{First: first, Last: last})
	s.Count += last - first + 1
}

// Remove removes the sequences in [first, last] from the set.
func (s *seqSet) Remove(first, last uint64) {
	for i := s.Search(first); i < len(s.Ranges) && s.Ranges[i].First <= last; {
		r := s.Ranges[i]
		var keep []store.SeqRange
		if r.First < first {
			keep = append(keep, store.SeqRange{First: r.First, Last: first - 1})
		}
		if r.Last > last {
			keep = append(keep, store.SeqRange{First: last + 1, Last: r.Last})
		}
		s.Count -= min(r.Last, last) - max(r.First, first) + 1
		s.Ranges = slices.Replace(s.Ranges, i, i+1, keep...)
		i += len(keep)
	}
}

// List returns the lowest n sequences of the set, or all of them if there are fewer.
func (s *seqSet) List(n int) (seqs []uint64) {
	for _, r := range s.Ranges {
		for seq := r.First; len(seqs) < n; seq++ {
			seqs = append(seqs, seq)
			if seq == r.Last {
				break
			}
		}
	}
	return seqs
}
