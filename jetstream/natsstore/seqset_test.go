package natsstore

import "testing"

// A set keeps its sequences when a chunk changes from a list to a bitmap, as happens for a stream with thousands of
// deleted messages.
func TestSeqSetWithManySequences(t *testing.T) {
	const first, end = 1<<16 - 30, 1<<16 + 3*2*maxListLen // a list in one chunk, and a bitmap in the next
	var s seqSet
	for range 2 {
		for seq := uint64(first); seq < end; seq += 3 {
			s.add(seq)
		}
	}
	for seq := uint64(first - 10); seq < end+10; seq++ {
		if want := seq >= first && seq < end && (seq-first)%3 == 0; s.has(seq) != want {
			t.Fatalf("the set has %d: %v, want %v", seq, !want, want)
		}
	}
}
