package route

import (
	"net/url"
	"slices"

	"github.com/midge-nats/midge/protocol"
)

// Apply installs new settings: it dials added routes and closes removed ones. New permissions apply to the open
// routes. A change to anything negotiated in the handshake makes all routes reconnect. [C-18]
func (m *Manager) Apply(next *Settings) {
	m.mu.Lock()
	old := m.settings()
	if next.DynamicName {
		next.Name = old.Name
	}
	m.currentSettings.Store(next)
	var gone []*Conn
	if old.sameHandshake(next) {
		for _, p := range m.peers {
			gone = append(gone, slices.DeleteFunc(p.conns(), func(c *Conn) bool {
				return c.isValidUnderSettings(next)
			})...)
		}
	} else {
		gone = m.removeAllPeersLocked()
	}
	m.mu.Unlock()
	m.closeRemovedConns(gone, protocol.RouteRemoved)
	for _, u := range next.Routes {
		if old.findRoute(u) == nil {
			m.solicit(&dialTarget{manager: m, url: u, configuredHost: u.Host, configured: true})
		}
	}
	for _, c := range m.Conns() {
		c.resendConnectIfChanged()
		if c.open.Load() && !old.samePermissions(next) {
			c.applyPermissions()
			c.syncInterest()
		}
	}
	m.deps.URLsChanged()
}

// resendConnectIfChanged sends a new CONNECT on a dialed connection if this server's credentials have changed. That
// keeps the connection open when the other server stops accepting the old credentials. If the other server's
// certificate is no longer trusted, resendConnectIfChanged closes the connection instead. It does nothing during the
// handshake, when the connection may be switching to compression.
func (c *Conn) resendConnectIfChanged() {
	if c.url != nil && c.open.Load() {
		c.login.SendConnect(c.conn, c.buildConnect, c.manager.deps.Trust)
	}
}

// isValidUnderSettings reports whether a connection is still valid under the settings s, which may differ from those it
// was created with if a reload has happened since.
func (c *Conn) isValidUnderSettings(s *Settings) bool {
	return c.settings.sameHandshake(s) && (!c.configured || s.findRoute(c.url) != nil)
}

// sameHandshake reports whether s and o agree in everything that is negotiated in the handshake: pool size, dedicated
// accounts and compression.
func (s *Settings) sameHandshake(o *Settings) bool {
	return s.PoolSize == o.PoolSize && slices.Equal(s.DedicatedAccounts, o.DedicatedAccounts) && s.Compression.Equal(o.Compression)
}

// findRoute returns the configured route that has the same host and port as u, or nil if there is none. The route's
// credentials may differ from those in u.
func (s *Settings) findRoute(u *url.URL) *url.URL {
	for _, r := range s.Routes {
		if r.Host == u.Host {
			return r
		}
	}
	return nil
}
