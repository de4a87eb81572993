package server_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// accountsWithImports configures two accounts, one of which imports events and a service from the other.
const accountsWithImports = `accounts {
	SHOP: { users: [{user: s, password: s}], exports: [{stream: "ev.>"}, {service: "buy"}] }
	APP: { users: [{user: a, password: a}], imports: [{stream: {account: SHOP, subject: "ev.>"}}, {service: {account: SHOP, subject: buy}}] }
}
`

// A hub and its leafnode have the same two accounts, both linked. Messages between two clients of the hub do not
// return to it through the leafnode, whose accounts have the same imports. [leafnode.md 7.4]
func TestImportsAtBothEnds(t *testing.T) {
	for _, cluster := range []string{"", harness.Cluster{Name: "HUBS"}.String()} {
		hub := harness.StartEmbedded(t, accountsWithImports+cluster+"\nleafnodes { listen: \"127.0.0.1:-1\" }")
		spoke := harness.StartEmbedded(t, accountsWithImports+
			fmt.Sprintf("leafnodes { remotes: [{url: %q, account: SHOP}, {url: %q, account: APP}] }", leafURL(hub, "s:s"), leafURL(hub, "a:a")))
		harness.WaitUntil(t, "both accounts are linked", func() bool { return leafs(t, hub) == 2 && leafs(t, spoke) == 2 })
		asShop, asApp := nats.UserInfo("s", "s"), nats.UserInfo("a", "a")
		shop, app := harness.Connect(t, hub, asShop), harness.Connect(t, hub, asApp)
		below := harness.Connect(t, spoke, asApp)
		events, sold := harness.Subscribe(t, app, "ev.x"), harness.Subscribe(t, shop, "buy")
		wanted := harness.Subscribe(t, below, "ev.x") // the leafnode is sent the events too
		harness.WaitUntil(t, "both sides know what the other wants",
			func() bool { return harness.HasInterest(t, hub, "ev.x") && harness.HasInterest(t, spoke, "ev.x") })
		harness.AwaitDelivery(t, shop, harness.Connect(t, spoke, asShop), "first")

		harness.Publish(t, shop, "ev.x", "1")
		harness.Expect(t, wanted, "ev.x", "1")
		harness.Publish(t, app, "buy", "1")
		harness.Expect(t, sold, "buy", "1")
		// A message that the leafnode sent back would arrive before this one.
		harness.AwaitDelivery(t, below, app, "last")
		harness.AwaitDelivery(t, harness.Connect(t, spoke, asShop), shop, "last")
		for name, sub := range map[string]*nats.Subscription{"event": events, "request": sold} {
			if n, _, err := sub.Pending(); err != nil || (name == "event" && n != 1) || (name == "request" && n != 0) {
				t.Errorf("%s: %d messages; %v", name, n, err)
			}
		}
	}
}

// A reload applies to leafnode users as it does to client users, including the users in the leafnodes block. [C-18]
func TestReloadOfLeafnodeUsers(t *testing.T) {
	const refused = "-ERR 'Authorization Violation'"
	clients := func(user string) string {
		return "leafnodes { listen: \"127.0.0.1:-1\" }\nauthorization { users: [{user: other, password: pw}" + user + "] }"
	}
	own := func(user string) string {
		return "accounts { A {}, B {} }\nleafnodes { listen: \"127.0.0.1:-1\", authorization { users: [{user: other, password: pw, account: A}" + user + "] } }"
	}
	for _, c := range []struct {
		name  string
		block func(user string) string
		more  string // further settings of the user before the reload
		after string
		want  string
	}{
		{"removed", clients, "", "", ""},
		{"another password", clients, "", ", {user: leaf, password: new}", refused},
		{"another type of connection", clients, "", `, {user: leaf, password: pw, allowed_connection_types: ["STANDARD"]}`, refused},
		{"removed from the block", own, ", account: A", "", ""},
		{"another password in the block", own, ", account: A", ", {user: leaf, password: new, account: A}", refused},
		{"another account in the block", own, ", account: A", ", {user: leaf, password: pw, account: B}", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			hub := harness.StartEmbedded(t, c.block(", {user: leaf, password: pw"+c.more+"}"))
			connect := func(user string) *harness.Wire {
				w := harness.OpenLeaf(t, hub)
				w.Send(t, fmt.Sprintf(`CONNECT {"user":%q,"pass":"pw","name":%q}|`, user, user))
				w.ExpectAlive(t)
				return w
			}
			leaf, other := connect("leaf"), connect("other")
			hub.Reload(t, c.block(c.after))
			said := ""
			for _, l := range leaf.ReadUntilClosed(t) {
				if l[0] == '-' {
					said = l
				}
			}
			if said != c.want {
				t.Errorf("the leafnode heard %q, want %q", said, c.want)
			}
			other.ExpectAlive(t)
		})
	}
}

// Two servers of one cluster are leafnodes of two servers of another cluster, and all have the same imports. A message
// that is published at one hub reaches the clients of both hubs exactly once. [leafnode.md 7.4]
func TestClusterBelowCluster(t *testing.T) {
	server := func(name, cluster string, join harness.Server, more string) harness.Server {
		return harness.StartEmbedded(t, fmt.Sprint("server_name: ", name, harness.Cluster{Name: cluster}.WithRoutesTo(join), accountsWithImports, more))
	}
	const hub = "leafnodes { listen: \"127.0.0.1:-1\", no_advertise: true }"
	h1 := server("H1", "HUBS", nil, hub)
	h2 := server("H2", "HUBS", h1, hub)
	remotes := func(hub harness.Server) string {
		return fmt.Sprintf("leafnodes { remotes: [{url: %q, account: SHOP}, {url: %q, account: APP}] }", leafURL(hub, "s:s"), leafURL(hub, "a:a"))
	}
	l1 := server("L1", "BELOW", nil, remotes(h1))
	l2 := server("L2", "BELOW", l1, remotes(h2))
	all := []harness.Server{h1, h2, l1, l2}
	for _, srv := range all {
		harness.WaitUntil(t, "both accounts are linked", func() bool { return leafs(t, srv) == 2 })
	}
	var shop, app []*nats.Conn
	var events []*nats.Subscription // on the hubs, then on the leafnodes, so that those get the events too
	for i, srv := range all {
		shop, app = append(shop, harness.Connect(t, srv, nats.UserInfo("s", "s"))), append(app, harness.Connect(t, srv, nats.UserInfo("a", "a")))
		events = append(events, harness.Subscribe(t, app[i], "ev.x"))
	}
	meet := func(list []*nats.Conn) {
		for i, from := range list {
			for j, to := range list {
				if i != j {
					harness.AwaitDelivery(t, from, to, fmt.Sprint("meet.", i, ".", j))
				}
			}
		}
	}
	meet(shop)
	meet(app)
	for i, from := range shop[:2] {
		harness.Publish(t, from, "ev.x", fmt.Sprint(i))
		for _, sub := range events[:2] {
			harness.Expect(t, sub, "ev.x", fmt.Sprint(i))
		}
		meet(shop)
		meet(app)
		for j, sub := range events[:2] {
			if n, _, err := sub.Pending(); err != nil || n != 0 {
				t.Errorf("from server %d: %d copies too many at server %d; %v", i, n, j, err)
			}
		}
	}
}
