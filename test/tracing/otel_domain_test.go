package tracing_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The spans of the leafnodes on both sides of a hidden domain form one tree without the domain's spans, which are
// complete in its own collector. [D-9] [D-11]
func TestSpansAcrossHiddenDomain(t *testing.T) {
	for _, c := range []struct {
		name, view string
		command    bool // midge trace export makes the outsiders' spans, instead of their servers
	}{{"opaque", "opaque", false}, {"none", "none", false}, {"opaque by command", "opaque", true}, {"none by command", "none", true}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			inner, outer := newCollector(t), newCollector(t)
			hub := harness.Cluster{}.Start(t, harness.StartBinary, 2, func(i int) string {
				return sharedConfig + fmt.Sprintf(`server_name: HUB%d, leafnodes { listen: "127.0.0.1:-1" }
					trace { domain: acme, view: %s, otlp { url: %q, interval: "20ms" } }`, i, c.view, inner.URL)
			})
			var clients []*nats.Conn
			for i, h := range hub {
				config := sharedConfig +
					fmt.Sprintf("server_name: LEAF%d, leafnodes { remotes: [{url: \"nats://shop:x@%s\", account: SHOP}] }\n", i, h.LeafAddr())
				if !c.command {
					config += fmt.Sprintf(`trace { otlp { url: %q, interval: "20ms" } }`, outer.URL)
				}
				clients = append(clients, harness.Connect(t, harness.StartBinary(t, config), nats.UserInfo("shop", "x")))
			}
			if c.command {
				startExport(t, clients[0].ConnectedUrl(), outer, "trace.shop")
			}
			harness.Subscribe(t, clients[1], "orders.*")
			harness.AwaitDelivery(t, clients[0], clients[1], "ready.1")
			harness.AwaitDelivery(t, clients[1], clients[0], "ready.2")
			id, publisher := publishOrders(t, clients[0], 1)

			hubIDs := []string{harness.ReadInfo(t, hub[0]).ID, harness.ReadInfo(t, hub[1]).ID}
			var problem string
			defer func() { t.Log(problem) }()
			hasServers := func(list []span, ids ...string) bool {
				return !slices.ContainsFunc(ids, func(id string) bool {
					return !slices.ContainsFunc(list, func(s span) bool { return s.server == id })
				})
			}
			harness.WaitUntil(t, "one tree outside, and one with the inside", func() bool {
				in, out := inner.trace(id), outer.trace(id)
				problem = checkTree(out, publisher) + checkTree(slices.Concat(in, out), publisher)
				return problem == "" && hasServers(in, hubIDs...) && hasServers(out, clients[0].ConnectedServerId(), clients[1].ConnectedServerId())
			})
		})
	}
}
