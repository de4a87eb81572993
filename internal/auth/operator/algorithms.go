package operator

import (
	"fmt"
	"slices"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/protocol"
)

// CheckOperatorAlgorithms returns an error if the JWT of an operator has an algorithm that is not allowed. An empty
// list allows all.
func (t *Trust) CheckOperatorAlgorithms(allowed []string) error {
	if len(allowed) == 0 || slices.Contains(allowed, jwt.AlgorithmNkeyOld) {
		return nil
	}
	for _, c := range t.Operators {
		if c.Version == 1 { // an embedding program gives claims without their header
			return fmt.Errorf("operator %s uses disallowed JWT algorithm %q", c.Subject, jwt.AlgorithmNkeyOld)
		}
	}
	return nil
}

// RecheckAlgorithms ends the accounts, imports and connections whose JWTs Trust.Algorithms does not allow, and brings
// back the imports that it allows again. Call it when its result has changed.
func (m *Manager) RecheckAlgorithms() {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := &accountUpdate{importers: make(map[string]bool), dropError: protocol.ErrAuthorization}
	for id, a := range m.accounts {
		for _, c := range jwtConns(a.core) {
			if !m.allowsAlgorithms(a, UserOf(auth.IdentityOf(c))) {
				c.Fail(protocol.ErrAuthorization)
			}
		}
		if m.Trust.Algorithms.Check(a.token) != nil {
			m.drop(u, id)
		} else {
			u.importers[id] = true
		}
	}
	m.apply(u)
}

// allowsAlgorithms reports whether the JWTs of an account and of its user have allowed algorithms. A user that a
// callout has issued was checked with the response.
func (m *Manager) allowsAlgorithms(a *account, u *User) bool {
	if u != nil && u.Token != "" && m.Trust.Algorithms.Check(u.Token) != nil {
		return false
	}
	return m.Trust.Algorithms.Check(a.token) == nil
}
