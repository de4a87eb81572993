package operator

// This file gives the running accounts the claims of their JWTs. Its functions need Manager.mu unless they take it.

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/jwt/v2"
)

// accountUpdate is a set of new and deleted JWTs that take effect together.
type accountUpdate struct {
	installed []*account
	dropped   []*account
	replaced  map[string]*account // the earlier versions of those in installed
	dropError *protocol.Error     // closes the connections of the dropped accounts
	// importers has the accounts whose imports have to be compiled again, although their own claims may be the same.
	importers map[string]bool
}

// installAccounts compiles the given JWTs into loaded accounts, replacing earlier versions of those accounts. It
// returns the account whose public key is id. If one of the accounts was updated, deleted or distrusted after its JWT
// was read, installAccounts changes nothing, and isCurrent is false.
func (m *Manager) installAccounts(jwts map[string]parsedJWT, id string) (_ *account, isCurrent bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, p := range jwts {
		if p.version != m.versions[id] || m.Trust.checkIssuer(p.claims.Issuer) != nil {
			return nil, false
		}
	}
	u := &accountUpdate{importers: make(map[string]bool)}
	for id, p := range jwts {
		m.install(u, id, p)
	}
	m.apply(u)
	return m.accounts[id], true
}

// install loads the claims in p, and adds them to the update.
func (m *Manager) install(u *accountUpdate, id string, p parsedJWT) {
	old := m.accounts[id]
	if old != nil && old.token == p.token && old.isStrict == m.Trust.isStrict(p.token, p.claims) {
		return
	}
	a, problems := m.compileAccount(id, p.token, p.claims)
	m.logProblems(a, slices.Concat(p.mistakes, problems))
	a.core = m.Broker.Account(id)
	if old != nil {
		m.unload(old)
		if u.replaced == nil {
			u.replaced = make(map[string]*account)
		}
		u.replaced[id] = old
	}
	m.accounts[id] = a
	for _, im := range a.claims.Imports {
		if m.importers[im.Account] == nil {
			m.importers[im.Account] = make(map[string]bool)
		}
		m.importers[im.Account][id] = true
	}
	u.installed = append(u.installed, a)
	u.importers[id] = true
	if old == nil || !authorizesSameImports(old, a) {
		maps.Copy(u.importers, m.importers[id])
	}
}

func authorizesSameImports(a, b *account) bool {
	return a.isStrict == b.isStrict && reflect.DeepEqual(a.claims.Exports, b.claims.Exports) && reflect.DeepEqual(a.claims.SigningKeys, b.claims.SigningKeys)
}

// grantsSameRights reports whether two versions of an account give the same rights to each user that neither revokes.
func grantsSameRights(a, b *account) bool {
	forUsers := func(c jwt.AccountClaims) jwt.AccountClaims {
		c.ID, c.IssuedAt = "", 0
		c.Imports, c.Exports = nil, nil
		c.Mappings, c.Revocations = nil, nil
		return c
	}
	return a.isStrict == b.isStrict && reflect.DeepEqual(forUsers(*a.claims), forUsers(*b.claims))
}

// drop ends the history of a deleted account, unloads the account, and adds it to the update.
func (m *Manager) drop(u *accountUpdate, id string) {
	m.Broker.EndHistory(id, time.Now())
	m.versions[id]++
	if a := m.accounts[id]; a != nil {
		m.unload(a)
		u.dropped = append(u.dropped, a)
		maps.Copy(u.importers, m.importers[id])
	}
}

func (m *Manager) unload(a *account) {
	a.stopTimers()
	delete(m.accounts, a.id)
	for _, im := range a.claims.Imports {
		delete(m.importers[im.Account], a.id)
		if len(m.importers[im.Account]) == 0 {
			delete(m.importers, im.Account)
		}
	}
}

// apply makes the update take effect, in one step.
func (m *Manager) apply(u *accountUpdate) {
	for _, before := range slices.Concat(u.dropped, slices.Collect(maps.Values(u.replaced))) {
		m.closeWithdrawnCalloutUsers(before)
	}
	var changes []core.AccountChange
	for _, a := range u.dropped {
		a.core.SetExports(nil)
		m.applyJetStreamLimits(a, nil)
		changes = append(changes, core.AccountChange{Account: a.core})
	}
	// An account loses JetStream before its users get new rights, and gains it after they have lost old ones.
	for _, a := range u.installed {
		m.applyClaims(a)
		if a.jetStreamLimits() == nil {
			m.applyJetStreamLimits(a, nil)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(u.importers)) {
		if a := m.accounts[id]; a != nil {
			changes = append(changes, m.compileChange(a))
		}
	}
	if err := m.Broker.ApplyChange(changes, u.recheckConns); err != nil {
		m.warnf("Account update: %v", err)
	}
	for _, a := range u.installed {
		if limits := a.jetStreamLimits(); limits != nil {
			m.applyJetStreamLimits(a, limits)
		}
	}
}

// recheckConns closes the connections that the update forbids, and returns the grants of the others.
func (u *accountUpdate) recheckConns() (grants []core.GrantChange) {
	for _, a := range u.dropped {
		for _, c := range jwtConns(a.core) {
			c.Fail(u.dropError)
		}
	}
	for _, a := range u.installed {
		a.core.SetAuthUsers(a.claims.Authorization.AuthUsers)
		a.core.SetTraceView(a.traceView)
		a.core.SetTracing(a.tracing)
		if old := u.replaced[a.id]; old != nil && grantsSameRights(old, a) {
			a.closeRevokedConns()
		} else {
			grants = append(grants, a.recheckConns()...)
		}
	}
	return grants
}

func (m *Manager) applyJetStreamLimits(a *account, limits *jwt.OperatorLimits) {
	if m.ApplyJetStreamLimits != nil && a.id != m.SystemAccount {
		m.ApplyJetStreamLimits(a.core, limits)
	}
}

// applyClaims applies those of an account's claims that give nobody a right. It also starts the timer that closes the
// account's connections when the claims expire.
func (m *Manager) applyClaims(a *account) {
	a.core.SetDisplayName(a.claims.Name)
	exports := make([]*core.Export, 0, len(a.exports))
	for _, e := range a.exports {
		exports = append(exports, e.core)
	}
	a.core.SetExports(exports)
	if e := a.expiresAt(); !e.IsZero() && !m.stopped {
		a.expiryTimer = m.Broker.WallTimers().At(e, func() { m.expireAccount(a) })
	}
}

// compileChange compiles an account's imports, and sets a timer that does so again when an activation token expires.
func (m *Manager) compileChange(a *account) core.AccountChange {
	// Clear the old imports first, so that the cycle check does not combine them with the new ones.
	a.serviceImports = nil
	streams, services, until, problems := m.compileImports(a, time.Now())
	m.logProblems(a, problems)
	a.serviceImports = services
	if m.ServiceImports != nil {
		var err error
		services, err = m.ServiceImports(a.core, services, a.jetStreamLimits() != nil)
		if err != nil {
			m.logProblems(a, []error{err})
		}
	}
	a.importTimer.Stop()
	if !until.IsZero() && !m.stopped {
		a.importTimer = m.Broker.WallTimers().At(until, func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			if !m.stopped && m.accounts[a.id] == a {
				m.apply(&accountUpdate{importers: map[string]bool{a.id: true}})
			}
		})
	}
	return core.AccountChange{Account: a.core, Mappings: a.mappings, StreamImports: streams, ServiceImports: services}
}

// RecheckActivations recompiles the imports that have an activation token. Call it after a step of the wall clock,
// which may have made a refused token valid. [K-3]
func (m *Manager) RecheckActivations() {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := &accountUpdate{importers: make(map[string]bool)}
	for id, a := range m.accounts {
		if !m.stopped && slices.ContainsFunc(a.claims.Imports, func(i *jwt.Import) bool { return i.Token != "" }) {
			u.importers[id] = true
		}
	}
	m.apply(u)
}
