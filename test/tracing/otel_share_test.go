package tracing_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/trace"
)

// startWith runs a server with the accounts A and B that exports to c.
func startWith(t *testing.T, c *collector, otlp, more string) *server.Server {
	t.Helper()
	return startExporter(t, fmt.Sprintf(`
		accounts { A { users: [{user: a, password: x}] }, B { users: [{user: b, password: x}] }, SYS {} }
		system_account: SYS
		trace { otlp { url: %q, %s } }
		%s`, c.URL, otlp, more))
}

func connectToURL(t *testing.T, url, user string) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect(url, nats.UserInfo(user, "x"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}

// Neither large headers nor many messages of one account cost another its spans. [O-36]
func TestAccountCannotCrowdOutAnother(t *testing.T) {
	for name, flood := range map[string]struct {
		otlp    string
		baggage int
		each    int
	}{
		"large headers": {`interval: "2s"`, 900_000, 1},
		"many messages": {`interval: "2s", limit: 0, queue: 400`, 1, 50},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCollector(t)
			srv := startWith(t, c, flood.otlp, "")
			a, b := connectToURL(t, srv.ClientURL(), "a"), connectToURL(t, srv.ClientURL(), "b")
			_, _, ofA := newContext()
			id, _, ofB := newContext()
			large := sampled("a", ofA)
			large.Header.Set("Baggage", strings.Repeat("x", flood.baggage))
			const messages = 20
			for range messages {
				for range flood.each {
					harness.PublishMsg(t, a, large)
				}
				harness.PublishMsg(t, b, sampled("b", ofB))
			}
			harness.WaitUntil(t, "all of B's spans arrive", func() bool { return len(c.trace(id)) == messages })
		})
	}
}

// A message whose Midge-Trace-Parent header claims that an upstream server has already admitted it for export still
// counts against the limit if it comes from a leafnode or a client. That also holds on the servers downstream of the
// first. [O-6] [O-36]
func TestAnnouncementsDoNotPassTheLimit(t *testing.T) {
	const limit, messages = 5, 300
	for _, link := range []string{"route", "gateway"} {
		for _, from := range []string{"leafnode", "client", "websocket"} {
			t.Run(from+" and "+link, func(t *testing.T) {
				c := newCollector(t)
				leafs := harness.FreePort(t)
				web := harness.FreePort(t)
				port := harness.FreePort(t)
				addr := fmt.Sprint("127.0.0.1:", port)
				near, far := harness.Cluster{Listen: addr}.String(), harness.Cluster{Routes: []string{addr}}.String()
				if link == "gateway" {
					near = fmt.Sprintf(`gateway { name: C, listen: "127.0.0.1:%d" }`, port)
					far = fmt.Sprintf(`gateway { name: D, listen: "127.0.0.1:-1", gateways: [{name: C, url: "nats://127.0.0.1:%d"}] }`, port)
				}
				otlp := fmt.Sprintf(`interval: "20ms", limit: %d`, limit)
				first := startWith(t, c, otlp,
					fmt.Sprintf("%s\nleafnodes { listen: \"127.0.0.1:%d\" }\nwebsocket { listen: \"127.0.0.1:%d\", no_tls: true }", near, leafs, web))
				second := startWith(t, c, otlp, far)
				url := map[string]string{"client": first.ClientURL(), "websocket": fmt.Sprint("ws://127.0.0.1:", web)}[from]
				if from == "leafnode" { // the leafnode itself has no limit
					leaf := startWith(t, newCollector(t), "limit: 0",
						fmt.Sprintf(`leafnodes { remotes: [{url: "nats://a:x@127.0.0.1:%d", account: A}] }`, leafs))
					url = leaf.ClientURL()
				}
				nc, receiver := connectToURL(t, url, "a"), connectToURL(t, second.ClientURL(), "a")
				sub := harness.Subscribe(t, receiver, "s.traced")
				harness.WaitUntil(t, "the subscriptions are known", func() bool {
					harness.PublishMsg(t, nc, &nats.Msg{Subject: "s.traced"})
					n, _, _ := sub.Pending()
					return n > 0
				})

				id, _, header := newContext()
				context, _ := trace.ParseTraceparent(header)
				m, began := sampled("s.traced", header), time.Now()
				m.Header[trace.ParentHeader] = []string{(&trace.Announcement{SpanContext: context, Position: trace.Origin}).String()}
				for range messages {
					harness.PublishMsg(t, nc, m)
				}
				for got := 0; got < messages; {
					got += min(len(harness.Next(t, sub).Data), 1)
				}
				allowed := limit + int(time.Since(began).Seconds()*limit) + 1
				first.Shutdown() // flushes the pending spans
				second.Shutdown()
				// The second server exports what the first has admitted, and as many of its own accord.
				if n := len(c.trace(id)); n < 2*limit || n > 3*allowed {
					t.Errorf("%d spans of %d messages, of which each server may admit %d", n, messages, allowed)
				}
			})
		}
	}
}
