package meter

import (
	"fmt"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

// The worker takes turns between two consumers, so that it looks each flow up.
func TestDeliveriesAllocateNothing(t *testing.T) {
	var account Account
	account.Init(new(Budget))
	m, now := New(&account), mono.Now()
	var acks [][]byte
	for seq := range 64 {
		acks = append(acks, fmt.Appendf(nil, "$JS.ACK.ORDERS.%s.1.%d.%[2]d.1700000000000000000.0", []string{"mail", "bill"}[seq%2], seq+1))
	}
	work := func() {
		now = now.Add(time.Second)
		for _, ack := range acks {
			if f := m.Consumed(ack, false); f.CountDelivery(ack, 1, now) {
				f.TimeDelivery(ack, now, 1700000001000000000)
			}
		}
		for _, ack := range acks {
			m.Consumed(ack, false).CountAck(ack, Ack, now.Add(time.Millisecond))
		}
	}
	const runs = 100
	if n := testing.AllocsPerRun(runs-1, work); n != 0 {
		t.Errorf("%v allocations for %d deliveries", n, len(acks))
	}
	samples := m.Take(nil, now)
	if len(samples) != 2 || samples[0].Counts.Messages != 32*runs || samples[0].Counts.Took.Count() != 32*runs {
		t.Errorf("got %+v", samples)
	}
}
