package operator

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth/resolver"
)

// isCache reports whether the resolver is of type "cache".
func (s *Service) isCache() bool { return s.dir != nil && !s.dir.IsFullResolver() }

// refreshCache looks up the JWTs of a cache again, at the start and then periodically, until the Service stops. A cache
// that was down or cut off has missed pushes, and would admit revoked users for as long as their account is loaded.
// The lookups are sent one at a time, so that they do not crowd out pushes in the queues of the full resolvers.
func (s *Service) refreshCache() {
	for delay := firstSyncDelay; delay > 0 && s.wait(delay); delay = s.syncInterval {
		for _, id := range s.cachedAccounts() {
			if s.refreshToken(id) {
				continue
			}
			// Either the account is unknown, or no full resolver is in reach. Each of them has the system account.
			for !s.refreshToken(s.account.Name()) {
				if !s.wait(firstSyncDelay) {
					return
				}
			}
			s.refreshToken(id)
		}
	}
}

// wait waits for d, and returns false if the Service stops first.
func (s *Service) wait(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-s.stop:
		return false
	}
}

// cachedAccounts returns the public keys of the accounts that are loaded or in the directory.
func (s *Service) cachedAccounts() []string {
	ids := s.dir.List()
	s.manager.mu.Lock()
	ids = slices.AppendSeq(ids, maps.Keys(s.manager.accounts))
	s.manager.mu.Unlock()
	slices.Sort(ids)
	return slices.Compact(ids)
}

// cachedToken returns the JWT that this server would use for an account, or "" if it would have to fetch one.
func (s *Service) cachedToken(id string) string {
	if token := s.manager.Token(id); token != "" {
		return token
	}
	token, _ := s.dir.Load(id) // the token is empty after an error
	return token
}

// refreshToken looks up an account's JWT, and reports whether a server has sent one. If that JWT differs from the
// cached one, it is queued like a push.
func (s *Service) refreshToken(id string) bool {
	cached := s.cachedToken(id)
	ctx, cancel := context.WithTimeout(s.manager.context, s.manager.FetchTimeout)
	defer cancel()
	token, err := s.RequestToken(ctx, id)
	if err != nil {
		return false
	}
	if cached == "" || token == cached {
		return true
	}
	return s.jobs.Push(func(*core.Publisher) {
		// A push or deletion may have overtaken the lookup, and a full resolver may have missed pushes too.
		if s.cachedToken(id) != cached || issuedAt(token) < issuedAt(cached) {
			return
		}
		if err := s.manager.UpdateAccount(id, token); err != nil {
			s.broker.Log().Warnf("Account [%s] of another server refused: %v", id, err)
		}
	})
}

// issuedAt returns when an account JWT was signed, in Unix seconds, or 0 if it cannot be decoded.
func issuedAt(token string) int64 {
	c, err := resolver.Decode(token)
	if err != nil {
		return 0
	}
	return c.IssuedAt
}
