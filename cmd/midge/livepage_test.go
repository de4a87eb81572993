package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/midge-nats/midge/cmd/midge/internal/demo"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/show/livepage"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/server"
)

// The live page traces a message with the permissions of the given user, and shows which rule decides the outcome. It
// never delivers the message or causes a request to be executed.
func TestPageTracesAsUser(t *testing.T) {
	s := new(demo.System)
	t.Cleanup(s.Stop)
	accounts := strings.Replace(demo.Accounts, `"orders.new": "orders.v2.new"`, `"orders.new": "orders.v2.new", "ask": "$JS.API.INFO"`, 1)
	if err := s.StartServer(demo.Server{Name: "one", Config: func(map[string]*server.Server) string { return accounts }}); err != nil {
		t.Fatal(err)
	}
	if err := s.Connect(demo.Client{Server: "one", User: "shop", Name: "warehouse", Subject: "orders.*.new"}); err != nil {
		t.Fatal(err)
	}
	trace := pageClient{s.Server("one")}.trace
	for name, c := range map[string]struct {
		subject string
		user    livepage.Login
		verdict explain.Verdict
		rule    explain.Rule
		err     string
	}{
		"may publish": {subject: "orders.new", user: livepage.Login{User: "shop", Password: "demo"}, verdict: explain.Delivered},
		"may not publish": {
			subject: "orders.new", user: livepage.Login{User: "apprentice", Password: "demo"},
			verdict: explain.NotDelivered, rule: explain.ByPermission,
		},
		"nobody subscribes": {
			subject: "odrers.new", user: livepage.Login{User: "shop", Password: "demo"}, verdict: explain.NotDelivered, rule: explain.ByInterest,
		},
		"wrong password": {subject: "orders.new", user: livepage.Login{User: "shop", Password: "no"}, err: livepage.ErrCredentials.Error()},
		"no password":    {subject: "orders.new", user: livepage.Login{User: "shop"}, err: livepage.ErrCredentials.Error()},
		"no user":        {subject: "orders.new", err: livepage.ErrCredentials.Error()},
		"no subject":     {subject: "a b", user: livepage.Login{User: "shop", Password: "demo"}, err: "not a subject"},
		"no credentials": {subject: "orders.new", user: livepage.Login{Credentials: "hello"}, err: "nkey"},
		"a command": {
			subject: "$SYS.REQ.SERVER.PING", user: livepage.Login{User: "admin", Password: "demo"}, err: errHasSideEffects.Error(),
		},
		"a request by a detour": {subject: "ask", user: livepage.Login{User: "shop", Password: "demo"}, err: errHasSideEffects.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			report, err := trace(t.Context(), c.user, c.subject)
			if c.err != "" {
				if err == nil || !strings.Contains(err.Error(), c.err) {
					t.Errorf("the error is %v, want %q", err, c.err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if report.Explanation.Verdict != c.verdict || report.Explanation.Rule != c.rule {
				t.Errorf("the message is %s (%s), want %s (%s)", report.Explanation.Verdict, report.Explanation.Rule, c.verdict, c.rule)
			}
			if err := tracepage.HTML(new(strings.Builder), report); err != nil || report.Delivered {
				t.Errorf("no page of a message that is only traced: %v", err)
			}
		})
	}
}

// startPageServer starts a server with the given configuration, and a subscriber "packer" of the user shop.
func startPageServer(t *testing.T, config string) *server.Server {
	t.Helper()
	s := new(demo.System)
	t.Cleanup(s.Stop)
	if err := s.StartServer(demo.Server{
		Name: "one", Config: func(map[string]*server.Server) string { return "listen: \"127.0.0.1:-1\"\n" + config },
	}); err != nil {
		t.Fatal(err)
	}
	if err := s.Connect(demo.Client{Server: "one", User: "shop", Name: "packer", Subject: "orders.>"}); err != nil {
		t.Fatal(err)
	}
	return s.Server("one")
}

// A user with an allow list needs no permission for the page's trace destination, and gains no other permission.
func TestPageTracesForUserWithAllowList(t *testing.T) {
	srv := startPageServer(t, `accounts { SHOP { users: [
		{user: shop, password: demo}
		{user: till, password: demo, permissions: {publish: "orders.new", subscribe: {deny: ">"}}}
	] } }`)
	for subject, want := range map[string]string{
		"orders.new": "Would be delivered to 1 client.", "orders.old": "Not delivered (permission)", "_INBOX.x": "Not delivered (permission)",
	} {
		report, err := pageClient{srv}.trace(t.Context(), livepage.Login{User: "till", Password: "demo"}, subject)
		if err != nil {
			t.Fatal(err)
		}
		if got := tracepage.Summarize(report).Text.String(); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q, want %q", subject, got, want)
		}
	}
	z, err := srv.Connz(&server.ConnzOptions{User: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := srv.OpenTraceInbox(z.Conns[0].Cid, "inbox", nil); err == nil {
		t.Error("a client on a socket got a trace inbox")
	}
}

// The form shows what the user's own trace would show: everything to an insider, and the domain's view to others. [D-2]
func TestPageTracesWithUsersView(t *testing.T) {
	srv := startPageServer(t, `trace { domain: acme, view: opaque, insiders: ["SHOP/alice"] }
		accounts {
			SHOP {
				mappings: {"orders.new": "orders.inner"}
				users: [ {user: shop, password: demo}, {user: alice, password: demo, permissions: {publish: "orders.*"}}, {user: bob, password: demo, permissions: {publish: "orders.*"}} ]
			}
			HR { users: [ {user: hr, password: demo} ], msg_trace: {view: none} }
		}`)
	trace := func(user string) (*tracepage.Report, error) {
		return pageClient{srv}.trace(t.Context(), livepage.Login{User: user, Password: "demo"}, "orders.new")
	}
	for user, insider := range map[string]bool{"alice": true, "bob": false} {
		report, err := trace(user)
		if err != nil {
			t.Fatal(err)
		}
		var page strings.Builder
		if err := tracepage.HTML(&page, report); err != nil {
			t.Fatal(err)
		}
		for _, inner := range []string{"packer", "orders.inner"} {
			if shown := strings.Contains(page.String(), inner); shown != insider {
				t.Errorf("%s is shown %q: %v", user, inner, shown)
			}
		}
	}
	if _, err := trace("hr"); !errors.Is(err, errNoTraceView) {
		t.Errorf("a user with the view none gets %v", err)
	}
}
