package server_test

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An isolated leafnode gets no message that another leafnode has sent for a subscriber at the hub, on any server of the
// hub's cluster, be its subscriptions plain or in a queue group. [leafnode.md 7.2]
func TestIsolatedLeafnodeGetsNoMessagesOfOthers(t *testing.T) {
	for name, setup := range map[string]struct{ hub, receiver string }{
		"hub": {"isolate_leafnode_interest: true", ""}, "receiver": {"", "request_isolation: true"},
	} {
		t.Run(name, func(t *testing.T) {
			hubs := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(int) string {
				return `leafnodes { listen: "127.0.0.1:-1", ` + setup.hub + " }"
			})
			sender := harness.Connect(t, harness.StartEmbedded(t, spokeConfig("SENDER", leafURL(hubs[0], ""), "", "")))
			for i, hub := range hubs {
				atHub := harness.Connect(t, hub)
				shop := harness.Connect(t, harness.StartEmbedded(t, spokeConfig("SHOP"+string(rune('A'+i)), leafURL(hub, ""), setup.receiver, "")))
				overheard := []*nats.Subscription{harness.Subscribe(t, shop, "sales"), harness.QueueSubscribe(t, shop, "sales", "q")}
				harness.AwaitDelivery(t, atHub, shop, nats.NewInbox())
				wanted := harness.Subscribe(t, atHub, "sales")
				harness.AwaitDelivery(t, sender, atHub, nats.NewInbox())
				const count = 5 // in one write, so that they make a burst
				for range count {
					if err := sender.Publish("sales", []byte("sale")); err != nil {
						t.Fatal(err)
					}
				}
				for range count {
					harness.Expect(t, wanted, "sales", "sale")
				}
				harness.AwaitDelivery(t, atHub, shop, nats.NewInbox())
				for _, sub := range overheard {
					harness.ExpectNothing(t, shop, sub)
				}
			}
		})
	}
}

// A leafnode that is in no cluster takes the destinations that a mapping has for its server's name. [L-4]
func TestSingleLeafnodeIsItsOwnClusterInMappings(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, hubConfig("HUB", "", ""))
	nc := harness.Connect(t, harness.Start(t, spokeConfig("berlin", leafURL(hub, ""), "", `mappings { orders: [
		{destination: orders.berlin, weight: 100%, cluster: berlin}, {destination: orders.unknown, weight: 100%}] }`)))
	sub := harness.Subscribe(t, nc, "orders.*")
	harness.Publish(t, nc, "orders", "x")
	harness.Expect(t, sub, "orders.berlin", "x")
}
