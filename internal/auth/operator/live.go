package operator

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// applyClaims applies an account's claims, except its imports, to core and to the account's
// connections. m.mu is held.
func (m *Manager) applyClaims(a *account) {
	a.core.SetDisplayName(a.claims.Name)
	a.core.SetMappings(a.mappings)
	a.core.SetTracing(a.tracing)
	exports := make([]*core.Export, 0, len(a.exports))
	for _, e := range a.exports {
		exports = append(exports, e.core)
	}
	a.core.SetExports(exports)
	if m.Streams != nil && a.id != m.System {
		m.Streams(a.core, a.streamLimits())
	}
	if e := a.expires(); !e.IsZero() && !m.stopped {
		a.expiry = time.AfterFunc(time.Until(e), func() { m.expireAccount(a) })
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
	for _, c := range connsByToken(a.core) {
		c.Fail(protocol.ErrAccountExpired)
	}
}

// connsByToken returns the connections of an account, leafnodes included, that were admitted
// by a token. This server's own connection to a hub was not.
func connsByToken(acc *core.Account) []*core.Conn {
	return slices.DeleteFunc(acc.Conns(), func(c *core.Conn) bool {
		g := c.Grant()
		if g == nil {
			return true
		}
		_, ok := g.Source.(*User)
		return !ok
	})
}

// recheckConns checks the connections of an account against its new claims. It first closes
// those that may not stay, so that they do not count against the limits, and then gives the
// others new grants, which include the account's limits. m.mu is held.
func (m *Manager) recheckConns(a *account) {
	now := time.Now()
	stay := make(map[*core.Conn]*core.Grant)
	for _, c := range connsByToken(a.core) {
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

// recheckGrant returns the new grant of a connection, or why it may not stay. It returns
// neither for a connection that was not admitted by a token.
func (a *account) recheckGrant(c *core.Conn, now time.Time) (*core.Grant, *protocol.Error) {
	g := c.Grant()
	if g == nil {
		return nil, nil
	}
	before, ok := g.Source.(*User)
	if !ok {
		return nil, nil
	}
	if a.expired(now) {
		return nil, protocol.ErrAccountExpired
	}
	u := *before
	u.by = a
	next, err := a.admit(c, &u, now)
	switch {
	case errors.Is(err, errExpired):
		return nil, protocol.ErrUserExpired
	case errors.Is(err, errRevoked):
		return nil, protocol.ErrRevoked
	case errors.Is(err, errIssuer):
		return nil, auth.Silent
	case err != nil:
		return nil, protocol.ErrAuthorization
	}
	if reflect.DeepEqual(rulesOf(g), rulesOf(next)) {
		next.Permissions = g.Permissions
	}
	return next, nil
}

// rulesOf returns a grant's permissions as they were written, nil for all.
func rulesOf(g *core.Grant) *access.Rules {
	if g.Permissions == nil {
		return nil
	}
	r := g.Permissions.Rules()
	return &r
}

// DropAccounts unloads the accounts whose tokens were deleted, and closes their connections with the given
// reason.
func (m *Manager) DropAccounts(ids []string, why *protocol.Error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := make(map[string]bool)
	for _, id := range ids {
		a := m.accounts[id]
		if a == nil {
			continue
		}
		a.stopTimers()
		delete(m.accounts, id)
		changed[id] = true
		a.core.SetExports(nil)
		if m.Streams != nil {
			m.Streams(a.core, nil)
		}
		a.core.SetStreamImports(nil)
		if err := a.core.SetServiceImports(nil); err != nil {
			m.logProblems(a, []error{err})
		}
		for _, c := range connsByToken(a.core) {
			c.Fail(why)
		}
	}
	m.renewAccounts(changed)
}

// SetPinned replaces the accounts whose users may connect, none for all, and closes
// the connections of the others.
func (m *Manager) SetPinned(ids []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pinned.Store(&ids)
	for id, a := range m.accounts {
		if m.mayConnect(id) {
			continue
		}
		for _, c := range connsByToken(a.core) {
			c.Fail(protocol.ErrAuthorization)
		}
	}
}

// mayConnect reports whether an account's users may connect, as far as accounts are
// pinned. The system account's always may.
func (m *Manager) mayConnect(id string) bool {
	pinned := *m.pinned.Load()
	return len(pinned) == 0 || id == m.System || slices.Contains(pinned, id)
}

// Opened checks a connection again if its account or the pinned accounts have changed since
// it was admitted, because that change did not see it.
func (m *Manager) Opened(c *core.Conn) {
	g := c.Grant()
	if g == nil {
		return
	}
	u, ok := g.Source.(*User)
	if !ok {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.accounts[g.Account.Name()]
	switch {
	case a != nil && !m.mayConnect(a.id):
		c.Fail(protocol.ErrAuthorization)
	case a == u.by:
	case a == nil:
		c.Fail(protocol.ErrAuthorization)
	default:
		next, e := a.recheckGrant(c, time.Now())
		if e != nil {
			c.Fail(e)
		} else if next != nil {
			c.Peer().Regrant(next)
		}
	}
}

// Left implements core.Events.
func (m *Manager) Left(*core.Account) {}

// Closed implements core.Events.
func (m *Manager) Closed(*core.Conn, protocol.CloseReason) {}

// UpdateAccount checks a new token of an account and stores it. If the account is in use, or
// others import from it, the token is applied at once.
func (m *Manager) UpdateAccount(id, token string) error {
	claims, err := m.Trust.parseAccount(id, token)
	if err != nil {
		return err
	}
	if err := m.saveToken(id, token); err != nil {
		return err
	}
	m.applyToken(id, parsed{token, claims})
	return nil
}

// CheckToken returns why a token is not valid, nil if it is. It may have expired.
func (m *Manager) CheckToken(id, token string) error {
	_, err := m.Trust.parseAccount(id, token)
	return err
}

// applyToken applies a stored token if the account is in use or others import from it. It
// does so in the background, since the exporters may have to be fetched from other servers.
func (m *Manager) applyToken(id string, p parsed) {
	if !m.isAffected(id) {
		return
	}
	m.installAccounts(map[string]parsed{id: p}, id)
	if len(p.claims.Imports) == 0 {
		return
	}
	m.Broker.Go("account imports", func() {
		ctx, cancel := context.WithTimeout(m.context, m.Timeout)
		defer cancel()
		found := m.fetchExporters(ctx, map[string]parsed{id: p})
		delete(found, id)
		if len(found) > 0 {
			m.installAccounts(found, id)
		}
	})
}

// isAffected reports whether an account in use is this one or imports from it.
func (m *Manager) isAffected(id string) bool {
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

// SetSentinel replaces the token of clients that bring none, and closes those that were
// admitted with the previous one.
func (m *Manager) SetSentinel(token string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := *m.sentinel.Swap(&token)
	if old == token || old == "" {
		return
	}
	for _, a := range m.accounts {
		for _, c := range connsByToken(a.core) {
			said := c.Connect()
			if u, ok := c.Grant().Source.(*User); ok && u.Token == old && (said == nil || said.JWT == "") {
				c.Fail(protocol.ErrAuthorization)
			}
		}
	}
}
