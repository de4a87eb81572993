package store

import "math/bits"

// SeqSpan is a range of sequences that includes both First and Last. It may have holes if it lies within one aligned
// block of 64 sequences, so that removals which alternate with others, or are slightly out of order, need few spans.
type SeqSpan struct {
	First, Last uint64
	members     uint64 // bit seq%64 is set for each sequence; 0 if the span has no holes
}

// Contains reports whether seq is in the span.
func (s *SeqSpan) Contains(seq uint64) bool {
	return s.First <= seq && seq <= s.Last && (s.members == 0 || s.members>>(seq%64)&1 != 0)
}

// Ranges yields the sequences of the span as ranges without holes, in order.
func (s *SeqSpan) Ranges(yield func(SeqRange) bool) {
	if s.members == 0 {
		yield(SeqRange{First: s.First, Last: s.Last})
		return
	}
	for i := range min(s.Last-s.First, 63) + 1 {
		if seq := s.First + i; s.Contains(seq) && !yield(SeqRange{First: seq, Last: seq}) {
			return
		}
	}
}

// Join adds the sequences of o to s, if one span can hold both, and reports whether it did.
func (s *SeqSpan) Join(o SeqSpan) bool {
	first, last := min(s.First, o.First), max(s.Last, o.Last)
	areAdjacentRuns := s.members|o.members == 0 && (s.Last+1 == o.First || o.Last+1 == s.First)
	if !areAdjacentRuns {
		if first/64 != last/64 {
			return false
		}
		s.members = s.bitsInBlock() | o.bitsInBlock()
		if uint64(bits.OnesCount64(s.members)) == last-first+1 {
			s.members = 0
		}
	}
	s.First, s.Last = first, last
	return true
}

// EndAt removes the sequences above last, which must not be below First.
func (s *SeqSpan) EndAt(last uint64) {
	if last < s.Last {
		s.Last, s.members = last, s.members&(^uint64(0)>>(63-last%64))
	}
}

// bitsInBlock returns the sequences of a span that lies within one block, in the form of the field members.
func (s *SeqSpan) bitsInBlock() uint64 {
	if s.members != 0 {
		return s.members
	}
	return (^uint64(0) << (s.First % 64)) & (^uint64(0) >> (63 - s.Last%64))
}
