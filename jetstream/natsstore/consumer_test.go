package natsstore

import (
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
)

// Pending messages that the stream no longer has are dropped. The others keep their delivery counts.
func TestTrimState(t *testing.T) {
	at := func(seq uint64) store.SeqPair { return store.SeqPair{Consumer: seq + 100, Stream: seq} }
	pending := func(seqs ...uint64) (list []store.Pending) {
		for _, seq := range seqs {
			list = append(list, store.Pending{StreamSeq: seq, ConsumerSeq: seq + 100, Time: 1})
		}
		return list
	}
	before := NewState(at(9), at(2), pending(3, 5, 7), map[uint64]uint64{3: 1, 7: 2})
	for first, want := range map[uint64]*store.ConsumerState{
		3: before,
		6: NewState(at(9), at(5), pending(7), map[uint64]uint64{7: 2}),
		8: NewState(at(9), at(9), nil, nil),
	} {
		if got := TrimState(before, first); !got.Equal(want) {
			t.Errorf("first sequence %d: %+v, want %+v", first, got, want)
		}
	}
}
