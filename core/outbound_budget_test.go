package core

import (
	"testing"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

// However many clients stop reading, their queues stay within the budget, and give it back when they are closed.
func TestSlowConsumersShareBudget(t *testing.T) {
	const limit, budget = 128 << 20, 32 << 20
	memlimit.SizeBuffers(limit)
	defer memlimit.SizeBuffers(memlimit.None)
	for _, n := range []int{1, 3, 40} {
		queues, peak := make([]Outbound, n), int64(0)
		for i := range queues {
			queues[i].setLimit(defaultMaxPending, false)
		}
		for open := n; open > 0; {
			for i := range queues {
				o := &queues[i]
				if o.flags&outClosed != 0 {
					continue
				}
				o.appendLocked(randomData[:64<<10])
				peak = max(peak, outboundBudget.Used())
				if o.pendingBytes > o.maxPending {
					o.flags |= outClosed
					o.discardLocked()
					open--
				}
			}
		}
		if peak < budget/2 || peak > budget+int64(n)*blockBytes || outboundBudget.Used() != 0 {
			t.Errorf("%d clients: a peak of %d bytes, and %d bytes left", n, peak, outboundBudget.Used())
		}
	}
}
