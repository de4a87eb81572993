package mqtt

// The messages that a session holds outside its outbound queue charge no share of the memory budget.

import (
	"math"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

// pacedPending returns MaxPending for what the server sends or fetches ahead, which a memory limit lowers.
func (s *Settings) pacedPending() int64 {
	return s.lowerPending(memlimit.Cap(math.MaxInt, 16))
}

// affordablePending returns MaxPending for the messages that wait for a client, as far as memory is free.
func (s *Settings) affordablePending() int64 { return s.lowerPending(memlimit.Fit(math.MaxInt)) }

func (s *Settings) lowerPending(to int) int64 {
	return min(s.MaxPending, max(int64(to), 4*s.MaxPayload))
}
