package jetstream_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

const accountSecret = "card 4111"

// startWithSystemLeafnodes starts four servers, one of them behind a gateway, whose system account
// takes leafnodes and exports everything to the account WATCH.
func startWithSystemLeafnodes(t *testing.T) *jsCluster {
	s := startCluster(t, 4, 1, `leafnodes { listen: "127.0.0.1:-1" }
		accounts {
			A { jetstream: enabled, users: [{user: a, password: a}] }
			SYS { users: [{user: sys, password: sys}], exports: [{stream: ">"}] }
			WATCH { users: [{user: watch, password: watch}], imports: [{stream: {account: SYS, subject: ">"}, prefix: sys}] }
		}`)
	must[jetstream.Stream](t)(s.clients[0].CreateStream(t.Context(), jetstream.StreamConfig{Name: "PAY", Replicas: 3}))
	s.leaderOf("PAY", 3)
	return s
}

// systemLeafnode connects to a server as a leafnode of the system account, with a domain of its own.
func systemLeafnode(t *testing.T, srv harness.Server, name string) *harness.Wire {
	w := harness.OpenLeaf(t, srv)
	w.Send(t, fmt.Sprintf(`CONNECT {"user":"sys","pass":"sys","headers":true,"name":%q,"cluster":%[1]q,"domain":"edge"}|`, name))
	w.ExpectAlive(t)
	return w
}

// readSecret reads the first message of the stream PAY through the API.
func readSecret(t *testing.T, nc *nats.Conn) {
	t.Helper()
	var got struct{ Message struct{ Data []byte } }
	harness.RequestJSON(t, nc, "$JS.API.STREAM.MSG.GET.PAY", `{"seq":1}`, &got)
	if string(got.Message.Data) != accountSecret {
		t.Fatalf("the account reads %q", got.Message.Data)
	}
}

// No client or leafnode of the system account receives an account's messages, whether servers replicate them or respond
// with them, and whatever it subscribes to. [P-32]
func TestSystemUsersHearNoServerTraffic(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startWithSystemLeafnodes(t)
		heard := make(chan *nats.Msg, 1<<16)
		var clients []*nats.Conn
		var leafnodes []*harness.Wire
		for i, srv := range s.servers {
			sys, watch := harness.Connect(t, srv, nats.UserInfo("sys", "sys")), harness.Connect(t, srv, nats.UserInfo("watch", "watch"))
			leaf := systemLeafnode(t, srv, fmt.Sprint("leaf", i))
			for _, pattern := range []string{">", "$SYS.>", core.ReplicationPrefix + ">", core.ReplicationPrefix + "*.GROUPS", "$JS.API.>", "_R_.>"} {
				must[*nats.Subscription](t)(sys.ChanSubscribe(pattern, heard))
				must[*nats.Subscription](t)(sys.ChanQueueSubscribe(pattern, "q", heard))
				must[*nats.Subscription](t)(watch.ChanSubscribe("sys."+pattern, heard))
				if pattern != "$JS.API.>" { // which a leafnode of another domain may not subscribe to
					leaf.Send(t, fmt.Sprintf("LS+ %s|LS+ %[1]s q 1|", pattern))
				}
			}
			leaf.ExpectAlive(t)
			harness.Flush(t, watch)
			clients, leafnodes = append(clients, sys, watch), append(leafnodes, leaf)
		}
		for i := 0; i < len(clients); i += 2 {
			for j := 0; j < len(clients); j += 2 {
				harness.AwaitDelivery(t, clients[i], clients[j], fmt.Sprint("sync.", i, ".", j))
			}
		}

		for _, nc := range s.conns {
			harness.Request(t, nc, "PAY", accountSecret)
			readSecret(t, nc)
		}
		s.leaderOf("PAY", 3)

		private := func(text string) bool {
			return strings.Contains(text, core.ReplicationPrefix) || strings.Contains(text, "$JS.API.") ||
				strings.Contains(text, "_R_.") || strings.Contains(text, accountSecret)
		}
		for _, nc := range clients {
			harness.Flush(t, nc)
		}
		for len(heard) > 0 {
			if m := <-heard; private(m.Subject) || strings.Contains(string(m.Data), accountSecret) {
				t.Fatalf("a client got a message on %s", m.Subject)
			}
		}
		for _, leaf := range leafnodes {
			for _, line := range leaf.ExpectAlive(t) {
				if !strings.HasPrefix(line, "LS") && private(line) {
					t.Fatalf("a leafnode got %s", harness.Printable([]byte(line)))
				}
			}
		}
	})
}

// Servers announce their reply prefixes to leafnodes. A leafnode that subscribes to them gets no API response, whether
// it is in another domain, or is in the same domain but is denied access to the API. [P-32]
func TestSystemLeafnodeHearsNoResponseByReplyPrefix(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 4, 1, `leafnodes { listen: "127.0.0.1:-1" }
		accounts {
			A { jetstream: enabled, users: [{user: a, password: a}] }
			SYS { users: [{user: sys, password: sys}, {user: monitor, password: m, permissions: {publish: {deny: "$JS.API.>"}, subscribe: {deny: "$JS.API.>"}}}] }
		}`)
		must[jetstream.Stream](t)(s.clients[0].CreateStream(t.Context(), jetstream.StreamConfig{Name: "PAY", Replicas: 3}))
		s.leaderOf("PAY", 3)
		for _, nc := range s.conns { // a server subscribes to its prefix at its first request
			harness.Request(t, nc, "PAY", accountSecret)
			readSecret(t, nc)
		}
		var leafnodes []*harness.Wire
		for i, srv := range s.servers {
			for j, connect := range []string{
				`"user":"sys","pass":"sys","domain":"edge"`, `"user":"monitor","pass":"m"`, `"user":"monitor","pass":"m","is_hub":true`,
			} {
				leaf := harness.OpenLeaf(t, srv)
				leaf.Send(t, fmt.Sprintf(`CONNECT {%s,"headers":true,"name":"leaf%d-%d"}|LS+ _GR_.>|`, connect, i, j))
				leafnodes = append(leafnodes, leaf)
			}
		}
		prefixes := make(map[string]bool)
		s.await("all reply prefixes", func() error {
			for _, leaf := range leafnodes {
				for _, line := range leaf.ExpectAlive(t) {
					if strings.HasPrefix(line, "LS+ _R_.") {
						prefixes[line] = true
					}
				}
			}
			if len(prefixes) < len(s.servers) {
				return fmt.Errorf("only %v", prefixes)
			}
			return nil
		})
		for _, leaf := range leafnodes {
			for line := range prefixes {
				leaf.Send(t, line+"|")
			}
			leaf.ExpectAlive(t)
		}
		var clients []*nats.Conn
		for _, srv := range s.servers {
			clients = append(clients, harness.Connect(t, srv, nats.UserInfo("sys", "sys")))
		}
		reachAll := func(subject string) { // routes and gateways keep the order of interest and messages
			for i, from := range clients {
				for j, to := range clients {
					harness.AwaitDelivery(t, from, to, fmt.Sprint(subject, i, ".", j))
				}
			}
		}
		reachAll("before.")
		for _, nc := range s.conns {
			readSecret(t, nc)
		}
		reachAll("after.")
		for i, leaf := range leafnodes {
			for _, line := range leaf.ExpectAlive(t) {
				if strings.Contains(line, "stream_msg_get_response") {
					t.Errorf("leafnode %d of N%d got %s", i%3, i/3+1, line)
				}
			}
		}
	})
}

// No client or leafnode of the system account sends requests in the name of a server or of another
// account, to its own server or to one behind a route or gateway. [P-32]
func TestSystemUsersForgeNoServerTraffic(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startWithSystemLeafnodes(t)
		harness.Request(t, s.conns[0], "PAY", accountSecret)
		const purge = `{"from":"x","what":"serve","body":{"account":"A","subject":"$JS.API.STREAM.PURGE.PAY"}}`
		for i, srv := range s.servers {
			leaf, client := systemLeafnode(t, srv, fmt.Sprint("leaf", i)), harness.OpenWire(t, srv)
			client.Send(t, `CONNECT {"user":"sys","pass":"sys","verbose":false}|`)
			before, sent := deniedPublishes(t, srv), 0
			for j := range s.servers {
				to := core.ReplicationPrefix + token.HashName(fmt.Sprint("N", j+1), 16) + ".CALL"
				client.Send(t, fmt.Sprintf("PUB %s %d|%s|", to, len(purge), purge))
				if got := client.ExpectAlive(t); len(got) != 1 || !strings.Contains(got[0], "Permissions Violation for Publish") {
					t.Errorf("the client is told %q", got)
				}
				for _, prefix := range []string{"", "_GR_.cccccc.ssssss."} { // several at once would make a burst
					leaf.Send(t, strings.Repeat(fmt.Sprintf("LMSG %s %d|%s|", prefix+to, len(purge), purge), 3))
				}
				sent += 1 + 2*3
			}
			leaf.ExpectAlive(t)
			if n := deniedPublishes(t, srv) - before; n != sent {
				t.Errorf("N%d has dropped %d of %d requests", i+1, n, sent)
			}

			var response struct {
				Error struct {
					Code int `json:"err_code"`
				}
			}
			m := must[*nats.Msg](t)(harness.Connect(t, srv, nats.UserInfo("sys", "sys")).RequestMsg(
				&nats.Msg{Subject: "$JS.API.STREAM.PURGE.PAY", Header: nats.Header{"Nats-Request-Info": {`{"acc":"A"}`}}}, timeout))
			check(t, json.Unmarshal(m.Data, &response))
			if response.Error.Code != 10039 {
				t.Errorf("a purge in the name of another account gets the response %s", m.Data)
			}
		}
		if st := must[jetstream.Stream](t)(s.clients[0].Stream(t.Context(), "PAY")); st.CachedInfo().State.Msgs != 1 {
			t.Error("the stream was purged")
		}
	})
}

// A leafnode of the system account speaks for other accounts only within its own domain. [P-32]
func TestSystemLeafnodeOfAnotherDomain(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, fmt.Sprintf(`jetstream { store_dir: %q, domain: hub }, leafnodes { listen: "127.0.0.1:-1" }, system_account: SYS
		accounts { A { jetstream: enabled, users: [{user: a, password: a}] }, SYS { users: [{user: sys, password: sys}] } }`, t.TempDir()))
		requestAPI(t, harness.Connect(t, srv, nats.UserInfo("a", "a")), "STREAM.CREATE.PAY", `{"name":"PAY"}`)
		for domain, want := range map[string]string{"edge": `"err_code":10039`, "hub": `"name":"PAY"`} {
			const header = "NATS/1.0\r\nNats-Request-Info: {\"acc\":\"A\"}\r\n\r\n"
			w := harness.OpenLeaf(t, srv)
			w.Send(t, fmt.Sprintf(`CONNECT {"user":"sys","pass":"sys","headers":true,"name":%q,"domain":%[1]q}|LS+ _R_.%[1]s.>|`, domain))
			api := map[string]string{"edge": "$JS.hub.API", "hub": "$JS.API"}[domain] // as each server sends it
			w.Send(t, fmt.Sprintf("HMSG %s.STREAM.INFO.PAY _R_.%s.1 %d %[3]d|%s|", api, domain, len(header), header))
			for line := ""; !strings.HasPrefix(line, "LMSG _R_."); {
				var open bool
				line, open = w.ReadLine(t)
				if !open {
					t.Fatal("the link was closed")
				}
			}
			if line, _ := w.ReadLine(t); !strings.Contains(line, want) {
				t.Errorf("a leafnode of the domain %s is told %s", domain, line)
			}
		}
	})
}

// A system user's wildcard in another cluster draws no Raft or API traffic across the gateway. It would load the link,
// and a nats-server would deliver it. [P-32]
func TestSystemUsersWildcardDrawsNoServerTrafficAcrossGateway(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startWithSystemLeafnodes(t)
		near, far := s.servers[0], s.servers[len(s.servers)-1]
		listener := harness.Connect(t, far, nats.UserInfo("sys", "sys"))
		must[*nats.Subscription](t)(listener.SubscribeSync(">"))
		sender := harness.Connect(t, near, nats.UserInfo("sys", "sys"))
		harness.AwaitDelivery(t, sender, listener, "before")
		for _, nc := range s.conns {
			harness.Request(t, nc, "PAY", accountSecret)
			readSecret(t, nc)
		}
		harness.AwaitDelivery(t, sender, listener, "after")
		var page json.RawMessage
		harness.GetJSON(t, far, "/dropz?acc=SYS", &page)
		for _, prefix := range []string{core.ReplicationPrefix, "$JS.API.", "_R_."} {
			if strings.Contains(string(page), prefix) {
				t.Errorf("the other cluster has dropped messages on %s>: %s", prefix, page)
			}
		}
	})
}
