package gateway

import (
	"cmp"
	"crypto/tls"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
)

// remoteCluster is another cluster, which is either configured or was announced by another server.
type remoteCluster struct {
	// Immutable after construction.
	manager *Manager
	name    string
	hash    string  // identifies the cluster in mapped reply subjects
	config  *Remote // nil unless configured

	preferredAddress atomic.Pointer[string]       // the address to dial first in the next attempt; set by link.Failover
	lastAddress      atomic.Pointer[string]       // the resolved address of the latest connection
	failure          atomic.Pointer[link.Failure] // how the latest attempt has ended

	// Owned by the goroutine that dials.
	roundBegan time.Time

	// Guarded by the manager's mu.
	learnedAddresses map[string]bool // addresses that other servers have announced for the cluster
	dialing          bool            // the goroutine that dials and redials the cluster has been started
	conn             *Conn           // the registered outbound connection, or nil
}

// maxLearnedAddresses is the maximum number of announced addresses that are remembered for one cluster.
const maxLearnedAddresses = 1000

func (r *remoteCluster) learnAddressesLocked(urls []string) {
	for _, u := range urls {
		if len(r.learnedAddresses) < maxLearnedAddresses {
			r.learnedAddresses[u] = true
		}
	}
}

// addressesLocked returns the cluster's configured and announced addresses. The caller must hold Manager.mu.
func (r *remoteCluster) addressesLocked() []string {
	list := slices.Collect(maps.Keys(r.learnedAddresses))
	if r.config != nil {
		for _, u := range r.config.URLs {
			list = append(list, u.Host)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// listAddresses returns the cluster's configured and announced addresses. It acquires Manager.mu.
func (r *remoteCluster) listAddresses() []string {
	r.manager.mu.Lock()
	defer r.manager.mu.Unlock()
	return r.addressesLocked()
}

// clientTLS returns the TLS configuration and handshake timeout for dialing host. It sets the TLS server name if the
// configuration has none.
func (r *remoteCluster) clientTLS(host string) (*tls.Config, time.Duration) {
	cfg, limit := r.tlsConfigAndTimeout(r.manager.settings())
	if cfg != nil && cfg.ServerName == "" {
		cfg = cfg.Clone()
		cfg.ServerName = netx.TLSServerName(host, r.listAddresses())
	}
	return cfg, limit
}

// tlsConfigAndTimeout returns the TLS configuration and handshake timeout for connecting to the cluster. The
// configuration is nil if TLS is not used.
func (r *remoteCluster) tlsConfigAndTimeout(s *Settings) (*tls.Config, time.Duration) {
	for i := range s.Remotes {
		if c := &s.Remotes[i]; c.Name == r.name && c.TLS != nil {
			return c.TLS, cmp.Or(c.TLSTimeout, s.TLSTimeout)
		}
	}
	return s.TLS, s.TLSTimeout
}

// credentials returns the credentials to send to the remote cluster. They come from one of its configured URLs or, if
// no URL has any, from this cluster's own gateway settings.
func (r *remoteCluster) credentials(s *Settings) link.Credentials {
	for i := range s.Remotes {
		for _, u := range s.Remotes[i].URLs {
			if s.Remotes[i].Name == r.name && u.User != nil {
				return link.CredentialsOf(u)
			}
		}
	}
	return link.Credentials{User: s.Username, Password: s.Password}
}

// The timeout and default port for dialing, and the pauses between attempts. [gateway.md 9]
const (
	dialTimeout  = 3 * time.Second        // a lost SYN, and a round trip by satellite
	dialJitter   = 100 * time.Millisecond // maximum random addition to a pause
	dialPause    = time.Second
	maxDialPause = 30 * time.Second // upper limit if ConnectBackoff is set
	defaultPort  = 7222
)

// startDialingLocked starts a goroutine that dials a cluster until it is connected, and dials again whenever the
// connection is lost. It does nothing if that goroutine is already running.
func (m *Manager) startDialingLocked(r *remoteCluster) {
	if m.Stopped() || r.dialing {
		return
	}
	r.dialing = true
	m.deps.Broker.Go("dial gateway", func() { m.KeepConnected(r, func() link.FailureLogPolicy { return m.settings().FailureLog }) })
}

// Connect dials the cluster's addresses in turn until a connection is established, and then serves that connection
// until it ends.
func (r *remoteCluster) Connect() error {
	r.roundBegan = time.Now()
	if c := r.currentConn(); c != nil { // it has replaced the last one; see move.go
		<-c.ended
		return nil
	}
	if r.manager.dialEachAddress(r, nil) {
		return nil
	}
	return errNotReached
}

// errNotReached is returned when none of a cluster's addresses could be connected to. The error for each address is
// logged separately.
var errNotReached = errors.New("no address leads to the gateway")

// ReportFailure logs that a cluster could not be reached, unless this server is about to give up on the cluster.
func (r *remoteCluster) ReportFailure(failures int, err error) {
	m := r.manager
	if failures <= m.settings().ConnectRetries || m.isNeeded(r) {
		link.LogDialFailure(m.deps.Broker.Log(), "to gateway "+strconv.Quote(r.name), failures, err)
	}
}

// NextAttempt returns the pause before the next attempt to dial the cluster, and whether to make another attempt.
func (r *remoteCluster) NextAttempt(failures int) (pause time.Duration, again bool) {
	if failures > r.manager.settings().ConnectRetries && r.manager.removeIfUnneeded(r) {
		return 0, false
	}
	pause = rand.N(dialJitter)
	// If a connection has lasted, its server has probably stopped, and another server of the cluster is ready.
	// [gateway.md 9]
	hasAlternative := r.preferredAddress.Load() != nil || (time.Since(r.roundBegan) > dialPause && len(r.listAddresses()) > 1)
	if (r.config != nil && !hasAlternative) || failures > 0 {
		pause += r.manager.redialDelay(failures)
	}
	return pause, true
}

// redialDelay returns the pause after the given number of failed rounds. A round tries each address of a cluster once.
func (m *Manager) redialDelay(failures int) time.Duration {
	if !m.settings().ConnectBackoff {
		return dialPause
	}
	return min(dialPause<<min(max(failures-1, 0), 5), maxDialPause)
}

// dialEachAddress tries each address of a cluster once, and reports whether it established a connection. If it did, it
// returns only after that connection has ended. The last argument is the connection that it is to replace, or nil.
func (m *Manager) dialEachAddress(r *remoteCluster, replaces *Conn) bool {
	addresses := r.listAddresses()
	rand.Shuffle(len(addresses), func(i, j int) { addresses[i], addresses[j] = addresses[j], addresses[i] })
	first, lost := r.preferredAddress.Swap(nil), r.lastAddress.Load()
	if first != nil {
		addresses = slices.Insert(addresses, 0, *first)
	}
	hasAnswer := false // a server's refusal says more than an address without a server
	noteDialError := func(err error) {
		m.deps.Broker.Log().Debugf("Gateway %q: %v", r.name, err)
		if !hasAnswer {
			r.failure.Store(link.NewDialFailure(err).Following(r.failure.Load()))
		}
	}
	connect := func(host, at string) bool {
		nc, err := m.settings().Network.Dial(at, dialTimeout)
		if err != nil {
			noteDialError(err)
			return false
		}
		r.lastAddress.Store(&at)
		c := m.serveDialed(nc, r, host, replaces)
		r.failure.Store(link.NewCloseFailure(c.conn, c.registered.Load()).Following(r.failure.Load()))
		hasAnswer = true
		return c.registered.Load()
	}
	var lostHosts []string // those that resolve to the lost address
	for i, addr := range addresses {
		host, port, err := netx.SplitHostPort(addr, defaultPort)
		if err != nil {
			noteDialError(err)
			continue
		}
		found, err := netx.ResolveAddresses(m.Context(), m.settings().Network, host, port)
		if err != nil {
			noteDialError(err)
		}
		// A host name may resolve to several addresses, some of which may be wrong, so try each of them.
		for _, at := range found {
			isPreferred := i == 0 && first != nil
			if lost != nil && at == *lost && !isPreferred {
				lostHosts = append(lostHosts, host)
			} else if connect(host, at) {
				return true
			}
		}
	}
	// The lost address comes last. If its machine is gone, dialing it takes the whole timeout.
	return slices.ContainsFunc(lostHosts, func(host string) bool { return connect(host, *lost) })
}

// removeIfUnneeded removes a remote cluster unless it is configured or has an inbound connection to this server. It
// reports whether it removed the cluster.
func (m *Manager) removeIfUnneeded(r *remoteCluster) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isNeededLocked(r) {
		return false
	}
	delete(m.remotes, r.name)
	return true
}

func (m *Manager) isNeeded(r *remoteCluster) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.isNeededLocked(r)
}

// isNeededLocked reports whether this server must keep dialing a cluster: that is, whether the cluster is configured or
// has an inbound connection to this server.
func (m *Manager) isNeededLocked(r *remoteCluster) bool {
	if r.config != nil {
		return true
	}
	for c := range m.inbound {
		if info := c.info.Load(); info != nil && info.Gateway == r.name {
			return true
		}
	}
	return false
}
