package security_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// leaf connects a hand-made leafnode as a user with these permissions, and a
// client without restrictions.
func leaf(t *testing.T, permissions string) (*nats.Conn, *harness.Wire) {
	t.Helper()
	srv := harness.StartEmbedded(t, fmt.Sprintf(`authorization { users: [{user: all, password: pw}, {user: u, password: pw, permissions: {%s}}] }
		leafnodes { listen: "127.0.0.1:-1" }`, permissions))
	w := harness.OpenLeaf(t, srv)
	w.Send(t, `CONNECT {"user":"u","pass":"pw","headers":true,"name":"x"}|`)
	w.ExpectAlive(t)
	return harness.Connect(t, srv, nats.UserInfo("all", "pw")), w
}

// subjects returns the subjects of the messages among lines.
func subjects(lines []string) (list []string) {
	for _, l := range lines {
		if f := strings.Fields(l); len(f) > 1 && f[0] == "LMSG" {
			list = append(list, f[1])
		}
	}
	return list
}

// A leafnode receives only what its user may subscribe to, whatever its plain or queue subscriptions are. [L-14]
func TestLeafnodesReceiveOnlyPermittedSubjects(t *testing.T) {
	for _, c := range []struct {
		permissions, interest string
		want                  []string
	}{
		{`subscribe: {deny: ["no", "a.no"]}`, "LS+ >|LS+ a.*|", []string{"a.yes", "jobs", "other"}},
		{`subscribe: {deny: ["no", "a.no"]}`, "LS+ > q 1|LS+ a.* q 1|", []string{"a.yes", "jobs", "other"}},
		{`subscribe: {allow: ["a.*"], deny: "a.no"}`, "LS+ >|LS+ * q 1|", []string{"a.yes"}},
		{`subscribe: {allow: "jobs workers"}`, "LS+ >|LS+ > other 1|", nil},
		{`subscribe: {allow: "jobs workers"}`, "LS+ > workers 1|", nil}, // a link's permissions cannot express this
		{`subscribe: {deny: "jobs bad"}`, "LS+ > bad 1|", []string{"no", "a.no", "a.yes", "other"}},
		{`subscribe: {deny: "jobs bad"}`, "LS+ jobs good 1|", []string{"jobs"}},
		{`subscribe: {deny: "jobs bad"}`, "LS+ jobs bad 1|", nil},
	} {
		all, w := leaf(t, c.permissions)
		w.Send(t, c.interest)
		w.ExpectAlive(t)
		for _, s := range []string{"no", "a.no", "a.yes", "jobs", "other"} {
			harness.Publish(t, all, s, "")
		}
		got := subjects(w.ExpectAlive(t))
		slices.Sort(got)
		slices.Sort(c.want)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s with %q: the leafnode hears %q, want %q", c.permissions, c.interest, got, c.want)
		}
	}
}

// Interest in what is denied ends the connection. [L-14]
func TestLeafnodesAreRefused(t *testing.T) {
	for _, c := range []struct{ permissions, send, want string }{
		{`subscribe: {deny: "no"}`, "LS+ no|", `Permissions Violation for Subscription to "no"`},
		{`subscribe: {deny: "no"}`, "LS+ no q 1|", `Permissions Violation for Subscription to "no"`},
		{`subscribe: {allow: "jobs workers"}`, "LS+ jobs|", `Permissions Violation for Subscription to "jobs"`},
		{`publish: {deny: "no"}`, "LMSG no 0||", `Permissions Violation for Publish to "no"`},
		{`publish: {allow: "yes"}`, "LMSG no + r q 0||", `Permissions Violation for Publish to "no"`},
	} {
		all, w := leaf(t, c.permissions)
		heard := harness.Subscribe(t, all, ">")
		w.Send(t, c.send)
		if got := w.ReadUntilClosed(t); !slices.Contains(got, "-ERR '"+c.want+"'") {
			t.Errorf("%s, %q: %q, want %q", c.permissions, c.send, got, c.want)
		}
		harness.ExpectNothing(t, all, heard)
	}
}

// A leafnode that subscribes to a subject that it has denied itself is refused like one without permission. [L-16]
// [leafnode.md 8]
func TestLeafnodeCannotSubscribeToSubjectItDenies(t *testing.T) {
	w := harness.OpenLeaf(t, harness.StartEmbedded(t, `leafnodes { listen: "127.0.0.1:-1" }`))
	w.Send(t, `CONNECT {"name":"x","deny_pub":["no.>"]}|LS+ yes|LS+ no.*|`)
	w.ExpectAlive(t)
	w.Send(t, "LS+ no.1|")
	if got := w.ReadUntilClosed(t); len(got) != 1 || got[0] != `-ERR 'Permissions Violation for Subscription to "no.1"'` {
		t.Errorf("%q", got)
	}
}

// A connection to the wrong port gets that error only with the right credentials.
// [L-19]
func TestCredentialsComeFirst(t *testing.T) {
	srv := harness.StartEmbedded(t, `authorization { user: u, password: pw }
		leafnodes { listen: "127.0.0.1:-1" }`+harness.Cluster{Options: "authorization { user: u, password: pw }"}.String())
	for _, more := range []string{`"lang":"go"`, `"gateway":"G"`, `"cluster":"a b"`} {
		for port, w := range map[string]*harness.Wire{"leafnode": harness.OpenLeaf(t, srv), "cluster": harness.OpenRoute(t, srv)} {
			w.Send(t, `CONNECT {"user":"u","pass":"guess",`+more+`}|`)
			if got := w.ReadUntilClosed(t); len(got) != 1 || got[0] != "-ERR 'Authorization Violation'" {
				t.Errorf("%s port, %s: %q", port, more, got)
			}
		}
	}
}

// A leafnode that may not receive a message is never chosen from its queue group, so another member gets the message.
// [L-14] [P-17]
func TestDeniedLeafnodesTakeNothing(t *testing.T) {
	all, w := leaf(t, `subscribe: {deny: ["no", "jobs bad"]}`)
	w.Send(t, "LS+ > bad 9|")
	w.ExpectAlive(t)
	member := harness.QueueSubscribe(t, all, ">", "bad")
	for range 50 {
		for _, s := range []string{"no", "jobs"} {
			harness.Publish(t, all, s, "")
			harness.Expect(t, member, s, "")
		}
	}
}

// A leafnode cannot send requests to a service in the name of another account: the
// requester is the account of the connection. [L-30]
func TestLeafnodesSpeakForTheirAccount(t *testing.T) {
	srv := harness.StartEmbedded(t, `accounts { A { users: [{user: a, password: pw}] }, SYS { users: [{user: sys, password: pw}] } }
		system_account: SYS
		leafnodes { listen: "127.0.0.1:-1" }`)
	for _, c := range []struct{ user, headers, want string }{
		{"a", `Nats-Request-Info: {"acc":"BOSS","user":"joe","rtt":5,"role":"root"}|`, `{"acc":"A","user":"joe","rtt":5}`},
		{"a", `Nats-Request-Info: {"acc":"BOSS"} {|`, `{"acc":"A"}`},
		{"a", `nats-request-info : {"acc":"BOSS"}|`, `{"acc":"A"}`},
		{"a", `K: v|`, ""},
		{"sys", `Nats-Request-Info: {"acc":"BOSS"}|`, `{"acc":"BOSS"}`}, // the system account is trusted
	} {
		nc := harness.Connect(t, srv, nats.UserInfo(c.user, "pw"))
		requests := harness.Subscribe(t, nc, "svc")
		w := harness.OpenLeaf(t, srv)
		w.Send(t, `CONNECT {"user":"`+c.user+`","pass":"pw","headers":true,"name":"x"}|`)
		header := strings.ReplaceAll("NATS/1.0|"+c.headers+"|", "|", "\r\n")
		for range 2 { // the second is corrected like the first
			w.SendBytes(t, fmt.Appendf(nil, "HMSG svc in %d %d\r\n%shello\r\n", len(header), len(header)+5, header))
			m := harness.Next(t, requests)
			var info []string
			for name, values := range m.Header {
				if strings.EqualFold(strings.TrimSpace(name), "Nats-Request-Info") {
					info = append(info, values...)
				}
			}
			if got := strings.Join(info, "|"); got != c.want || string(m.Data) != "hello" {
				t.Errorf("%s, %q: a service hears %q with %q, want %q", c.user, c.headers, got, m.Data, c.want)
			}
		}
	}
}

// A user's deny rules hold for the result of a mapping. Its allow list need only name the subject that is sent. [L-14]
func TestMappingsTakeNoLeafnodeToDeniedSubjects(t *testing.T) {
	srv := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { listen: "127.0.0.1:-1" }
		jetstream { domain: hub, store_dir: %q }
		accounts { A { jetstream: true, mappings { "n.>": "priv.>", "m.>": "$MQTT.pub.priv.>", "o.>": "open.>" }, users: [
			{user: all, password: pw}
			{user: u, password: pw, permissions: {publish: {allow: ["*.x", "$JS.hub.API.>"], deny: ["priv.>", "$JS.API.STREAM.DELETE.>"]}}}
		] } }`, t.TempDir()))
	all := harness.Connect(t, srv, nats.UserInfo("all", "pw"))
	harness.Request(t, all, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`)
	heard := harness.Subscribe(t, all, ">")
	w := harness.OpenLeaf(t, srv)
	w.Send(t, `CONNECT {"user":"u","pass":"pw","headers":true,"name":"x"}|`)
	w.ExpectAlive(t)
	w.Send(t, "LMSG n.x 0||LMSG m.x 0||LMSG $JS.hub.API.STREAM.DELETE.S deleted 0||LMSG o.x 2|ok|")
	w.ExpectAlive(t)
	for m := harness.Next(t, heard); m.Subject != "open.x"; m = harness.Next(t, heard) {
		if !strings.HasPrefix(m.Subject, "$JS.EVENT.") {
			t.Errorf("a message has reached %s", m.Subject)
		}
	}
	info := harness.Subscribe(t, all, "info")
	w.Send(t, "LMSG $JS.hub.API.STREAM.INFO.S info 0||")
	if got := string(harness.Next(t, info).Data); !strings.Contains(got, `"config"`) {
		t.Errorf("the response through the domain's mapping is %s", got)
	}
	var dropz struct {
		Accounts []struct{ Dropped map[string]int }
	}
	harness.WaitUntil(t, "the messages are counted", func() bool {
		harness.GetJSON(t, srv, "/dropz?acc=A", &dropz)
		return len(dropz.Accounts) == 1 && dropz.Accounts[0].Dropped["publish_denied"] == 3
	})
}

// A leafnode may answer the requests of imports whatever its permissions, but reaches nobody else that way. [L-14]
func TestLeafnodeReachesOnlyImportsOnTheirReplySubjects(t *testing.T) {
	const accounts = `system_account: SYS, accounts {
		SYS {}
		A { users: [{user: all, password: pw}, {user: u, password: pw, permissions: {publish: "own.>"}}], exports: [{service: service}] }
		B { users: [{user: guest, password: pw}], imports: [{service: {account: A, subject: service}}] }
	}
	leafnodes { listen: "127.0.0.1:-1" }
	`
	harness.Simulate(t, func(t *testing.T) {
		gateways := []string{harness.FreeAddr(t), harness.FreeAddr(t)}
		gateway := func(name, listen string) string {
			return fmt.Sprintf(`gateway { name: %s, listen: %q, gateways: [{name: C, url: "nats://%s"}, {name: D, url: "nats://%s"}] }
				`, name, listen, gateways[0], gateways[1])
		}
		servers := harness.Cluster{ListsAll: true}.Start(t, harness.StartEmbedded, 2, func(i int) string {
			return accounts + gateway("C", []string{gateways[0], "127.0.0.1:-1"}[i])
		})
		servers = append(servers, harness.StartEmbedded(t, accounts+gateway("D", gateways[1])))
		w := harness.OpenLeaf(t, servers[0])
		w.Send(t, `CONNECT {"user":"u","pass":"pw","name":"x"}|LS+ service|`)
		w.ExpectAlive(t)
		for _, srv := range servers {
			heard := harness.Subscribe(t, connectAs(t, srv, "all"), "*.orders.new")
			time.Sleep(5 * time.Second) // simulated
			w.Send(t, strings.Repeat("LMSG _R_.orders.new 0||", 3)+"LMSG own.orders.new 0||")
			harness.Expect(t, heard, "own.orders.new", "")

			guest := connectAs(t, srv, "guest")
			responses := harness.Subscribe(t, guest, "reply")
			harness.PublishMsg(t, guest, &nats.Msg{Subject: "service", Reply: "reply"})
			time.Sleep(time.Second)
			for _, line := range w.ExpectAlive(t) {
				if f := strings.Fields(line); len(f) > 2 && f[0] == "LMSG" {
					w.Send(t, "LMSG "+f[2]+" 4|done|")
				}
			}
			harness.Expect(t, responses, "reply", "done")
		}
	})
}
