package simulation

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// A server that cannot write to a route closes it, and loses what it has not read. So the server that stops must not
// close its end before the event has arrived. [M-10]
func TestShutdownEventCrossesABusyRoute(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const accounts = "system_account: SYS\naccounts {SYS {users: [{user: app, password: x}]}}\n"
		c := newSystem(t, accounts+inCluster("C", 2), accounts+inCluster("C", 1))
		staying, leaving := c.nodes[0], c.nodes[1]
		events := make(chan *nats.Msg, 1)
		if _, err := staying.client.ChanSubscribe("$SYS.SERVER.*.SHUTDOWN", events); err != nil {
			t.Fatal(err)
		}
		leaving.limitLinks(0, 200*time.Millisecond)
		time.Sleep(5 * time.Second) // for the routes and the interest
		go leaving.server.Shutdown()
		c.await("the event", time.Second, func() bool {
			// Each request makes the staying server write to the route.
			return staying.client.Publish("$SYS.REQ.SERVER.PING", nil) == nil && len(events) > 0
		})
	})
}
