package security_test

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/trace"
)

// The callout's service can be behind a leafnode whose user is one of the leafnodes block.
func TestServiceBehindUserOfLeafnodesBlock(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, appWithCallout+
			`leafnodes { listen: "127.0.0.1:-1", authorization { user: link, password: pw, account: APP } }`)
		edge := harness.StartEmbedded(t, loginAccounts("", "")+remoteTo(hub, "link"))
		s := new(loginService).run(t, logIn(t, edge, "service"))
		logIn(t, hub, "anybody")
		if n := s.requests.Load(); n != 1 {
			t.Errorf("the service got %d requests", n)
		}
	})
}

// If the callout names nobody, the name that a client has given makes it an insider only if the client has proved it.
// [A-32] [D-2]
func TestClaimedNameMakesNoInsider(t *testing.T) {
	srv := harness.StartEmbedded(t, appWithCallout+`trace { domain: hub, view: opaque, insiders: ["APP/plain"] }`)
	new(loginService).run(t, logIn(t, srv, "service"))
	for password, wantFull := range map[string]bool{"pw": true, "guess": false} {
		nc := harness.Connect(t, srv, nats.UserInfo("plain", password))
		harness.Subscribe(t, harness.Connect(t, srv, nats.UserInfo("u", "p"), nats.Name("the receiver")), "a")
		traces := harness.Subscribe(t, nc, "traces."+password)
		harness.PublishMsg(t, nc, &nats.Msg{Subject: "a", Header: nats.Header{"Nats-Trace-Dest": {traces.Subject}, trace.ViewHeader: {"full"}}})
		if got := harness.Next(t, traces).Data; strings.Contains(string(got), "the receiver") != wantFull {
			t.Errorf("with the password %q, the trace is %s", password, got)
		}
	}
}

// A second CONNECT ends the first user's permissions to respond. [P-28]
func TestSecondLoginInheritsNoResponse(t *testing.T) {
	srv := harness.StartEmbedded(t, `authorization { users: [{user: plain, password: pw}
		{user: one, password: pw, permissions {allow_responses: true}}, {user: two, password: pw, permissions {allow_responses: true}}] }`)
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"verbose":false,"user":"one","pass":"pw"}|SUB work 1|`)
	w.ExpectAlive(t)
	if err := logIn(t, srv, "plain").PublishRequest("work", "reply", nil); err != nil {
		t.Fatal(err)
	}
	w.ExpectLines(t, "MSG work 1 reply 0", "")
	w.Send(t, `CONNECT {"user":"two"}|PUB reply 0||`)
	if got := w.ExpectAlive(t); !slices.Contains(got, `-ERR 'Permissions Violation for Publish to "reply"'`) {
		t.Errorf("got %q", got)
	}
}

// Servers whose certificates name the user of the cluster form it without any password.
func TestRoutesMapCertificates(t *testing.T) {
	ca := harness.NewAuthority(t)
	config := func(email, routes string) string {
		cert, key := ca.Issue(t, email, email)
		return fmt.Sprintf(`cluster { name: C, listen: "127.0.0.1:-1", routes: [%s], authorization { user: "route@example.com" }
			tls { cert_file: %q, key_file: %q, ca_file: %q, verify_and_map: true } }`, routes, cert, key, ca.File)
	}
	seed := harness.StartEmbedded(t, config("route@example.com", ""))
	route := fmt.Sprintf("%q", "nats://"+seed.ClusterAddr())
	one := harness.StartEmbedded(t, config("route@example.com", route))
	two := harness.StartEmbedded(t, config("route@example.com", route))
	harness.AwaitDelivery(t, harness.Connect(t, one), harness.Connect(t, two), "a")
	stranger := harness.StartEmbedded(t, config("client@example.com", route))
	harness.AwaitLog(t, stranger, "Authorization Violation")
}

// A hub and an edge that both have the callout share a service on the hub.
func TestHubAndEdgeShareService(t *testing.T) {
	for _, subject := range []string{loginSubject, "$SYS.REQ.USER.*"} {
		harness.Simulate(t, func(t *testing.T) {
			hub := harness.StartEmbedded(t, appWithCallout+leafListener)
			edge := harness.StartEmbedded(t, appWithCallout+remoteTo(hub, "link"))
			s := (&loginService{subject: subject}).run(t, logIn(t, hub, "service"))
			logIn(t, edge, "near")
			logIn(t, hub, "far")
			if n := s.requests.Load(); n != 2 {
				t.Errorf("%s: the service got %d requests", subject, n)
			}
		})
	}
}

// The leafnode port shows no WebSocket address that the cluster does not advertise.
func TestLeafnodePortShowsNoUnadvertisedAddress(t *testing.T) {
	for _, noAdvertise := range []bool{false, true} {
		srv := harness.StartEmbedded(t, leafListener+fmt.Sprintf(`
			cluster { name: C, listen: "127.0.0.1:-1", no_advertise: %v }
			websocket { listen: "127.0.0.1:-1", no_tls: true, advertise: "inner.example:80" }`, noAdvertise))
		nc := testutil.Must(net.Dial("tcp", srv.LeafAddr()))
		info := testutil.Must(bufio.NewReader(nc).ReadString('\n'))
		nc.Close()
		if strings.Contains(info, "inner.example") == noAdvertise {
			t.Errorf("no_advertise %v: %s", noAdvertise, info)
		}
	}
}

// With no_advertise, a hub gives its leafnodes no address to dial. The list is there, because nats-server 2.9 needs it.
func TestHubAdvertisesNoAddress(t *testing.T) {
	srv := harness.StartEmbedded(t, `leafnodes { listen: "127.0.0.1:-1", no_advertise: true }`)
	nc := testutil.Must(net.Dial("tcp", srv.LeafAddr()))
	defer nc.Close()
	info := testutil.Must(bufio.NewReader(nc).ReadString('\n'))
	if !strings.Contains(info, `"leafnode_urls":[]`) {
		t.Error(info)
	}
}

// A max_connections of 0 or less closes the clients at a reload, and refuses new ones. [C-25]
func TestNoConnectionsAdmitNoClient(t *testing.T) {
	for _, limit := range []string{"0", "-1"} {
		srv := harness.StartEmbedded(t, "max_connections: 10")
		before := harness.OpenWire(t, srv)
		before.Send(t, `CONNECT {"verbose":false}|`)
		before.ExpectAlive(t)
		srv.Reload(t, "max_connections: "+limit)
		for _, w := range []*harness.Wire{before, harness.OpenWire(t, srv)} {
			if got := w.ReadUntilClosed(t); !slices.Contains(got, "-ERR 'maximum connections exceeded'") {
				t.Errorf("limit %s: a client gets %q", limit, got)
			}
		}
		harness.AwaitLog(t, srv, "refuses every client")
	}
}

// The log warns of accounts that may store more than the disk holds, which no check of the file can know. [J-132]
func TestExcessStorageLimitsAreLogged(t *testing.T) {
	srv := harness.StartEmbedded(t, fmt.Sprintf(`jetstream { store_dir: %q }
		accounts { A { jetstream { max_file: 9000000000000000000 } }, B { jetstream { max_file: 9000000000000000000 } } }`, t.TempDir()))
	harness.AwaitLog(t, srv, "may store 18000000000000000000 bytes together, but max_file_store")
}
