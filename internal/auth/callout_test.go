package auth_test

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// fakeCallout places everybody in one account, and remembers what the last peer had proved.
type fakeCallout struct {
	account *core.Account
	proven  *auth.Identity
}

func (f *fakeCallout) Authorize(_ *core.Conn, proven *auth.Identity, _ *protocol.Connect) (*auth.Identity, error) {
	f.proven = proven
	return &auth.Identity{Method: auth.ByCallout, User: &auth.User{Name: "issued", Account: f.account}}, nil
}

func (f *fakeCallout) CheckIssued(*core.Conn, *auth.Identity) error { return nil }

// Whether the callout is asked depends on what a peer has proved, not on what it claims.
func TestWhoIsSentToCallout(t *testing.T) {
	b := newBench(t)
	u := func(name, account string) *auth.User {
		return &auth.User{Name: name, Passwords: []string{"p"}, Account: b.account(account)}
	}
	sensor := &auth.User{Name: "sensor", Passwords: []string{""}, NeedsCertificate: true, Account: b.account("APP")}
	proxied := u("proxied", "APP")
	proxied.ProxyRequired = true
	list := users(u("auth", "AUTH"), u("helper", "AUTH"), u("app", "APP"), u("billing", "B"), u("global", "$G"), sensor, proxied)
	for _, row := range []struct {
		said protocol.Connect
		want string
	}{
		{protocol.Connect{}, `asked about "app"`},
		{protocol.Connect{NKey: "auth"}, `asked about "app"`},
		{protocol.Connect{NKey: "auth", User: "app", Pass: "p"}, `asked about "app"`},
		{protocol.Connect{User: "app", Pass: "wrong"}, "asked about nobody"},
		{protocol.Connect{Token: "t"}, "asked about nobody"},
		{protocol.Connect{User: "auth", Pass: "p"}, "auth user, gets requests"},
		{protocol.Connect{User: "auth", Pass: "wrong"}, "refused"},
		{protocol.Connect{User: "helper", Pass: "p"}, "unasked"},
		{protocol.Connect{User: "billing", Pass: "p"}, "unasked, gets requests"}, // in an account where there are none
		{protocol.Connect{User: "billing", Pass: "wrong"}, "asked about nobody"},
		{protocol.Connect{User: "global", Pass: "p"}, `asked about "global"`},
		{protocol.Connect{User: "sensor"}, "refused"},
		{protocol.Connect{User: "sensor", Pass: "any"}, "refused"},
		{protocol.Connect{NKey: "sensor"}, "refused"},
		{protocol.Connect{User: "proxied", Pass: "p"}, "refused"},
	} {
		service := &fakeCallout{account: b.account("APP")}
		p := &auth.Policy{Users: list, DefaultUser: list["app"], Callout: &auth.CalloutRules{
			Service: service, Account: b.account("AUTH"), AuthUsers: []string{"auth"}, DelegatedAccounts: []string{"APP"},
		}}
		g, err := p.Login(b.conn(nil, ""), &row.said)
		got := "unasked"
		switch {
		case err != nil:
			got = "refused"
		case service.proven != nil && service.proven.User == nil:
			got = "asked about nobody"
		case service.proven != nil:
			got = fmt.Sprintf("asked about %q", service.proven.User.Name)
		case g.IsAuthUser:
			got = "auth user"
		}
		if err == nil && service.proven == nil && g.Permissions.CheckSubscription([]byte(auth.CalloutSubject), nil) == nil {
			got += ", gets requests"
		}
		if got != row.want {
			t.Errorf("user %q, password %q, nkey %q: %s, want %s", row.said.User, row.said.Pass, row.said.NKey, got, row.want)
		}
	}
}
