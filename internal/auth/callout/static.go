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
	"github.com/nats-io/jwt/v2"
)

// Rules are the compiled form of the auth_callout block of a configuration. They are immutable.
type Rules struct {
	Issuer          string        // public key that must have signed responses and user JWTs
	Account         *core.Account // the account in which the service subscribes
	ExemptUsers     []string      // names or keys of users that the service does not check
	XKey            string        // the service's public encryption key; "" to send requests unencrypted
	AllowedAccounts []string      // accounts that users may be placed in; empty allows all

	// IsConfigured reports whether the present configuration defines an account. The broker also has removed accounts.
	IsConfigured func(account string) bool
}

// ConfigAuthenticator is the authenticator for a configuration file with an auth_callout block. It delegates all
// clients to an authorization service, except for those that log in as one of a few exempt users.
type ConfigAuthenticator struct {
	inner     core.Authenticator // checks the users that are defined in the configuration
	requester *Requester
	broker    *core.Broker
	rules     atomic.Pointer[Rules] // nil if no client is delegated to a service
}

// NewConfigAuthenticator returns a ConfigAuthenticator with the rules r. The inner authenticator checks the users that
// are defined in the configuration.
func NewConfigAuthenticator(inner core.Authenticator, asker *Requester, r *Rules) *ConfigAuthenticator {
	s := &ConfigAuthenticator{inner: inner, requester: asker, broker: asker.Broker}
	s.rules.Store(r)
	return s
}

// Apply replaces the rules. If r is nil, no client is delegated to an authorization service.
func (s *ConfigAuthenticator) Apply(r *Rules) { s.rules.Store(r) }

// Authenticate delegates a client to the authorization service, unless the client is an exempt user, or a configured
// user of an account that AllowedAccounts excludes. Those clients are checked against the configuration instead. Users
// of the global account are delegated even if AllowedAccounts excludes that account.
func (s *ConfigAuthenticator) Authenticate(c *core.Conn, req *protocol.Connect) (*core.Grant, error) {
	r := s.rules.Load()
	g, err := s.inner.Authenticate(c, req)
	switch {
	case r == nil:
		return g, err
	case slices.Contains(r.ExemptUsers, req.User), slices.Contains(r.ExemptUsers, req.NKey):
		return s.DenyAuthRequests(g, err)
	case err == nil && (slices.Contains(r.ExemptUsers, g.User) || (g.Account.Name() != core.GlobalAccount && !r.allowsAccount(g.Account.Name()))):
		return s.DenyAuthRequests(g, err)
	}
	service := AuthService{Account: r.Account, Issuer: r.Issuer, XKey: r.XKey, MaySign: r.isIssuer}
	return s.requester.Authorize(c, req, service, func(claims *jwt.UserClaims) (*core.Grant, error) { return s.admit(c, req, r, claims) })
}

// admit returns the grant for the user that the authorization service has responded with.
func (s *ConfigAuthenticator) admit(c *core.Conn, req *protocol.Connect, r *Rules, claims *jwt.UserClaims) (*core.Grant, error) {
	if !r.isIssuer(claims.Issuer, claims.IssuerAccount) {
		return nil, errors.New("user JWT issuer is not known")
	}
	to := s.broker.LookupAccount(claims.Audience)
	if to == nil || !r.IsConfigured(to.Name()) || !r.allowsAccount(to.Name()) {
		return nil, fmt.Errorf("user JWT is for account %q, which is not there or not allowed", claims.Audience)
	}
	g, err := operator.AuthorizeCalloutUser(c, &operator.User{Claims: claims}, to, time.Now())
	if err != nil {
		return nil, err
	}
	g.UserName = s.shownName(claims.Name, req)
	g.User = cmp.Or(g.UserName, s.shownName(req.User, req), claims.Subject)
	return s.DenyAuthRequests(g, nil)
}

// Reauthorize returns the grant of a closed connection that the service admitted, or an error if the user's claims have
// expired or the present rules would refuse them. The service is not asked again, just as for an open connection.
func (s *ConfigAuthenticator) Reauthorize(c *core.Conn) (*core.Grant, error) {
	r, g := s.rules.Load(), c.Grant()
	u, ok := g.AuthData.(*operator.User)
	if !ok || r == nil || !r.isIssuer(u.Claims.Issuer, "") || !r.allowsAccount(g.Account.Name()) {
		return nil, errors.New("auth_callout no longer accepts the user JWT")
	}
	if _, err := operator.AuthorizeCalloutUser(c, u, g.Account, time.Now()); err != nil {
		return nil, err
	}
	return g, nil
}

// shownName returns name, or "" if it holds a secret. A service may accept a token as the user name, and name the user after
// it. A placeholder would give different users the same name.
func (s *ConfigAuthenticator) shownName(name string, req *protocol.Connect) string {
	if s.broker.ShownName(name, req) != name {
		return ""
	}
	return name
}

func (r *Rules) isIssuer(issuer, _ string) bool { return issuer == r.Issuer }

// allowsAccount reports whether the service may assign users to an account.
func (r *Rules) allowsAccount(account string) bool {
	return len(r.AllowedAccounts) == 0 || slices.Contains(r.AllowedAccounts, account) || account == r.Account.Name()
}

// DenyAuthRequests adds a rule to the grant g that denies publishing authorization requests, if g is for the account of the
// authorization service. This keeps the users of that account from posing as the server. If err is not nil,
// DenyAuthRequests returns its arguments unchanged.
func (s *ConfigAuthenticator) DenyAuthRequests(g *core.Grant, err error) (*core.Grant, error) {
	r := s.rules.Load()
	if err != nil || r == nil || g.Account != r.Account {
		return g, err
	}
	marked := *g
	_, isIssued := g.AuthData.(*operator.User)
	marked.IsAuthUser = !isIssued && slices.Contains(r.ExemptUsers, g.User)
	return auth.DenyPublish(&marked, auth.CalloutSubject)
}
