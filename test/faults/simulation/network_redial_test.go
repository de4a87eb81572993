package simulation

import (
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/simnet"
)

func TestGatewayDialsTheLostAddressLast(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		hub := withAccounts("disabled") + inCluster("A", 1, 2) + withGateway("A", "B", 3)
		c := newSystem(t, hub, hub, withAccounts("disabled")+withGateway("B", "A", 1, 2))
		edge := c.nodes[2]
		for range 10 { // the other addresses are in random order
			time.Sleep(5 * time.Second)
			lost, other := c.nodes[0], c.nodes[1]
			if other.server.NumInboundGateways() > 0 {
				lost, other = other, lost
			}
			thaw := c.net.Freeze(lost.ip)
			c.net.ResetConns(simnet.PairOf(edge.ip, lost.ip))
			c.await("the next connection", time.Second, func() bool { return other.server.NumInboundGateways() > 0 })
			thaw()
		}
	})
}
