package server_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A leafnode whose account imports a stream gets each message once, whatever its clients subscribe to, and a trace
// continues behind it only if the import lets it. [A-9] [T-49]
func TestImportOverLeafnode(t *testing.T) {
	for _, allowed := range []bool{false, true} {
		srv := harness.StartEmbedded(t, fmt.Sprintf(`accounts {
			SRC { users: [{user: src, password: pw}], exports: [{stream: "ev.>"}] }
			DST { users: [{user: dst, password: pw}], imports: [{stream: {account: SRC, subject: "ev.>"}, to: "in.>", allow_trace: %v}] }
		}
		leafnodes { listen: "127.0.0.1:-1" }`, allowed))
		w := harness.OpenLeaf(t, srv)
		w.Send(t, `CONNECT {"user":"dst","pass":"pw","headers":true,"protocol":3,"name":"x"}|LS+ in.>|LS+ in.1|LS+ in.* q 1|`)
		w.ExpectAlive(t)
		src := harness.Connect(t, srv, nats.UserInfo("src", "pw"))
		heard := func() string {
			return strings.Join(slices.DeleteFunc(w.ExpectAlive(t), func(l string) bool { return l == "" || strings.HasPrefix(l, "LS") }), "|")
		}
		harness.Publish(t, src, "ev.1", "plain")
		if got := heard(); got != "LMSG in.1 + q 5|plain" && got != "LMSG in.1 | q 5|plain" {
			t.Errorf("the leafnode heard %q", got)
		}
		traces := harness.Subscribe(t, src, "traces")
		for _, only := range []bool{false, true} {
			m := nats.NewMsg("ev.1")
			m.Header.Set("Nats-Trace-Dest", "traces")
			if only {
				m.Header.Set("Nats-Trace-Only", "true")
			}
			harness.PublishMsg(t, src, m)
			var trace struct{ Events []struct{ Type string } }
			if err := json.Unmarshal(harness.Next(t, traces).Data, &trace); err != nil {
				t.Fatal(err)
			}
			events := fmt.Sprint(trace.Events)
			got := heard()
			switch {
			case allowed && (events != "[{in} {eg}]" || !strings.Contains(got, "Nats-Trace-Hop: 1")),
				!allowed && events != "[{in} {se}]",
				!allowed && only && got != "",
				!allowed && !only && (!strings.Contains(got, "Nats-Trace-Dest: trace disabled") || strings.Contains(got, "Hop")):
				t.Errorf("allowed %v, trace only %v: events %s, the leafnode heard %q", allowed, only, events, got)
			}
		}
	}
}

// A leafnode gets one copy of a message if two imports map it to the same subject, and two copies if they map it to
// different subjects.
func TestOverlappingImportsOverLeafnode(t *testing.T) {
	for second, want := range map[string]int{"prefix: in": 1, "prefix: other": 2} {
		srv := harness.StartEmbedded(t, fmt.Sprintf(`accounts {
			SRC { users: [{user: src, password: pw}], exports: [{stream: "ev.>"}, {stream: "ev.*"}] }
			DST { users: [{user: dst, password: pw}], imports: [{stream: {account: SRC, subject: "ev.>"}, prefix: in}, {stream: {account: SRC, subject: "ev.*"}, %s}] }
		}
		leafnodes { listen: "127.0.0.1:-1" }`, second))
		w := harness.OpenLeaf(t, srv)
		w.Send(t, `CONNECT {"user":"dst","pass":"pw","headers":true,"protocol":3,"name":"x"}|LS+ in.*.*|LS+ other.*.*|`)
		w.ExpectAlive(t)
		harness.Publish(t, harness.Connect(t, srv, nats.UserInfo("src", "pw")), "ev.1", "x")
		copies := 0
		for _, l := range w.ExpectAlive(t) {
			if strings.HasPrefix(l, "LMSG ") {
				copies++
			}
		}
		if copies != want {
			t.Errorf("%s: the leafnode got %d copies, want %d", second, copies, want)
		}
	}
}

// A hub and a leafnode have the same two accounts, both linked, and one imports from the other. Messages between
// clients of the hub are delivered once, and each request is served once, whatever interest the leafnode has.
// [L-23]
func TestImportBesideLinkedAccounts(t *testing.T) {
	const accounts = `accounts {
		SHOP { users: [{user: s, password: pw}], exports: [{stream: "ev.>"}, {service: "buy"}] }
		APP { users: [{user: a, password: pw}], imports: [{stream: {account: SHOP, subject: "ev.>"}}, {service: {account: SHOP, subject: buy}}] }
	}`
	t.Parallel()
	hub := harness.Start(t, hubConfig("HUB", "", accounts))
	spoke := harness.Start(t, fmt.Sprintf("server_name: SPOKE\n%s\nleafnodes { reconnect: 1, remotes: [{url: %q, account: SHOP}, {url: %q, account: APP}] }",
		accounts, leafURL(hub, "s:pw"), leafURL(hub, "a:pw")))
	as := func(srv harness.Server, user string) *nats.Conn {
		return harness.Connect(t, srv, nats.UserInfo(user, "pw"))
	}
	shop := as(hub, "s")
	app := as(hub, "a")
	below := as(spoke, "a")
	belowShop := as(spoke, "s")
	served, events := harness.Subscribe(t, shop, "buy"), harness.Subscribe(t, app, "ev.x")
	harness.Subscribe(t, below, "ev.x")
	for _, pair := range [][2]*nats.Conn{{app, below}, {below, app}, {shop, belowShop}, {belowShop, shop}} {
		harness.AwaitDelivery(t, pair[0], pair[1], "reached")
	}
	for i := range 10 {
		harness.Publish(t, shop, "ev.x", fmt.Sprint(i))
	}
	for i := range 10 {
		harness.Expect(t, events, "ev.x", fmt.Sprint(i))
	}
	if err := app.PublishRequest("buy", "responses", []byte("one")); err != nil {
		t.Fatal(err)
	}
	harness.Expect(t, served, "buy", "one")
	for _, pair := range [][2]*nats.Conn{{app, below}, {below, app}, {shop, belowShop}, {belowShop, shop}} {
		harness.AwaitDelivery(t, pair[0], pair[1], "again")
	}
	harness.ExpectNothing(t, app, events)
	harness.ExpectNothing(t, shop, served)
}
