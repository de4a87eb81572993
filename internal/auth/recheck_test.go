package auth_test

import (
	"testing"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// Depending on what a reload changes, an open connection stays open, is closed with an authorization violation, or is
// closed without an error message. [C-18]
func TestRecheck(t *testing.T) {
	b := newBench(t)
	global, a, other := b.account(core.GlobalAccount), b.account("A"), b.account("B")
	u := func(name, pass string, acc *core.Account) *auth.User {
		return &auth.User{Name: name, Password: pass, Account: acc}
	}
	open := &auth.Rules{}
	withU := &auth.Rules{Users: users(u("u", "p", a))}
	withDefault := &auth.Rules{Users: users(u("u", "p", a))}
	withDefault.DefaultUser = withDefault.Users["u"]
	web := u("u", "p", a)
	web.ConnectionTypes = []string{"WEBSOCKET"}
	const stays, told, silent = "stays", "Authorization Violation", ""
	for name, row := range map[string]struct {
		before, after *auth.Rules
		said          *protocol.Connect
		want          string
	}{
		"nothing changed":         {withU, withU, connectWithPassword("u", "p"), stays},
		"same again":              {withU, &auth.Rules{Users: users(u("u", "p", a))}, connectWithPassword("u", "p"), stays},
		"others came":             {withU, &auth.Rules{Users: users(u("u", "p", a), u("v", "p", a))}, connectWithPassword("u", "p"), stays},
		"password changed":        {withU, &auth.Rules{Users: users(u("u", "p2", a))}, connectWithPassword("u", "p"), told},
		"user gone":               {withU, &auth.Rules{Users: users(u("v", "p", a))}, connectWithPassword("u", "p"), silent},
		"user moved":              {withU, &auth.Rules{Users: users(u("u", "p", other))}, connectWithPassword("u", "p"), silent},
		"now open":                {withU, open, connectWithPassword("u", "p"), silent},
		"now open, same account":  {&auth.Rules{Users: users(u("u", "p", global))}, open, connectWithPassword("u", "p"), silent},
		"only by WebSocket":       {withU, &auth.Rules{Users: users(web)}, connectWithPassword("u", "p"), told},
		"was open, still":         {open, open, connectWithPassword("", ""), stays},
		"was open":                {open, withU, connectWithPassword("", ""), told},
		"token same":              {&auth.Rules{Token: "t"}, &auth.Rules{Token: "t"}, &protocol.Connect{Token: "t"}, stays},
		"token changed":           {&auth.Rules{Token: "t"}, &auth.Rules{Token: "t2"}, &protocol.Connect{Token: "t"}, told},
		"token to users":          {&auth.Rules{Token: "t"}, withU, &protocol.Connect{Token: "t"}, told},
		"default same":            {withDefault, withDefault, connectWithPassword("", ""), stays},
		"default gone":            {withDefault, withU, connectWithPassword("", ""), told},
		"single password changed": {&auth.Rules{SingleUser: u("u", "p", global)}, &auth.Rules{SingleUser: u("u", "p2", global)}, connectWithPassword("u", "p"), told},
		"single became a user":    {&auth.Rules{SingleUser: u("u", "p", a)}, withU, connectWithPassword("u", "p"), stays},
	} {
		t.Run(name, func(t *testing.T) {
			for _, r := range []*auth.Rules{row.before, row.after} {
				r.GlobalAccount = global
			}
			c := b.conn(nil, "")
			g, err := auth.New(row.before).Authenticate(c, row.said)
			if err != nil {
				t.Fatal(err)
			}
			if err := c.Admit(g); err != nil {
				t.Fatal(err)
			}
			switch e := row.after.CheckConnAfterReload(row.before, c, row.said); {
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

// After a reload, a connection gets a new grant (its account, user and permissions) only if its user's permissions have
// changed. [P-19] [C-18]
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
	rules := func(p *access.Permissions) *auth.Rules {
		return &auth.Rules{Users: users(&auth.User{Name: "u", Account: a, Permissions: p})}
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
		g := rules(row.before).Users["u"].Grant()
		next := rules(row.after).UpdatedGrant(g)
		if (next != nil) != row.changed {
			t.Errorf("%s: new grant %+v", name, next)
		}
		if next != nil && (next.Permissions != row.after || next.Account != a || next.User != "u" || !next.Authenticated) {
			t.Errorf("%s: new grant %+v", name, next)
		}
	}
	if g := rules(nil).UpdatedGrant(&core.Grant{Account: a, User: "v"}); g != nil {
		t.Errorf("a user that is gone gets %+v", g)
	}
	if c := b.admittedConn(&core.Grant{Account: a}); c.Account() != a {
		t.Error("not admitted")
	}
}
