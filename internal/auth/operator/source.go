package operator

import (
	"context"
	"errors"
)

// Store keeps accounts' tokens. It returns resolver.ErrUnknown for an account without one.
type Store interface {
	Load(id string) (token string, err error)
	Save(id, token string) error
}

// Source is where a manager gets tokens.
type Source struct {
	Store Store
	// Remote asks other servers for a token until the context ends, and returns ErrUnknown if none responds in
	// time. It is nil if there are no other servers.
	Remote func(ctx context.Context, id string) (string, error)
}

// ErrNotOpen is returned for any account until Open is called.
var ErrNotOpen = errors.New("the account resolver is not open yet")

// Open gives the manager its source. The manager exists before its resolver does, and other
// goroutines may already use it, so the source is published whole and in one step.
func (m *Manager) Open(s Source) { m.source.Store(&s) }

// IsOpen reports whether Open was called.
func (m *Manager) IsOpen() bool { return m.source.Load() != nil }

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
