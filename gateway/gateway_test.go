package gateway_test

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

// start starts a server in the named cluster, with gateways configured to the clusters of the servers in remotes. If
// change is not nil, it adjusts the options first.
func start(t *testing.T, name, cluster string, change func(o *server.Options), remotes ...*server.Server) *server.Server {
	t.Helper()
	opts := &server.Options{
		ServerName: name, Host: "127.0.0.1", Port: -1,
		Gateway: conf.GatewayOpts{Name: cluster, Host: "127.0.0.1", Port: -1},
	}
	for _, r := range remotes {
		opts.Gateway.Gateways = append(opts.Gateway.Gateways, &conf.RemoteGatewayOpts{
			Name: r.ClusterName(), URLs: []*url.URL{{Scheme: "nats", Host: r.GatewayAddr().String()}},
		})
	}
	if change != nil {
		change(opts)
	}
	return harness.StartWithOptions(t, opts)
}

// inCluster returns a function that configures a server as a member of a cluster, with routes to the given servers.
func inCluster(cluster string, routes ...*server.Server) func(o *server.Options) {
	return func(o *server.Options) {
		o.Cluster = conf.ClusterOpts{Name: cluster, Host: "127.0.0.1", Port: -1}
		for _, r := range routes {
			o.Routes = append(o.Routes, &url.URL{Scheme: "nats-route", Host: r.ClusterAddr().String()})
		}
	}
}

// Two clusters that are each configured with a gateway to only a third cluster discover each other. A request gets its
// response even if the other clusters have not yet learned of the interest in its reply subject. [G-8] [G-9] [G-26]
// [G-27]
func TestThreeClustersFindEachOther(t *testing.T) {
	a := start(t, "A", "GA", nil)
	b := start(t, "B", "GB", nil, a)
	c := start(t, "C", "GC", nil, a)
	harness.WaitUntil(t, "everybody has two gateways each way", func() bool {
		for _, s := range []*server.Server{a, b, c} {
			if s.NumOutboundGateways() != 2 || s.NumInboundGateways() != 2 {
				return false
			}
		}
		return true
	})
	na := harness.ConnectTo(t, a.ClientURL())
	nb := harness.ConnectTo(t, b.ClientURL())
	nc := harness.ConnectTo(t, c.ClientURL())
	harness.AwaitDelivery(t, na, nb, "probe.1")
	harness.AwaitDelivery(t, nb, nc, "probe.2")
	harness.AwaitDelivery(t, nc, na, "probe.3")
	if _, err := nc.Subscribe("ask", func(m *nats.Msg) {
		if strings.HasPrefix(m.Reply, "_GR_.") {
			t.Errorf("a client sees the reply %q", m.Reply)
		}
		m.Respond(m.Data)
	}); err != nil {
		t.Fatal(err)
	}
	harness.AwaitDelivery(t, nb, nc, "probe.4")
	fresh := harness.ConnectTo(t, b.ClientURL())
	if m, err := fresh.Request("ask", []byte("x"), 10*time.Second); err != nil || string(m.Data) != "x" {
		t.Errorf("response %v, %v", m, err)
	}
}

// With two servers in each cluster, messages reach every server, and a response reaches the requester even if it enters
// the requester's cluster through the other server. [G-10] [G-21] [G-28] [G-31]
func TestClustersOfTwo(t *testing.T) {
	a1 := start(t, "A1", "GA", inCluster("GA"))
	a2 := start(t, "A2", "GA", inCluster("GA", a1))
	b1 := start(t, "B1", "GB", inCluster("GB"), a1)
	b2 := start(t, "B2", "GB", inCluster("GB", b1))
	all := []*server.Server{a1, a2, b1, b2}
	harness.WaitUntil(t, "everybody has a gateway", func() bool {
		for _, s := range all {
			if s.NumOutboundGateways() != 1 || s.NumRoutes() != 1 {
				return false
			}
		}
		return true
	})
	clients := make(map[*server.Server]*nats.Conn)
	for _, s := range all {
		clients[s] = harness.ConnectTo(t, s.ClientURL())
	}
	for i, from := range all {
		for j, to := range all {
			if i != j {
				harness.AwaitDelivery(t, clients[from], clients[to], fmt.Sprintf("probe.%d.%d", i, j))
			}
		}
	}
	for _, responder := range []*server.Server{b1, b2} {
		subject := "ask." + responder.Name()
		if _, err := clients[responder].QueueSubscribe(subject, "q", func(m *nats.Msg) { m.Respond(m.Data) }); err != nil {
			t.Fatal(err)
		}
		for _, s := range []*server.Server{a1, a2} {
			harness.AwaitDelivery(t, clients[s], clients[responder], "known."+s.Name()+responder.Name())
			if m, err := harness.ConnectTo(t, s.ClientURL()).Request(subject, []byte("x"), 10*time.Second); err != nil || string(m.Data) != "x" {
				t.Errorf("%s asks %s: %v, %v", s.Name(), responder.Name(), m, err)
			}
		}
	}
}

// A message for a queue group goes to a member in the publisher's cluster, if there is one. Otherwise it is delivered
// once in another cluster. [G-23]
func TestQueueGroupPrefersLocalCluster(t *testing.T) {
	a := start(t, "A", "GA", nil)
	b := start(t, "B", "GB", nil, a)
	na, nb := harness.ConnectTo(t, a.ClientURL()), harness.ConnectTo(t, b.ClientURL())
	got := make(chan string, 400)
	join := func(nc *nats.Conn, where string) *nats.Subscription {
		sub, err := nc.QueueSubscribe("work", "q", func(*nats.Msg) { got <- where })
		if err != nil {
			t.Fatal(err)
		}
		return sub
	}
	here := join(na, "A")
	join(nb, "B")
	harness.AwaitDelivery(t, na, nb, "probe.1")
	for _, want := range []string{"A", "B"} {
		for range 100 {
			if err := na.Publish("work", nil); err != nil {
				t.Fatal(err)
			}
		}
		for range 100 {
			select {
			case where := <-got:
				if where != want {
					t.Fatalf("a message came to %s, want %s", where, want)
				}
			case <-time.After(10 * time.Second):
				t.Fatalf("not all messages came to %s", want)
			}
		}
		if want == "A" {
			if err := here.Unsubscribe(); err != nil {
				t.Fatal(err)
			}
			harness.AwaitDelivery(t, na, nb, "probe.2")
		}
	}
}

// A queue group that subscribes to reply subjects gets each response once. The response goes to a member in the
// requester's cluster if there is one, and otherwise to a member in another cluster, which may be the responder's.
// [G-23]
func TestQueueGroupGetsResponses(t *testing.T) {
	a := start(t, "A", "GA", nil)
	b := start(t, "B", "GB", nil, a)
	na, nb := harness.ConnectTo(t, a.ClientURL()), harness.ConnectTo(t, b.ClientURL())
	listen := func(nc *nats.Conn) *nats.Subscription {
		sub, err := nc.QueueSubscribeSync("response.*", "listeners")
		if err != nil {
			t.Fatal(err)
		}
		return sub
	}
	if _, err := nb.Subscribe("ask", func(m *nats.Msg) { m.Respond(m.Data) }); err != nil {
		t.Fatal(err)
	}
	ask := func(reply string) {
		responses := harness.Subscribe(t, na, reply)
		if err := na.PublishRequest("ask", reply, []byte(reply)); err != nil {
			t.Fatal(err)
		}
		harness.Next(t, responses)
	}
	there := listen(nb)
	harness.AwaitDelivery(t, na, nb, "probe.1")
	ask("response.1")
	if m := harness.Next(t, there); m.Subject != "response.1" {
		t.Errorf("the group got %q", m.Subject)
	}
	here := listen(na)
	ask("response.2")
	if m := harness.Next(t, here); m.Subject != "response.2" {
		t.Errorf("the group's member at home got %q", m.Subject)
	}
	harness.ExpectNothing(t, nb, there)
}

// A refused connection to the gateway port gets the reason. [G-2] [G-3] [G-5] [G-36]
func TestGatewayPortRejectsInvalidConnections(t *testing.T) {
	a := start(t, "A", "GA", func(o *server.Options) { o.Gateway.RejectUnknown = true })
	for hello, want := range map[string]string{
		"PING|":                     "-ERR 'Authorization Violation'",
		`CONNECT {"lang":"go"}|`:    "-ERR 'attempted to connect to gateway port'",
		`CONNECT {"gateway":"GX"}|`: `-ERR 'Connection to gateway "GA" rejected'`,
		`CONNECT {"gateway":"GX"|`:  "",
		"\x16\x03\x01":              "-ERR",
	} {
		if response := harness.FirstResponse(t, a.GatewayAddr(), hello); !strings.HasPrefix(response, want) || (want == "" && response != "") {
			t.Errorf("%q got the response %q, want %q", hello, response, want)
		}
	}
}

// The refusal on the wire is worded for the other server, so the dialing server logs its own view too. [G-2]
func TestDialerLogsBothGatewayNames(t *testing.T) {
	a := start(t, "A", "GA", nil)
	b := harness.StartEmbedded(t, fmt.Sprintf(`gateway { name: GB, listen: "127.0.0.1:-1", gateways: [{name: WRONG, url: "nats://%s"}] }`, a.GatewayAddr()))
	harness.AwaitLog(t, b, `Failing connection to gateway "WRONG", remote gateway name is "GA"`)
}
