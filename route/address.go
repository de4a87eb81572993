package route

import (
	"net"
	"net/url"
	"slices"

	"github.com/midge-nats/midge/internal/base/netx"
)

// peerAddress returns the address at which to dial an additional connection to a server that is already connected. The
// first call returns the address at which the server was reached before. Further calls return the server's other
// possible addresses in turn, because the first address may by now belong to a different server.
func (m *Manager) peerAddress(t *dialTarget) string {
	connected := func() []string { return append([]string{t.address}, m.connectedAddresses(t.serverID)...) }
	for _, addresses := range []func() []string{connected, m.configuredAddresses} {
		for _, a := range addresses() {
			if !slices.Contains(t.triedAddresses, a) {
				t.triedAddresses = append(t.triedAddresses, a)
				return a
			}
		}
	}
	t.triedAddresses = []string{t.address}
	return t.address
}

// connectedAddresses returns the route addresses of the server with the given id, one for each connection to it.
func (m *Manager) connectedAddresses(id string) (list []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[id]
	if p == nil {
		return nil
	}
	for _, c := range p.conns() {
		if c.url != nil {
			list = append(list, c.address)
		} else if info := c.info.Load(); info != nil {
			host, _ := c.conn.RemoteHost()
			list = append(list, netx.JoinHostPort(host, info.Port))
		}
	}
	return list
}

// configuredAddresses resolves the host names of the configured routes, and returns all their addresses.
func (m *Manager) configuredAddresses() (list []string) {
	for _, u := range m.settings().Routes {
		host, port, err := netx.SplitHostPort(u.Host, defaultPort)
		if err != nil {
			continue
		}
		found, err := netx.ResolveAddresses(m.Context(), m.settings().Network, host, port)
		if err != nil {
			m.deps.Broker.Log().Debugf("Route %s: %v", u.Host, err)
		}
		list = append(list, found...)
	}
	return list
}

// recordRouteToSelf records that dialing the route u has connected this server to itself.
func (m *Manager) recordRouteToSelf(u *url.URL) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if u != nil && !slices.Contains(m.selfHosts, u.Host) {
		m.selfHosts = append(m.selfHosts, u.Host)
	}
}

// IsRouteToSelf reports whether a configured route leads only to this server itself.
func (m *Manager) IsRouteToSelf(u *url.URL) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Contains(m.selfHosts, u.Host) {
		return false
	}
	for _, p := range m.peers {
		if slices.ContainsFunc(p.conns(), func(c *Conn) bool { return c.url != nil && c.url.Host == u.Host }) {
			return false
		}
	}
	return true
}

// hasDialedOwnListener reports whether c leads to this server's route port. Unlike isRouteToSelf, it needs no
// handshake.
func (c *Conn) hasDialedOwnListener() bool {
	own, _ := c.manager.Addr().(*net.TCPAddr)
	from, _ := c.conn.Transport().LocalAddr().(*net.TCPAddr)
	to, _ := c.conn.Transport().RemoteAddr().(*net.TCPAddr)
	isTCP := own != nil && from != nil && to != nil
	if !isTCP || to.Port != own.Port {
		return false
	}
	if own.IP.IsUnspecified() {
		return to.IP.Equal(from.IP) || to.IP.IsLoopback()
	}
	return to.IP.Equal(own.IP)
}
