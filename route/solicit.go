package route

import (
	"errors"
	"math/rand/v2"
	"net"
	"net/url"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// The pauses between attempts. They have jitter, so that two servers dialing each other do not keep
// colliding, and are a second longer for configured routes, which are retried forever.
const (
	dialTimeout  = time.Second
	dialJitter   = 100 * time.Millisecond
	dialPause    = time.Second
	maxDialPause = 30 * time.Second // with connect_backoff
	defaultPort  = 6222
	maxMisnamed  = 3 // attempts at a server learned by gossip
)

// target is something to dial: the first connection to an unknown server, or another slot in the
// pool of a known one.
type target struct {
	url          *url.URL
	explicit     bool
	configuredAs string // host of the configured route whose credentials it presents; "" if learned by gossip
	retries      int    // for a route that is not configured
	gossip       int    // gossip mode, if it was learned by gossip
	server       string // the server whose pool it fills; "" for a first connection
	address      string // that led to that server: others may be behind the same name
	account      string // that the connection is dedicated to; "" for the pool

	// Owned by the goroutine that keeps it connected.
	manager  *Manager
	dialer   netx.Dialer
	dialed   bool     // at least once
	last     *Conn    // of the latest attempt; nil if that failed
	tried    []string // addresses tried since the last success
	misnamed int      // times that the clusters' names differed
}

// solicit dials an address until there is a route, and again when it is lost.
func (m *Manager) solicit(t *target) {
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

// forgetTargetLocked lets another goroutine dial a target's address.
func (m *Manager) forgetTargetLocked(t *target) {
	if m.dialing[t.url.Host] == t {
		delete(m.dialing, t.url.Host)
	}
}

// dialPool dials the remaining connections after the first: those of dedicated accounts at once, the pool's
// one by one as each is established. [route.md 7.2]
func (m *Manager) dialPool(c *Conn, info *protocol.Info) {
	pooled, _ := m.settings().pooled(info.RoutePoolSize)
	if c.url == nil || !pooled || c.dedicated != "" {
		return
	}
	c.conn.MeasureRTT()
	if c.server != "" {
		return
	}
	for _, acc := range m.settings().Accounts {
		if _, lacks := m.missingConn(info.ServerID, acc); lacks {
			t := &target{manager: m, url: c.url, configuredAs: c.configuredAs, explicit: c.explicit, gossip: c.gossip, server: info.ServerID, address: c.address, account: acc}
			m.deps.Broker.Go("dial route", func() { m.keepConnected(t) })
		}
	}
}

// dialNextOfPool dials the next connection of a pool, once for each that is established.
func (m *Manager) dialNextOfPool(c *Conn) {
	if c.url == nil || c.dedicated != "" || c.filling || !c.registered {
		return
	}
	c.filling = true
	id := c.info.Load().ServerID
	if _, lacks := m.missingConn(id, ""); lacks {
		t := &target{manager: m, url: c.url, configuredAs: c.configuredAs, explicit: c.explicit, gossip: c.gossip, server: id, address: c.address}
		m.deps.Broker.Go("dial route", func() { m.keepConnected(t) })
	}
}

// keepConnected dials a target for as long as it is wanted.
func (m *Manager) keepConnected(t *target) {
	m.KeepConnected(t, func() link.Reports { return m.settings().Reports })
}

// Connect makes one connection and serves it until it ends.
func (t *target) Connect() error {
	m, dialedBefore := t.manager, t.dialed
	t.dialed, t.last = true, nil
	if dialedBefore && !m.wanted(t) {
		return link.ErrUnwanted
	}
	nc, err := m.dial(t)
	switch {
	case errors.Is(err, netx.ErrOwn) && t.explicit:
		m.deps.Broker.Log().Debugf("Route %s: %v", t.url.Host, err) // the name may resolve to other servers later
		return link.ErrNotCounted
	case err != nil:
		return err
	}
	m.dialOtherAddresses(t)
	t.last = m.serveDialed(nc, t)
	if t.server != "" && t.last.registered {
		t.address, t.tried = t.last.address, nil
	}
	return nil
}

// ReportFailure logs that a server could not be reached.
func (t *target) ReportFailure(failures int, err error) {
	t.manager.deps.Broker.Log().Errorf("Error trying to connect to route (attempt %d): %v", failures, err)
}

// NextAttempt returns when to dial again, if at all.
func (t *target) NextAttempt(failures int) (pause time.Duration, again bool) {
	if t.last == nil {
		if t.server == "" && !t.explicit && failures > t.retries {
			return 0, false
		}
		return t.manager.settings().delay(t.explicit, failures), true
	}
	if !t.manager.shouldRedial(t.last, t) {
		return 0, false
	}
	reason, _ := t.last.conn.Closed()
	// Some connections end only to be made again, or with another address.
	atOnce := reason == protocol.RouteRemoved || t.last.isThisServer()
	return t.manager.settings().delay(t.explicit && !atOnce || t.last.unauthorized, failures), true
}

// wanted reports whether a route is still configured, or a pool slot still empty. When all
// connections are lost, only the first is dialed again.
func (m *Manager) wanted(t *target) bool {
	if t.server == "" {
		return !t.explicit || m.configured(t)
	}
	linked, lacks := m.missingConn(t.server, t.account)
	return linked && lacks
}

// configured reports whether a route is still configured after a reload, and adopts changes to its
// URL. If it is not, its address is freed.
func (m *Manager) configured(t *target) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := m.settings().route(t.url)
	if u == nil {
		m.forgetTargetLocked(t)
		return false
	}
	t.url = u
	return true
}

// delay returns the pause before the next attempt, after failures in a row.
func (s *Settings) delay(explicit bool, failures int) time.Duration {
	d := rand.N(dialJitter)
	switch {
	case s.ConnectBackoff && failures > 0:
		d += min(dialPause<<min(failures-1, 8), maxDialPause)
	case explicit || failures > 0:
		d += dialPause
	}
	return d
}

// shouldRedial reports whether to dial an address again after its connection ended. It blocks for
// as long as no connection is missing.
func (m *Manager) shouldRedial(c *Conn, t *target) bool {
	reason, _ := c.conn.Closed()
	info := c.info.Load()
	switch {
	case c.refused.Load():
		return false
	case t.server != "":
		return c.registered || m.Pause(dialPause)
	case c.isThisServer():
		return t.dialer.MarkOwn(t.url.Hostname())
	case !t.explicit && reason == protocol.ClusterNameConflict:
		t.misnamed++ // until one of the servers has the other's name
		return t.misnamed <= maxMisnamed
	case !t.explicit && reason != protocol.DuplicateRoute && !c.registered:
		// A password that is being changed is refused for a while, and nobody repeats the gossip.
		return c.guardedBy != "" && m.Pause(dialPause) && !m.linked(c.guardedBy)
	case !t.explicit && reason == protocol.DuplicateRoute:
		// The other connection is there, or was closed as a duplicate too.
		return m.Pause(dialPause) && !m.linked(info.ServerID)
	}
	for info != nil {
		if _, lacks := m.missingConn(info.ServerID, ""); lacks || !m.wanted(t) {
			break
		}
		if !m.Pause(dialPause) {
			return false
		}
	}
	return true
}

// isThisServer reports whether a connection that has ended led to this server. It was closed
// before anything else was noted.
func (c *Conn) isThisServer() bool {
	reason, _ := c.conn.Closed()
	return reason == protocol.DuplicateRoute && c.info.Load() == nil
}

func (m *Manager) dial(t *target) (net.Conn, error) {
	if t.server != "" {
		return m.settings().Network.Dial(m.peerAddress(t), dialTimeout)
	}
	host, port, err := netx.HostPort(t.url.Host, defaultPort)
	if err != nil {
		return nil, err
	}
	return t.dialer.Dial(m.settings().Network, host, port, dialTimeout)
}

// dialOtherAddresses dials the other addresses of a configured name once. Gossip finds most servers
// anyway, but if each server dialed one at random, the cluster could split into groups that never
// meet.
func (m *Manager) dialOtherAddresses(t *target) {
	others := t.dialer.Others()
	if !t.explicit || t.server != "" || len(others) == 0 {
		return
	}
	configured := *t.url // a reload may give the target another one meanwhile
	m.deps.Broker.Go("dial route", func() {
		if !m.Pause(dialPause) {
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
				m.solicit(&target{manager: m, url: &u, configuredAs: configured.Host})
			}
		}
	})
}
