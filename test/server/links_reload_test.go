package server_test

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// links returns how many links of a kind a monitoring page lists.
func links(t *testing.T, srv harness.Server, page, list string) int {
	t.Helper()
	var all map[string]any
	harness.GetJSON(t, srv, page, &all)
	found, _ := all[list].([]any)
	return len(found)
}

func routes(t *testing.T, srv harness.Server) int { return links(t, srv, "/routez", "routes") }
func leafs(t *testing.T, srv harness.Server) int  { return links(t, srv, "/leafz", "leafs") }

// awaitDeliveryBetween waits until a message that is published on one server reaches a client of another. The subject
// must not have had subscribers before.
func awaitDeliveryBetween(t *testing.T, from, to harness.Server, subject string) {
	t.Helper()
	sub := harness.Subscribe(t, harness.Connect(t, to), subject)
	nc := harness.Connect(t, from)
	harness.WaitUntil(t, "a message on "+subject, func() bool {
		harness.Publish(t, nc, subject, "x")
		harness.Flush(t, nc)
		n, _, err := sub.Pending()
		return err == nil && n > 0
	})
}

const clusterMemberConfig = "server_name: %s\ncluster { name: C, listen: \"127.0.0.1:-1\", %s }"

// A route that a reload adds is dialed, one that it removes ends. [C-18]
func TestReloadRoutes(t *testing.T) {
	a := harness.StartEmbedded(t, fmt.Sprintf(clusterMemberConfig, "A", ""))
	b := harness.StartEmbedded(t, fmt.Sprintf(clusterMemberConfig, "B", ""))
	to := fmt.Sprintf("routes: [\"nats://%s\"]", a.ClusterAddr())
	for i := range 2 { // again after its end
		b.Reload(t, fmt.Sprintf(clusterMemberConfig, "B", to))
		awaitDeliveryBetween(t, a, b, fmt.Sprint("there.", i))
		b.Reload(t, fmt.Sprintf(clusterMemberConfig, "B", ""))
		harness.WaitUntil(t, "no route", func() bool { return routes(t, a) == 0 && routes(t, b) == 0 })
	}
}

// A reload also applies settings that servers negotiate when they connect, by reconnecting them. [C-18]
func TestReloadCluster(t *testing.T) {
	a := harness.StartEmbedded(t, fmt.Sprintf(clusterMemberConfig, "A", "pool_size: 1"))
	to := fmt.Sprintf("pool_size: 1, routes: [\"nats://%s\"]", a.ClusterAddr())
	b := harness.StartEmbedded(t, fmt.Sprintf(clusterMemberConfig, "B", to))
	awaitDeliveryBetween(t, a, b, "small.pool")
	b.Reload(t, fmt.Sprintf(clusterMemberConfig, "B", "compression: s2_fast, "+to))
	harness.WaitUntil(t, "compression", func() bool {
		var page struct {
			Routes []struct{ Compression string }
		}
		harness.GetJSON(t, a, "/routez", &page)
		return len(page.Routes) == 2 && page.Routes[0].Compression == "s2_fast" && page.Routes[1].Compression == "s2_fast"
	})
	awaitDeliveryBetween(t, a, b, "compressed")
	b.Reload(t, fmt.Sprintf(clusterMemberConfig, "B", "permissions { export: { deny: secret } }, "+to))
	awaitDeliveryBetween(t, b, a, "open")
	hears := harness.Subscribe(t, harness.Connect(t, a), "secret")
	awaitDeliveryBetween(t, b, a, "later") // so b has heard of that interest too
	nc := harness.Connect(t, b)
	harness.Publish(t, nc, "secret", "x")
	awaitDeliveryBetween(t, b, a, "last")
	if n, _, _ := hears.Pending(); n != 0 {
		t.Error("a message passed that the cluster's permissions forbid")
	}
}

const spoke = "server_name: S\nleafnodes { remotes: [ %s ] }"

// A hub that a reload adds is dialed, also by a server that had none; one that is
// removed or disabled is left, and one that stays the same keeps its connection.
func TestReloadRemotes(t *testing.T) {
	const hub = "server_name: %s\nleafnodes { listen: \"127.0.0.1:-1\" }"
	one, two := harness.StartEmbedded(t, fmt.Sprintf(hub, "H1")), harness.StartEmbedded(t, fmt.Sprintf(hub, "H2"))
	s := harness.StartEmbedded(t, "server_name: S")
	remote := func(srv harness.Server, more string) string {
		return fmt.Sprintf("{ url: \"nats://%s\", %s }\n", srv.LeafAddr(), more)
	}
	s.Reload(t, fmt.Sprintf(spoke, remote(one, "")))
	awaitDeliveryBetween(t, one, s, "first")
	before := leafnodeIDs(t, one)
	s.Reload(t, fmt.Sprintf(spoke, remote(one, "")+remote(two, "")))
	awaitDeliveryBetween(t, two, s, "second")
	if now := leafnodeIDs(t, one); now != before {
		t.Errorf("the first hub had the connections %s and has %s", before, now)
	}
	s.Reload(t, fmt.Sprintf(spoke, remote(one, "disabled: true")+remote(two, "deny_imports: secret")))
	harness.WaitUntil(t, "the disabled hub is left", func() bool { return leafs(t, one) == 0 && leafs(t, two) == 1 })
	awaitDeliveryBetween(t, two, s, "third")
	s.Reload(t, "server_name: S")
	harness.WaitUntil(t, "no hub", func() bool { return leafs(t, two) == 0 && leafs(t, s) == 0 })
}

// leafnodeIDs returns the ids of a server's leafnode connections.
func leafnodeIDs(t *testing.T, srv harness.Server) string {
	t.Helper()
	var page struct{ Leafs []struct{ ID uint64 } }
	harness.GetJSON(t, srv, "/leafz", &page)
	return fmt.Sprint(page.Leafs)
}
