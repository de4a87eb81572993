package server

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth/resolver"
)

// AccountResolver is a store of account JWTs that an embedding program can implement.
type AccountResolver = conf.AccountResolver

// MemAccResolver is an in-memory AccountResolver. The zero value is empty and ready to use.
type MemAccResolver = resolver.Memory

// SetAccountResolver replaces the server's account resolver. It has no effect if the options configure a resolver
// type other than memory.
func (s *Server) SetAccountResolver(r AccountResolver) {
	if s.operators != nil {
		s.operators.memoryResolver.setResolver(r)
	}
}

// resolverStore adapts an AccountResolver to operator.Store. The resolver may be replaced at run time.
type resolverStore struct {
	resolver atomic.Pointer[AccountResolver] // nil until set or first used
}

func (a *resolverStore) setResolver(r AccountResolver) { a.resolver.Store(&r) }

// get returns the resolver, and creates an empty one if there is none.
func (a *resolverStore) get() AccountResolver {
	if r := a.resolver.Load(); r != nil {
		return *r
	}
	var fresh AccountResolver = new(MemAccResolver)
	a.resolver.CompareAndSwap(nil, &fresh)
	return *a.resolver.Load()
}

// Load implements operator.Store.
func (a *resolverStore) Load(id string) (string, error) {
	token, err := a.get().Load(id)
	// Treat every error from an embedding program's resolver as an unknown account.
	if err != nil && !errors.Is(err, resolver.ErrUnknownAccount) {
		err = fmt.Errorf("%w: %w", resolver.ErrUnknownAccount, err)
	}
	return token, err
}

// Save implements operator.Store.
func (a *resolverStore) Save(id, token string) error { return a.get().Store(id, token) }
