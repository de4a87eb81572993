package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// JSZ waits for the commits of busy streams. Those need the route on which the response to the previous request is
// queued.
func TestMonitoringDoesNotHoldUpReplication(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		accounts := strings.Replace(withAccounts("enabled"), "SYS {}", "SYS {users: [{user: sys, password: x}]}", 1)
		config := withJetStream + accounts + inCluster("C", 1, 2, 3)
		c := prepareForStops(newSystem(t, config, config, config))
		leader := c.nodes[0]
		leader.client = leader.connect()
		leader.createStream("S", object{"subjects": []string{"s"}})
		operators := []*nats.Conn{c.nodes[1].connect(nats.UserInfo("sys", "x")), c.nodes[2].connect(nats.UserInfo("sys", "x"))}
		responses := make(chan *nats.Msg, 100)
		for _, nc := range operators {
			testutil.Must(nc.ChanSubscribe(nc.ConnectedServerId(), responses))
		}
		time.Sleep(time.Second)
		var longest time.Duration
		end := keepCalling(t, 0, func(int) error {
			began := time.Now()
			_, err := ask(leader.client, "s", "")
			longest = max(longest, time.Since(began))
			return err
		})
		for i := range cap(responses) {
			nc := operators[i%len(operators)]
			if err := nc.PublishRequest("$SYS.REQ.SERVER."+leader.server.ID()+".JSZ", nc.ConnectedServerId(), []byte(`{"streams":true}`)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(3 * time.Second)
		end()
		if longest > 20*time.Millisecond || len(responses) != cap(responses) {
			t.Errorf("a publish takes %v, and %d of %d requests have a response", longest, len(responses), cap(responses))
		}
	})
}
