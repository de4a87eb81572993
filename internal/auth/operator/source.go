package operator

import (
	"context"
	"errors"
)

// Store stores account JWTs. Load returns resolver.ErrUnknownAccount if there is no JWT for the account.
type Store interface {
	Load(id string) (token string, err error)
	Save(id, token string) error
}

// Source is where a Manager gets account JWTs from.
type Source struct {
	Store Store
	// FetchRemote requests an account's JWT from other servers. It returns ErrUnknownAccount if no server responds
	// before the context is done. It is nil if there are no other servers.
	FetchRemote func(ctx context.Context, id string) (string, error)
}

// ErrNotOpen is returned by every attempt to load or save an account's JWT before SetSource is called.
var ErrNotOpen = errors.New("the account resolver is not open yet")

// SetSource makes the Manager ready to load accounts, by giving it the source of account JWTs. This is a separate step
// because the Manager is created before its resolver. Other goroutines may already be using the Manager.
func (m *Manager) SetSource(s Source) { m.source.Store(&s) }

// HasSource reports whether SetSource was called.
func (m *Manager) HasSource() bool { return m.source.Load() != nil }

// StoredToken returns the token that the store has for an account, without asking other servers.
func (m *Manager) StoredToken(id string) (string, error) {
	s := m.source.Load()
	if s == nil {
		return "", ErrNotOpen
	}
	return s.Store.Load(id)
}

func (m *Manager) saveToken(id, token string) error {
	s := m.source.Load()
	if s == nil {
		return ErrNotOpen
	}
	return s.Store.Save(id, token)
}
