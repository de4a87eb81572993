package file

import (
	"math/rand/v2"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Joined acknowledgements lead to the same state as the single ones.
func TestJoinedAcksReplayAlike(t *testing.T) {
	s, err := Open(Options{FS: vfs.NewMem(), Dir: "s", Identity: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for seed := range uint64(100) {
		r, c := rand.New(rand.NewPCG(seed, 0)), &consumer{s: s}
		for range 200 {
			oldest, at := c.oldestPending().StreamSeq, c.state.Delivered
			switch n := r.IntN(20); {
			case n < 8: // with gaps, and with consumer sequences out of order
				c.Deliver(store.Delivery{ConsumerSeq: max(at.Consumer, 1) + r.Uint64N(4) - 1, StreamSeq: at.Stream + 1 + r.Uint64N(3), Count: 1 + r.Uint64N(2)},
					false)
			case n < 17:
				for range r.IntN(3) {
					c.Ack(c.oldestPending().StreamSeq, false)
				}
			case n < 19:
				c.Ack(oldest+r.Uint64N(5), r.IntN(4) == 0)
			default:
				c.GiveUp(oldest+r.Uint64N(3), true)
			}
			var got store.ConsumerState
			if err := got.Replay(c.stagedChanges); err != nil || !got.Equal(&c.state) {
				t.Fatalf("seed %d: got %+v, %v; want %+v", seed, got, err, c.state)
			}
		}
	}
}
