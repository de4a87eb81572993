package consumer

import (
	"math/rand/v2"
	"testing"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/memory"
)

// newBareConsumer returns a consumer that can only keep its books.
func newBareConsumer() *Consumer {
	return &Consumer{env: &Env{Clock: new(clock.Clock)}, cfg: &api.ConsumerConfig{AckPolicy: api.AckExplicit}, state: memory.NewConsumer("c")}
}

func (c *Consumer) deliverBare(seq uint64, to *core.ClientIdentity) {
	c.recordReceiver(seq, true, to, c.env.Clock.Now())
	c.recordAdvance(seq)
	c.state.Deliver(store.Delivery{ConsumerSeq: seq, StreamSeq: seq, Count: 1}, false)
}

// A holder may be unknown once the runs are full, but it is never wrong. [I-10] [I-12]
func TestHoldersAreRightAndBounded(t *testing.T) {
	const seed = 1
	t.Log("seed", seed)
	r, c := rand.New(rand.NewPCG(seed, 0)), newBareConsumer()
	clients := []*core.ClientIdentity{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	want, last := make(map[uint64]*core.ClientIdentity), uint64(0)
	for step := range 20_000 {
		to, old := clients[r.IntN(len(clients))], 1+r.Uint64N(last+1)
		switch n := r.IntN(10); {
		case n < 5:
			last++
			c.deliverBare(last, to)
			want[last] = to
		case want[old] == nil:
		case n < 7:
			c.recordReceiver(old, false, to, c.env.Clock.Now())
			want[old] = to
		default:
			c.state.Ack(old, false)
			delete(want, old)
		}
		if step%100 != 0 {
			continue
		}
		for seq, holder := range want {
			if got := c.holders.find(seq).holder; got != holder && (got != nil || step < 1000) {
				t.Fatalf("step %d: message %d is held by %v, want %v", step, seq, got, holder)
			}
		}
		if n := len(c.holders.runs); n > maxDeliveryRuns {
			t.Fatalf("step %d: %d runs", step, n)
		}
	}
}

// [I-12]
func TestEvidenceAllocatesNothing(t *testing.T) {
	c, seq := newBareConsumer(), uint64(0)
	clients := []*core.ClientIdentity{{Name: "a"}, {Name: "b"}}
	work := func() {
		for i := range 1000 {
			seq += 2 // as if every other message did not match the filter
			c.recordArrivals(1)
			c.deliverBare(seq, clients[i%2])
			p, _ := c.State().GetPending(seq)
			c.recordAnswer(seq)
			c.recordAckTime(AckTokens{Deliveries: 1, StreamSeq: seq}, p, 1)
			c.state.Ack(seq, false)
		}
	}
	work()
	if n := testing.AllocsPerRun(10, work); n != 0 {
		t.Errorf("%v allocations for 1,000 messages", n)
	}
}
