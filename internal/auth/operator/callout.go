package operator

import (
	"fmt"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// CalloutAccount describes an account that delegates the authentication of its users to its own authorization service.
// [ADR-26]
type CalloutAccount struct {
	Account *core.Account
	ID      string // the account's public key
	XKey    string // public key to encrypt requests for; "" for no encryption
	// Presented is the user whose JWT has led the peer to the account.
	Presented *User
	// MaySign reports whether a response with the given issuer and issuer_account claims counts as the account's.
	MaySign func(issuer, issuerAccount string) bool
	// Admit returns the identity for the user in a response, or an error if the account may not issue that user.
	Admit func(c *core.Conn, issued *User) (*auth.Identity, error)
}

// SetCalloutFunc sets the function that returns the authorization service of an account. It must be called before the
// first connection is accepted.
func (m *Manager) SetCalloutFunc(f func(CalloutAccount) auth.Callout) { m.callout = f }

// describeCallout describes the authorization service of a, for the login of the user presented.
func (m *Manager) describeCallout(a *account, presented *User) CalloutAccount {
	return CalloutAccount{
		Account: a.core, ID: a.id, XKey: a.claims.Authorization.XKey, Presented: presented, MaySign: a.maySignResponse,
		Admit: func(c *core.Conn, issued *User) (*auth.Identity, error) {
			return m.admitCalloutUser(c, a, issued)
		},
	}
}

// maySignResponse reports whether a callout's response is the account's. It need not name the account, because the
// server knows which one it has asked.
func (a *account) maySignResponse(issuer, issuerAccount string) bool {
	if issuerAccount != "" && issuerAccount != a.id {
		return false
	}
	return a.hasSigningKey(issuer, a.id)
}

// admitCalloutUser returns the identity of the user that the authorization service of a has responded with.
func (m *Manager) admitCalloutUser(c *core.Conn, a *account, issued *User) (*auth.Identity, error) {
	vr, err := validate(issued.Claims)
	if err != nil {
		return nil, err
	}
	if vr.IsBlocking(true) {
		return nil, fmt.Errorf("user of the authorization service is not valid: %s", joinIssues(vr))
	}
	if target := accountOf(issued.Claims); !a.mayPlaceUsersIn(target) {
		return nil, fmt.Errorf("authorization service may not place users in account %s", target)
	}
	return m.identifyUser(c, issued)
}

func (a *account) mayPlaceUsersIn(id string) bool {
	allowed := &a.claims.Authorization.AllowedAccounts
	return id == a.id || allowed.Contains(id) || allowed.Contains(jwt.AnyAccount)
}

// calloutAccountOf returns the account whose authorization service has admitted c, or "" if there is none.
func calloutAccountOf(c *core.Conn) string {
	if presented := UserOf(auth.IdentityOf(c).Presented()); presented != nil {
		return accountOf(presented.Claims)
	}
	return ""
}

// isCalloutWithdrawn reports whether an authorization service has admitted c, and the server would not accept that
// response for that sentinel any more. The caller must hold m.mu.
func (m *Manager) isCalloutWithdrawn(c *core.Conn, now time.Time) bool {
	name := calloutAccountOf(c)
	if name == "" {
		return false
	}
	id, a := auth.IdentityOf(c), m.accounts[name]
	issued, presented := UserOf(id), UserOf(id.Presented())
	switch {
	case a == nil, !m.accountMayConnect(name), !a.claims.Authorization.IsEnabled():
		return true
	case !a.mayPlaceUsersIn(accountOf(issued.Claims)), !a.maySignResponse(issued.ResponseSigner, ""):
		return true
	case presented.isSentinel && presented.Token != *m.sentinel.Load():
		return true
	}
	_, err := a.authorizeUser(c, presented, now)
	return err != nil
}

// closeWithdrawnCalloutUsers checks the users that the authorization service of an account has placed, in any account,
// under the claims before. The caller must hold m.mu.
func (m *Manager) closeWithdrawnCalloutUsers(before *account) {
	if !before.claims.Authorization.IsEnabled() {
		return
	}
	now := time.Now()
	for id, a := range m.accounts {
		if !before.mayPlaceUsersIn(id) {
			continue
		}
		for _, c := range jwtConns(a.core) {
			if calloutAccountOf(c) == before.id && m.isCalloutWithdrawn(c, now) {
				c.Fail(protocol.ErrAuthorization)
			}
		}
	}
}
