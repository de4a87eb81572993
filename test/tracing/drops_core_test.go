package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// baseConfig is the base server configuration. In account A, user "a" may do anything and user "few" has restricted
// permissions.
var baseConfig = harness.Cluster{}.String() + `
	server_name: S
	accounts {
		A {
			users: [
				{user: a, password: a}
				{user: few, password: few, permissions: {publish: {deny: secret}, subscribe: {deny: news.secret}}}
			]
		}
		SYS { users: [{user: sys, password: sys}] }
	}
	system_account: SYS
	leafnodes { listen: "127.0.0.1:-1" }
`

// dropScenarios are scenarios that lose messages, by the drop reason.
var dropScenarios = map[string]struct {
	subject string // subject of the record in /dropz
	from    string // its sender's name
	to      string // the name of the intended receiver
	n       int64  // how many, 0 for any number
	config  string // added to the base configuration
	tell    func(t *testing.T, srv harness.Server)
}{
	"no_interest": {subject: "nobody", from: "a", n: 1, tell: func(t *testing.T, srv harness.Server) {
		harness.Publish(t, connectAs(t, srv, "a"), "nobody", "1")
	}},
	"publish_denied": {subject: "secret", from: "few", n: 1, tell: func(t *testing.T, srv harness.Server) {
		harness.Publish(t, connectAs(t, srv, "few"), "secret", "1")
	}},
	"subscription_denied": {subject: "news.secret", from: "a", to: "few", n: 1, tell: func(t *testing.T, srv harness.Server) {
		harness.Subscribe(t, connectAs(t, srv, "few"), "news.*")
		harness.Publish(t, connectAs(t, srv, "a"), "news.secret", "1")
	}},
	"no_echo": {subject: "own", from: "a", to: "a", n: 1, tell: func(t *testing.T, srv harness.Server) {
		nc := connectAs(t, srv, "a", nats.NoEcho())
		harness.Subscribe(t, nc, "own")
		harness.Publish(t, nc, "own", "1")
	}},
	"auto_unsubscribe": {subject: "some", from: "x", to: "x", n: 2, tell: func(t *testing.T, srv harness.Server) {
		reader, writer := openRawConn(t, srv), openRawConn(t, srv)
		reader.Send(t, "SUB some 1|UNSUB 1 2|")
		reader.ExpectAlive(t)
		writer.Send(t, strings.Repeat("PUB some 1|x|", 4))
		writer.ExpectAlive(t)
	}},
	"client_closed": {to: "x", tell: func(t *testing.T, srv harness.Server) {
		reader := openRawConn(t, srv)
		reader.Send(t, "SUB much 1|")
		reader.ExpectAlive(t)
		flood(t, connectAs(t, srv, "a"))
		reader.Close()
	}},
	"slow_consumer": {to: "x", config: "max_pending: 1MB", tell: func(t *testing.T, srv harness.Server) {
		reader := openRawConn(t, srv)
		reader.Send(t, "SUB much 1|")
		reader.ExpectAlive(t)
		a := connectAs(t, srv, "a")
		harness.WaitUntil(t, "the reader is closed", func() bool {
			harness.Publish(t, a, "much", strings.Repeat("x", 60_000))
			return len(harness.Connz(t, srv, "")) == 1
		})
	}},
	"link_down": {to: "x", tell: func(t *testing.T, srv harness.Server) {
		leaf := harness.OpenLeaf(t, srv)
		leaf.Send(t, `CONNECT {"user":"a","pass":"a","name":"x"}|LS+ much|`)
		leaf.ExpectAlive(t)
		flood(t, connectAs(t, srv, "a"))
		leaf.Close()
	}},
	"max_payload": {subject: "large", from: "x", n: 1, tell: func(t *testing.T, srv harness.Server) {
		w := openRawConn(t, srv)
		w.Send(t, "PUB large 99999999|")
		w.ReadUntilClosed(t)
	}},
	"trace_denied": {subject: "fine", from: "few", n: 1, tell: func(t *testing.T, srv harness.Server) {
		few := connectAs(t, srv, "few")
		harness.Subscribe(t, few, "fine")
		harness.PublishMsg(t, few, &nats.Msg{Subject: "fine", Header: nats.Header{"Nats-Trace-Dest": {"secret"}}})
	}},
	"no_trace_support": {subject: "far", from: "a", to: "x", n: 1, tell: func(t *testing.T, srv harness.Server) {
		leaf := harness.OpenLeaf(t, srv)
		leaf.Send(t, `CONNECT {"user":"a","pass":"a","name":"x","headers":true}|LS+ far|`)
		leaf.ExpectAlive(t)
		header := nats.Header{"Nats-Trace-Dest": {"traces"}, "Nats-Trace-Only": {"true"}}
		harness.PublishMsg(t, connectAs(t, srv, "a"), &nats.Msg{Subject: "far", Header: header})
	}},
}

// For each drop reason, the ledger reports the lost message and its sender or intended receiver.
func TestReasons(t *testing.T) {
	for reason, s := range dropScenarios {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			srv := harness.StartEmbedded(t, baseConfig+s.config)
			s.tell(t, srv)
			x := expectDrops(t, srv, "A", reason, s.n)
			if x.Subject != s.subject || x.From.Name != s.from || x.To.Name != s.to {
				t.Errorf("the record is %+v, want %q from %q to %q", x, s.subject, s.from, s.to)
			}
		})
	}
}

// Unwritten messages have no subjects in their record, so it says if they can only have been of the system account.
func TestUnsentOnASystemLink(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ user, account, detail string }{{"sys", "SYS", drops.OnSystemLink}, {"a", "A", ""}} {
		srv := harness.StartEmbedded(t, baseConfig)
		leaf := harness.OpenLeaf(t, srv)
		leaf.Send(t, fmt.Sprintf(`CONNECT {"user":%q,"pass":%[1]q,"name":"x"}|LS+ much|`, c.user))
		leaf.ExpectAlive(t)
		flood(t, connectAs(t, srv, c.user))
		leaf.Close()
		if x := expectDrops(t, srv, c.account, "link_down", 0); x.Detail != c.detail {
			t.Errorf("the record in account %s is %+v", c.account, x)
		}
	}
}

// openRawConn connects as user a on a raw connection, and ignores what it receives.
func openRawConn(t *testing.T, srv harness.Server) *harness.Wire {
	t.Helper()
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"user":"a","pass":"a","name":"x","verbose":false,"pedantic":false}|`)
	w.ExpectAlive(t)
	return w
}

// flood sends more than the socket buffers of a client that does not read can hold.
func flood(t *testing.T, nc *nats.Conn) {
	t.Helper()
	large := make([]byte, 500_000)
	for range 60 {
		if err := nc.Publish("much", large); err != nil {
			t.Fatal(err)
		}
	}
	harness.Flush(t, nc)
}

// The hub's max_payload applies to a leafnode as it does to a client. A larger message counts as dropped.
func TestTooLargeFromLeafnode(t *testing.T) {
	srv := harness.StartEmbedded(t, baseConfig)
	leaf := harness.OpenLeaf(t, srv)
	leaf.Send(t, `CONNECT {"user":"a","pass":"a","name":"x"}|`)
	leaf.ExpectAlive(t)
	leaf.Send(t, "LMSG large 99999999|")
	leaf.ReadUntilClosed(t)
	if x := expectDrops(t, srv, "A", "max_payload", 1); x.Subject != "large" || x.From.Kind != "Leafnode" || x.From.Name != "x" {
		t.Errorf("the record is %+v", x)
	}
}

// A trace-only message is not meant to be delivered, so it does not count as dropped even if it is too large.
func TestTooLargeTraceOnly(t *testing.T) {
	const only = "NATS/1.0\r\nNats-Trace-Dest: d\r\nNats-Trace-Only: true\r\n\r\n"
	senders := map[string]func(testing.TB, harness.Server) *harness.Wire{"HPUB": harness.OpenWire, "HMSG": harness.OpenLeaf}
	for verb, open := range senders {
		srv := harness.StartEmbedded(t, baseConfig)
		for header, want := range map[string]int64{
			only: 0,
			strings.Replace(only, "true", "true\r\nNats-Trace-Origin-Account: B", 1): 0,
			strings.Replace(only, "true", "false", 1):                                1,
			"": 1,
		} {
			before := dropz(t, srv, "A").Dropped["max_payload"]
			w := open(t, srv)
			w.Send(t, `CONNECT {"user":"a","pass":"a","name":"x","headers":true}|`)
			w.ExpectAlive(t)
			// The headers of the small message must not be taken for those of the large one.
			small := fmt.Sprintf("%s small %d %[2]d|%s|", verb, len(only), only)
			w.Send(t, small+fmt.Sprintf("%s large %d 99999999|%s", verb, len(header), header))
			w.ReadUntilClosed(t)
			if got := dropz(t, srv, "A").Dropped["max_payload"] - before; got != want {
				t.Errorf("%s with header %q: %d drops, want %d", verb, header, got, want)
			}
		}
	}
}

// If the weights of a mapping add up to less than 100%, the remaining messages are dropped.
func TestMapping(t *testing.T) {
	srv := harness.StartEmbedded(t, `mappings { beta: [ {destination: beta, weight: "0%"} ] }`)
	nc := harness.Connect(t, srv)
	harness.Subscribe(t, nc, "beta")
	harness.Publish(t, nc, "beta", "1")
	if x := expectDrops(t, srv, "$G", "mapping", 1); x.Subject != "beta" {
		t.Errorf("the record is %+v", x)
	}
}

// A message that another server sends for an unknown account counts as a drop in the system account.
func TestUnknownAccount(t *testing.T) {
	srv := harness.StartEmbedded(t, baseConfig)
	w := harness.OpenRoute(t, srv)
	w.Send(t, `CONNECT {"server_id":"N","name":"N","cluster":"C","headers":true,"lnoc":true}|`+
		`INFO {"server_id":"N","server_name":"N","proto":3,"host":"127.0.0.1","port":1,"headers":true,"cluster":"C","lnoc":true}|`+
		"RMSG NOBODY orders 1|x|")
	w.ExpectAlive(t)
	if x := expectDrops(t, srv, "SYS", "unknown_account", 1); x.Subject != "orders" || x.From.Kind != "Router" {
		t.Errorf("the record is %+v", x)
	}
}

// A request that passes from account to account ends after seven imports.
func TestImportChain(t *testing.T) {
	var config strings.Builder
	config.WriteString("accounts {\n")
	for i := range 10 {
		imports := ""
		if i < 9 {
			imports = fmt.Sprintf("imports: [{service: {account: A%d, subject: ask}}]", i+1)
		}
		fmt.Fprintf(&config, "A%d { users: [{user: u%d, password: u%d}], exports: [{service: ask}], %s }\n", i, i, i, imports)
	}
	srv := harness.StartEmbedded(t, config.String()+"}")
	harness.Subscribe(t, connectAs(t, srv, "u9"), "ask")
	harness.Publish(t, connectAs(t, srv, "u0"), "ask", "")
	if x := expectDrops(t, srv, "A7", "import_chain", 1); x.Subject != "ask" || x.From.Name != "u0" {
		t.Errorf("the record is %+v", x)
	}
}

// A message for a queue group is lost when no member takes it, and not before.
func TestQueueGroup(t *testing.T) {
	srv := harness.StartEmbedded(t, baseConfig)
	harness.QueueSubscribe(t, connectAs(t, srv, "few"), "news.*", "q")
	a := connectAs(t, srv, "a")
	harness.Publish(t, a, "news.secret", "1")
	expectDrops(t, srv, "A", "subscription_denied", 1)
	other := harness.QueueSubscribe(t, connectAs(t, srv, "a"), "news.*", "q")
	for range 20 {
		harness.Publish(t, a, "news.secret", "2")
		harness.Expect(t, other, "news.secret", "2")
	}
	expectDrops(t, srv, "A", "subscription_denied", 1)
}
