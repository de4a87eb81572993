package route_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/nats-io/nats.go"
)

// startClusterMember starts a server of cluster C that has routes to the given servers.
func startClusterMember(t *testing.T, name string, routes ...*server.Server) *server.Server {
	t.Helper()
	return startInCluster(t, "C", name, routes...)
}

// startInCluster starts a server that has routes to the given servers. The server generates each name that is empty.
func startInCluster(t *testing.T, cluster, name string, routes ...*server.Server) *server.Server {
	t.Helper()
	opts := &server.Options{
		ServerName: name, Host: "127.0.0.1", Port: -1,
		Cluster: conf.ClusterOpts{Name: cluster, Host: "127.0.0.1", Port: -1},
	}
	for _, r := range routes {
		opts.Routes = append(opts.Routes, &url.URL{Scheme: "nats-route", Host: r.ClusterAddr().String()})
	}
	return harness.StartWithOptions(t, opts)
}

// A server with a route to one cluster member discovers all the others. Messages and requests reach other servers in
// one hop, and each message is delivered once.
func TestThreeServersFindEachOther(t *testing.T) {
	a := startClusterMember(t, "A")
	b, c := startClusterMember(t, "B", a), startClusterMember(t, "C", a)
	harness.WaitUntil(t, "everybody has two routes", func() bool {
		return a.NumRoutes() == 2 && b.NumRoutes() == 2 && c.NumRoutes() == 2
	})
	na := harness.ConnectTo(t, a.ClientURL())
	nb := harness.ConnectTo(t, b.ClientURL())
	nc := harness.ConnectTo(t, c.ClientURL())
	harness.AwaitDelivery(t, nb, nc, "probe.1")
	harness.AwaitDelivery(t, nc, na, "probe.2")
	sub, err := nc.SubscribeSync("news.*")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := nc.SubscribeSync("news.a"); err != nil {
		t.Fatal(err)
	}
	harness.AwaitDelivery(t, nb, nc, "probe.3") // once the probe arrives, B also knows the earlier subscriptions
	for i := range 50 {
		if err := nb.Publish("news.a", fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 50 {
		m, err := sub.NextMsg(10 * time.Second)
		if err != nil || string(m.Data) != fmt.Sprint(i) {
			t.Fatalf("message %d: %v, %v", i, m, err)
		}
	}
	if n, _, _ := sub.Pending(); n != 0 {
		t.Errorf("%d messages came twice", n)
	}
	if _, err := na.Subscribe("ask", func(m *nats.Msg) { m.Respond(m.Data) }); err != nil {
		t.Fatal(err)
	}
	harness.AwaitDelivery(t, nb, na, "probe.4")
	if m, err := nb.Request("ask", []byte("x"), 10*time.Second); err != nil || string(m.Data) != "x" {
		t.Errorf("response %v, %v", m, err)
	}
}

// The members of a queue group get equal shares of the messages, whichever server they are on. With one member on the
// publisher's server and three on another server, the local member gets about a quarter. [P-18]
func TestQueueGroupOverServers(t *testing.T) {
	a := startClusterMember(t, "A")
	b := startClusterMember(t, "B", a)
	na, nb := harness.ConnectTo(t, a.ClientURL()), harness.ConnectTo(t, b.ClientURL())
	harness.AwaitDelivery(t, na, nb, "probe.1")
	got := make(chan string, 4000)
	join := func(nc *nats.Conn, where string) {
		if _, err := nc.QueueSubscribe("work", "q", func(*nats.Msg) { got <- where }); err != nil {
			t.Fatal(err)
		}
	}
	join(na, "A")
	for range 3 {
		join(nb, "B")
	}
	harness.AwaitDelivery(t, na, nb, "probe.2")
	const n = 2000
	for range n {
		if err := na.Publish("work", nil); err != nil {
			t.Fatal(err)
		}
	}
	count := map[string]int{}
	for range n {
		select {
		case where := <-got:
			count[where]++
		case <-time.After(10 * time.Second):
			t.Fatalf("only %v of %d messages came", count, n)
		}
	}
	if here := count["A"]; here < n/4-150 || here > n/4+150 {
		t.Errorf("%d of %d stayed here, want about %d", here, n, n/4)
	}
}

// A lost route is dialed again, and the servers exchange their interest again on the new connection.
func TestRouteReconnects(t *testing.T) {
	a := startClusterMember(t, "A")
	b := startClusterMember(t, "B", a)
	na := harness.ConnectTo(t, a.ClientURL())
	sub, err := na.SubscribeSync("still")
	if err != nil {
		t.Fatal(err)
	}
	nb := harness.ConnectTo(t, b.ClientURL())
	harness.AwaitDelivery(t, nb, na, "probe.1")
	b.Shutdown()
	harness.WaitUntil(t, "the route is gone", func() bool { return a.NumRoutes() == 0 })
	again := startClusterMember(t, "B", a)
	harness.AwaitDelivery(t, harness.ConnectTo(t, again.ClientURL()), na, "probe.2")
	if err := harness.ConnectTo(t, again.ClientURL()).Publish("still", nil); err != nil {
		t.Fatal(err)
	}
	if _, err := sub.NextMsg(10 * time.Second); err != nil {
		t.Error(err)
	}
}

// A connection that sends invalid input to the cluster port is refused, either with an -ERR that gives the reason or
// without a response. The server still accepts routes afterwards.
func TestInvalidConnectionsToClusterPort(t *testing.T) {
	a := startClusterMember(t, "A")
	for hello, want := range map[string]string{
		"PING|":                                                     "-ERR 'Authorization Violation'",
		`CONNECT {"lang":"go","cluster":"C"}|`:                      "-ERR 'attempted to connect to route port'",
		`CONNECT {"name":"X","cluster":"_"}|`:                       `-ERR 'Rejecting connection, cluster name "_" is reserved'`,
		`CONNECT {"name":"X","cluster":"D"}|`:                       `-ERR 'Rejecting connection, cluster name "D" does not match "C"'`,
		`CONNECT {"name":"X","cluster":"C","gateway":"G"}|`:         `-ERR 'Rejecting connection from gateway "G" on the Route port'`,
		`CONNECT {"name":"X","cluster":"C"}|INFO {]|`:               "",
		`CONNECT {"name":"X","cluster":"C"}|RMSG $G a 99999999999|`: "",
		"\x16\x03\x01":                                              "-ERR",
	} {
		if response := harness.FirstResponse(t, a.ClusterAddr(), hello); !strings.HasPrefix(response, want) || (want == "" && response != "") {
			t.Errorf("%q got the response %q, want %q", hello, response, want)
		}
	}
	b := startClusterMember(t, "B", a)
	harness.AwaitDelivery(t, harness.ConnectTo(t, a.ClientURL()), harness.ConnectTo(t, b.ClientURL()), "probe")
}
