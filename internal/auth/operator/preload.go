package operator

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/protocol"
)

// Open stores the JWTs of resolver_preload in s, unless that has newer ones, and then makes the Manager load accounts
// from s. This is a separate step because the Manager is created before its resolver; other goroutines may already be
// using it. An invalid JWT, such as one signed by a previous operator, affects only its own account.
func (m *Manager) Open(s *Source, preload map[string]string) error {
	s.replaced = make(map[string][][sha256.Size]byte)
	s.preload = maps.Clone(preload)
	s.mu.Lock()
	defer s.mu.Unlock()
	saved := make(map[string]parsedJWT) // no account is loaded yet
	for id, token := range preload {
		if _, err := m.Trust.parseAccount(id, token); err != nil {
			m.Broker.Log().Errorf("Account [%s] in resolver_preload is refused, none of its users can connect: %v", id, err)
			continue
		}
		if err := m.saveToken(s, id, token, fromStart, saved); err != nil && !isOutdated(err) {
			return fmt.Errorf("preload account error for %q: %w", id, err)
		}
	}
	m.source.Store(s)
	return nil
}

// CheckReload returns an error unless a running server can switch to the operators' JWTs in next. They must be of the
// same operators, and must not lock out the system account, through which all other JWTs are pushed.
func (m *Manager) CheckReload(next *Trust, preload map[string]string) error {
	if !slices.Equal(m.Trust.operatorIDs(), next.operatorIDs()) {
		return errors.New("adding or removing an operator requires a restart")
	}
	system := m.loadedAccount(m.SystemAccount)
	if system == nil || next.checkIssuer(system.claims.Issuer) == nil {
		return nil
	}
	c, err := resolver.Decode(preload[system.id])
	if err != nil || next.checkIssuer(c.Issuer) != nil || c.IssuedAt < system.claims.IssuedAt {
		return errors.New("the key that has signed the system account would not be trusted: sign that account again first")
	}
	return nil
}

// Reload takes the operators' keys in next, and each JWT that has changed in resolver_preload, like a push. All takes
// effect in one step. If memory is not nil, it is the store, and the accounts that are gone from preload are removed
// from it, except for the system account.
func (m *Manager) Reload(next *Trust, preload map[string]string, memory *resolver.Memory) {
	s := m.source.Load()
	if s == nil { // Open will read the new resolver_preload
		m.Trust.adoptKeys(next)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	hasOtherKeys := m.Trust.adoptKeys(next)
	saved := make(map[string]parsedJWT)
	for id, token := range preload {
		from := fromReload
		if token == s.preload[id] {
			if !hasOtherKeys {
				continue
			}
			from = fromStart // it may have been refused for its issuer
		}
		err := m.saveToken(s, id, token, from, saved)
		if from == fromStart && isOutdated(err) {
			continue
		}
		if err != nil {
			m.Broker.Log().Errorf("Reload of account [%s]: %v", id, err)
		}
	}
	var gone []string
	for id := range s.preload {
		if _, isKept := preload[id]; !isKept && memory != nil && id != m.SystemAccount {
			memory.Remove(id)
			gone = append(gone, id)
		}
	}
	if hasOtherKeys {
		gone = m.recheckIssuers(saved, gone)
	}
	s.preload = maps.Clone(preload)
	m.applyTokens(saved, gone, protocol.ErrAuthorization)
}

// recheckIssuers sorts the loaded accounts that are in neither saved nor gone. It appends those whose issuer is not
// trusted to gone. It adds the others to saved, because their operator may have become strict.
func (m *Manager) recheckIssuers(saved map[string]parsedJWT, gone []string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, a := range m.accounts {
		if _, isNew := saved[id]; isNew || slices.Contains(gone, id) {
			continue
		}
		if err := m.Trust.checkIssuer(a.claims.Issuer); err != nil {
			m.warnf("Account [%s] refused: %v", id, err)
			gone = append(gone, id)
			continue
		}
		saved[id] = parsedJWT{token: a.token, claims: a.claims, version: m.versions[id]}
	}
	return gone
}
