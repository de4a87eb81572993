package operator

// This file decides which of two JWTs of an account, or of a JWT and a deletion, holds. The later time of issue wins,
// whichever arrives first, and a deletion wins against a JWT of the same second.

import (
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/protocol"
)

// origin is the way in which a JWT has reached the server. Times of issue count whole seconds, so the origin decides
// between two JWTs of the same second.
type origin int

const (
	// fromPush wins, because somebody has just chosen it.
	fromPush origin = iota
	// fromReload is a changed resolver_preload. It wins like a push, but may have mistakes, as it may at startup.
	fromReload
	// fromStart is resolver_preload at startup. It loses, because the other JWT was pushed while the server ran with
	// it.
	fromStart
	// fromPeer is another full resolver. The greater text wins, as on nats-server, so that all servers agree.
	fromPeer
	// fromSource is a full resolver or the web server, for a server that keeps only a copy. It wins.
	fromSource
)

// errNotHeld is returned for a JWT from the source if the server has no use for the account.
var errNotHeld = errors.New("the server does not have the account")

// errReplaced is returned for a JWT that a push of the same second has replaced.
var errReplaced = errors.New("jwt was replaced")

// UpdateAccount validates and stores a new JWT for an account, unless the server has a newer one. If the account is
// loaded, or a loaded account imports from it, the JWT is applied at once.
func (m *Manager) UpdateAccount(id, token string) error { return m.storeToken(id, token, fromPush) }

// storeToken stores and applies a JWT, unless the server has a later state of the account.
func (m *Manager) storeToken(id, token string, from origin) error {
	s := m.source.Load()
	if s == nil {
		return ErrNotOpen
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	saved := make(map[string]parsedJWT)
	err := m.saveToken(s, id, token, from, saved)
	if len(saved) > 0 {
		m.applyTokens(saved, nil, nil)
	}
	return err
}

// saveToken stores a JWT as storeToken does, and adds it to saved instead of applying it. The caller must hold s.mu.
func (m *Manager) saveToken(s *Source, id, token string, from origin, saved map[string]parsedJWT) error {
	current := m.currentToken(s, id)
	isChosen := from == fromPush || from == fromReload
	switch {
	case from == fromSource && current == "":
		return errNotHeld
	case !isChosen && token == current:
		return nil
	}
	p, err := m.Trust.parseAccount(id, token)
	if err == nil && from == fromPush {
		err = p.checkPushable()
	}
	if err != nil {
		return err
	}
	claims := p.claims
	currentAt := issuedAt(current)
	isTie := current != "" && token != current && claims.IssuedAt == currentAt
	hash := sha256.Sum256([]byte(token))
	switch {
	case current != "" && claims.IssuedAt < currentAt:
		return resolver.ErrOlder
	case isTie && !isChosen && slices.Contains(s.replaced[id], hash):
		return errReplaced
	case isTie && from == fromStart, isTie && from == fromPeer && token < current:
		return resolver.ErrOlder
	}
	if err := s.Store.Save(id, token); err != nil {
		return err
	}
	if claims.IssuedAt > currentAt {
		delete(s.replaced, id)
	}
	if old := sha256.Sum256([]byte(current)); isTie && isChosen && !slices.Contains(s.replaced[id], old) {
		s.replaced[id] = append(s.replaced[id], old)
	}
	p.version = m.advanceVersion(id)
	saved[id] = p
	return nil
}

// saveFetchedToken stores a valid JWT that another server has sent for an account that s did not have. It returns the
// JWT to use, which is another if a push has overtaken the fetch.
func (m *Manager) saveFetchedToken(s *Source, id, token string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pushed, err := s.Store.Load(id); err == nil {
		return pushed, nil
	}
	switch err := s.Store.Save(id, token); {
	case isOutdated(err):
		return "", err
	case err != nil:
		m.Broker.Log().Errorf("Save account [%s]: %v", id, err)
	}
	s.OnFetched(id)
	return token, nil
}

// isOutdated reports whether err says that the server has a later state of an account than the JWT that it was given.
func isOutdated(err error) bool {
	return errors.Is(err, resolver.ErrOlder) || errors.Is(err, resolver.ErrDeleted) || errors.Is(err, errReplaced)
}

// currentToken returns the JWT that this server would use for an account, or "" if it would have to fetch one.
func (m *Manager) currentToken(s *Source, id string) string {
	token := m.Token(id)
	if token == "" && !s.IsWebServer {
		token, _ = s.Store.Load(id) // the token is empty after an error
	}
	return token
}

// issuedAt returns when an account JWT was signed, in Unix seconds, or 0 if it cannot be decoded.
func issuedAt(token string) int64 {
	c, err := resolver.Decode(token)
	if err != nil {
		return 0
	}
	return c.IssuedAt
}

// deleteAccount applies a request to one of its accounts.
func (m *Manager) deleteAccount(dir *resolver.Dir, id string, r *deleteRequest) error {
	s := m.source.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	// A cache may have dropped the file of an account that is loaded.
	if a := m.loadedAccount(id); a != nil && a.claims.IssuedAt > r.issuedAt {
		return resolver.ErrReissued
	}
	isDeleted, err := dir.Delete(id, r.token, r.issuedAt)
	if isDeleted {
		delete(s.replaced, id)
		// Clients of a deleted account are told that the account has expired.
		m.applyTokens(nil, []string{id}, protocol.ErrAccountExpired)
	}
	return err
}
