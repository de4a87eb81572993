package route

import (
	"errors"
	"maps"
	"math/rand/v2"
	"net"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// The parameters for dialing routes. The pauses between attempts have jitter, so that two servers dialing each other do
// not keep colliding. The pauses are a second longer for configured routes, which are retried forever.
const (
	dialTimeout  = 3 * time.Second // a lost SYN, and a round trip by satellite
	dialJitter   = 100 * time.Millisecond
	dialPause    = time.Second
	maxDialPause = 30 * time.Second // upper limit if connect_backoff is set
	defaultPort  = 6222
	// maxNameConflicts limits how many times a server learned by gossip is dialed again after a cluster name conflict.
	maxNameConflicts = 3
)

// dialTarget describes a connection to dial: either the first connection to a server, or an additional pool or
// dedicated connection to a server that is already connected.
type dialTarget struct {
	url            *url.URL
	configured     bool   // url is a configured route
	configuredHost string // host of the configured route whose credentials are sent; "" if learned by gossip
	maxRetries     int    // limit on retries; does not apply to configured routes
	gossipMode     int    // which ends announce the route (see gossipDefault), if learned by gossip
	serverID       string // id of the server, if this is an additional connection to it; otherwise ""
	// address is the resolved address at which the server with serverID was reached. It is dialed instead of url, whose
	// host name may also resolve to other servers.
	address string
	account string // the account that the connection is dedicated to; "" for the pool

	conn    atomic.Pointer[Conn]        // the latest connection
	failure atomic.Pointer[dialFailure] // nil until an attempt has ended, and if the address leads to this server itself

	// Owned by the goroutine that dials the target.
	manager        *Manager
	dialer         netx.Dialer
	dialed         bool     // Connect has been called at least once
	lastConn       *Conn    // the connection of the latest attempt; nil if dialing failed
	triedAddresses []string // addresses tried since the last success
	nameConflicts  int      // number of attempts that ended in a cluster name conflict
}

// dialFailure is how the latest attempt to dial a target has ended.
type dialFailure struct {
	*link.Failure
	serverID string // the id of the server that has answered, or ""
}

// solicit starts a goroutine that dials a target until a route is established, and dials again whenever the route is
// lost. It does nothing if the target's address is already being dialed.
func (m *Manager) solicit(t *dialTarget) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dialing[t.url.Host] != nil || m.Stopped() {
		return
	}
	m.dialing[t.url.Host] = t
	m.deps.Broker.Go("dial route", func() {
		m.keepConnected(t)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.forgetTargetLocked(t)
	})
}

// forgetTargetLocked removes a target from m.dialing, so that another goroutine may dial its address.
func (m *Manager) forgetTargetLocked(t *dialTarget) {
	if m.dialing[t.url.Host] == t {
		delete(m.dialing, t.url.Host)
	}
}

// dialPool starts dialing the remaining connections to a server once c is registered. It dials the connections for
// dedicated accounts at once. The pool connections are dialed one at a time: dialPool sends a PING on c, and the PONG
// triggers dialNextOfPool. [route.md 7.2]
func (m *Manager) dialPool(c *Conn, info *protocol.Info) {
	pooled, _ := m.settings().negotiatePool(info.RoutePoolSize)
	if c.url == nil || !pooled || c.dedicatedAccount != "" {
		return
	}
	c.conn.MeasureRTT()
	if c.expectedServerID != "" {
		return
	}
	for _, acc := range m.settings().DedicatedAccounts {
		if _, lacks := m.isConnMissing(info.ServerID, acc); lacks {
			t := &dialTarget{
				manager: m, url: c.url, configuredHost: c.configuredHost, configured: c.configured,
				gossipMode: c.gossipMode, serverID: info.ServerID, address: c.address, account: acc,
			}
			m.deps.Broker.Go("dial route", func() { m.keepConnected(t) })
		}
	}
}

// dialNextOfPool dials one more connection of c's pool, if the pool has a free slot. Each established connection
// triggers at most one such dial, so the pool fills one connection at a time.
func (m *Manager) dialNextOfPool(c *Conn) {
	isDialedPoolConn := c.url != nil && c.dedicatedAccount == ""
	if !isDialedPoolConn || c.dialedNextOfPool || !c.registered {
		return
	}
	c.dialedNextOfPool = true
	id := c.info.Load().ServerID
	if _, lacks := m.isConnMissing(id, ""); lacks {
		t := &dialTarget{
			manager: m, url: c.url, configuredHost: c.configuredHost, configured: c.configured, gossipMode: c.gossipMode, serverID: id, address: c.address,
		}
		m.deps.Broker.Go("dial route", func() { m.keepConnected(t) })
	}
}

// keepConnected dials a target, and dials it again after each failure or disconnect for as long as the connection is
// needed.
func (m *Manager) keepConnected(t *dialTarget) {
	m.KeepConnected(t, func() link.FailureLogPolicy { return m.settings().FailureLog })
}

// Connect makes one connection and serves it until it ends.
func (t *dialTarget) Connect() error {
	m, dialedBefore := t.manager, t.dialed
	t.dialed, t.lastConn = true, nil
	if dialedBefore && !m.shouldDial(t) {
		return link.ErrUnwanted
	}
	nc, err := m.dial(t)
	switch {
	case errors.Is(err, netx.ErrOnlySelf) && t.configured:
		t.failure.Store(nil)
		// Do not give up on a name that leads only to this server: it may resolve to other servers later.
		m.deps.Broker.Log().Debugf("Route %s: %v", t.url.Host, err)
		return link.ErrNotCounted
	case err != nil:
		t.failure.Store(&dialFailure{Failure: link.NewDialFailure(err)})
		return err
	}
	m.dialOtherAddresses(t)
	t.lastConn = m.serveDialed(nc, t)
	t.failure.Store(t.lastConn.describeFailure())
	if t.serverID != "" && t.lastConn.registered {
		t.address, t.triedAddresses = t.lastConn.address, nil
	}
	return nil
}

// describeFailure returns how a dialed connection has ended, or nil if it has led to this server itself.
func (c *Conn) describeFailure() *dialFailure {
	if c.isRouteToSelf() || c.hasDialedOwnListener() {
		return nil
	}
	f := &dialFailure{link.NewCloseFailure(c.conn, c.IsAccepted()), c.authRequiredBy}
	if info := c.info.Load(); info != nil {
		f.serverID = info.ServerID
		if info.ServerName == c.manager.deps.Info().ServerName {
			f.Failure = link.NewServerNameFailure(info.ServerName)
		}
	}
	return f
}

// UnreachableRoutes returns the configured routes whose latest attempt has failed, unless the other server has dialed
// this one instead.
func (m *Manager) UnreachableRoutes() (list []link.Outage) {
	m.mu.Lock()
	targets := maps.Clone(m.dialing)
	maps.DeleteFunc(targets, func(_ string, t *dialTarget) bool { return !t.configured || m.settings().findRoute(t.url) == nil })
	m.mu.Unlock()
	for host, t := range targets {
		if c := t.conn.Load(); c != nil && c.open.Load() {
			if _, isClosed := c.conn.Closed(); !isClosed {
				continue
			}
		}
		if f := t.failure.Load(); f != nil && !m.hasRouteTo(f.serverID) {
			list = append(list, link.NewOutage(host, f.Failure))
		}
	}
	return list
}

// ReportFailure logs that a server could not be reached.
func (t *dialTarget) ReportFailure(failures int, err error) {
	link.LogDialFailure(t.manager.deps.Broker.Log(), "to route", failures, err)
}

// NextAttempt returns the pause before the next attempt to dial the target, and whether to make another attempt.
func (t *dialTarget) NextAttempt(failures int) (pause time.Duration, again bool) {
	if t.lastConn == nil {
		if t.serverID == "" && !t.configured && failures > t.maxRetries {
			return 0, false
		}
		return t.manager.settings().retryDelay(t.configured, failures), true
	}
	if !t.manager.awaitRedial(t.lastConn, t) {
		return 0, false
	}
	reason, _ := t.lastConn.conn.Closed()
	// A configured route normally waits an extra second before it is dialed again. Skip that wait in two cases: a
	// reload closed the connection to make it reconnect, or the connection led to this server itself and the next
	// address should be tried.
	atOnce := reason == protocol.RouteRemoved || t.lastConn.isRouteToSelf()
	return t.manager.settings().retryDelay((t.configured && !atOnce) || t.lastConn.unauthorized, failures), true
}

// shouldDial reports whether a target should still be dialed. A configured route is wanted as long as it stays in the
// configuration. An additional pool or dedicated connection is wanted if its slot is empty and the server is still
// connected. So after all connections to a server are lost, only the first one is dialed again.
func (m *Manager) shouldDial(t *dialTarget) bool {
	if t.serverID == "" {
		return !t.configured || m.refreshConfiguredTarget(t)
	}
	linked, lacks := m.isConnMissing(t.serverID, t.account)
	return linked && lacks
}

// refreshConfiguredTarget reports whether the target's route is still in the configuration, which a reload may have
// changed. If so, it updates the target's URL. If not, it removes the target from m.dialing.
func (m *Manager) refreshConfiguredTarget(t *dialTarget) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := m.settings().findRoute(t.url)
	if u == nil {
		m.forgetTargetLocked(t)
		return false
	}
	t.url = u
	return true
}

// retryDelay returns the pause before the next attempt, given the number of consecutive failures.
func (s *Settings) retryDelay(explicit bool, failures int) time.Duration {
	d := rand.N(dialJitter)
	switch {
	case s.ConnectBackoff && failures > 0:
		d += min(dialPause<<min(failures-1, 8), maxDialPause)
	case explicit || failures > 0:
		d += dialPause
	}
	return d
}

// awaitRedial reports whether to dial the target t again after its connection c has ended. If other connections
// already fill the pool to that server, awaitRedial blocks until a slot is free.
func (m *Manager) awaitRedial(c *Conn, t *dialTarget) bool {
	reason, _ := c.conn.Closed()
	info := c.info.Load()
	switch {
	case c.dedicationRefused.Load():
		return false
	case t.serverID != "":
		return c.registered || m.SleepUnlessStopped(dialPause)
	case c.isRouteToSelf():
		return t.dialer.MarkLastAddressAsSelf(t.url.Hostname())
	case !t.configured && reason == protocol.ClusterNameConflict:
		// Retry a few times, because one of the two servers may yet adopt the other's cluster name.
		t.nameConflicts++
		return t.nameConflicts <= maxNameConflicts
	case !t.configured && reason != protocol.DuplicateRoute && !c.registered:
		// If the other server requires credentials, it may have refused them only because a password change is under
		// way. Retry, because no further gossip will announce that server.
		return c.authRequiredBy != "" && m.SleepUnlessStopped(dialPause) && !m.hasRouteTo(c.authRequiredBy)
	case !t.configured && reason == protocol.DuplicateRoute:
		// When two servers dial each other at once, both connections may be closed as duplicates. Wait, and dial again
		// if no route to the server is left.
		return m.SleepUnlessStopped(dialPause) && !m.hasRouteTo(info.ServerID)
	}
	for info != nil {
		if _, lacks := m.isConnMissing(info.ServerID, ""); lacks || !m.shouldDial(t) {
			break
		}
		if !m.SleepUnlessStopped(dialPause) {
			return false
		}
	}
	return true
}

// isRouteToSelf reports whether a closed connection led to this server itself. That case is recognized by the close
// reason DuplicateRoute together with the absence of a stored INFO.
func (c *Conn) isRouteToSelf() bool {
	reason, _ := c.conn.Closed()
	return reason == protocol.DuplicateRoute && c.info.Load() == nil
}

func (m *Manager) dial(t *dialTarget) (net.Conn, error) {
	if t.serverID != "" {
		return m.settings().Network.Dial(m.peerAddress(t), dialTimeout)
	}
	host, port, err := netx.SplitHostPort(t.url.Host, defaultPort)
	if err != nil {
		return nil, err
	}
	return t.dialer.Dial(m.Context(), m.settings().Network, host, port, dialTimeout)
}

// dialOtherAddresses dials, once each, the other addresses that the host name of a configured route resolves to.
// Gossip finds most servers anyway, but if each server dialed only one address chosen at random, the cluster could
// split into groups that never connect to each other.
func (m *Manager) dialOtherAddresses(t *dialTarget) {
	others := t.dialer.FallbackAddresses()
	if !t.configured || t.serverID != "" || len(others) == 0 {
		return
	}
	// Copy the URL, because a reload may replace t.url while the goroutine runs.
	configured := *t.url
	m.deps.Broker.Go("dial route", func() {
		if !m.SleepUnlessStopped(dialPause) {
			return
		}
		linked := make(map[string]bool)
		for _, c := range m.Conns() {
			host, _ := c.conn.RemoteHost()
			linked[host] = true
		}
		for _, addr := range others {
			if host, _, err := net.SplitHostPort(addr); err == nil && !linked[host] {
				u := configured
				u.Host = addr
				m.solicit(&dialTarget{manager: m, url: &u, configuredHost: configured.Host})
			}
		}
	})
}
