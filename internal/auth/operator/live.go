package operator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/jwt/v2"
)

// applyClaims applies an account's claims, except for the imports, to the corresponding core.Account. It also starts
// the timer that closes the account's connections when the claims expire. The caller must hold m.mu.
func (m *Manager) applyClaims(a *account) {
	a.core.SetDisplayName(a.claims.Name)
	a.core.SetAuthUsers(a.claims.Authorization.AuthUsers)
	a.core.SetMappings(a.mappings)
	a.core.SetTraceView(a.traceView)
	a.core.SetTracing(a.tracing)
	exports := make([]*core.Export, 0, len(a.exports))
	for _, e := range a.exports {
		exports = append(exports, e.core)
	}
	a.core.SetExports(exports)
	if m.ApplyJetStreamLimits != nil && a.id != m.SystemAccount {
		m.ApplyJetStreamLimits(a.core, a.jetStreamLimits())
	}
	if e := a.expiresAt(); !e.IsZero() && !m.stopped {
		a.expiryTimer = m.Broker.WallTimers().At(e, func() { m.expireAccount(a) })
	}
}

// expireAccount closes the connections that were admitted under an account's claims, once the claims have
// expired.
func (m *Manager) expireAccount(a *account) {
	m.mu.Lock()
	current := m.accounts[a.id] == a && !m.stopped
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
// that are no longer allowed, so that they do not count against the limits. It then gives the remaining connections
// new grants, which include the account's limits. The caller must hold m.mu.
func (m *Manager) recheckConns(a *account) {
	now := time.Now()
	stay := make(map[*core.Conn]*core.Grant)
	for _, c := range jwtConns(a.core) {
		g, e := a.recheckGrant(c, now)
		if e != nil {
			c.Fail(e)
		} else if g != nil {
			stay[c] = g
		}
	}
	a.core.SetLimits(a.limits())
	for c, g := range stay {
		c.Peer().Regrant(g)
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
	next, err := id.Grant(c)
	if err != nil {
		return nil, protocol.ErrAuthorization
	}
	auth.KeepEqualPermissions(next, c.Grant())
	return next, nil
}

// DropAccounts unloads accounts whose JWTs were deleted, ends their histories, and closes their connections with the
// given error.
func (m *Manager) DropAccounts(ids []string, why *protocol.Error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := make(map[string]bool)
	for _, id := range ids {
		m.Broker.EndHistory(id, time.Now())
		m.versions[id]++
		a := m.accounts[id]
		if a == nil {
			continue
		}
		a.stopTimers()
		delete(m.accounts, id)
		changed[id] = true
		a.core.SetExports(nil)
		if m.ApplyJetStreamLimits != nil {
			m.ApplyJetStreamLimits(a.core, nil)
		}
		a.core.SetStreamImports(nil)
		if err := a.core.SetServiceImports(nil); err != nil {
			m.logProblems(a, []error{err})
		}
		for _, c := range jwtConns(a.core) {
			c.Fail(why)
		}
	}
	m.recompileAffectedImports(changed)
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
	if a != nil && !m.accountMayConnect(a.id) {
		c.Fail(protocol.ErrAuthorization)
		return
	}
	if a == u.admittedBy {
		return // the claims have not changed
	}
	if a == nil {
		c.Fail(protocol.ErrAuthorization)
		return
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
	if a == nil || !m.accountMayConnect(a.id) {
		return nil, errors.New("account is deleted or not pinned")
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

// UpdateAccount validates and stores a new JWT for an account. If the account is loaded, or a loaded account imports
// from it, the JWT is applied at once.
func (m *Manager) UpdateAccount(id, token string) error {
	claims, err := m.Trust.parseAccount(id, token)
	if err != nil {
		return err
	}
	if err := m.saveToken(id, token); err != nil {
		return err
	}
	m.applyToken(id, token, claims)
	return nil
}

// CheckToken returns an error if token is not a valid JWT for the given account. An expired JWT is not an error.
func (m *Manager) CheckToken(id, token string) error {
	_, err := m.Trust.parseAccount(id, token)
	return err
}

// applyToken applies a stored account JWT if the account is loaded, or if a loaded account imports from it. The
// accounts named in the JWT's imports are loaded in the background, because their JWTs may have to be fetched from
// other servers.
func (m *Manager) applyToken(id, token string, claims *jwt.AccountClaims) {
	p := parsedJWT{token, claims, m.advanceVersion(id)}
	if !m.isUsedOrImported(id) {
		return
	}
	m.installAccounts(map[string]parsedJWT{id: p}, id)
	if len(p.claims.Imports) == 0 {
		return
	}
	m.Broker.Go("account imports", func() {
		ctx, cancel := context.WithTimeout(m.context, m.FetchTimeout)
		defer cancel()
		for isCurrent := false; !isCurrent; {
			found := m.fetchExporterTokens(ctx, map[string]parsedJWT{id: p})
			delete(found, id)
			_, isCurrent = m.installAccounts(found, id)
		}
	})
}

// isUsedOrImported reports whether the given account is loaded, or a loaded account imports from it.
func (m *Manager) isUsedOrImported(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.accounts[id] != nil {
		return true
	}
	for _, a := range m.accounts {
		for _, im := range a.claims.Imports {
			if im.Account == id {
				return true
			}
		}
	}
	return false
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
		for _, c := range jwtConns(a.core) {
			if u := UserOf(auth.IdentityOf(c)); u != nil && u.isSentinel && u.Token == old {
				c.Fail(protocol.ErrAuthorization)
			}
		}
	}
}
