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
	// Presented is the user whose JWT has led the peer to the account.
	Presented *User
	// MaySign reports whether a response with the given issuer and issuer_account claims counts as the account's.
	MaySign func(issuer, issuerAccount string) bool
	// Admit returns the identity for the user in a response, or an error if the account may not issue that user.
	Admit func(c *core.Conn, claims *jwt.UserClaims) (*auth.Identity, error)
}

// SetCalloutFunc sets the function that returns the authorization service of an account. It must be called before the
// first connection is accepted.
func (m *Manager) SetCalloutFunc(f func(CalloutAccount) auth.Callout) { m.callout = f }

// Prove implements auth.Operator. The peer's JWT must be signed by an account of a trusted operator, and the peer must
// have signed the nonce with the user's key. Prove blocks while the account's JWT is fetched.
func (m *Manager) Prove(c *core.Conn, claim *protocol.Connect) (*auth.Identity, error) {
	id, err := m.proveJWT(c, claim)
	if err != nil {
		m.recordRefusal(c, claim)
		return nil, err
	}
	id.OnRefused = func(error) { m.recordRefusal(c, claim) }
	return id, nil
}

func (m *Manager) proveJWT(c *core.Conn, claim *protocol.Connect) (*auth.Identity, error) {
	u, err := m.decodeUserOrSentinel(claim.JWT)
	if err != nil {
		return nil, err
	}
	id, err := m.identifyUser(c, u)
	if err != nil {
		return nil, err
	}
	a := u.admittedBy
	limits, err := a.permissionsOf(u.Claims)
	if err != nil {
		return nil, err
	}
	if !limits.BearerToken {
		if err := auth.VerifyNonce(c, u.Claims.Subject, claim.Sig); err != nil {
			return nil, err
		}
	}
	if id.IsInCalloutAccount && !id.IsAuthUser {
		id.Callout = m.callout(m.describeCallout(a, u))
	}
	return id, nil
}

// decodeUserOrSentinel returns the user in token. The default sentinel stands in for a token that is no user JWT of
// NATS, such as the password of an MQTT client.
func (m *Manager) decodeUserOrSentinel(token string) (*User, error) {
	u := &User{Token: token}
	if sentinel := *m.sentinel.Load(); sentinel != "" && !isUserJWT(token) {
		u = &User{Token: sentinel, isSentinel: true}
	}
	if u.Token == "" {
		return nil, errors.New("no JWT")
	}
	var err error
	u.Claims, err = decodeUser(u.Token)
	return u, err
}

func isUserJWT(token string) bool {
	_, err := decodeUnvalidatedUser(token)
	return err == nil
}

// identifyUser loads the account that a user belongs to, and checks the user against the account's claims.
func (m *Manager) identifyUser(c *core.Conn, u *User) (*auth.Identity, error) {
	account := accountOf(u.Claims)
	if !m.accountMayConnect(account) {
		return nil, fmt.Errorf("account %s is not pinned", account)
	}
	a, err := m.loadAccount(account)
	if err != nil {
		return nil, fmt.Errorf("account JWT lookup error: %w", err)
	}
	if u.Claims.Issuer == a.id && m.Trust.strictKeys[a.claims.Issuer] {
		return nil, errSigningKeyRequired
	}
	id := &auth.Identity{Method: auth.ByJWT}
	return id, a.fillIdentity(id, c, u, time.Now())
}

// fillIdentity checks u against the account's claims, and sets the fields of id that follow from these.
func (a *account) fillIdentity(id *auth.Identity, c *core.Conn, u *User, now time.Time) error {
	u.admittedBy = a
	user, err := a.authorizeUser(c, u, now)
	if err != nil {
		return err
	}
	callout := &a.claims.Authorization
	id.User = user
	id.IsInCalloutAccount = callout.IsEnabled()
	id.IsAuthUser = u.Token != "" && callout.AuthUsers.Contains(u.Claims.Subject)
	return nil
}

// describeCallout describes the authorization service of a, for the login of the user presented.
func (m *Manager) describeCallout(a *account, presented *User) CalloutAccount {
	return CalloutAccount{
		Account: a.core, ID: a.id, XKey: a.claims.Authorization.XKey, Presented: presented, MaySign: a.maySignResponse,
		Admit: func(c *core.Conn, claims *jwt.UserClaims) (*auth.Identity, error) {
			return m.admitCalloutUser(c, a, claims)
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
func (m *Manager) admitCalloutUser(c *core.Conn, a *account, claims *jwt.UserClaims) (*auth.Identity, error) {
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
	return m.identifyUser(c, &User{Claims: claims})
}
