package consumer

import (
	"math"
	"testing"
	"time"
)

// The number comes from the subject of a client's acknowledgement.
func TestAckWaitTakesAnyNumberOfDeliveries(t *testing.T) {
	c := newBareConsumer()
	c.cfg.BackOff = []time.Duration{1, 2, 3}
	for n, want := range map[uint64]time.Duration{0: 1, 1: 1, 2: 2, 4: 3, math.MaxInt64 + 1: 3, math.MaxUint64: 3} {
		if got := c.ackWait(1, n); got != want {
			t.Errorf("delivery %d waits %v, want %v", n, got, want)
		}
	}
}
