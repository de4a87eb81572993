package event

import "testing"

// Scattered sequences share ranges, and those that were removed do not come back with a later one.
func TestSeqRangesWithHoles(t *testing.T) {
	var s SeqRanges
	for seq := uint64(1); seq < 1000; seq += 2 {
		s.add(seq, seq, minPassedRanges)
	}
	s.removeFrom(970)
	s.add(990, 990, minPassedRanges)
	for seq := uint64(1); seq < 1100; seq++ {
		if want := (seq%2 == 1 && seq < 970) || seq == 990; s.MayHave(seq) != want || s.Has(seq) != want {
			t.Errorf("has(%d) and MayHave are %v and %v", seq, s.Has(seq), s.MayHave(seq))
		}
	}
}
