package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/simnet"
)

// The response to a create and the interest in the new subjects take different links to another cluster. Here the
// response takes the faster one. The interest in the response is late too, so it does not show where the client is.
// [JC-121]
func TestNewSubjectsAreKnownAcrossAGateway(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newSupercluster(t)
		for _, leader := range c.nodes[:3] {
			for _, client := range c.nodes[3:] {
				var ends []func()
				for _, n := range c.nodes[:3] {
					ends = append(ends, c.net.Limit(n.ip, client.ip, simnet.Shape{Delay: 50 * time.Millisecond}))
				}
				for _, n := range c.nodes[3:] {
					ends = append(ends, c.net.Limit(client.ip, n.ip, simnet.Shape{Delay: 20 * time.Millisecond}))
				}
				name := fmt.Sprint(leader.name, client.name)
				client.callAPI("STREAM.CREATE."+name, object{"name": name, "placement": object{"tags": []string{leader.name}}})
				client.publish(name, 1, 0)
				client.callAPI("CONSUMER.CREATE."+name+".C", object{"stream_name": name, "config": object{"name": "C", "ack_policy": "explicit"}})
				if _, err := client.request("$JS.API.CONSUMER.MSG.NEXT."+name+".C", nil, requestTimeout); err != nil {
					t.Errorf("first fetch from %s at %s: %v", leader.name, client.name, err)
				}
				for _, end := range ends {
					end()
				}
			}
		}
	})
}
