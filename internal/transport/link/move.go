package link

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// MoveStepTimeout is the longest wait for a PONG while a link moves away from a stopping server.
const MoveStepTimeout = 500 * time.Millisecond

// AwaitForwarding is called on the read loop of a link that is moving away from this server, before it responds to a
// PING. It waits for a round trip on the routes. The PONG then shows that the whole cluster has processed what the link
// has brought, and follows what the cluster has sent for the link.
func AwaitForwarding(c *core.Conn) {
	c.Publisher().EndBatch()
	c.Broker().PingLinksAndWait(nil, MoveStepTimeout/2)
}
