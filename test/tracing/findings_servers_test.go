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
		time.Sleep(90 * time.Second)
		expectOpenFindings(t, user, "after its return", "")
	})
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
