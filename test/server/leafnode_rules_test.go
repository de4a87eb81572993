package server_test

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func credentials(file string) nats.Option { return nats.UserCredentials(file) }

// A server that would close a loop detects it and stays away. The others continue, and deliver each message once.
// [L-8] [L-22]
func TestLoop(t *testing.T) {
	t.Parallel()
	one := harness.Start(t, hubConfig("ONE", "", ""))
	two := harness.Start(t, fmt.Sprintf("server_name: TWO\nleafnodes { listen: \"127.0.0.1:-1\", reconnect: 1, remotes: [ { url: %q } ] }", leafURL(one, "")))
	c1, c2 := harness.Connect(t, one), harness.Connect(t, two)
	harness.AwaitDelivery(t, c1, c2, "a")
	three := harness.Start(t,
		fmt.Sprintf("server_name: THREE\nleafnodes { reconnect: 1, remotes: [ { url: %q }, { url: %q } ] }", leafURL(one, ""), leafURL(two, "")))
	harness.WaitUntil(t, "the loop is found", func() bool {
		all := one.Log() + two.Log() + three.Log()
		return strings.Contains(all, `Loop detected for leafnode account="$G". Delaying attempt to reconnect for 30s`)
	})
	harness.AwaitDelivery(t, c1, c2, "b")
	sub := harness.Subscribe(t, c2, "c")
	harness.AwaitDelivery(t, c1, c2, "d") // a new subject, so its interest arrives after that in "c"
	harness.Publish(t, c1, "c", "x")
	harness.AwaitDelivery(t, c1, c2, "b")
	if n, _, err := sub.Pending(); n != 1 || err != nil {
		t.Errorf("%d copies, want 1; %v", n, err)
	}
}

// An isolated spoke exchanges messages with the hub, but not with other spokes. Isolation can be configured on the hub
// or requested by the spoke. [leafnode.md 7.2]
func TestIsolation(t *testing.T) {
	for name, setup := range map[string]struct{ hub, spoke string }{
		"hub": {"isolate_leafnode_interest: true", ""}, "spoke": {"", "request_isolation: true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub := harness.Start(t, hubConfig("HUB", setup.hub, ""))
			one := harness.Start(t, spokeConfig("ONE", leafURL(hub, ""), setup.spoke, ""))
			two := harness.Start(t, spokeConfig("TWO", leafURL(hub, ""), "", ""))
			ch := harness.Connect(t, hub)
			c1 := harness.Connect(t, one)
			c2 := harness.Connect(t, two)
			harness.AwaitDelivery(t, ch, c1, "a")
			harness.AwaitDelivery(t, c1, ch, "b")
			harness.AwaitDelivery(t, ch, c2, "c")
			sub := harness.Subscribe(t, c2, "secret")
			harness.AwaitDelivery(t, ch, c2, "secret") // the hub knows of the subscription
			harness.AwaitDelivery(t, c1, ch, "d")      // ONE has all interest that the hub has sent it so far
			harness.Publish(t, c1, "secret", "of ONE")
			harness.AwaitDelivery(t, c1, ch, "b")
			harness.AwaitDelivery(t, ch, c2, "c")
			for {
				m, err := sub.NextMsg(50 * time.Millisecond)
				if err != nil {
					break
				}
				if string(m.Data) == "of ONE" {
					t.Error("a message of one isolated spoke reached the other")
				}
			}
			var z struct {
				Leafs []struct {
					Name     string
					Isolated bool `json:"is_isolated"`
				}
			}
			harness.GetJSON(t, hub, "/leafz", &z)
			for _, l := range z.Leafs {
				if l.Name == "ONE" && !l.Isolated {
					t.Errorf("leafnodes %+v, want ONE isolated", z.Leafs)
				}
			}
		})
	}
}

// Of two connections from the same server, the later one stays. [L-20]
func TestDuplicate(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, hubConfig("HUB", "", ""))
	local := strings.Replace(leafURL(hub, ""), "127.0.0.1", "localhost", 1)
	spoke := harness.Start(t, fmt.Sprintf("server_name: SPOKE\nleafnodes { reconnect: 60, remotes: [ { url: %q }, { url: %q } ] }", leafURL(hub, ""), local))
	harness.AwaitLog(t, hub, "Replacing connection from same server")
	harness.AwaitLog(t, hub, "Duplicate Remote LeafNode Connection") // the spoke may find its write refused before it reads why
	harness.WaitUntil(t, "one is left", func() bool { return leafs(t, hub) == 1 })
	harness.AwaitDelivery(t, harness.Connect(t, hub), harness.Connect(t, spoke), "a")
}

// What a spoke denies does not pass, in the direction that it names. [L-15] [L-16]
func TestDenials(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, hubConfig("HUB", "", ""))
	spoke := harness.Start(t, spokeConfig("SPOKE", leafURL(hub, ""), `deny_imports: ["in.>"], deny_exports: ["out.>"]`, ""))
	ch, cs := harness.Connect(t, hub), harness.Connect(t, spoke)
	expectNotDelivered(t, ch, cs, "in.a", "out.b")
	expectNotDelivered(t, cs, ch, "out.a", "in.b")
	expectNotDelivered(t, ch, cs, "in.*", "out.b")
}

// The permissions of a spoke's user restrict its messages in both directions. [L-14]
func TestPermissions(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, hubConfig("HUB", "", `authorization { users: [
		{user: leaf, password: pw, permissions: {publish: ["up.>", "ok.>"], subscribe: ["down.>", "ok.>"]}}, {user: c, password: pw} ] }`))
	spoke := harness.Start(t, spokeConfig("SPOKE", leafURL(hub, "leaf:pw"), "", ""))
	ch, cs := harness.ConnectTo(t, "nats://c:pw@"+hub.Addr()), harness.Connect(t, spoke)
	harness.AwaitDelivery(t, cs, ch, "up.a")
	harness.AwaitDelivery(t, ch, cs, "down.a")
	expectNotDelivered(t, cs, ch, "down.a", "ok.a")
	expectNotDelivered(t, ch, cs, "up.a", "ok.a")
	// A wildcard subscription receives only the allowed subjects.
	all := harness.Subscribe(t, cs, ">")
	harness.AwaitDelivery(t, ch, cs, "ok.new") // a subject that was used before may have leftover interest
	harness.Publish(t, ch, "up.a", "no")
	harness.Publish(t, ch, "down.z", "yes")
	harness.AwaitDelivery(t, ch, cs, "ok.a")
	var seen []string
	for {
		m, err := all.NextMsg(50 * time.Millisecond)
		if err != nil {
			break
		}
		seen = append(seen, m.Subject)
	}
	if text := fmt.Sprint(seen); strings.Contains(text, "up.a") || !strings.Contains(text, "down.z") {
		t.Errorf("a wildcard brought %q", seen)
	}
}

// A spoke that publishes without permission gets an error and is closed, and the message's trace ends there. [T-51]
func TestViolation(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, hubConfig("HUB", "", `authorization { users: [
		{user: leaf, password: pw, permissions: {publish: ["ok", "traces"]}}, {user: c, password: pw} ] }`))
	traces := harness.Subscribe(t, harness.ConnectTo(t, "nats://c:pw@"+hub.Addr()), "traces")
	const head = "NATS/1.0\r\nNats-Trace-Dest: traces\r\n\r\n"
	w := dialRaw(t, hub)
	_, err := fmt.Fprintf(w, "CONNECT {\"user\":\"leaf\",\"pass\":\"pw\",\"name\":\"RAW\",\"headers\":true}\r\nHMSG no %d %d\r\n%s\r\n",
		len(head), len(head), head)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(w)
	if err != nil || !strings.Contains(string(text), "-ERR 'Permissions Violation for Publish to \"no\"'\r\n") {
		t.Errorf("%q, %v", text, err)
	}
	var event struct {
		Events []struct{ Type, Error string }
	}
	if m := harness.Next(t, traces); json.Unmarshal(m.Data, &event) != nil || len(event.Events) != 1 ||
		event.Events[0].Type != "in" || event.Events[0].Error != "" {
		t.Errorf("trace %s", m.Data)
	}
}

// A service behind a leafnode sees the requester's account under the name that it has on that server. [L-30]
func TestRequesterIsRenamed(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, hubConfig("HUB", "", `accounts {
		SERVICES { users: [ {user: leaf, password: pw} ], exports: [ {service: "ask"} ] }
		USERS { users: [ {user: c, password: pw} ], imports: [ {service: {account: SERVICES, subject: "ask"}} ] } }`))
	spoke := harness.Start(t, spokeConfig("SPOKE", leafURL(hub, "leaf:pw"), "account: BELOW", `accounts { BELOW { users: [ {user: b, password: pw} ] } }`))
	below := harness.ConnectTo(t, "nats://b:pw@"+spoke.Addr())
	harness.Respond(t, below, "ask", func(m *nats.Msg) []byte { return []byte(m.Header.Get("Nats-Request-Info")) })
	nc := harness.ConnectTo(t, "nats://c:pw@"+hub.Addr())
	var info struct{ Acc string }
	harness.WaitUntil(t, "the service responds", func() bool {
		m, err := nc.Request("ask", nil, 300*time.Millisecond)
		return err == nil && json.Unmarshal(m.Data, &info) == nil
	})
	if info.Acc != "BELOW" {
		t.Errorf("account %q, want BELOW", info.Acc)
	}
}

// Spokes learn when servers join or leave the hub's cluster, and move to another when theirs stops. [L-21] [L-32]
func TestSpokesFollowTheCluster(t *testing.T) {
	t.Parallel()
	member := func(name string, join ...harness.Server) harness.Server {
		return harness.Start(t, hubConfig(name, "", harness.Cluster{}.WithRoutesTo(join...).String()))
	}
	one := member("ONE")
	spoke := harness.Start(t, spokeConfig("SPOKE", leafURL(one, ""), "", ""))
	cs := harness.Connect(t, spoke)
	harness.AwaitDelivery(t, harness.Connect(t, one), cs, "a")
	two := member("TWO", one)
	harness.WaitUntil(t, "the spoke is told of the other server", func() bool { return strings.Contains(spokeURLs(t, one), two.LeafAddr()) })
	harness.AwaitDelivery(t, harness.Connect(t, two), cs, "b")
	one.Stop(t)
	harness.WaitUntil(t, "the spoke comes to the other server", func() bool { return leafs(t, two) == 1 })
	harness.AwaitDelivery(t, harness.Connect(t, two), cs, "c")
}

// spokeURLs returns what a new spoke is told: the text of INFO.
func spokeURLs(t *testing.T, hub harness.Server) string {
	t.Helper()
	w := dialRaw(t, hub)
	defer func() { _ = w.Close() }()
	line, err := w.r.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return line
}
