package operator

import (
	"context"
	"crypto/sha256"
	"errors"
	"sync"
)

// Store stores account JWTs. Load returns resolver.ErrUnknownAccount if there is no JWT for the account.
type Store interface {
	Load(id string) (token string, err error)
	Save(id, token string) error
}

// Source is where a Manager gets account JWTs from. It must not be copied.
type Source struct {
	Store Store
	// IsWebServer is set for a URL resolver, whose Store is slow and keeps no pushed JWT.
	IsWebServer bool
	// FetchRemote requests an account's JWT from other servers. It returns ErrUnknownAccount if no server responds
	// before the context is done. It is nil if there are no other servers.
	FetchRemote func(ctx context.Context, id string) (string, error)
	// OnFetched is called once a JWT from FetchRemote is in the Store.
	OnFetched func(id string)

	// mu guards the fields below. It is held while a JWT or a deletion is stored and applied, and is taken before
	// Manager.mu.
	mu      sync.Mutex
	preload map[string]string // the JWTs of resolver_preload
	// replaced has, for each account, the hashes of the JWTs that pushes have replaced with one of the same second.
	replaced map[string][][sha256.Size]byte
}

// ErrNotOpen is returned by every attempt to load or save an account's JWT before Open is called.
var ErrNotOpen = errors.New("the account resolver is not open yet")

// HasSource reports whether Open was called.
func (m *Manager) HasSource() bool { return m.source.Load() != nil }
