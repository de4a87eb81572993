package operator

import (
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/base/pqkey"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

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
	err := m.Trust.Algorithms.Check(u.Token)
	if err != nil {
		return nil, fmt.Errorf("User JWT not valid: %w", err)
	}
	u.Claims, err = decodeUser(u.Token)
	return u, err
}

func isUserJWT(token string) bool {
	_, err := decodeUnvalidatedUser(token)
	return err == nil || errors.Is(err, pqkey.ErrUnsupported)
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
	if err := m.Trust.checkIssuerExpiry(a.claims.Issuer, time.Now()); err != nil {
		if m.loggedExpiry.Swap(err.Error()) != err.Error() {
			m.Broker.Log().Errorf("Logins are refused: %v: reload a renewed one", err)
		}
		return nil, err
	}
	id := &auth.Identity{Method: auth.ByJWT}
	err = a.fillIdentity(id, c, u, time.Now())
	if errors.Is(err, errHasFunction) && !m.hasLoggedFunction.Swap(true) {
		m.Broker.Log().Errorf("A user of account %s is refused, because a subject that its JWT denies %v", account, errHasFunction)
	}
	return id, err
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
