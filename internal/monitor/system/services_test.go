package system_test

import (
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

func pipe(t *testing.T) net.Conn {
	server, client := net.Pipe()
	t.Cleanup(func() { client.Close() })
	return server
}

// nextWithoutTimeout is like next, but has no timeout. It is for tests that run on the fake clock of a synctest bubble.
func (b *bench) nextWithoutTimeout() publishedMsg { return <-b.receivedMsgs }

// Every monitoring page is served both on the subject for all servers and on this server's own subject. The response is
// an object with the keys "server" and "data". [M-6] [M-16]
func TestPages(t *testing.T) {
	b := newBench(t, true)
	b.join("A", "u")
	for page, keys := range map[string]string{
		"VARZ": "server_id connections", "CONNZ": "connections num_connections", "SUBSZ": "num_subscriptions", "ROUTEZ": "routes",
		"GATEWAYZ": "outbound_gateways", "LEAFZ": "leafs", "ACCOUNTZ": "accounts", "JSZ": "memory", "HEALTHZ": "status", "IPQUEUESZ": "",
	} {
		for _, to := range []string{"PING", "NID"} {
			m := b.request("$SYS.REQ.SERVER."+to+"."+page, "", "").decodeJSON(t)
			if l := missingKeys(m, "server data"); l != nil {
				t.Errorf("%s lacks %v", page, l)
			}
			if l := missingKeys(m["data"], keys); l != nil {
				t.Errorf("the data of %s lacks %v", page, l)
			}
		}
	}
	m := b.request("$SYS.REQ.SERVER.PING", "", "").decodeJSON(t)
	if l := missingKeys(m, "server statsz"); l != nil || m["data"] != nil {
		t.Errorf("PING: %v", m)
	}
	m = b.request("$SYS.REQ.SERVER.PING.STATSZ", "", "").decodeJSON(t)
	if l := missingKeys(m, "server statsz"); l != nil {
		t.Errorf("STATSZ: %v", m)
	}
	m = b.request("$SYS.REQ.SERVER.PING.IDZ", "", "").decodeJSON(t)
	if m["name"] != "server-one" || m["host"] != "0.0.0.0" || m["id"] != "NID" || len(m) != 3 {
		t.Errorf("IDZ: %v", m)
	}
}

// A request takes the same options as the corresponding monitoring page. A payload that cannot be decoded gets the
// error code 400. [M-6] [M-21]
func TestPageOptions(t *testing.T) {
	b := newBench(t, true)
	b.join("A", "u")
	b.join("B", "v")
	m := b.request("$SYS.REQ.SERVER.NID.CONNZ", "", `{"acc":"A","auth":true}`).decodeJSON(t)
	if conns := m["data"].(map[string]any)["connections"].([]any); len(conns) != 1 || conns[0].(map[string]any)["account"] != "A" {
		t.Errorf("connections %v", conns)
	}
	if m := b.request("$SYS.REQ.SERVER.PING", "", "{").decodeJSON(t); m["error"] == nil {
		t.Errorf("a malformed ping got the response %v", m)
	}
	for payload, code := range map[string]float64{"{": 400, "x": 400, `{"limit":"x"}`: 400, "[]": 400, `{"sort":"zzz"}`: 500} {
		e, ok := b.request("$SYS.REQ.SERVER.NID.CONNZ", "", payload).decodeJSON(t)["error"].(map[string]any)
		if !ok || e["code"] != code || e["description"] == "" {
			t.Errorf("%q: error %v, want code %v", payload, e, code)
		}
	}
}

// A filter in the request selects the servers that respond. It can match the server's name, cluster or host (as a
// substring or exactly), its domain, and its tags. [M-7]
func TestFilters(t *testing.T) {
	b := newBench(t, true)
	for payload, meant := range map[string]bool{
		`{}`: true, `{"server_name":"server-one"}`: true, `{"server_name":"one"}`: true, `{"server_name":"two"}`: false,
		`{"server_name":"one","exact_match":true}`: false, `{"server_name":"server-one","exact_match":true}`: true, `{"exact_match":true}`: true,
		`{"cluster":"ea"}`: true, `{"cluster":"west"}`: false, `{"cluster":"ea","exact_match":true}`: false,
		`{"host":"0.0"}`: true, `{"host":"1.1.1.1"}`: false,
		`{"domain":"hub"}`: true, `{"domain":"hu"}`: false,
		`{"tags":["a"]}`: true, `{"tags":["A","zone:1"]}`: true, `{"tags":["a","zone:2"]}`: false,
	} {
		if !meant {
			b.expectNoResponse("$SYS.REQ.SERVER.PING.VARZ", payload)
			continue
		}
		if m := b.request("$SYS.REQ.SERVER.PING.VARZ", "", payload).decodeJSON(t); m["data"] == nil {
			t.Errorf("%s: %v", payload, m)
		}
	}
}

// The services under $SYS.REQ.ACCOUNT report on one account or on all accounts. [M-11]
func TestAccountServices(t *testing.T) {
	b := newBench(t, true)
	c := b.join("A", "u")
	if err := c.Subscribe([]byte("x"), nil, []byte("1")); err != nil {
		t.Fatal(err)
	}
	b.join("B", "v")
	data := func(subject, payload string) map[string]any {
		t.Helper()
		m, ok := b.request(subject, "", payload).decodeJSON(t)["data"].(map[string]any)
		if !ok {
			t.Fatalf("%s has no data", subject)
		}
		return m
	}
	if d := data("$SYS.REQ.ACCOUNT.A.CONNZ", ""); d["total"] != 1.0 {
		t.Errorf("CONNZ of A: %v", d)
	}
	if d := data("$SYS.REQ.ACCOUNT.PING.CONNZ", ""); d["total"] != 2.0 {
		t.Errorf("CONNZ of all: %v", d)
	}
	if d := data("$SYS.REQ.ACCOUNT.A.SUBSZ", `{"subscriptions":true}`); d["num_subscriptions"] == nil {
		t.Errorf("SUBSZ: %v", d)
	}
	if d := data("$SYS.REQ.ACCOUNT.A.INFO", ""); d["account_name"] != "A" || d["client_connections"] != 1.0 {
		t.Errorf("INFO: %v", d)
	}
	if d := data("$SYS.REQ.ACCOUNT.A.STATZ", ""); len(d["account_statz"].([]any)) != 1 {
		t.Errorf("STATZ of A: %v", d)
	}
	if d := data("$SYS.REQ.ACCOUNT.PING.STATZ", ""); len(d["account_statz"].([]any)) != 2 {
		t.Errorf("STATZ of all: %v", d)
	}
	data("$SYS.REQ.ACCOUNT.A.LEAFZ", "")
	for acc, want := range map[string]string{"A": `account "A" not jetstream enabled`, "NOPE": `account "NOPE" not found`} {
		e, _ := b.request("$SYS.REQ.ACCOUNT."+acc+".JSZ", "", "").decodeJSON(t)["error"].(map[string]any)
		if e["description"] != want {
			t.Errorf("JSZ of %s: %v", acc, e)
		}
	}
	if d := data("$SYS.REQ.ACCOUNT.A.SUBSZ", ""); d["subscriptions_list"] == nil {
		t.Errorf("SUBSZ without a list: %v", d)
	}
	e := b.request("$SYS.REQ.ACCOUNT.NOPE.INFO", "", "").decodeJSON(t)["error"]
	if l := missingKeys(e, "code description"); l != nil || e.(map[string]any)["description"] != "Account NOPE does not exist" {
		t.Errorf("INFO of an unknown account: %v", e)
	}
	if m := b.request("$SYS.REQ.ACCOUNT.A.CONNS", "", "").decodeJSON(t); m["conns"] != 1.0 || m["type"] != "io.nats.server.advisory.v1.account_connections" {
		t.Errorf("CONNS: %v", m)
	}
	b.expectNoResponse("$SYS.REQ.ACCOUNT.NOPE.CONNS", "")
}

// System requests can kick a client, send a client a lame duck notice, and reload the configuration. [M-14]
func TestCommands(t *testing.T) {
	b := newBench(t, true)
	c := b.join("A", "u")
	problem := func(subject, payload string) string {
		t.Helper()
		m := b.request("$SYS.REQ.SERVER.NID."+subject, "", payload).decodeJSON(t)
		e, ok := m["error"].(map[string]any)
		if !ok {
			if missingKeys(m, "server") != nil {
				t.Errorf("%s: %v", subject, m)
			}
			return ""
		}
		return e["description"].(string)
	}
	cid := `{"cid":` + formatUint(c.ID()) + `}`
	if e := problem("LDM", cid); e != "" || b.lameDuckClientID.Load() != c.ID() {
		t.Errorf("LDM: %q, asked client %d", e, b.lameDuckClientID.Load())
	}
	if e := problem("LDM", `{"cid":999}`); e != "no such client id" {
		t.Errorf("LDM of nobody: %q", e)
	}
	if e := problem("KICK", `{"cid":999}`); e != "no such client or leafnode id" {
		t.Errorf("KICK of nobody: %q", e)
	}
	if e := problem("KICK", `{`); e == "" {
		t.Error("a malformed KICK was accepted")
	}
	if e := problem("LDM", `{`); e == "" {
		t.Error("a malformed LDM was accepted")
	}
	for _, c := range []*core.Conn{c, b.broker.NewConn(pipe(t), core.KindLeafHub, new(fakePeer))} {
		if e := problem("KICK", `{"cid":`+formatUint(c.ID())+`}`); e != "" {
			t.Errorf("KICK: %q", e)
		}
		if reason, closed := c.Closed(); !closed || reason != protocol.Kicked {
			t.Errorf("closed %v for %v", closed, reason)
		}
	}
	if e := problem("RELOAD", ""); e != "" || b.reloads != 1 {
		t.Errorf("RELOAD: %q, %d times", e, b.reloads)
	}
	b.reloadErr = errReload
	if e := problem("RELOAD", ""); e != errReload.Error() {
		t.Errorf("a RELOAD that fails: %q", e)
	}
}

// Responses are compressed if the requester accepts that. [M-15]
func TestCompressedResponses(t *testing.T) {
	b := newBench(t, true)
	got := b.request("$SYS.REQ.SERVER.NID.VARZ", "NATS/1.0\r\nAccept-Encoding: snappy\r\n\r\n", "")
	if got.header != "NATS/1.0\r\nContent-Encoding: snappy\r\n\r\n" {
		t.Errorf("header %q", got.header)
	}
	text, err := io.ReadAll(s2.NewReader(strings.NewReader(string(got.payload))))
	if err != nil || !strings.Contains(string(text), `"server_id":"NID"`) {
		t.Errorf("%v: %.100s", err, text)
	}
	if got := b.request("$SYS.REQ.SERVER.NID.VARZ", "", ""); got.header != "" {
		t.Errorf("header %q", got.header)
	}
}

// The subscriber count service responds with the number of subscribers of a subject, or of one queue group on that
// subject, as plain text.
func TestSubscribersCount(t *testing.T) {
	b := newBench(t, true)
	c := b.join("$SYS", "u")
	for i, words := range []string{"a", "*", "a q", "> q", "a r", "b"} {
		f := strings.Fields(words + " ")
		queue := []byte(nil)
		if len(f) > 1 {
			queue = []byte(f[1])
		}
		if err := c.Subscribe([]byte(f[0]), queue, []byte{byte('0' + i)}); err != nil {
			t.Fatal(err)
		}
	}
	for payload, want := range map[string]string{"a": "5", "a q": "2", "a r": "1", "a x": "0", "c.d": "1"} {
		if got := b.request("$SYS.DEBUG.SUBSCRIBERS", "", payload); string(got.payload) != want {
			t.Errorf("%s: %s, want %s", payload, got.payload, want)
		}
	}
}

// A request without a reply subject is ignored, and Stop removes the subscriptions of all services.
func TestNoReplySubjectNoResponse(t *testing.T) {
	b := newBench(t, true)
	b.listen(b.account, "_INBOX.>")
	b.requestPublisher.PublishInternalWithIntent(core.IntentServer, b.account, []byte("$SYS.REQ.SERVER.NID.RELOAD"), nil, nil, nil)
	b.request("$SYS.REQ.SERVER.NID.IDZ", "", "")
	if b.reloads != 0 {
		t.Error("reloaded for nobody")
	}
	b.system.Stop()
	var left []string
	for s := range b.account.Subscriptions() {
		if strings.HasPrefix(s.Subject(), "$SYS") {
			left = append(left, s.Subject())
		}
	}
	slices.Sort(left)
	if left != nil {
		t.Errorf("left: %v", left)
	}
}

// The EXPLAIN service reports what would happen to a message. It also applies the rules of accounts that are not in the
// configuration.
func TestExplain(t *testing.T) {
	b := newBench(t, true)
	asker, exporter := b.broker.Account("A"), b.broker.Account("EXP")
	im, err := core.NewServiceImport(exporter, "svc.*", "my.*", false, &core.Export{Subject: "svc.*", IsService: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := asker.SetServiceImports([]*core.ServiceImport{im}); err != nil {
		t.Fatal(err)
	}
	worker := b.join("EXP", "worker")
	if err := worker.Subscribe([]byte("svc.add"), nil, []byte("1")); err != nil {
		t.Fatal(err)
	}
	for subject, want := range map[string]string{"my.add": "delivered", "my.sub": "not delivered"} {
		m := b.request("$SYS.REQ.SERVER.NID.EXPLAIN", "", `{"account":"A","subject":"`+subject+`"}`).decodeJSON(t)
		d, ok := m["data"].(map[string]any)
		if !ok || d["verdict"] != want {
			t.Fatalf("%s: %v, want %s", subject, m, want)
		}
		if who := d["receivers"].([]any); want == "delivered" &&
			(len(who) != 1 || !strings.Contains(who[0].(map[string]any)["who"].(string), "of user worker")) {
			t.Errorf("receivers %v", who)
		}
	}
	if m := b.request("$SYS.REQ.SERVER.NID.EXPLAIN", "", `{"account":"NONE","subject":"x"}`).decodeJSON(t); m["error"] == nil {
		t.Errorf("an unknown account: %v", m)
	}
}
