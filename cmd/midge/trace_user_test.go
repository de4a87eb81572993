package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/trace"
)

// wantTrace runs midge trace against url, checks its exit status, and returns stdout followed by stderr. Each of texts
// must be in that output, or must not be if it starts with "!".
func wantTrace(t *testing.T, url, args string, status int, texts ...string) string {
	t.Helper()
	got, out, errs := runTrace(t, url, strings.Fields(args)...)
	out += errs
	if got != status {
		t.Errorf("%s: status %d, want %d\n%s", args, got, status, out)
	}
	for _, text := range texts {
		if plain, absent := strings.CutPrefix(text, "!"); strings.Contains(out, plain) == absent {
			t.Errorf("%s: want %q in\n%s", args, text, out)
		}
	}
	return out
}

// A user who may not publish to the inbox learns what to add and where, and still gets the rules. [T-14]
func TestTraceAsRestrictedUser(t *testing.T) {
	const config = `no_auth_user: alice
accounts { SHOP { users: [
  { user: alice, password: a, permissions: { publish: ["orders.*"], subscribe: ["_INBOX.>"] } }
  { user: bob, password: b, permissions: { publish: ["orders.*"], subscribe: ["news"] } }
  { user: advised, password: c, permissions: { publish: ["orders.*", "_INBOX.>"], subscribe: ["_INBOX.>"] } }
] }, SYS { users: [{user: sys, password: s}] } }
system_account: SYS`
	srv, file := harness.StartEmbedded(t, config), saveFile(t, t.TempDir(), "shop.conf", config)
	const line, rule = `permissions: { publish: [ ..., "_INBOX.>" ] }`, `allowed by "orders.*"`
	wantTrace(t, srv.URL(), "orders.new --user alice --password a", 1, line)
	wantTrace(t, srv.URL(), "orders.new --user alice --password a --explain nats://sys:s@"+srv.Addr(), 1, line, rule)
	wantTrace(t, srv.URL(), "orders.new --deliver --explain "+file, 1, line, rule, "shop.conf:3", `alice may not publish to "_INBOX.`)
	wantTrace(t, "bob:b@"+srv.Addr(), "orders.new --inbox-prefix my.own --explain "+file, 1, `subscribe: [ ..., "my.own.>" ]`, rule, "shop.conf:4")
	wantTrace(t, "advised:c@"+srv.Addr(), "orders.new --explain "+file, 0, "Egress count", rule)

	// For a request, a denied inbox is the answer. [I-40]
	const finding, denial = "very likely why its requests time out", `may not subscribe to the reply subject: only to "news"`
	bob := "bob:b@" + srv.Addr()
	wantTrace(t, bob, "orders.new --request", 2, `gets no responses on "_INBOX.>"`, finding, `{ subscribe: [ ..., "_INBOX.>" ] }`,
		"!the server refused", "!traces")
	wantTrace(t, bob, "orders.new --request --explain "+file, 2, finding, denial, "shop.conf:4")
	wantTrace(t, bob, "orders.new --request --explain nats://sys:s@"+srv.Addr(), 2, finding, denial)
	wantTrace(t, "advised:c@"+srv.Addr(), "orders.new --request --reply mine --explain "+file, 2, `gets no responses on "mine"`, finding, "shop.conf:5")
}

// A request that the server would execute is not sent, and one that a mapping produces is not reported as harmless.
func TestTraceRefusesEffectsOnOtherServers(t *testing.T) {
	f, url := newFakeNATS(t, "2.15.2", bothTraces)
	file := saveFile(t, t.TempDir(), "ack.json", `{"subject":"$JS.ACK.S.c.1.1.1.0.0","messages":[`+traceOfA+","+traceOfB+`]}`)
	for _, args := range []string{"$JS.ACK.S.c.1.1.1.0.0", "$SYS.REQ.SERVER.X.RELOAD --reply r", "_R_.a.b", "route $JS.FC.S.c.x", "expect " + file} {
		wantTrace(t, url, args, 1, "might execute", "--deliver")
	}
	for _, m := range f.messages() {
		if !strings.HasPrefix(m.subject, "_INBOX.") {
			t.Errorf("published on %s", m.subject)
		}
	}
	mapped := strings.Replace(traceOfB, `{"type":"eg"`, `{"type":"sm","to":"$JS.ACK.S"},{"type":"eg"`, 1)
	_, url = newFakeNATS(t, "2.15.2", func(publishedMsg) []string { return []string{traceOfA, mapped} })
	wantTrace(t, url, "foo", 1, `server "B", which may have executed`, "!nothing was delivered")
}

// Requests to midge itself can be traced, and show no error mark. Its id is shortened.
func TestTraceJetStreamRequests(t *testing.T) {
	srv := harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()))
	nc := harness.Connect(t, srv)
	id, create := nc.ConnectedServerId(), `$JS.API.STREAM.CREATE.S {"name":"S","storage":"memory"} --reply r`
	exists := func() bool {
		return strings.Contains(string(harness.Request(t, nc, "$JS.API.STREAM.NAMES", "").Data), `"S"`)
	}
	wantTrace(t, srv.URL(), create, 0, "!--X ", "nothing was delivered")
	if exists() {
		t.Error("tracing created the stream")
	}
	wantTrace(t, srv.URL(), create+" --deliver", 0, "!--X ", "Request to the JetStream API", id[:8]+"…", "!"+id)
	harness.WaitUntil(t, "the stream exists", exists)
	wantTrace(t, srv.URL(), "$JS.ACK.S.c.1.1.1.0.0", 0, "!--X ", "the server itself")
	wantTrace(t, srv.URL(), "route S --count 1 --interval 1ms", 0, id[:8]+"…", "!"+id)
	wantTrace(t, srv.URL(), "nobody", 0, "--X No active interest")
}

// A server that would pass the header on to subscribers does not get it with a real message. [D-2]
func TestTraceAsksForFullView(t *testing.T) {
	f, url := newFakeNATS(t, "2.15.2", bothTraces)
	wantTrace(t, url, "foo --deliver", 0)
	if got := f.messages(); got[0].header.Get(trace.ViewHeader) != "full" || got[len(got)-1].header.Get(trace.ViewHeader) != "" {
		t.Errorf("published %+v", got)
	}
}

// A recording holds for a new server and cluster without names, keeps the message's headers and size, and may be
// UTF-16.
func TestExpectAfterRestart(t *testing.T) {
	start := func(more string) string {
		srv := harness.StartEmbedded(t, "trace { redact: [Secret] }\n"+more)
		nc := harness.Connect(t, srv, nats.Name("billing"))
		harness.Subscribe(t, nc, "S")
		if strings.HasPrefix(more, "jetstream") {
			harness.Request(t, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory","max_msg_size":1000}`)
		}
		return srv.URL()
	}
	record := func(url, args string, texts ...string) string {
		return savedOnWindows(t, saveFile(t, t.TempDir(), "s.json", wantTrace(t, url, "S --json "+args, 0, texts...)))
	}
	const cluster = `cluster { listen: "127.0.0.1:-1" }`
	clustered := start(cluster)
	wantTrace(t, start(cluster), "expect "+record(clustered, ""), 0)
	before, after := start(fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir())), start(fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()))
	wantTrace(t, after, "expect --servers "+record(before, ""), 0)
	wantTrace(t, clustered, "expect "+record(before, ""), 1, `- "(unnamed server)": stream "S"`)
	wantTrace(t, after, "expect "+record(before, strings.Repeat("x", 1000), `"error"`), 0)
	refused := record(before, "-H Nats-Expected-Stream:OTHER", `"error"`)
	wantTrace(t, after, "expect "+refused, 0)
	wantTrace(t, after, "expect -H Nats-Expected-Stream:S "+refused, 1)
	wantTrace(t, before, "expect "+record(before, "--deliver -H Nats-Msg-Id:1"), 0)
	redacted := record(before, "-H Secret:hunter2", "!hunter2")
	wantTrace(t, after, "expect "+redacted, 1, `redacted header "Secret"`)
	wantTrace(t, after, "expect -H Secret:x "+redacted, 0)
}

// The commands work across an opaque hub, whose hop ids are random, and an insider sees into it. [D-2] [D-15]
func TestTraceAcrossOpaqueHub(t *testing.T) {
	hub := harness.StartEmbedded(t, `server_name: HUB, leafnodes { listen: "127.0.0.1:-1" }
		accounts { A { users: [{user: out, password: p}, {user: ops, password: p}] } }
		trace { domain: acme, view: opaque, insiders: ["A/ops"] }`)
	leaf := fmt.Sprintf(`leafnodes { remotes: [{url: "nats://out:p@%s"}] }`, hub.LeafAddr())
	east, west := harness.StartEmbedded(t, leaf), harness.StartEmbedded(t, leaf)
	billing := harness.Connect(t, west, nats.Name("billing"))
	harness.Subscribe(t, harness.Connect(t, hub, nats.UserInfo("ops", "p"), nats.Name("canary")), "x")
	harness.Subscribe(t, billing, "x")
	harness.AwaitDelivery(t, harness.Connect(t, east), billing, "ready")
	wantTrace(t, east.URL(), "x --deliver", 0, `| Opaque domain "acme"`, "Clients or streams inside", "billing", "!canary", "!not complete")
	wantTrace(t, "out:p@"+hub.Addr(), "x", 0, "Opaque", "billing", "!canary")
	wantTrace(t, "out:p@"+hub.Addr(), "$JS.API.INFO", 0, "Opaque", "!--X ")
	wantTrace(t, "ops:p@"+hub.Addr(), "x --deliver", 0, "!Opaque", "billing", "canary")
	if out := wantTrace(t, east.URL(), "route x --count 3 --interval 1ms", 0, `"acme"`); strings.Count(out, "leafnode") != 2 {
		t.Errorf("not one line for each server in\n%s", out)
	}
	wantTrace(t, east.URL(), "expect "+saveFile(t, t.TempDir(), "x.json", wantTrace(t, east.URL(), "x --json", 0)), 0, "4 steps")
}

// A silent domain is part of a recorded path, and does not keep --deliver from delivering. [D-10]
func TestTraceAcrossSilentDomain(t *testing.T) {
	_, url := newFakeNATS(t, "2.15.2", func(p publishedMsg) []string {
		return []string{traceOfA, strings.Replace(traceOfB, `["1"]`, fmt.Sprintf(`["1.%d"]`, 482019374+p.n), 1)}
	})
	file := saveFile(t, t.TempDir(), "x.json", wantTrace(t, url, "foo --json --timeout 1s", 0))
	wantTrace(t, url, "expect --timeout 1s "+file, 0)

	srv := harness.StartEmbedded(t, "trace { view: none }")
	sub := harness.Subscribe(t, harness.Connect(t, srv), "x")
	wantTrace(t, srv.URL(), "x hello --deliver --timeout 1s", 1, "the message was published", "view none")
	harness.Expect(t, sub, "x", "hello")
}
