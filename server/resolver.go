package server

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth/resolver"
)

// AccountResolver is a program's own store of account JWTs.
type AccountResolver = conf.AccountResolver

// MemAccResolver is an AccountResolver in memory. The zero value is empty, and ready.
type MemAccResolver = resolver.Memory

// SetAccountResolver replaces the resolver of a server whose options configure none of
// another type.
func (s *Server) SetAccountResolver(r AccountResolver) {
	if s.operators != nil {
		s.operators.memory.setResolver(r)
	}
}

// accountTokens is an operator.Store on a resolver that may be replaced at run time.
type accountTokens struct {
	resolver atomic.Pointer[AccountResolver] // nil until there is one
}

func (a *accountTokens) setResolver(r AccountResolver) { a.resolver.Store(&r) }

// get returns the resolver, and creates an empty one if there is none.
func (a *accountTokens) get() AccountResolver {
	if r := a.resolver.Load(); r != nil {
		return *r
	}
	var fresh AccountResolver = new(MemAccResolver)
	a.resolver.CompareAndSwap(nil, &fresh)
	return *a.resolver.Load()
}

// Load implements operator.Store.
func (a *accountTokens) Load(id string) (string, error) {
	token, err := a.get().Load(id)
	if err != nil && !errors.Is(err, resolver.ErrUnknown) { // a program's own error
		err = fmt.Errorf("%w: %w", resolver.ErrUnknown, err)
	}
	return token, err
}

// Save implements operator.Store.
func (a *accountTokens) Save(id, token string) error { return a.get().Store(id, token) }
