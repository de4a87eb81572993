package operator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
	"golang.org/x/sync/singleflight"
)

// Config configures a Manager.
type Config struct {
	Broker *core.Broker
	Trust  *Trust
	// FetchTimeout limits the total time to fetch the JWTs of an account and of all accounts that it imports from.
	FetchTimeout time.Duration
	// ServiceImports returns the complete list of an account's service imports: first the built-in imports that every
	// account has, then the account's own imports, which the caller passes in.
	ServiceImports func(acc *core.Account, own []*core.ServiceImport, hasJetStream bool) ([]*core.ServiceImport, error)
	// ApplyJetStreamLimits, if not nil, is called with an account's JetStream limits whenever the account's claims are
	// applied. The limits are nil if JetStream is not enabled for the account.
	ApplyJetStreamLimits func(acc *core.Account, limits *jwt.OperatorLimits)
	// Mappings, if not nil, adds the server's subject mappings for an account to those from its claims.
	Mappings func(id string, hasJetStream bool, own []subject.Mapping) []subject.Mapping
	// Cluster returns the name of this server's cluster, which selects the cluster-specific destinations of subject
	// mappings.
	Cluster func() string
	// SystemAccount is the public key of the system account, or "" if there is none.
	SystemAccount string
	// PinnedAccounts lists the only accounts, besides the system account, whose users may connect. An empty list allows
	// every account.
	PinnedAccounts []string
	// Sentinel is the user JWT that is used for clients that present no JWT.
	Sentinel string
}

// Manager holds the accounts that are in use on this server, and authenticates their users.
type Manager struct {
	Config

	source            atomic.Pointer[Source] // nil until Open
	fetches           singleflight.Group     // merges concurrent fetches of the same account's JWT
	context           context.Context        // canceled by Stop
	cancel            context.CancelFunc
	callout           func(CalloutAccount) auth.Callout // nil unless Setfunc(CalloutAccount) auth.Callout was called
	pinnedAccounts    atomic.Pointer[[]string]          // the only accounts whose users may connect; empty allows all
	sentinel          atomic.Pointer[string]            // the user JWT for clients that present no JWT
	loggedExpiry      atomic.Value                      // the text of the latest error from checkIssuerExpiry
	hasLoggedFunction atomic.Bool                       // a login has failed with errHasFunction

	mu       sync.Mutex          // guards the fields below; also held while claims are applied to a core.Account
	accounts map[string]*account // the loaded accounts, by public key
	// importers has, for each account, the loaded accounts whose claims import from it.
	importers map[string]map[string]bool
	// versions counts the updates and deletions of each account, so that a load notices one that has overtaken it.
	versions map[string]uint64
	stopped  bool
}

// DefaultFetchTimeout is the default time limit for fetching an account's JWT. [accounts.md 10]
const DefaultFetchTimeout = 1900 * time.Millisecond

// New returns a Manager without accounts. The Manager cannot load any account until Open is called.
func New(c Config) *Manager {
	if c.FetchTimeout <= 0 {
		c.FetchTimeout = DefaultFetchTimeout
	}
	m := &Manager{Config: c, accounts: make(map[string]*account), versions: make(map[string]uint64)}
	m.importers = make(map[string]map[string]bool)
	m.pinnedAccounts.Store(&c.PinnedAccounts)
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

// Stop cancels the fetches in progress and stops the timers of all accounts.
func (m *Manager) Stop() {
	m.cancel()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
	for _, a := range m.accounts {
		a.stopTimers()
	}
}

// LoadAccount loads an account and the accounts that it imports from. It blocks while their JWTs are fetched.
func (m *Manager) LoadAccount(id string) error {
	_, err := m.loadAccount(id)
	return err
}

// LoadAccountQuietly is like LoadAccount, but does not log a failed or slow fetch of the account. It is for callers
// that retry and log the error themselves.
func (m *Manager) LoadAccountQuietly(id string) error {
	_, err := m.loadAccountWithLogger(id, func(string, ...any) {})
	return err
}

// loadAccount returns the account with the given public key, loading it first if necessary. An account whose claims
// have expired is fetched again, because the resolver may have newer claims that were never pushed to this server.
func (m *Manager) loadAccount(id string) (*account, error) {
	return m.loadAccountWithLogger(id, m.warnf)
}

func (m *Manager) warnf(format string, v ...any) { m.Broker.Log().Warnf(format, v...) }

// loadAccountWithLogger returns the account with the given public key, loading it first if necessary. It reports a
// failed or slow fetch through the warnf function.
func (m *Manager) loadAccountWithLogger(id string, warnf func(format string, v ...any)) (*account, error) {
	before := m.loadedAccount(id)
	if before != nil && !before.expired(time.Now()) {
		return before, nil
	}
	if !nkeys.IsValidPublicAccountKey(id) {
		return nil, fmt.Errorf("%q is not an account public key", id)
	}
	ctx, cancel := context.WithTimeout(m.context, m.FetchTimeout)
	defer cancel()
	for {
		p, err := m.fetchToken(ctx, id, warnf)
		switch {
		case err != nil && before == nil:
			return nil, err
		case err != nil:
			return before, nil
		case before == nil:
		case before.token == p.token, p.claims.IssuedAt < before.claims.IssuedAt:
			return before, nil
		}
		found := m.fetchExporterTokens(ctx, map[string]parsedJWT{id: p})
		if a, isCurrent := m.installAccounts(found, id); isCurrent {
			return a, nil
		}
	}
}

// Token returns the JWT of an account, or "" if the account is not loaded.
func (m *Manager) Token(id string) string {
	if a := m.loadedAccount(id); a != nil {
		return a.token
	}
	return ""
}

func (m *Manager) loadedAccount(id string) *account {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.accounts[id]
}

func (m *Manager) accountVersion(id string) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.versions[id]
}

// advanceVersion outdates the JWTs of an account that have been read so far, and returns the new version.
func (m *Manager) advanceVersion(id string) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.versions[id]++
	return m.versions[id]
}

// fetchExporterTokens takes a map of account JWTs, adds the JWTs of all accounts that those accounts import from,
// directly or indirectly, and returns the map. It skips an exporter that cannot be fetched in time, because the
// importing account still works without that import.
func (m *Manager) fetchExporterTokens(ctx context.Context, found map[string]parsedJWT) map[string]parsedJWT {
	var queue []string
	for id := range found {
		queue = append(queue, id)
	}
	asked := make(map[string]bool)
	for len(queue) > 0 {
		p := found[queue[0]]
		queue = queue[1:]
		for _, im := range p.claims.Imports {
			if _, there := found[im.Account]; there || asked[im.Account] || m.loadedAccount(im.Account) != nil {
				continue
			}
			asked[im.Account] = true
			exporter, err := m.fetchToken(ctx, im.Account, m.warnf)
			if err != nil {
				continue // logged when the import is compiled
			}
			found[im.Account] = exporter
			queue = append(queue, im.Account)
		}
	}
	return found
}

// fetchToken fetches and validates the JWT of an account. Concurrent calls for the same account share one fetch.
func (m *Manager) fetchToken(ctx context.Context, id string, warnf func(format string, v ...any)) (parsedJWT, error) {
	if !nkeys.IsValidPublicAccountKey(id) {
		return parsedJWT{}, fmt.Errorf("%q is not an account public key", id)
	}
	v, err, _ := m.fetches.Do(id, func() (any, error) {
		version := m.accountVersion(id)
		start := time.Now()
		token, err := m.findToken(ctx, id)
		if took := time.Since(start); took > slowFetchThreshold {
			warnf("Account [%s] fetch took %v", id, took)
		}
		if err != nil {
			warnf("Account fetch failed: %v", err)
			return nil, err
		}
		p, err := m.Trust.parseAccount(id, token)
		if err != nil {
			warnf("Account [%s] refused: %v", id, err)
			return nil, err
		}
		p.version = version
		return p, nil
	})
	if err != nil {
		return parsedJWT{}, err
	}
	return v.(parsedJWT), nil
}

// slowFetchThreshold is the duration above which a fetch is logged as slow.
const slowFetchThreshold = time.Second

// errFetchTimeout is returned when no other server sends the account's JWT in time.
var errFetchTimeout = errors.New("fetching jwt timed out")

// findToken returns an account's JWT from the local store or, if the store does not have it, from other servers.
func (m *Manager) findToken(ctx context.Context, id string) (string, error) {
	s := m.source.Load()
	if s == nil {
		return "", ErrNotOpen
	}
	token, err := s.Store.Load(id)
	if err == nil || !errors.Is(err, resolver.ErrUnknownAccount) || s.FetchRemote == nil {
		return token, err
	}
	token, err = s.FetchRemote(ctx, id)
	if err != nil {
		return "", errFetchTimeout
	}
	// Validate the JWT before saving it, because the server reads the saved JWTs at its next startup.
	if _, err := m.Trust.parseAccount(id, token); err != nil {
		return "", err
	}
	return m.saveFetchedToken(s, id, token)
}

// logProblems logs a warning for each part of an account's claims that could not be applied.
func (m *Manager) logProblems(a *account, problems []error) {
	for _, err := range problems {
		m.Broker.Log().Warnf("Account [%s]: %v", a.id, err)
	}
}

// stopTimers stops the account's timers.
func (a *account) stopTimers() {
	a.expiryTimer.Stop()
	a.importTimer.Stop()
}
