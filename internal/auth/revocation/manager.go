package revocation

import (
	"context"
	"crypto/x509"
	"errors"
	"iter"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/logging"
)

// Deps holds the dependencies that the server provides to a Manager. The functions must not block.
type Deps struct {
	Log        logging.Logger
	Goroutines *group.Group
	// OnInvalidCert is called for each certificate in a peer's chains that fails the OCSP check. OnPeerRejected is
	// called for each connection that is refused as a result. [V-4]
	OnInvalidCert  func(peer, invalid *x509.Certificate, reason string)
	OnPeerRejected func(kind string, peer *x509.Certificate, reason string)
	// OpenPeers lists the open connections whose peers have presented a certificate.
	OpenPeers iter.Seq[OpenPeer]
	// OnOwnCertRevoked is called when the server has to stop because its certificate is revoked.
	OnOwnCertRevoked func(error)
}

// Manager performs OCSP checks and stapling for a server. Prepare, FetchNewStaples, Apply and Start must not be called
// concurrently.
type Manager struct {
	// Immutable after construction.
	deps        Deps
	ctx         context.Context // canceled by Stop
	cancel      context.CancelFunc
	client      *http.Client
	peerCache   *cache        // responses about the certificates of peers
	stapleCache *cache        // this server's staples, used at startup if the responder is down
	wake        chan struct{} // tells the run goroutine that the plan or the time of a renewal has changed

	plan         atomic.Pointer[OCSPPlan]
	startOnce    sync.Once
	hits, misses atomic.Int64 // statistics of peerCache
	rechecker    rechecker

	// Guarded by mu.
	mu            sync.Mutex
	flights       map[requestKey]*inFlightRequest // OCSP requests in progress
	timedOutCerts map[fingerprint]bool            // certificates whose last request timed out
}

// New returns a Manager for the options o, which must be valid. It replaces the TLS configurations in o with
// configurations that have OCSP callbacks. The Manager opens no file or connection until Start is called.
func New(deps Deps, o *conf.Options) (*Manager, error) {
	m := &Manager{
		deps: deps, client: newClient(), peerCache: newCache(deps.Log), stapleCache: newCache(deps.Log), wake: make(chan struct{}, 1),
		flights: make(map[requestKey]*inFlightRequest), timedOutCerts: make(map[fingerprint]bool),
		rechecker: rechecker{wake: make(chan struct{}, 1), admitted: make(map[admissionKey]admission), revoked: make(map[fingerprint]bool)},
	}
	m.plan.Store(new(OCSPPlan))
	p, err := m.Prepare(o)
	if err != nil {
		return nil, err
	}
	m.plan.Store(p)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m, nil
}

// Start loads the caches and fetches the initial staples. It must have returned before the server opens a listener.
func (m *Manager) Start() error {
	p := m.plan.Load()
	m.stapleCache.configure(p.stapleCacheSettings)
	if err := m.fetchStaples(p, new(OCSPPlan)); err != nil {
		return err
	}
	m.Apply(p)
	return nil
}

// FetchNewStaples fetches the staples that a configuration reload adds; p is the plan for the new configuration. If
// FetchNewStaples returns an error, p must not be applied.
func (m *Manager) FetchNewStaples(p *OCSPPlan) error { return m.fetchStaples(p, m.plan.Load()) }

// fetchStaples fetches the OCSP responses that the plan p needs for stapling. It skips a certificate if the old plan
// staples it with the same settings, so that an outage of the responder does not block unrelated reloads.
func (m *Manager) fetchStaples(p, old *OCSPPlan) error {
	for key, s := range p.staples {
		unchanged := old.staples[key] == s && old.mode == p.mode && old.stapleRequired == p.stapleRequired
		if r := s.latest(); unchanged || (r.isFresh(s.window) && !r.revoked()) {
			continue
		}
		err := m.renewStaple(s)
		if s.latest().revoked() {
			err = s.revokedError()
		}
		if err == nil {
			continue
		}
		if p.stopsOnRevocation() || (p.stapleRequired && !errors.Is(err, ErrRevoked)) {
			return err
		}
		m.deps.Log.Errorf("%v", err)
	}
	return nil
}

// Apply puts the OCSP settings and staples of p into effect, replacing the current plan.
func (m *Manager) Apply(p *OCSPPlan) {
	m.plan.Store(p)
	m.peerCache.configure(p.peerCacheSettings)
	m.stapleCache.configure(p.stapleCacheSettings)
	for _, w := range p.warnings {
		m.deps.Log.Warnf("%v", w)
	}
	for _, kind := range []string{KindClient, KindRouter, KindGateway, KindLeafnode} {
		if p.staplingKinds[kind] {
			m.deps.Log.Noticef("OCSP Stapling enabled for %s connections", kind)
		}
	}
	if p.checksPeers {
		cacheType := conf.OCSPCacheLocal
		if p.peerCacheSettings.disabled {
			cacheType = conf.OCSPCacheNone
		}
		m.deps.Log.Noticef("OCSP peer cache online, type [%s]", cacheType)
	}
	if p.checksPeers || len(p.staples) > 0 {
		m.startOnce.Do(func() {
			m.deps.Goroutines.Go("ocsp", m.run)
			m.deps.Goroutines.Go("ocsp recheck", m.runRechecks)
		})
	}
	m.wakeUp()
}

// RenewStaples makes all staples due for renewal. Call it after a step of the wall clock, which changes when they
// expire. [K-3]
func (m *Manager) RenewStaples() {
	for _, s := range m.plan.Load().staples {
		s.mu.Lock()
		s.renewAt = time.Now()
		s.mu.Unlock()
	}
	m.wakeUp()
}

func (m *Manager) wakeUp() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// run renews staples and saves the caches until Stop.
func (m *Manager) run() {
	saved := time.Now()
	for {
		p := m.plan.Load()
		m.renewDueStaples(p)
		m.stapleCache.save()
		if time.Since(saved) >= p.saveInterval {
			m.peerCache.save()
			saved = time.Now()
		}
		wait := p.saveInterval - time.Since(saved)
		for _, s := range p.staples {
			wait = min(wait, s.untilRenewal())
		}
		select {
		case <-time.After(wait):
		case <-m.wake:
		case <-m.ctx.Done():
			m.peerCache.save()
			return
		}
	}
}

// renewDueStaples renews the staples that are due for renewal.
func (m *Manager) renewDueStaples(p *OCSPPlan) {
	for key, s := range p.staples {
		if s.untilRenewal() > 0 {
			continue
		}
		err := m.renewStaple(s)
		now := m.plan.Load()
		// There is nothing to report if the renewal succeeded, the Manager was stopped, or a reload has replaced the
		// staple.
		if err == nil || m.ctx.Err() != nil || now.staples[key] != s {
			continue
		}
		if errors.Is(err, ErrRevoked) && now.stopsOnRevocation() {
			m.deps.OnOwnCertRevoked(err)
		} else {
			m.deps.Log.Errorf("%v", err)
		}
	}
}

// Stop cancels all requests. The caches are saved before the manager's goroutines end.
func (m *Manager) Stop() { m.cancel() }

// CacheStats are the counters of the peer cache.
type CacheStats struct {
	Hits, Misses           int64
	Good, Revoked, Unknown int64 // number of cached responses with each status
}

// CacheStats returns the counters of the peer cache, and reports whether that cache is in use.
func (m *Manager) CacheStats() (CacheStats, bool) {
	if p := m.plan.Load(); !p.checksPeers || p.peerCacheSettings.disabled {
		return CacheStats{}, false
	}
	n := m.peerCache.countByStatus()
	return CacheStats{m.hits.Load(), m.misses.Load(), n[ocsp.Good], n[ocsp.Revoked], n[ocsp.Unknown]}, true
}
