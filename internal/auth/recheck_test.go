package auth_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// Depending on what a reload changes, an open connection stays open, is closed with an authorization violation, or is
// closed without an error message. [C-18]
func TestRecheck(t *testing.T) {
	b := newBench(t)
	global := b.account(core.GlobalAccount)
	a := b.account("A")
	other := b.account("B")
	u := func(name, pass string, acc *core.Account) *auth.User {
		return &auth.User{Name: name, Passwords: []string{pass}, Account: acc}
	}
	with := func(list ...*auth.User) *auth.Policy { return &auth.Policy{Users: users(list...)} }
	token := func(text string) *auth.Policy { return &auth.Policy{TokenUser: tokenUser(text, global)} }
	open := &auth.Policy{OpenUser: &auth.User{Account: global}}
	withU := with(u("u", "p", a))
	withDefault := &auth.Policy{Users: withU.Users, DefaultUser: withU.Users["u"]}
	anonymous := &auth.Policy{Users: withU.Users, DefaultUser: open.OpenUser}
	mapped := &auth.Policy{Users: withU.Users, Certificates: auth.NewCertificateMap(withU.Users)}
	web, proxied := u("u", "p", a), u("u", "p", a)
	web.ConnectionTypes = []string{"WEBSOCKET"}
	proxied.ProxyRequired = true
	hash := bcryptHash(t, "p")
	withCallout := func(list ...*auth.User) *auth.Policy {
		return &auth.Policy{Users: users(list...), Callout: &auth.CalloutRules{Service: &fakeCallout{account: a}, Account: other}}
	}
	named, nothing := connectWithPassword("u", "p"), connectWithPassword("", "")
	const stays, told, silent = "stays", "Authorization Violation", ""
	for name, row := range map[string]struct {
		before, after *auth.Policy
		said          *protocol.Connect
		want          string
	}{
		"nothing changed":        {withU, withU, named, stays},
		"same again":             {withU, with(u("u", "p", a)), named, stays},
		"others came":            {withU, with(u("u", "p", a), u("v", "p", a)), named, stays},
		"password changed":       {withU, with(u("u", "p2", a)), named, told},
		"same hash":              {with(u("u", hash, a)), with(u("u", hash, a)), named, stays},
		"hash changed":           {with(u("u", hash, a)), with(u("u", bcryptHash(t, "p2"), a)), named, told},
		"user gone":              {withU, with(u("v", "p", a)), named, silent},
		"user moved":             {withU, with(u("u", "p", other)), named, silent},
		"now open":               {withU, open, named, silent},
		"now open, same account": {with(u("u", "p", global)), open, named, silent},
		"only by WebSocket":      {withU, with(web), named, told},
		"only by proxy":          {withU, with(proxied), named, told},
		"only by certificate":    {withU, mapped, named, told},
		"was open, still":        {open, open, nothing, stays},
		"was open":               {open, withU, nothing, told},
		"token same":             {token("t"), token("t"), &protocol.Connect{Token: "t"}, stays},
		"token changed":          {token("t"), token("t2"), &protocol.Connect{Token: "t"}, told},
		"token to users":         {token("t"), withU, &protocol.Connect{Token: "t"}, told},
		"default same":           {withDefault, withDefault, nothing, stays},
		"default gone":           {withDefault, withU, nothing, told},
		"anonymous same":         {anonymous, anonymous, nothing, stays},
		"anonymous to default":   {anonymous, withDefault, nothing, told},
		"callout added":          {withU, withCallout(u("u", "p", a)), named, told},
		"callout removed":        {withCallout(u("u", "p", a)), withU, named, told},
		"callout, others came":   {withCallout(), withCallout(u("v", "p", a)), named, stays},
		"callout, user gone":     {withCallout(u("u", "p", a)), withCallout(), named, told},
		"callout, only by proxy": {withCallout(u("u", "p", a)), withCallout(proxied), named, told},
	} {
		t.Run(name, func(t *testing.T) {
			switch _, e := row.after.Recheck(b.loggedInConn(row.before, row.said)); {
			case e == nil:
				if row.want != stays {
					t.Error("it stays")
				}
			case row.want == stays || e.Text != row.want || !e.Close || e.Reason != protocol.AuthenticationFailure:
				t.Errorf("it hears %q, closed for %v", e.Text, e.Reason)
			}
		})
	}
}

// After a reload, a connection gets a new grant only if its user's permissions have changed. [P-19] [C-18]
func TestRegrant(t *testing.T) {
	b := newBench(t)
	a := b.account("A")
	perms := func(deny ...string) *access.Permissions {
		p, err := access.NewPermissions(access.Rules{PublishDeny: deny, Responses: &access.Responses{Max: len(deny)}})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	policy := func(p *access.Permissions) *auth.Policy {
		return &auth.Policy{Users: users(&auth.User{Name: "u", Passwords: []string{"p"}, Account: a, Permissions: p})}
	}
	for name, row := range map[string]struct {
		before, after *access.Permissions
		changed       bool
	}{
		"none":      {nil, nil, false},
		"equal":     {perms("x"), perms("x"), false},
		"other":     {perms("x"), perms("y"), true},
		"gained":    {nil, perms("x"), true},
		"lost":      {perms("x"), nil, true},
		"responses": {perms(), perms("z"), true},
	} {
		c := b.loggedInConn(policy(row.before), connectWithPassword("u", "p"))
		next, e := policy(row.after).Recheck(c)
		if e != nil || (next != c.Grant()) != row.changed {
			t.Fatalf("%s: new grant %+v, %v", name, next, e)
		}
		if row.changed && (next.Permissions != row.after || next.Account != a || next.User != "u") {
			t.Errorf("%s: new grant %+v", name, next)
		}
	}
}

// A reload does not reach a login that is under way, so that one is checked when it ends. [C-18]
func TestReloadDuringLogin(t *testing.T) {
	b := newBench(t)
	a := new(auth.Authenticator)
	b.broker.SetConnObserver(a)
	for token, wantClosed := range map[string]bool{"old": false, "new": true} {
		a.Apply(&auth.Policies{Client: &auth.Policy{TokenUser: tokenUser("old", b.account("A"))}})
		c := b.conn(nil, "")
		c.SetConnectOptions(&protocol.Connect{Token: "old"})
		g, err := a.Authenticate(c, c.ConnectOptions())
		if err != nil {
			t.Fatal(err)
		}
		a.Apply(&auth.Policies{Client: &auth.Policy{TokenUser: tokenUser(token, b.account("A"))}})
		if err := c.Admit(g); err != nil {
			t.Fatal(err)
		}
		if _, closed := c.Closed(); closed != wantClosed {
			t.Errorf("the token is now %q: closed is %v", token, closed)
		}
	}
}
