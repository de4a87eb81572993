package callout

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/operator"
	"github.com/midge-nats/midge/protocol"
)

// Rules are the auth_callout block of a configuration, compiled. Immutable.
type Rules struct {
	Issuer  string        // public key that signs responses and users
	Account *core.Account // where the service listens
	Users   []string      // names or keys of users that the service does not check
	XKey    string        // "" for none
	Allowed []string      // accounts that users may be placed in; none for any
}

// Static is the authenticator of a configuration with auth_callout: a service checks
// all clients except those of a few configured users.
type Static struct {
	inner  core.Authenticator
	asker  *Asker
	broker *core.Broker
	rules  atomic.Pointer[Rules] // nil: nothing is delegated
}

// NewStatic makes a Static. inner authenticates the configured users.
func NewStatic(inner core.Authenticator, asker *Asker, r *Rules) *Static {
	s := &Static{inner: inner, asker: asker, broker: asker.Broker}
	s.rules.Store(r)
	return s
}

// Apply replaces the rules; nil delegates nothing.
func (s *Static) Apply(r *Rules) { s.rules.Store(r) }

// Authenticate asks the service, except for the service's own users and for users of
// accounts that it may not assign.
func (s *Static) Authenticate(c *core.Conn, req *protocol.Connect) (*core.Grant, error) {
	r := s.rules.Load()
	g, err := s.inner.Authenticate(c, req)
	switch {
	case r == nil:
		return g, err
	case slices.Contains(r.Users, req.User), slices.Contains(r.Users, req.NKey):
		return s.Guard(g, err)
	case err == nil && (slices.Contains(r.Users, g.User) || g.Account.Name() != core.GlobalAccount && !r.allows(g.Account.Name())):
		return s.Guard(g, err)
	}
	claims, err := s.asker.Ask(c, req, Target{Account: r.Account, Issuer: r.Issuer, XKey: r.XKey, Signed: r.signed})
	if err != nil {
		return nil, err
	}
	if !r.signed(claims.Issuer, claims.IssuerAccount) {
		return nil, errors.New("user JWT issuer is not known")
	}
	to := s.broker.LookupAccount(claims.Audience)
	if to == nil || !r.allows(to.Name()) {
		return nil, fmt.Errorf("user JWT is for account %q, which is not there or not allowed", claims.Audience)
	}
	g, err = operator.GrantFor(c, &operator.User{Claims: claims}, to, time.Now())
	if err != nil {
		return nil, err
	}
	g.User, g.UserName = cmp.Or(claims.Name, req.User, claims.Subject), ""
	return s.Guard(g, nil)
}

func (r *Rules) signed(issuer, _ string) bool { return issuer == r.Issuer }

// allows reports whether the service may assign users to an account.
func (r *Rules) allows(account string) bool {
	return len(r.Allowed) == 0 || slices.Contains(r.Allowed, account) || account == r.Account.Name()
}

// Guard forbids the users of the service's account to publish authorization requests as if they were the
// server. It passes an error through.
func (s *Static) Guard(g *core.Grant, err error) (*core.Grant, error) {
	r := s.rules.Load()
	if err != nil || r == nil || g.Account != r.Account {
		return g, err
	}
	return auth.DenyPublish(g, auth.CalloutSubject)
}
