package server_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// traceMsg is a trace message as a client reads it. [T-3]
type traceMsg struct {
	Server struct {
		Name string `json:"name"`
		ID   string `json:"id"`
	} `json:"server"`
	Request struct {
		Header nats.Header `json:"header"`
		Size   int         `json:"msgsize"`
	} `json:"request"`
	Hops   int          `json:"hops"`
	Events []traceEvent `json:"events"`
}

type traceEvent struct {
	Type    string `json:"type"`
	Kind    int    `json:"kind"`
	CID     uint64 `json:"cid"`
	Name    string `json:"name"`
	Account string `json:"acc"`
	Subject string `json:"subj"`
	Sub     string `json:"sub"`
	Queue   string `json:"queue"`
	To      string `json:"to"`
	From    string `json:"from"`
	Error   string `json:"error"`
}

// String returns a short form of the event, so that tests can compare lists of events.
func (e traceEvent) String() string {
	switch e.Type {
	case "in":
		return "in " + e.Subject + parenthesize(e.Error)
	case "eg":
		return "eg " + e.Name + " " + e.Sub + parenthesize(e.Queue) + parenthesize(e.Error)
	case "sm":
		return "sm " + e.To
	}
	return e.Type + " " + e.Account + " " + e.From + " " + e.To
}

func parenthesize(s string) string {
	if s == "" {
		return ""
	}
	return " (" + s + ")"
}

// withTracingServer starts a scenario on a server that traces messages.
func withTracingServer(t *testing.T, config string, scenario func(t *testing.T, srv harness.Server)) {
	t.Parallel()
	// Check the version with an empty configuration first, because an older server cannot parse the real one.
	harness.SkipIfOlderThan(t, harness.Start(t, ""), "2.11", "message tracing")
	scenario(t, harness.Start(t, "server_name: T\n"+config))
}

// newTracedMsg returns a message that requests tracing, with the subject "trace" as its trace destination.
func newTracedMsg(subject, data string) *nats.Msg {
	m := nats.NewMsg(subject)
	m.Data = []byte(data)
	m.Header.Set("Nats-Trace-Dest", "trace")
	return m
}

// nextTrace waits for a trace message and checks its events, in order.
func nextTrace(t *testing.T, sub *nats.Subscription, events ...string) traceMsg {
	t.Helper()
	got := harness.Next(t, sub)
	var trace traceMsg
	if err := json.Unmarshal(got.Data, &trace); err != nil {
		t.Fatalf("trace message: %v in %s", err, got.Data)
	}
	var have []string
	for _, e := range trace.Events {
		have = append(have, e.String())
	}
	if fmt.Sprintf("%q", have) != fmt.Sprintf("%q", events) {
		t.Errorf("events %q\nwant   %q\nin %s", have, events, got.Data)
	}
	return trace
}

// A trace lists the clients and subscriptions that got the message, which is delivered
// as usual. [T-1] [T-14]
func TestTraceShowsWhereAMessageWent(t *testing.T) {
	withTracingServer(t, `mappings { "old": "new.one" }`, func(t *testing.T, srv harness.Server) {
		sender := harness.Connect(t, srv, nats.Name("sender"))
		traces := harness.Subscribe(t, sender, "trace")
		literal := harness.Subscribe(t, harness.Connect(t, srv, nats.Name("literal")), "new.one")
		wild := harness.Subscribe(t, harness.Connect(t, srv, nats.Name("wild")), "new.*")
		worker := harness.QueueSubscribe(t, harness.Connect(t, srv, nats.Name("worker")), "new.one", "q")
		m := newTracedMsg("old", "hello")
		m.Header.Set("Order", "7")
		harness.PublishMsg(t, sender, m)
		trace := nextTrace(t, traces, "in old", "sm new.one", "eg literal new.one", "eg wild new.*", "eg worker new.one (q)")
		if trace.Server.Name != "T" || trace.Server.ID != sender.ConnectedServerId() {
			t.Errorf("traced by %+v", trace.Server)
		}
		if trace.Request.Header.Get("Order") != "7" || trace.Request.Size == 0 || trace.Hops != 0 {
			t.Errorf("request %+v, hops %d", trace.Request, trace.Hops)
		}
		if id, err := sender.GetClientID(); err != nil || trace.Events[0].CID != id || trace.Events[0].Account != "$G" {
			t.Errorf("ingress %+v, want cid %d (%v)", trace.Events[0], id, err)
		}
		for _, sub := range []*nats.Subscription{literal, wild, worker} {
			if got := harness.Expect(t, sub, "new.one", "hello"); got.Header.Get("Nats-Trace-Dest") != "trace" {
				t.Errorf("%q got header %q", sub.Subject, got.Header)
			}
		}
		harness.ExpectNothing(t, sender, traces)
	})
}

// With trace-only the message is traced and not delivered.
func TestTraceOnly(t *testing.T) {
	withTracingServer(t, "", func(t *testing.T, srv harness.Server) {
		sender, receiver := harness.Connect(t, srv), harness.Connect(t, srv, nats.Name("receiver"))
		traces := harness.Subscribe(t, sender, "trace")
		sub := harness.Subscribe(t, receiver, "news")
		if err := sub.AutoUnsubscribe(1); err != nil {
			t.Fatal(err)
		}
		harness.Flush(t, receiver)
		for range 3 {
			m := newTracedMsg("news", "x")
			m.Header.Set("Nats-Trace-Only", "true")
			harness.PublishMsg(t, sender, m)
			nextTrace(t, traces, "in news", "eg receiver news")
		}
		harness.ExpectNothing(t, receiver, sub)
		harness.Publish(t, sender, "news", "now")
		harness.Expect(t, sub, "news", "now")
	})
}

// A trace says why a message was not delivered: no echo, or permissions.
func TestTraceTellsWhyNot(t *testing.T) {
	const config = `authorization { users: [
		{user: all, password: pw}
		{user: some, password: pw, permissions: {subscribe: {allow: ">", deny: "news.secret"}}}
	]}`
	withTracingServer(t, config, func(t *testing.T, srv harness.Server) {
		all := harness.Connect(t, srv, nats.UserInfo("all", "pw"), nats.Name("all"), nats.NoEcho())
		watch := harness.Connect(t, srv, nats.UserInfo("all", "pw"))
		traces := harness.Subscribe(t, watch, "trace")
		harness.Subscribe(t, all, "news.secret")
		harness.Subscribe(t, harness.Connect(t, srv, nats.UserInfo("some", "pw"), nats.Name("some")), "news.*")
		harness.PublishMsg(t, all, newTracedMsg("news.secret", "x"))
		nextTrace(t, traces, "in news.secret",
			"eg all news.secret (Not delivered because of no echo)",
			"eg some news.* (Not delivered because subscription denies this subject)")
	})
}

// A request without subscribers is traced too, and its sender still gets the "no responders" response.
func TestTraceOfNoResponders(t *testing.T) {
	withTracingServer(t, "", func(t *testing.T, srv harness.Server) {
		nc := harness.Connect(t, srv)
		traces := harness.Subscribe(t, nc, "trace")
		if _, err := nc.RequestMsg(newTracedMsg("nobody", "?"), responseTimeout); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("request: %v", err)
		}
		nextTrace(t, traces, "in nobody")
	})
}

// The trace goes only where its sender may publish. [T-38]
func TestTraceDestinationNeedsPermission(t *testing.T) {
	const config = `authorization { users: [
		{user: all, password: pw}
		{user: u, password: pw, permissions: {publish: "news"}}
	]}`
	withTracingServer(t, config, func(t *testing.T, srv harness.Server) {
		all := harness.Connect(t, srv, nats.UserInfo("all", "pw"))
		everything := harness.Subscribe(t, all, ">")
		u, errs := connectCollectingViolations(t, srv, "u")
		harness.PublishMsg(t, u, newTracedMsg("news", "x"))
		expectViolation(t, errs, `permissions violation for publish to "trace"`)
		harness.ExpectNothing(t, all, everything) // the message is dropped as well
	})
}

// A trace continues into another account only if that account sets allow_trace on its service export or stream import.
func TestTraceAcrossAccounts(t *testing.T) {
	const config = `accounts {
		SHOP {
			users: [{user: shop, password: pw}]
			exports: [{service: "open", allow_trace: true}, {service: "closed"}, {stream: "prices"}]
		}
		B {
			users: [{user: b, password: pw}]
			imports: [
				{service: {account: SHOP, subject: "open"}}
				{service: {account: SHOP, subject: "closed"}, to: "hidden"}
				{stream: {account: SHOP, subject: "prices"}, to: "shop.prices", allow_trace: true}
			]
		}
	}`
	withTracingServer(t, config, func(t *testing.T, srv harness.Server) {
		shop := harness.Connect(t, srv, nats.UserInfo("shop", "pw"), nats.Name("shop"))
		b := harness.Connect(t, srv, nats.UserInfo("b", "pw"), nats.Name("b"))
		traces := harness.Subscribe(t, b, "trace")
		shopTraces := harness.Subscribe(t, shop, "trace")
		open, closed := harness.Subscribe(t, shop, "open"), harness.Subscribe(t, shop, "closed")
		harness.PublishMsg(t, b, newTracedMsg("open", "x"))
		nextTrace(t, traces, "in open", "si SHOP open open", "eg shop open")
		harness.Expect(t, open, "open", "x")
		harness.PublishMsg(t, b, newTracedMsg("hidden", "y"))
		nextTrace(t, traces, "in hidden", "si SHOP hidden closed")
		if got := harness.Expect(t, closed, "closed", "y"); got.Header.Get("Nats-Trace-Dest") != "trace disabled" {
			t.Errorf("header %q", got.Header)
		}
		prices := harness.Subscribe(t, b, "shop.prices")
		harness.PublishMsg(t, shop, newTracedMsg("prices", "1"))
		nextTrace(t, shopTraces, "in prices", "se B  shop.prices", "eg b prices")
		harness.Expect(t, prices, "shop.prices", "1")
	})
}

// Sampled messages of programs that know only W3C trace contexts are traced to the account's destination, and the
// header is unchanged.
func TestTraceparent(t *testing.T) {
	const config = `accounts { A { users: [{user: a, password: pw}], msg_trace: "acc.trace" } }`
	withTracingServer(t, config, func(t *testing.T, srv harness.Server) {
		nc := harness.Connect(t, srv, nats.UserInfo("a", "pw"), nats.Name("a"))
		traces, sub := harness.Subscribe(t, nc, "acc.trace"), harness.Subscribe(t, nc, "news")
		for _, name := range []string{"traceparent", "Traceparent", "TRACEPARENT"} {
			const sampled = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
			m := nats.NewMsg("news")
			m.Header[name] = []string{sampled}
			harness.PublishMsg(t, nc, m)
			trace := nextTrace(t, traces, "in news", "eg a news")
			if got := trace.Request.Header[name]; len(got) != 1 || got[0] != sampled {
				t.Errorf("request header %q", trace.Request.Header)
			}
			if got := harness.Next(t, sub).Header[name]; len(got) != 1 || got[0] != sampled {
				t.Errorf("delivered header %q", got)
			}
		}
		for _, flags := range []string{"00", "02"} {
			m := nats.NewMsg("news")
			m.Header["traceparent"] = []string{"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-" + flags}
			harness.PublishMsg(t, nc, m)
			harness.Next(t, sub)
		}
		harness.ExpectNothing(t, nc, traces)
	})
}

// A share of the sampled messages is traced when the account says so. [T-8]
func TestTraceSampling(t *testing.T) {
	const config = `accounts { A { users: [{user: a, password: pw}], msg_trace: {dest: "acc.trace", sampling: 25%} } }`
	withTracingServer(t, config, func(t *testing.T, srv harness.Server) {
		const n = 4000
		nc := harness.Connect(t, srv, nats.UserInfo("a", "pw"))
		traces := harness.Subscribe(t, nc, "acc.trace")
		m := nats.NewMsg("news")
		m.Header["traceparent"] = []string{"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"}
		for range n {
			if err := nc.PublishMsg(m); err != nil {
				t.Fatal(err)
			}
		}
		harness.Flush(t, nc)
		// Trace messages are sent asynchronously, and only a few can still be in flight.
		harness.WaitUntil(t, "about a quarter is traced", func() bool { return pendingMessages(t, traces) > n/5 })
		harness.Flush(t, nc)
		if got := pendingMessages(t, traces); got > n/3 {
			t.Errorf("%d of %d were traced, want a quarter", got, n)
		}
	})
}
