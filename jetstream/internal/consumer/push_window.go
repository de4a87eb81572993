package consumer

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// A mirror or source may be behind a thin link, which it shares with other traffic. On a gateway that includes the
// heartbeats of the meta group. So its flow control window follows the time that flow control responses take, and keeps
// the link's queue short.

const (
	// minPacedWindowBytes is the initial and the smallest size of a paced window. At 100 KB/s it takes a third of a
	// second.
	minPacedWindowBytes = 32 << 10
	// pacedQueueDelay is how much longer than the fastest one a flow control response may take.
	pacedQueueDelay = 100 * time.Millisecond
	// maxIdleRoundTrip is the longest round trip that is put down to the length of a link rather than to a queue.
	maxIdleRoundTrip = 800 * time.Millisecond
)

// isPaced reports whether the consumer feeds a mirror or source.
func (p *pushState) isPaced() bool { return p.c.cfg.Direct || p.c.cfg.AckPolicy == api.AckFlowControl }

// nextWindowBytes returns the size of the window after a flow control response, before the upper limit is applied.
func (p *pushState) nextWindowBytes() int {
	if !p.isPaced() {
		return 2 * p.windowBytes
	}
	took := max(time.Duration(p.c.env.Clock.Real.Now()-p.flowRequestedAt), time.Microsecond)
	if p.idleRoundTrip == 0 || took < p.idleRoundTrip {
		p.idleRoundTrip = min(took, maxIdleRoundTrip)
	}
	factor := max(float64(p.idleRoundTrip+pacedQueueDelay)/float64(took), 0.5)
	switch {
	case !p.isWindowFull():
		factor = min(factor, 1) // nothing shows that the link takes more
	case took-p.idleRoundTrip < pacedQueueDelay/2:
		factor = 2
	}
	return max(int(factor*float64(p.windowBytes)), minPacedWindowBytes)
}
