package server_test

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// /connz lists leafnodes as connections of their account, and /accstatz shows their share of the traffic. [M-1]
func TestMonitoringPagesHaveLeafnodes(t *testing.T) {
	const accounts = `accounts { A { users: [{user: a, password: a}] } }`
	hub := harness.Start(t, hubConfig("HUB", "", accounts))
	spoke := harness.Start(t, spokeConfig("EDGE", leafURL(hub, "a:a"), `account: A`, accounts))
	user := nats.UserInfo("a", "a")
	above, below := harness.Connect(t, hub, user), harness.Connect(t, spoke, user)
	sub := harness.Subscribe(t, below, "orders")
	harness.AwaitDelivery(t, above, below, "probe")
	harness.Publish(t, above, "orders", "12345")
	harness.Expect(t, sub, "orders", "12345")

	var connections struct {
		Connections []struct {
			Kind, Account, Name string
			Out                 int64 `json:"out_msgs"`
		}
	}
	harness.GetJSON(t, hub, "/connz?auth=1", &connections)
	found := false
	for _, c := range connections.Connections {
		found = found || (c.Kind == "Leafnode" && c.Account == "A" && c.Name == "EDGE" && c.Out > 0)
	}
	if !found || len(connections.Connections) != 2 {
		t.Errorf("/connz of the hub has %+v, want the client and the leafnode EDGE", connections.Connections)
	}

	type figures struct {
		Msgs  int64
		Leafs struct{ Msgs int64 }
	}
	var statistics struct {
		Accounts []struct{ Sent, Received figures } `json:"account_statz"`
	}
	harness.GetJSON(t, hub, "/accstatz", &statistics)
	if len(statistics.Accounts) != 1 || statistics.Accounts[0].Sent.Leafs.Msgs == 0 || statistics.Accounts[0].Received.Leafs.Msgs != 0 {
		t.Errorf("/accstatz of the hub has %+v, want what the leafnode got", statistics.Accounts)
	}
	harness.GetJSON(t, spoke, "/accstatz", &statistics)
	if len(statistics.Accounts) != 1 || statistics.Accounts[0].Received.Leafs.Msgs == 0 {
		t.Errorf("/accstatz of the leafnode has %+v, want what the hub sent", statistics.Accounts)
	}
}

// /varz shows the TLS settings of the leafnode port, and an empty list of leafnodes is
// still a list. [M-1]
func TestMonitoringOfLeafnodeTLS(t *testing.T) {
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	files := fmt.Sprintf("cert_file: %q, key_file: %q, ca_file: %q", cert, key, ca.File)
	for demand, verified := range map[string]bool{"verify: true": true, "verify_and_map: true": true, "": false} {
		hub := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { listen: "127.0.0.1:-1", tls { %s, %s } }`, files, demand))
		var page server.Varz
		harness.GetJSON(t, hub, "/varz", &page)
		if l := page.LeafNode; !l.TLSRequired || l.TLSVerify != verified {
			t.Errorf("%q: /varz has %+v", demand, l)
		}
		if _, text := harness.Get(t, hub, "/leafz"); !regexp.MustCompile(`"leafs":\s*\[\]`).Match(text) {
			t.Errorf("/leafz without leafnodes: %s", text)
		}
	}
}

// /varz shows the subjects that a remote denies. [M-1]
func TestMonitoringOfDeniedSubjects(t *testing.T) {
	hub := harness.StartEmbedded(t, hubConfig("HUB", "", ""))
	spoke := harness.StartEmbedded(t, spokeConfig("SPOKE", leafURL(hub, ""), `deny_exports: [out], deny_imports: [in]`, ""))
	var page struct {
		Leaf struct {
			Remotes []struct {
				Deny struct{ Exports, Imports []string }
			}
		}
	}
	harness.GetJSON(t, spoke, "/varz", &page)
	if r := page.Leaf.Remotes; len(r) != 1 || !slices.Equal(r[0].Deny.Exports, []string{"out"}) || !slices.Equal(r[0].Deny.Imports, []string{"in"}) {
		t.Errorf("/varz has the remotes %+v", r)
	}
}
