package server_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An account's limit of connections is for all servers of a cluster together, and a server that ends frees its share.
//
func TestAccountLimitIsForAllServers(t *testing.T) {
	const config = `server_name: %s
		accounts { A { users: [{user: a, password: a}], limits: {max_conn: 2} }, S { users: [{user: s, password: s}] } }
		system_account: S`
	one := harness.StartEmbedded(t, fmt.Sprintf(config, "one")+harness.Cluster{}.String())
	asA := nats.UserInfo("a", "a")
	clients := map[harness.Server]*nats.Conn{one: harness.Connect(t, one, asA, nats.NoReconnect())}
	two := harness.StartEmbedded(t, fmt.Sprintf(config, "two")+harness.Cluster{}.WithRoutesTo(one).String())
	clients[two] = harness.Connect(t, two, asA, nats.NoReconnect())
	// A probe is admitted while its server does not know the other's count. Either server may then close a connection
	// for the excess, so a client may have to connect again.
	areConnected := func() bool {
		for srv, nc := range clients {
			if nc.Flush() == nil {
				continue
			}
			if again, err := harness.Dial(srv, asA, nats.NoReconnect(), nats.IgnoreDiscoveredServers()); err == nil {
				t.Cleanup(again.Close)
				clients[srv] = again
			}
			return false
		}
		return true
	}
	full := func(srv harness.Server) bool {
		nc, err := harness.Dial(srv, asA)
		if err == nil {
			nc.Close()
		}
		return err != nil
	}
	for _, srv := range []harness.Server{two, one} {
		harness.WaitUntil(t, "the account is full", func() bool { return areConnected() && full(srv) && areConnected() })
	}

	// The statistics of a server tell of its route.
	var stats struct {
		Statsz struct {
			Routes []struct {
				Name string
				Sent struct{ Msgs int64 }
			}
		}
	}
	sys := harness.Connect(t, two, nats.UserInfo("s", "s"))
	harness.RequestJSON(t, sys, "$SYS.REQ.SERVER.PING.STATSZ", `{"server_name":"two"}`, &stats)
	if r := stats.Statsz.Routes; len(r) == 0 || r[0].Name != "one" {
		t.Errorf("routes %+v", r)
	}

	// A request for the number of subscribers gets one response, with those of all
	// servers.
	harness.Subscribe(t, sys, "news.*")
	harness.Subscribe(t, harness.Connect(t, one, nats.UserInfo("s", "s")), "news.1")
	for _, srv := range []harness.Server{one, two} {
		nc := harness.Connect(t, srv, nats.UserInfo("s", "s"))
		responses := harness.Subscribe(t, nc, "responses")
		if err := nc.PublishRequest("$SYS.DEBUG.SUBSCRIBERS", "responses", []byte("news.1")); err != nil {
			t.Fatal(err)
		}
		harness.Expect(t, responses, "responses", "2")
		harness.ExpectNothing(t, nc, responses)
	}

	one.Stop(t)
	harness.WaitUntil(t, "a connection is accepted again", func() bool { return !full(two) })
}

// A server keeps the others' interest in an account that it does not know yet, since accounts are added by reloading
// one server after the other.
func TestAccountIsAddedServerByServer(t *testing.T) {
	const before, after = `accounts { A { users: [{user: a, password: a}] } }`, `accounts { A { users: [{user: a, password: ` +
		`a}] }, NEW { users: [{user: n, password: n}] } }`
	config := func(name, accounts string, join ...harness.Server) string {
		return "server_name: " + name + harness.Cluster{}.WithRoutesTo(join...).String() + accounts
	}
	one := harness.StartEmbedded(t, config("one", before))
	two := harness.StartEmbedded(t, config("two", before, one))
	asA, asNew := nats.UserInfo("a", "a"), nats.UserInfo("n", "n")
	harness.AwaitDelivery(t, harness.Connect(t, two, asA), harness.Connect(t, one, asA), "old")

	connect := func(srv harness.Server) (nc *nats.Conn) {
		harness.WaitUntil(t, "the new user is known", func() (ok bool) {
			var err error
			nc, err = harness.Dial(srv, asNew)
			return err == nil
		})
		t.Cleanup(nc.Close)
		return nc
	}
	one.Reload(t, config("one", after))
	news := harness.Subscribe(t, connect(one), "news")
	harness.WaitUntil(t, "the other server hears of it", func() bool { return harness.HasInterest(t, two, "news") })
	two.Reload(t, config("two", after, one))
	harness.Publish(t, connect(two), "news", "first")
	harness.Expect(t, news, "news", "first")
}

// A reload that lowers the limit counts the connections of all servers too, and closes no more than necessary.
// [C-18]
func TestLoweredLimitIsForAllServers(t *testing.T) {
	const config = `server_name: %s
		accounts { A { users: [{user: a, password: a}], %s } }`
	one := harness.StartEmbedded(t, fmt.Sprintf(config, "one", "")+harness.Cluster{}.String())
	two := harness.StartEmbedded(t, fmt.Sprintf(config, "two", "")+harness.Cluster{}.WithRoutesTo(one).String())
	asA := nats.UserInfo("a", "a")
	var all []*nats.Conn
	for range 2 {
		for _, srv := range []harness.Server{one, two} {
			all = append(all, harness.Connect(t, srv, asA, nats.NoReconnect()))
		}
	}
	harness.AwaitDelivery(t, all[0], all[1], "there")
	left := func() (n int) {
		for _, nc := range all {
			if nc.IsConnected() {
				n++
			}
		}
		return n
	}
	one.Reload(t, fmt.Sprintf(config, "one", "limits: {max_conn: 3}")+harness.Cluster{}.String())
	harness.WaitUntil(t, "one connection has gone", func() bool { return left() < len(all) })
	if nc, err := harness.Dial(one, asA, nats.IgnoreDiscoveredServers()); err == nil {
		nc.Close()
		t.Error("one more connection is accepted")
	}
	if n := left(); n != 3 {
		t.Errorf("%d connections are left, want 3", n)
	}
}

// An account's limit of leafnodes applies to all servers of a cluster together.
func TestLeafnodeLimitIsForAllServers(t *testing.T) {
	const config = `server_name: %s
		accounts { A { users: [{user: a, password: a}], limits: {max_leafnodes: 1} } }
		leafnodes { listen: "127.0.0.1:-1" }`
	one := harness.StartEmbedded(t, fmt.Sprintf(config, "one")+harness.Cluster{}.String())
	two := harness.StartEmbedded(t, fmt.Sprintf(config, "two")+harness.Cluster{}.WithRoutesTo(one).String())
	admitted := func(srv harness.Server) (*harness.Wire, bool) {
		w := harness.OpenLeaf(t, srv)
		w.Send(t, `CONNECT {"user":"a","pass":"a","name":"edge"}|PING|`)
		for {
			line, ok := w.ReadLine(t)
			if !ok || line == "-ERR 'maximum account active connections exceeded'" {
				return w, false
			}
			if line == "PONG" {
				return w, true
			}
		}
	}
	harness.WaitUntil(t, "the servers are linked", func() bool { return routes(t, one) > 0 && routes(t, two) > 0 })
	if _, ok := admitted(one); !ok {
		t.Fatal("the first leafnode is refused")
	}
	harness.WaitUntil(t, "the account is full on the other server", func() bool {
		w, ok := admitted(two)
		w.Close()
		return !ok && leafs(t, two) == 0
	})
}
