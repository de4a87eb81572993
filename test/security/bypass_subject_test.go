package security_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// connectTwoUsers connects a user without restrictions and one with these permissions.
func connectTwoUsers(t *testing.T, permissions, more string) (all, u *nats.Conn, srv harness.Server) {
	t.Helper()
	srv = harness.StartEmbedded(t,
		fmt.Sprintf("authorization { users: [{user: all, password: pw}, {user: u, password: pw, permissions: {%s}}] }\n%s", permissions, more))
	return harness.Connect(t, srv, nats.UserInfo("all", "pw")), harness.Connect(t, srv, nats.UserInfo("u", "pw")), srv
}

// Denied subjects are not delivered by any wildcard subscription, alone or in a queue
// group. [P-19]
func TestDeniedSubjectsDoNotComeByWildcards(t *testing.T) {
	all, u, _ := connectTwoUsers(t, `subscribe: {allow: [">"], deny: ["a.no.>", "b.*.no", "c"]}`, "")
	subjects := []string{"a.no.1", "a.no.1.2", "b.x.no", "b.no.no", "c", "a.yes.1", "a.no", "b.no.yes", "b.x.no.y", "c.d"}
	const firstAllowed = 5
	for _, queue := range []string{"", "q"} {
		for _, pattern := range []string{">", "*", "*.*", "*.*.*", "a.>", "a.*.*", "a.*.1", "b.no.*", "b.*.*", "*.*.no", "b.>", "*.no.>"} {
			sub := harness.QueueSubscribe(t, u, pattern, queue)
			plain := harness.Subscribe(t, all, pattern)
			for _, s := range subjects {
				harness.Publish(t, all, s, "")
			}
			harness.Flush(t, u)
			n, _, err := plain.Pending()
			if err != nil {
				t.Fatal(err)
			}
			for range n {
				m := harness.Next(t, plain)
				if i := strings.Index(" "+strings.Join(subjects[:firstAllowed], " ")+" ", " "+m.Subject+" "); i < 0 {
					harness.Expect(t, sub, m.Subject, "")
				}
			}
			harness.ExpectNothing(t, u, sub)
			for _, s := range []*nats.Subscription{sub, plain} {
				if err := s.Unsubscribe(); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// Subjects that are denied to a queue group are denied to it by wildcards as well, and
// another member gets the message. [P-19]
func TestDeniedQueueGroups(t *testing.T) {
	all, u, _ := connectTwoUsers(t, `subscribe: {deny: ["jobs.secret bad", "vault q*", "one.* v.*"]}`, "")
	for _, c := range []struct{ pattern, queue, subject string }{
		{"jobs.*", "bad", "jobs.secret"}, {">", "bad", "jobs.secret"}, {"one.>", "v.1", "one.x"}, {"*.x", "v.2", "one.x"},
	} {
		denied := harness.QueueSubscribe(t, u, c.pattern, c.queue)
		other := harness.QueueSubscribe(t, all, c.pattern, c.queue)
		for range 20 {
			harness.Publish(t, all, c.subject, "")
			harness.Expect(t, other, c.subject, "")
		}
		harness.ExpectNothing(t, u, denied)
		for _, s := range []*nats.Subscription{denied, other} {
			if err := s.Unsubscribe(); err != nil {
				t.Fatal(err)
			}
		}
	}
	good := harness.QueueSubscribe(t, u, "jobs.*", "good")
	harness.Publish(t, all, "jobs.secret", "")
	harness.Expect(t, good, "jobs.secret", "")
}

// A subject that reads like a wildcard is no way around what is denied. [P-19]
func TestPublishToPatterns(t *testing.T) {
	all, u, _ := connectTwoUsers(t, `publish: {allow: ["a.*"], deny: ["a.no", "a.>"]}, subscribe: ">"`, "")
	got := harness.Subscribe(t, all, ">")
	for _, s := range []string{"a.no", "a.*", "a.>", "*.no", ">"} {
		harness.Publish(t, u, s, "")
	}
	harness.ExpectNothing(t, all, got)
}

// A mapping cannot be used to bypass publish or subscribe permissions, because they are checked against the mapped
// subject. [A-18] [P-19]
func TestMappedSubjectsAreChecked(t *testing.T) {
	all, u, _ := connectTwoUsers(t, `publish: {deny: "to.no"}, subscribe: {deny: ["to.no", "to.q g"]}`, `mappings { "from.*": "to.$1" }`)
	got := harness.Subscribe(t, all, "to.>")
	harness.Publish(t, u, "from.no", "")
	harness.ExpectNothing(t, all, got)
	harness.Publish(t, u, "from.yes", "")
	harness.Expect(t, got, "to.yes", "")

	plain, group := harness.Subscribe(t, u, "*.*"), harness.QueueSubscribe(t, u, "to.*", "g")
	for _, s := range []string{"from.no", "from.q"} {
		harness.Publish(t, all, s, "")
	}
	harness.Expect(t, plain, "to.q", "")
	harness.ExpectNothing(t, u, plain)
	harness.ExpectNothing(t, u, group)
}

// An import cannot be used to bypass permissions: the permissions of the importing user apply to the local subjects.
// [A-9] [P-19]
func TestImportedSubjectsAreChecked(t *testing.T) {
	srv := harness.StartEmbedded(t, `accounts {
		X { users: [{user: x, password: pw}], exports: [{stream: "ev.>"}, {service: "svc.*"}] }
		B {
			users: [{user: b, password: pw, permissions: {publish: {deny: "call.no"}, subscribe: {deny: ["in.no", "in.q g"]}}}]
			imports: [{stream: {account: X, subject: "ev.>"}, to: "in.>"}, {service: {account: X, subject: "svc.*"}, to: "call.*"}]
		}
	}`)
	x, b := harness.Connect(t, srv, nats.UserInfo("x", "pw")), harness.Connect(t, srv, nats.UserInfo("b", "pw"))
	in, group := harness.Subscribe(t, b, "in.*"), harness.QueueSubscribe(t, b, "in.*", "g")
	for _, s := range []string{"ev.no", "ev.q", "ev.yes"} {
		harness.Publish(t, x, s, "")
	}
	harness.Expect(t, in, "in.q", "")
	harness.Expect(t, in, "in.yes", "")
	harness.Expect(t, group, "in.yes", "")
	harness.ExpectNothing(t, b, in)
	harness.ExpectNothing(t, b, group)

	served := harness.Subscribe(t, x, "svc.*")
	harness.Publish(t, b, "call.no", "")
	harness.Publish(t, b, "call.yes", "")
	harness.Publish(t, b, "svc.yes", "")
	harness.Publish(t, b, "in.yes", "back") // a stream goes one way
	harness.Expect(t, served, "svc.yes", "")
	harness.ExpectNothing(t, x, served)
}

// An account can import only what is exported to it. It cannot import from the system account, put another account's
// name at the export's token position, or import more subjects than are exported.
func TestImportsNotAuthorized(t *testing.T) {
	const text = `system_account: SYS
	accounts {
		SYS { users: [{user: s, password: pw}] }
		X { exports: [{stream: "ev.*.>", account_token_position: 2}, {service: "svc.*", accounts: [C]}, {service: "tok.*.x", account_token_position: 2}] }
		C {}
		B { imports: [%s] }
	}`
	for im, allowed := range map[string]bool{
		`{stream: {account: SYS, subject: "$SYS.>"}}`:                       false,
		`{service: {account: SYS, subject: "$SYS.REQ.SERVER.PING"}}`:        false,
		`{service: {account: SYS, subject: "$SYS.REQ.ACCOUNT.C.CONNZ"}}`:    false,
		`{service: {account: SYS, subject: "$SYS.REQ.ACCOUNT.*.CONNZ"}}`:    false,
		`{service: {account: SYS, subject: "$SYS.REQ.USER.AUTH"}, to: "a"}`: false,
		`{stream: {account: X, subject: "ev.B.>"}}`:                         true,
		`{stream: {account: X, subject: "ev.C.>"}}`:                         false,
		`{stream: {account: X, subject: "ev.*.>"}}`:                         false,
		`{stream: {account: X, subject: "ev.>"}}`:                           false,
		`{stream: {account: X, subject: ">"}}`:                              false,
		`{stream: {account: X, subject: "tok.B.x"}}`:                        false,
		`{service: {account: X, subject: "tok.B.x"}}`:                       true,
		`{service: {account: X, subject: "tok.*.x"}, to: "t.*"}`:            false,
		`{service: {account: X, subject: "svc.a"}}`:                         false,
		`{service: {account: X, subject: "ev.B.a"}}`:                        false,
	} {
		_, _, err := conf.Parse(fmt.Sprintf(text, im), "test.conf")
		if allowed != (err == nil) || (err != nil && !strings.Contains(err.Error(), "import not authorized")) {
			t.Errorf("%s: %v", im, err)
		}
	}
}

// A client cannot choose its account, and is refused if it tries.
func TestAccountIsNotTheClientsChoice(t *testing.T) {
	srv := harness.StartEmbedded(t, services)
	shop := harness.Connect(t, srv, nats.UserInfo("shop", "pw"))
	heard := harness.Subscribe(t, shop, ">")
	for _, more := range []string{`"account":"SHOP"`, `"account":"NEW","new_account":true`} {
		w := harness.OpenWire(t, srv)
		w.Send(t, `CONNECT {"user":"b","pass":"pw","verbose":false,`+more+`}|PUB mine 0||`)
		if got := w.ReadUntilClosed(t); len(got) != 1 || got[0] != "-ERR 'Authorization Violation'" {
			t.Errorf("%s: %q", more, got)
		}
	}
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"user":"b","pass":"pw","verbose":false,"remote_account":"SHOP"}|PUB mine 0||`)
	w.ExpectAlive(t)
	harness.ExpectNothing(t, shop, heard)
}
