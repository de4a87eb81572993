package tracing_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A message that arrives is never counted as lost, across routes, gateways, leafnodes and accounts: every client's
// requests reach a service on each server, and the responses return.
func TestNothingIsLostBetweenServers(t *testing.T) {
	const accounts = `accounts {
		A { users: [{user: a, password: a}], exports: [{service: "ask.*"}, {stream: "news"}] }
		B { users: [{user: b, password: b}], imports: [{service: {account: A, subject: "ask.*"}}, {stream: {account: A, subject: news}}] }
		SYS {}
	}
	system_account: SYS
	`
	gatewayPort := harness.FreePort(t)
	gateway := func(name string) string {
		var listen string
		if name == "EAST" {
			listen = fmt.Sprintf("listen: \"127.0.0.1:%d\"", gatewayPort)
		} else {
			listen = "listen: \"127.0.0.1:-1\""
		}
		return fmt.Sprintf("gateway { name: %s, %s, gateways: [{name: EAST, url: \"nats://127.0.0.1:%d\"}] }\n", name, listen, gatewayPort)
	}
	one := harness.StartEmbedded(t, "server_name: ONE\n"+accounts+gateway("EAST")+harness.Cluster{Name: "EAST"}.String()+
		`leafnodes { listen: "127.0.0.1:-1" }`)
	two := harness.StartEmbedded(t, "server_name: TWO\n"+accounts+harness.Cluster{Name: "EAST"}.WithRoutesTo(one).String()+
		`gateway { name: EAST, listen: "127.0.0.1:-1" }`)
	west := harness.StartEmbedded(t, "server_name: THREE\n"+accounts+gateway("WEST"))
	edge := harness.StartEmbedded(t, "server_name: EDGE\n"+accounts+fmt.Sprintf(`leafnodes { remotes: [{url: "nats://a:a@%s", account: A}] }`, one.LeafAddr()))

	servers := map[string]harness.Server{"one": one, "two": two, "west": west, "edge": edge}
	clients := make(map[string]*nats.Conn)
	for name, srv := range servers {
		clients[name] = connectAs(t, srv, "a")
		harness.Respond(t, clients[name], "ask."+name, func(*nats.Msg) []byte { return []byte(name) })
	}
	for _, from := range clients {
		for name := range servers {
			harness.WaitUntil(t, "a request finds the service", func() bool {
				// A request or its response may be lost while the links connect, so one attempt must not use up the
				// wait.
				_, err := from.Request("ask."+name, nil, time.Second)
				return err == nil
			})
		}
	}
	news := harness.Subscribe(t, connectAs(t, two, "b"), "news")
	harness.WaitUntil(t, "news arrive", func() bool {
		harness.Publish(t, clients["west"], "news", "")
		_, err := news.NextMsg(50 * time.Millisecond)
		return err == nil
	})
	before := make(map[string]ledger)
	for name, srv := range servers {
		before[name] = dropz(t, srv, "A")
	}
	for name, srv := range servers {
		b := connectAs(t, srv, "b")
		for to := range servers {
			if name != "edge" || to == "edge" { // the leafnode is in account A alone
				harness.Request(t, b, "ask."+to, "")
			}
			harness.Request(t, clients[name], "ask."+to, "")
		}
	}
	harness.Publish(t, clients["west"], "news", "")
	harness.Next(t, news)
	for name, srv := range servers {
		if now := dropz(t, srv, "A"); fmt.Sprint(now.Dropped) != fmt.Sprint(before[name].Dropped) {
			t.Errorf("server %s has lost %v, before it was %v: %+v", name, now.Dropped, before[name].Dropped, now.Last)
		}
		if l := dropz(t, srv, "B"); l.Dropped != nil {
			t.Errorf("server %s has lost %v of account B", name, l.Dropped)
		}
	}
}
