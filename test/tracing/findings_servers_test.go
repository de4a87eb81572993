package tracing_test

// This file tests the findings about servers, and that all tools have the same list. [I-57]

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// askInVain makes enough requests for a finding.
func askInVain(nc *nats.Conn, subject string) {
	for range 3 {
		nc.Request(subject, nil, time.Second)
	}
}

// sumFindings returns the sum of midge_findings over the servers, for the series whose labels have a text.
func sumFindings(t *testing.T, labels string, servers ...harness.Server) (sum int) {
	t.Helper()
	for _, srv := range servers {
		_, page := harness.Get(t, srv, "/metrics")
		for line := range strings.Lines(string(page)) {
			if strings.HasPrefix(line, "midge_findings{") && strings.Contains(line, labels) {
				sum += testutil.Must(strconv.Atoi(strings.Fields(line)[1]))
			}
		}
	}
	return sum
}

func TestServerThatHasGoneIsOneFinding(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		js := testutil.Must(jetstream.New(connectWithName(t, c.Servers[0], "a", "setup")))
		s := testutil.Must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "SINGLE", Subjects: []string{"single"}}))
		host := testutil.Must(strconv.Atoi(s.CachedInfo().Cluster.Leader[1:]))
		js.Conn().Close()
		other := c.Servers[(host+1)%3]
		a := startDrill(t, []harness.Server{other})
		a.call("checkout", "single")
		a.call("storefront", "prices")
		service := harness.Connect(t, c.Servers[host], nats.UserInfo("a", "a"), nats.NoReconnect())
		a.serve(service, "prices", succeed)
		time.Sleep(2 * time.Minute)

		c.Servers[host].Stop(t)
		time.Sleep(time.Minute)
		want := fmt.Sprintf(`server_gone: The server N%d has been gone for .*, which leaves SINGLE without a leader\.`, host)
		expectOpenFindings(t, connectWithName(t, other, "sys", "operator"), "for the operator", want)
		user := connectWithName(t, other, "a", "user")
		expectOpenFindings(t, user, "for a user", want)

		c.Start(host)
		a.serve(connectWithName(t, other, "a", ""), "prices", succeed)
		for range 9 { // the period still has the symptoms
			time.Sleep(flows.Step)
			expectOpenFindings(t, user, "after its return", "")
		}
	})
}

func TestHubThatHasGoneIsOneFinding(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, flowsAccounts+leafPort)
		edge := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://a:a@%s"}] }`, hub.LeafAddr()))
		a := startDrill(t, []harness.Server{edge})
		a.serve(harness.Connect(t, hub, nats.UserInfo("a", "a"), nats.NoReconnect()), "prices", succeed)
		time.Sleep(time.Second)
		a.call("till", "prices")
		time.Sleep(2 * time.Minute)
		hub.Stop(t)
		time.Sleep(5 * time.Minute)
		expectOpenFindings(t, a.connect("user"), "at the edge", `\$G server_gone: There is no connection for the hub .*`)
	})
}

func TestLinkThatHasStalledLeavesNoFinding(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, "server_name: hub\n"+flowsAccounts+leafPort)
		proxy := harness.NewFaultProxy(t, hub.LeafAddr())
		edge := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://a:a@%s"}] }`, proxy.Addr()))
		a := startDrill(t, []harness.Server{edge})
		a.serve(connectWithName(t, hub, "a", "pricing"), "prices", succeed)
		time.Sleep(time.Second)
		a.call("till", "prices")
		user := a.connect("user")
		time.Sleep(2 * time.Minute)
		proxy.StallOnText("prices")
		time.Sleep(30 * time.Second)
		expectOpenFindings(t, user, "during the stall", `\$G server_gone: The server hub does not answer\.`)
		proxy.EndStall()
		for range 9 {
			time.Sleep(flows.Step)
			expectOpenFindings(t, user, "after the stall", "")
		}
	})
}

func TestAccountAtItsLimitOfLeafnodesIsAFinding(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, `accounts { A { users: [{user: a, password: a}], limits: {max_leafnodes: 1} } }`+"\n"+leafPort)
		for range 2 {
			harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://a:a@%s"}] }`, hub.LeafAddr()))
		}
		time.Sleep(flows.Step)
		expectOpenFindings(t, connectWithName(t, hub, "a", "user"), "at the hub", `A limit: The account is at its limit of leafnodes, .*`)
	})
}

func TestDeviceThatHangsIsAFinding(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, storeConfig(t.TempDir())+`server_name: m, mqtt { listen: "127.0.0.1:-1", ack_wait: "5s" }`)
		harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: "display"}).Subscribe("t", 1)
		sensor := harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: "sensor"})
		for range 50 {
			sensor.Publish("t", "21", 1)
			time.Sleep(time.Second)
		}
		expectOpenFindings(t, harness.Connect(t, srv), "after 50 s", `\$G stuck: .* is stuck: .* again and again.*`)
	})
}

func TestRefusedCertificatesAreAFinding(t *testing.T) {
	t.Parallel()
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	srv := harness.StartBinary(t, fmt.Sprintf(`tls { cert_file: %q, key_file: %q, ca_file: %[1]q, verify: true }`, cert, key))
	harness.WaitUntil(t, "the logins are a finding", func() bool {
		if _, err := harness.Dial(srv, nats.Secure(ca.ClientTLSConfig())); err == nil {
			t.Fatal("a client without a certificate has connected")
		}
		return sumFindings(t, `kind="login"`, srv) == 1
	})
}

func TestNextServerCountsForOneThatIsFrozen(t *testing.T) {
	t.Parallel()
	servers := harness.Cluster{}.Start(t, harness.StartBinary, 2, func(i int) string { return fmt.Sprintf("server_name: n%d\n", i) + flowsAccounts })
	harness.AwaitDelivery(t, connectWithName(t, servers[0], "a", "probe"), connectWithName(t, servers[1], "a", "probe"), "up")
	defer harness.Pause(t, servers[0])()
	if n := sumFindings(t, `kind="server_gone"`, servers[1]); n != 1 {
		t.Errorf("the metrics have %d servers that are gone", n)
	}
}

func TestEachFindingIsCountedOnOneServer(t *testing.T) {
	t.Parallel()
	hubs := harness.Cluster{}.Start(t, harness.StartBinary, 2, func(int) string { return flowsAccounts + leafPort })
	const leaf = `accounts { A { users: [{user: a, password: a}] }, OWN { users: [{user: own, password: own}] } }
leafnodes { remotes: [{url: "nats://a:a@%s", account: A}] }`
	edge := harness.StartBinary(t, fmt.Sprintf(leaf, hubs[1].LeafAddr()))
	all := append(hubs, edge)
	harness.AwaitDelivery(t, connectWithName(t, hubs[0], "a", "probe"), connectWithName(t, edge, "a", "probe"), "up")
	for _, srv := range all { // too few on each server
		connectWithName(t, srv, "a", "shop").Request("nobody", nil, time.Second)
	}
	askInVain(connectWithName(t, edge, "own", "till"), "nobody")
	for _, account := range []string{"A", "OWN"} {
		if n := sumFindings(t, fmt.Sprintf(`{account=%q,account_name=%[1]q,kind="no_response"`, account), all...); n != 1 {
			t.Errorf("%s has %d findings in the metrics", account, n)
		}
	}
}

func TestExpectedFindingsRaiseNothing(t *testing.T) {
	t.Parallel()
	config := storeConfig(t.TempDir()) + flowsAccounts
	srv := harness.StartBinary(t, config)
	nc := connectWithName(t, srv, "a", "shop")
	askInVain(nc, "registry.find")
	expect := func(status int, text string) {
		t.Helper()
		for _, command := range [][]string{{"flows"}, {"explain", "--all-streams"}} {
			c := harness.StartCommand(t, append(command, "--server", srv.URL(), "--user", "a", "--password", "a")...)
			if got := c.Wait(t); got != status || !strings.Contains(c.Stdout(), text+":\n  3 of 3 requests from shop on registry.find") {
				t.Errorf("%v exits with %d:\n%s", command, got, c.Stdout())
			}
		}
		if n := sumFindings(t, "", srv); n != status {
			t.Errorf("the metrics have %d findings", n)
		}
	}
	expect(1, "Needs attention")
	srv.Reload(t, config+`trace { expected: [{account: A, kind: no_response, subject: "registry.>"}] }`)
	expect(0, "Expected")
}

func TestFindingsFollowPermissions(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, storeConfig(t.TempDir())+flowsAccounts)
		nc := connectWithName(t, srv, "a", "shop")
		declareStream(t, nc, jetstream.StreamConfig{Name: "SECRET", Subjects: []string{"secret"}, MaxMsgs: 1, Discard: jetstream.DiscardNew})
		send(t, nc, "secret", 2)
		askInVain(nc, "open.find")
		askInVain(nc, "hidden.find")
		for range 5 {
			harness.Dial(srv, nats.UserInfo("a", "wrong"))
		}
		time.Sleep(time.Second)
		const limit, requests = `A limit: SECRET .*\n`, `A no_response: .* on hidden.find .*\nA no_response: .* on open.find .*`
		expectOpenFindings(t, connectWithName(t, srv, "sys", ""), "for the operator", limit+requests+`\nlogin: 5 logins of the user a were refused\.`)
		expectOpenFindings(t, nc, "for a user", limit+requests)
		expectOpenFindings(t, connectWithName(t, srv, "narrow", ""), "for a restricted user", `A no_response: .* on open.find .*`)
		expectOpenFindings(t, connectWithName(t, srv, "b", ""), "for another account", "")
	})
}

func TestChangeIsTheNewPastAfterADay(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, flowsAccounts)
		nc := connectWithName(t, srv, "a", "sensor")
		sub := harness.Subscribe(t, nc, "reading")
		sendFor := func(d, interval time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(interval) {
				send(t, nc, "reading", 1)
			}
		}
		sendFor(2*time.Minute, time.Second)
		sub.Unsubscribe()
		sendFor(23*time.Hour, flows.Step/2)
		expectOpenFindings(t, nc, "after 23 hours", `A unread: .*`)
		sendFor(2*time.Hour, flows.Step/2)
		expectOpenFindings(t, nc, "after 25 hours", "")
	})
}

func TestUnreadEventsWithoutAPastRaiseNothing(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		nc := connectWithName(t, harness.StartEmbedded(t, flowsAccounts), "a", "shop")
		send(t, nc, "invoice.crated", 4)
		got := describeFindings(expectOpenFindings(t, nc, "at first", "").New)
		if got != "A unread: 4 of 4 messages from shop on invoice.crated reached nobody." {
			t.Errorf("the new ones are %q", got)
		}
	})
}

func TestSlowConsumerIsAFinding(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, "max_payload: 64KB, max_pending: 64KB, write_deadline: 100ms")
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"name":"recorder","verbose":false}`+"\r\nSUB frames 1\r\n")
	w.ExpectAlive(t)
	camera := connectWithName(t, srv, "", "camera")
	harness.WaitUntil(t, "the recorder is a finding", func() bool {
		for range 100 {
			harness.Publish(t, camera, "frames", strings.Repeat("x", 60000))
		}
		return strings.HasPrefix(describeFindings(askFlows(t, camera, flows.Query{Findings: true}).Findings), "$G slow_consumer: recorder was closed once")
	})
}
