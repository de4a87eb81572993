package operator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/jwt/v2"
)

// expireAccount closes the connections that were admitted under an account's claims, once the claims have
// expired.
func (m *Manager) expireAccount(a *account) {
	m.mu.Lock()
	current := m.accounts[a.id] == a && !m.stopped
	if current {
		m.closeWithdrawnCalloutUsers(a)
	}
	m.mu.Unlock()
	if !current {
		return
	}
	for _, c := range jwtConns(a.core) {
		c.Fail(protocol.ErrAccountExpired)
	}
}

// jwtConns returns the connections of an account that were authenticated with a user JWT, including leafnode
// connections. A leafnode connection that this server has opened to a hub is not among them.
func jwtConns(acc *core.Account) []*core.Conn {
	return slices.DeleteFunc(acc.Conns(), func(c *core.Conn) bool { return UserOf(auth.IdentityOf(c)) == nil })
}

// recheckConns checks the connections of an account against the account's new claims. It first closes the connections
// that are no longer allowed, so that they do not count against the limits. It then applies the limits, and returns the
// new grants of the remaining connections. The caller must hold Manager.mu.
func (a *account) recheckConns() (grants []core.GrantChange) {
	now := time.Now()
	for _, c := range jwtConns(a.core) {
		old := c.Grant()
		g, e := a.recheckGrant(c, now)
		if e != nil {
			c.Fail(e)
		} else if g != nil {
			grants = append(grants, core.GrantChange{Conn: c, Old: old, New: g})
		}
	}
	a.core.SetLimits(a.limits())
	return grants
}

// closeRevokedConns does what recheckConns does if only the revocations have changed, at a fraction of its cost.
func (a *account) closeRevokedConns() {
	for _, c := range jwtConns(a.core) {
		if u := UserOf(auth.IdentityOf(c)); u != nil && a.isUserRevoked(u.Claims) {
			c.Fail(protocol.ErrRevoked)
		}
	}
}

// recheckGrant checks a connection against the account's claims. It returns either the connection's new grant or the
// error to close the connection with. Both results are nil if the connection was not authenticated with a user JWT.
func (a *account) recheckGrant(c *core.Conn, now time.Time) (*core.Grant, *protocol.Error) {
	before := auth.IdentityOf(c)
	if UserOf(before) == nil {
		return nil, nil
	}
	if a.expired(now) {
		return nil, protocol.ErrAccountExpired
	}
	id, u := *before, *UserOf(before)
	switch err := a.fillIdentity(&id, c, &u, now); {
	case errors.Is(err, errExpired):
		return nil, protocol.ErrUserExpired
	case errors.Is(err, errRevoked):
		return nil, protocol.ErrRevoked
	case errors.Is(err, errUnknownIssuer):
		return nil, auth.ErrCloseSilently
	case err != nil:
		return nil, protocol.ErrAuthorization
	}
	if id.Method == auth.ByJWT && id.IsInCalloutAccount && !id.IsAuthUser { // a login would need the service's consent
		return nil, protocol.ErrAuthorization
	}
	next, err := id.Grant(c)
	if err != nil {
		return nil, protocol.ErrAuthorization
	}
	auth.KeepEqualPermissions(next, c.Grant())
	return next, nil
}

// SetPinnedAccounts replaces the list of pinned accounts, which are the only accounts whose users may connect, and
// closes the connections of all other accounts. An empty list allows every account.
func (m *Manager) SetPinnedAccounts(ids []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pinnedAccounts.Store(&ids)
	for id, a := range m.accounts {
		if m.accountMayConnect(id) {
			continue
		}
		m.closeWithdrawnCalloutUsers(a)
		for _, c := range jwtConns(a.core) {
			c.Fail(protocol.ErrAuthorization)
		}
	}
}

// accountMayConnect reports whether the users of an account may connect. They may if no accounts are pinned, if the
// account is pinned, or if it is the system account.
func (m *Manager) accountMayConnect(id string) bool {
	pinned := *m.pinnedAccounts.Load()
	return len(pinned) == 0 || id == m.SystemAccount || slices.Contains(pinned, id)
}

// mayStay reports whether the options that a reload can change allow a user of the account a.
func (m *Manager) mayStay(a *account, u *User) bool {
	return m.accountMayConnect(a.id) && m.allowsAlgorithms(a, u)
}

// Opened implements core.ConnObserver. It checks the connection's user again if the account's claims or the pinned
// accounts have changed since the user was authenticated. This is needed because the code that applies such a change
// checks only the connections that are already open.
func (m *Manager) Opened(c *core.Conn) {
	u := UserOf(auth.IdentityOf(c))
	if u == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.accounts[c.Account().Name()]
	if a == nil || !m.mayStay(a, u) || m.isCalloutWithdrawn(c, time.Now()) {
		c.Fail(protocol.ErrAuthorization)
		return
	}
	admittedBy := u.admittedBy
	u.admittedBy = nil // otherwise each connection could keep another version of the claims in memory
	if a == admittedBy {
		return // the claims have not changed
	}
	next, e := a.recheckGrant(c, time.Now())
	if e != nil {
		c.Fail(e)
	} else if next != nil {
		c.Peer().Regrant(next)
	}
}

// Reauthorize returns the grant that the user of c has under the present claims of its account, or an error if the user
// may no longer connect. It is for a closed connection, which account updates do not reach. An authorization service is
// not asked again, just as for an open connection.
func (m *Manager) Reauthorize(c *core.Conn) (*core.Grant, error) {
	u := UserOf(auth.IdentityOf(c))
	if u == nil {
		return c.Grant(), nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.accounts[c.Account().Name()]
	if a == nil || !m.mayStay(a, u) {
		return nil, errors.New("account is deleted or not pinned, or an algorithm is not allowed")
	}
	if m.isCalloutWithdrawn(c, time.Now()) {
		return nil, errors.New("the auth callout no longer covers the user")
	}
	if u.isSentinel && u.Token != *m.sentinel.Load() {
		return nil, errors.New("default_sentinel has changed")
	}
	next, e := a.recheckGrant(c, time.Now())
	if e != nil {
		return nil, errors.New(e.Reason.String())
	}
	return next, nil
}

// LeftAccount implements core.ConnObserver.
func (m *Manager) LeftAccount(*core.Account) {}

// Closed implements core.ConnObserver.
func (m *Manager) Closed(*core.Conn, protocol.CloseReason) {}

// checkPush returns the error for a push of token that the server does not store. An expired JWT is not an error.
func (m *Manager) checkPush(id, token string) error {
	p, err := m.Trust.parseAccount(id, token)
	if err != nil {
		return err
	}
	return p.checkPushable()
}

// applyTokens applies stored JWTs to the accounts that are loaded, or that a loaded account imports from. In the same
// step it unloads the deleted accounts, ends their histories, and closes their connections with the error why.
func (m *Manager) applyTokens(jwts map[string]parsedJWT, deleted []string, why *protocol.Error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := &accountUpdate{importers: make(map[string]bool), dropError: why}
	for _, id := range deleted {
		m.drop(u, id)
	}
	for id, p := range jwts {
		if !m.isUsedOrImportedLocked(id) || p.version != m.versions[id] {
			continue
		}
		m.install(u, id, p)
		if slices.ContainsFunc(p.claims.Imports, func(im *jwt.Import) bool { return m.accounts[im.Account] == nil }) {
			m.Broker.Go("account imports", func() { m.loadExporters(id, p) })
		}
	}
	m.apply(u)
}

// isUsedOrImported reports whether the given account is loaded, or a loaded account imports from it.
func (m *Manager) isUsedOrImported(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.isUsedOrImportedLocked(id)
}

func (m *Manager) isUsedOrImportedLocked(id string) bool {
	return m.accounts[id] != nil || len(m.importers[id]) > 0
}

// loadExporters loads the accounts from which an account imports. Their JWTs may have to be fetched from other servers.
func (m *Manager) loadExporters(id string, p parsedJWT) {
	ctx, cancel := context.WithTimeout(m.context, m.FetchTimeout)
	defer cancel()
	for isCurrent := false; !isCurrent; {
		found := m.fetchExporterTokens(ctx, map[string]parsedJWT{id: p})
		delete(found, id)
		_, isCurrent = m.installAccounts(found, id)
	}
}

// SetSentinelJWT replaces the sentinel, which is the user JWT used for clients that present no JWT. It closes the
// connections that were admitted with the previous sentinel.
func (m *Manager) SetSentinelJWT(token string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := *m.sentinel.Swap(&token)
	if old == token || old == "" {
		return
	}
	for _, a := range m.accounts {
		m.closeWithdrawnCalloutUsers(a)
		for _, c := range jwtConns(a.core) {
			if u := UserOf(auth.IdentityOf(c)); u != nil && u.isSentinel && u.Token == old {
				c.Fail(protocol.ErrAuthorization)
			}
		}
	}
}
