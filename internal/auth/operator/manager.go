package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
	"golang.org/x/sync/singleflight"
)

// Config configures a Manager.
type Config struct {
	Broker *core.Broker
	Trust  *Trust
	// Timeout bounds fetching an account and all accounts that it imports from.
	Timeout time.Duration
	// Services returns the service imports that every account has, before its own.
	Services func(acc *core.Account, own []*core.ServiceImport) ([]*core.ServiceImport, error)
	// Streams is called with an account's JetStream limits, nil if it may store nothing,
	// whenever its claims are applied. It may be nil itself.
	Streams func(acc *core.Account, limits *jwt.OperatorLimits)
	// Mappings returns the mappings that an account has before its own. It may be nil.
	Mappings func(id string, hasJetStream bool) []subject.Mapping
	// Cluster is the name of this server's cluster, for mappings.
	Cluster func() string
	// System is the public key of the system account, "" without one.
	System string
	// Pinned are the only accounts whose users may connect, besides the
	// system account's; none for all.
	Pinned []string
	// Sentinel is the token of clients that bring none.
	Sentinel string
}

// Manager keeps the accounts in use, and authenticates their users.
type Manager struct {
	Config

	source   atomic.Pointer[Source] // nil until Open
	fetches  singleflight.Group
	context  context.Context // ends with Stop
	cancel   context.CancelFunc
	delegate Delegate // nil without
	pinned   atomic.Pointer[[]string]
	sentinel atomic.Pointer[string]

	mu       sync.Mutex // guards the fields below, and the state of the accounts in core
	accounts map[string]*account
	stopped  bool
}

// DefaultTimeout bounds fetching an account. [accounts.md 10]
const DefaultTimeout = 1900 * time.Millisecond

// New makes a manager without accounts. It finds none until Open is called.
func New(c Config) *Manager {
	if c.Timeout <= 0 {
		c.Timeout = DefaultTimeout
	}
	m := &Manager{Config: c, accounts: make(map[string]*account)}
	m.pinned.Store(&c.Pinned)
	m.sentinel.Store(&c.Sentinel)
	m.context, m.cancel = context.WithCancel(context.Background())
	return m
}

// cluster returns the name of this server's cluster.
func (m *Manager) cluster() string {
	if m.Cluster == nil {
		return ""
	}
	return m.Cluster()
}

// Stop ends fetches under way and stops the timers.
func (m *Manager) Stop() {
	m.cancel()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
	for _, a := range m.accounts {
		a.stopTimers()
	}
}

// UseAccount brings an account into use, with those it imports from, and waits for
// their tokens if they have to be fetched.
func (m *Manager) UseAccount(id string) error {
	_, err := m.loadAccount(id)
	return err
}

// UseAccountQuietly is UseAccount for a caller that repeats it, and logs the error itself.
func (m *Manager) UseAccountQuietly(id string) error {
	_, err := m.loadAccountWith(id, func(string, ...any) {})
	return err
}

// loadAccount returns an account in use. If its claims have expired it is fetched again, since
// its source may have new ones that nobody has pushed.
func (m *Manager) loadAccount(id string) (*account, error) {
	return m.loadAccountWith(id, m.warnf)
}

func (m *Manager) warnf(format string, v ...any) { m.Broker.Log().Warnf(format, v...) }

// loadAccountWith is loadAccount with the function that logs a failed or slow fetch.
func (m *Manager) loadAccountWith(id string, warnf func(format string, v ...any)) (*account, error) {
	before := m.inUse(id)
	if before != nil && !before.expired(time.Now()) {
		return before, nil
	}
	if !nkeys.IsValidPublicAccountKey(id) {
		return nil, fmt.Errorf("%q is not an account public key", id)
	}
	ctx, cancel := context.WithTimeout(m.context, m.Timeout)
	defer cancel()
	token, claims, err := m.fetchToken(ctx, id, warnf)
	switch {
	case err != nil && before == nil:
		return nil, err
	case err != nil || before != nil && before.token == token:
		return before, nil
	}
	found := m.fetchExporters(ctx, map[string]parsed{id: {token, claims}})
	return m.installAccounts(found, id), nil
}

// Token returns the JWT of an account in use, empty for any other.
func (m *Manager) Token(id string) string {
	if a := m.inUse(id); a != nil {
		return a.token
	}
	return ""
}

func (m *Manager) inUse(id string) *account {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.accounts[id]
}

// parsed is a valid token with its claims.
type parsed struct {
	token  string
	claims *jwt.AccountClaims
}

// fetchExporters adds the accounts that others import from, if they can be fetched in time. An account works
// without them.
func (m *Manager) fetchExporters(ctx context.Context, found map[string]parsed) map[string]parsed {
	var queue []string
	for id := range found {
		queue = append(queue, id)
	}
	asked := make(map[string]bool)
	for len(queue) > 0 {
		p := found[queue[0]]
		queue = queue[1:]
		for _, im := range p.claims.Imports {
			if _, there := found[im.Account]; there || asked[im.Account] || m.inUse(im.Account) != nil {
				continue
			}
			asked[im.Account] = true
			token, claims, err := m.fetchToken(ctx, im.Account, m.warnf)
			if err != nil {
				continue // logged when the import is compiled
			}
			found[im.Account] = parsed{token, claims}
			queue = append(queue, im.Account)
		}
	}
	return found
}

// fetchToken fetches a token and checks it. There is one fetch per account at a time.
func (m *Manager) fetchToken(ctx context.Context, id string, warnf func(format string, v ...any)) (string, *jwt.AccountClaims, error) {
	if !nkeys.IsValidPublicAccountKey(id) {
		return "", nil, fmt.Errorf("%q is not an account public key", id)
	}
	v, err, _ := m.fetches.Do(id, func() (any, error) {
		start := time.Now()
		token, err := m.findToken(ctx, id)
		if took := time.Since(start); took > slowFetch {
			warnf("Account [%s] fetch took %v", id, took)
		}
		if err != nil {
			warnf("Account fetch failed: %v", err)
			return nil, err
		}
		c, err := m.Trust.parseAccount(id, token)
		if err != nil {
			warnf("Account [%s] refused: %v", id, err)
			return nil, err
		}
		return parsed{token, c}, nil
	})
	if err != nil {
		return "", nil, err
	}
	p := v.(parsed)
	return p.token, p.claims, nil
}

// slowFetch is how long a fetch takes before it is logged.
const slowFetch = time.Second

// errTimeout is the error when nobody sends the account in time.
var errTimeout = errors.New("fetching jwt timed out")

// findToken returns a token from the store, or else from other servers.
func (m *Manager) findToken(ctx context.Context, id string) (string, error) {
	s := m.source.Load()
	if s == nil {
		return "", ErrNotOpen
	}
	token, err := s.Store.Load(id)
	if err == nil || !errors.Is(err, resolver.ErrUnknown) || s.Remote == nil {
		return token, err
	}
	if token, err = s.Remote(ctx, id); err != nil {
		return "", errTimeout
	}
	// Only a valid token is stored, since the next start reads it.
	if _, err := m.Trust.parseAccount(id, token); err != nil {
		return "", err
	}
	if err := s.Store.Save(id, token); err != nil {
		m.Broker.Log().Errorf("Save account [%s]: %v", id, err)
	}
	return token, nil
}

// installAccounts puts accounts in use, replaces their earlier versions, and compiles all
// imports that depend on them again. It returns the account of id.
func (m *Manager) installAccounts(found map[string]parsed, id string) *account {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := make(map[string]bool)
	for id, p := range found {
		old := m.accounts[id]
		if old != nil && old.token == p.token {
			continue
		}
		a, problems := m.compileAccount(id, p.token, p.claims)
		m.logProblems(a, problems)
		a.core = m.Broker.Account(id)
		if old != nil {
			old.stopTimers()
			a.services = old.services
		}
		m.accounts[id] = a
		changed[id] = true
	}
	for id := range changed {
		m.applyClaims(m.accounts[id])
	}
	m.renewAccounts(changed)
	for id := range changed {
		m.recheckConns(m.accounts[id])
	}
	return m.accounts[id]
}

// renewAccounts compiles the imports of accounts that changed, and of those that import
// from them. m.mu is held.
func (m *Manager) renewAccounts(changed map[string]bool) {
	for id, a := range m.accounts {
		if changed[id] || slices.ContainsFunc(a.claims.Imports, func(i *jwt.Import) bool { return changed[i.Account] }) {
			m.renewImports(a)
		}
	}
}

// renewImports compiles an account's imports and applies them. m.mu is held.
func (m *Manager) renewImports(a *account) {
	a.services = nil // or the old imports would form cycles with the new ones
	streams, services, until, problems := m.compileImports(a, time.Now())
	m.logProblems(a, problems)
	a.services = services
	a.core.SetStreamImports(streams)
	all := services
	if m.Services != nil {
		var err error
		if all, err = m.Services(a.core, services); err != nil {
			m.logProblems(a, []error{err})
		}
	}
	if err := a.core.SetServiceImports(all); err != nil {
		m.logProblems(a, []error{err})
	}
	stop(&a.imports)
	if !until.IsZero() && !m.stopped {
		a.imports = time.AfterFunc(time.Until(until), func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			if !m.stopped && m.accounts[a.id] == a {
				m.renewImports(a)
			}
		})
	}
}

// logProblems logs the parts of an account's claims that were left out.
func (m *Manager) logProblems(a *account, problems []error) {
	for _, err := range problems {
		m.Broker.Log().Warnf("Account [%s]: %v", a.id, err)
	}
}

// stopTimers stops the account's timers.
func (a *account) stopTimers() {
	stop(&a.expiry)
	stop(&a.imports)
}

func stop(t **time.Timer) {
	if *t != nil {
		(*t).Stop()
		*t = nil
	}
}
