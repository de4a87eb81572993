package source

import (
	"fmt"
	"math"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
)

// An origin cannot make its mirror run out of sequences.
func TestDeliveryWithAnImpossibleSequenceIsIgnored(t *testing.T) {
	for seq, want := range map[uint64]bool{1: true, api.MaxSeq + 1<<61 + 1: true, math.MaxUint64 - 1<<61: false, math.MaxUint64: false} {
		if _, ok := parseDelivery(fmt.Appendf(nil, "$JS.ACK.S.c.1.%d.1.1700000000000000000.0", seq)); ok != want {
			t.Errorf("sequence %d is accepted: %v, want %v", seq, ok, want)
		}
	}
}
