package tracing_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/summary"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestServerThatIsAwayIsNamed(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts + onDisk})
		for _, srv := range c.Servers {
			shop := connectWithName(t, srv, "a", "shop")
			harness.QueueSubscribe(t, shop, "news", "readers")
			send(t, shop, "news", 2)
		}
		nc := connectWithName(t, c.Servers[0], "a", "")
		if r := expectFlows(t, nc, flows.Send, "A shop news 6"); len(r.Flows[0].Instances) != 3 {
			t.Errorf("the instances are %+v", r.Flows[0].Instances)
		}
		c.Servers[2].Stop(t)
		expectServers(t, nc, "[N0 N1] [N2] []")
		expectFlows(t, nc, flows.Send, "A shop news 4")
		c.Start(2)
		r := expectFlows(t, nc, flows.Send, "A shop news 6")
		for kind, name := range map[string]string{flows.MarkStart: "", flows.MarkStop: "", flows.MarkAppeared: "shop", flows.MarkVanished: "shop"} {
			if !hasMark(r, kind, name) {
				t.Errorf("no %s in %v", kind, r.Marks)
			}
		}
	})
}

func startGateways(t *testing.T) (e, w harness.Server) {
	t.Helper()
	east, west := harness.FreeAddr(t), harness.FreeAddr(t)
	start := func(name, listen string) harness.Server {
		const gateway = `gateway { name: %s, listen: %q, gateways: [{name: E, url: "nats://%s"}, {name: W, url: "nats://%s"}] }`
		return harness.StartEmbedded(t, "server_name: "+name+flowsAccounts+fmt.Sprintf(gateway, name, listen, east, west))
	}
	return start("E", east), start("W", west)
}

func TestFlowsCrossGateways(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		e, w := startGateways(t)
		send(t, connectWithName(t, w, "a", "shop"), "news", 2)
		send(t, connectWithName(t, w, "b", "pricing"), "rates", 1)
		expectFlows(t, connectWithName(t, e, "a", ""), flows.Send, "A shop news 2")
		expectFlows(t, connectWithName(t, e, "sys", ""), flows.Send, "A shop news 2; B pricing rates 1")
	})
}

// The operator's query goes from one hub server to the leafnodes, and from there back to the other.
func TestNoServerIsCountedTwice(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts + `leafnodes { listen: "127.0.0.1:-1" }`})
		routes := []string{harness.FreeAddr(t), harness.FreeAddr(t)}
		servers := hub.Servers
		for i, listen := range routes {
			const config = `server_name: L%d, cluster { name: L, listen: %q, routes: ["nats://%s"] }, leafnodes { remotes: [{url: "nats://a:a@%s"}] }`
			leaf := harness.StartEmbedded(t, fmt.Sprintf(config, i, listen, routes[1-i], hub.Servers[i].LeafAddr()))
			send(t, connectWithName(t, leaf, "", "shop"), "news", 1)
		}
		for _, srv := range servers {
			send(t, connectWithName(t, srv, "a", "shop"), "news", 1)
		}
		for _, srv := range servers {
			sys := connectWithName(t, srv, "sys", "")
			expectServers(t, sys, "[L0 L1 N0 N1 N2] [] []")
			if got := describe(askFlows(t, sys, flows.Query{}), flows.Send); got != "A shop news 5" {
				t.Errorf("got %q", got)
			}
		}
	})
}

func TestServersWithoutFlowsAreNamed(t *testing.T) {
	t.Parallel()
	own := harness.StartEmbedded(t, "server_name: NEW\n"+harness.Cluster{}.String())
	harness.StartNATSServer(t, harness.CurrentNATS, "server_name: OTHER\n"+harness.Cluster{Routes: []string{own.ClusterAddr()}}.String())
	expectServers(t, harness.Connect(t, own), "[NEW] [] [OTHER]")
}

func TestFlowsBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	own := harness.StartEmbedded(t, "server_name: NEW\n"+harness.Cluster{}.String())
	last := harness.StartLastRelease(t, "server_name: LAST\n"+harness.Cluster{Routes: []string{own.ClusterAddr()}}.String())
	for _, srv := range []harness.Server{own, last} {
		send(t, connectWithName(t, srv, "", "shop"), "news", 1)
	}
	for _, srv := range []harness.Server{own, last} {
		nc := harness.Connect(t, srv)
		expectServers(t, nc, "[LAST NEW] [] []")
		expectFlows(t, nc, flows.Send, "$G shop news 2")
	}
}

func TestReloadSwitchesFlows(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const on, off = "server_name: S\n", "server_name: S\ntrace { flows: false }"
		srv := harness.StartEmbedded(t, off)
		nc := connectWithName(t, srv, "", "shop")
		send(t, nc, "before", 1)
		expectServers(t, nc, "[] [] [S]")
		srv.Reload(t, on)
		expectServers(t, nc, "[S] [] []")
		send(t, nc, "after", 1)
		if r := expectFlows(t, nc, flows.Send, "$G shop after 1"); !hasMark(r, flows.MarkStart, "") {
			t.Errorf("the marks are %v", r.Marks)
		}
		srv.Reload(t, off)
		expectServers(t, nc, "[] [] [S]")
	})
}

func TestAnswerFitsMaxPayload(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts + "max_payload: 4KB"})
		const letters = "ghijklmnop"
		nc := connectWithName(t, c.Servers[1], "a", "shop")
		for i := range 200 {
			send(t, nc, fmt.Sprintf("%c.%c.%c", letters[i/100], letters[i/10%10], letters[i%10]), 1)
		}
		r, total := askFlows(t, connectWithName(t, c.Servers[0], "a", ""), flows.Query{}), uint64(0)
		for _, f := range r.Flows {
			total += f.Messages
		}
		if total != 200 || !r.Shortened || len(r.Flows) < 2 {
			t.Errorf("%d messages in %+v", total, r)
		}
	})
}

func TestServerThatHasLostItsFiguresIsNamed(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, "server_name: S\n")
		nc := connectWithName(t, srv, "", "shop")
		send(t, nc, "news", 1)
		time.Sleep(time.Minute)
		if gaps := summary.Gaps(askFlows(t, nc, flows.Query{})); len(gaps) > 0 {
			t.Errorf("a new server has the gaps %q", gaps)
		}
		srv.Reload(t, "server_name: S\ntrace { flows: false }")
		time.Sleep(time.Minute)
		srv.Reload(t, "server_name: S\n")
		if gaps := summary.Gaps(askFlows(t, nc, flows.Query{})); len(gaps) != 1 || !strings.Contains(gaps[0], "resumed on S") {
			t.Errorf("the gaps are %q", gaps)
		}
	})
}
