package server_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The servers of a leafnode cluster are connected to different clusters of a super-cluster. What
// goes from one to the other by their route does not come a second time by the gateway, and
// subscribers elsewhere still get it. [G-41] [L-10]
func TestLeafnodeClusterAtTwoHubs(t *testing.T) {
	const hub = `server_name: %[1]s, accounts { SYS {} }, system_account: SYS, leafnodes { listen: "127.0.0.1:-1" }
		gateway { name: %[1]s, listen: "127.0.0.1:%d", gateways: [{name: EAST, url: "nats://127.0.0.1:%d"}] }`
	const leaf = `server_name: %s %v leafnodes { remotes: [{url: "nats://%s"}] }`
	port := harness.FreePort(t)
	east := harness.StartEmbedded(t, fmt.Sprintf(hub, "EAST", port, port))
	west := harness.StartEmbedded(t, fmt.Sprintf(hub, "WEST", -1, port))
	one := harness.StartEmbedded(t, fmt.Sprintf(leaf, "ONE", harness.Cluster{Name: "EDGE"}, east.LeafAddr()))
	two := harness.StartEmbedded(t, fmt.Sprintf(leaf, "TWO", harness.Cluster{Name: "EDGE"}.WithRoutesTo(one), west.LeafAddr()))
	other := harness.StartEmbedded(t, fmt.Sprintf(leaf, "OTHER", harness.Cluster{Name: "OTHER"}, west.LeafAddr()))

	sender := harness.Connect(t, one)
	atWest := harness.Connect(t, west)
	atTwo := harness.Connect(t, two)
	var subs []*nats.Subscription
	for i, nc := range []*nats.Conn{atTwo, atWest, harness.Connect(t, other)} {
		subs = append(subs, harness.Subscribe(t, nc, "news"))
		harness.AwaitDelivery(t, sender, nc, fmt.Sprint("ready.", i))
	}
	harness.AwaitDelivery(t, atWest, atTwo, "ready.hub")
	const messages = 10
	for i := range messages { // in one write, as a burst
		if err := sender.Publish("news", fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
	harness.PublishMsg(t, sender, &nats.Msg{Subject: "news", Reply: "inbox", Header: nats.Header{"A": {"b"}}, Data: fmt.Append(nil, messages)})
	for _, sub := range subs {
		for i := range messages + 1 {
			harness.Expect(t, sub, "news", fmt.Sprint(i))
		}
	}
	harness.Publish(t, atWest, "news", "end") // behind any duplicate on the link to TWO
	harness.Expect(t, subs[0], "news", "end")
}
