package operator

import (
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/jwt/v2"
)

// CalloutAccount describes an account that delegates the authentication of its users to its own authorization service.
// [ADR-26]
type CalloutAccount struct {
	Account *core.Account
	ID      string // the account's public key
	XKey    string // public key to encrypt requests for; "" for no encryption
	// UserClaims is the user JWT that the client presented.
	UserClaims *jwt.UserClaims
	// MaySign reports whether a JWT with the given issuer and issuer_account claims counts as issued by the account.
	MaySign func(issuer, issuerAccount string) bool
}

// CalloutFunc is a function that requests a client's user claims from an authorization service, and returns what admit
// makes of them. It verifies the signature of the claims; admit must check who signed them and what they allow.
type CalloutFunc func(c *core.Conn, req *protocol.Connect, d CalloutAccount, admit func(*jwt.UserClaims) (*core.Grant, error)) (*core.Grant, error)

// SetCalloutFunc sets the function that sends requests to the authorization services of accounts. It must be called
// before the first connection is accepted.
func (m *Manager) SetCalloutFunc(d CalloutFunc) { m.callout = d }

// Authenticate admits a client if its user JWT is signed by an account of a trusted operator and the client has
// signed the nonce with the user's key. It blocks while the account's JWT is fetched.
func (m *Manager) Authenticate(c *core.Conn, req *protocol.Connect) (*core.Grant, error) {
	g, err := m.authenticate(c, req)
	if err != nil {
		m.recordRefusal(c, req)
	}
	return g, err
}

func (m *Manager) authenticate(c *core.Conn, req *protocol.Connect) (*core.Grant, error) {
	token := req.JWT
	if token == "" {
		token = *m.sentinel.Load()
	}
	if token == "" {
		return nil, errors.New("no JWT")
	}
	claims, err := decodeUser(token)
	if err != nil {
		return nil, err
	}
	a, g, err := m.admitUser(c, &User{Claims: claims, Token: token, isSentinel: req.JWT == ""})
	if err != nil {
		return nil, err
	}
	limits, err := a.permissionsOf(claims)
	if err != nil {
		return nil, err
	}
	if !limits.BearerToken {
		if err := auth.VerifyNonce(c, claims.Subject, req.Sig); err != nil {
			return nil, err
		}
	}
	if ext := &a.claims.Authorization; ext.IsEnabled() && !ext.AuthUsers.Contains(claims.Subject) {
		return m.authenticateByCallout(c, req, a, claims)
	}
	return g, nil
}

// admitUser loads the account that a user belongs to, and checks the user against the account's claims. It returns
// the account and the user's grant.
func (m *Manager) admitUser(c *core.Conn, u *User) (*account, *core.Grant, error) {
	id := accountOf(u.Claims)
	if !m.accountMayConnect(id) {
		return nil, nil, fmt.Errorf("account %s is not pinned", id)
	}
	a, err := m.loadAccount(id)
	if err != nil {
		return nil, nil, fmt.Errorf("account JWT lookup error: %w", err)
	}
	if u.Claims.Issuer == a.id && m.Trust.strictKeys[a.claims.Issuer] {
		return nil, nil, errSigningKeyRequired
	}
	u.admittedBy = a
	g, err := a.authorizeUser(c, u, time.Now())
	return a, g, err
}

// authenticateByCallout asks the account's authorization service to authenticate a client, and returns the grant for the
// user that the service responds with. The presented argument holds the claims of the client's own user JWT, which the
// account issued.
func (m *Manager) authenticateByCallout(c *core.Conn, req *protocol.Connect, a *account, presented *jwt.UserClaims) (*core.Grant, error) {
	if m.callout == nil {
		return nil, errors.New("no authorization service can be asked")
	}
	service := CalloutAccount{Account: a.core, ID: a.id, XKey: a.claims.Authorization.XKey, UserClaims: presented, MaySign: a.hasSigningKey}
	return m.callout(c, req, service, func(claims *jwt.UserClaims) (*core.Grant, error) { return m.admitCalloutUser(c, a, claims) })
}

// admitCalloutUser returns the grant for the user that the authorization service of a has responded with.
func (m *Manager) admitCalloutUser(c *core.Conn, a *account, claims *jwt.UserClaims) (*core.Grant, error) {
	vr, err := validate(claims)
	if err != nil {
		return nil, err
	}
	if vr.IsBlocking(true) {
		return nil, fmt.Errorf("user of the authorization service is not valid: %s", joinIssues(vr))
	}
	target := accountOf(claims)
	allowed := &a.claims.Authorization.AllowedAccounts
	if target != a.id && !allowed.Contains(target) && !allowed.Contains(jwt.AnyAccount) {
		return nil, fmt.Errorf("authorization service may not place users in account %s", target)
	}
	_, g, err := m.admitUser(c, &User{Claims: claims})
	return g, err
}
