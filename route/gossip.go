package route

import (
	"net"
	"net/url"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

// The gossip modes. When a server connects, its peer gossips: it announces the new server to the rest of the cluster,
// whose servers then dial the new server. The mode in the announcement says which ends of these further routes should
// gossip in turn. The dialing end repeats the mode in its INFO, so that both ends know it. [route.md 10]
const (
	gossipDefault  = iota // only the accepting end gossips
	gossipDisabled        // neither end gossips, because the first announcement reaches all servers
	gossipOverride        // both ends gossip, because the first announcement may miss some servers
)

// gossipNewServer announces the server at the other end of c to the rest of the cluster, so that they connect to it. A
// pool connection is announced only if the argument first is true. A connection that is dedicated to an account is
// announced on that account's other dedicated connections. [R-43] [route.md 10]
func (m *Manager) gossipNewServer(c *Conn, info *protocol.Info, first bool) {
	heard := c.url != nil && !c.configured
	isLaterPoolConn := !first && c.dedicatedAccount == ""
	isGossipOff := (heard && c.gossipMode != gossipOverride) || info.GossipMode == gossipDisabled
	if isLaterPoolConn || isGossipOff {
		return
	}
	news := *info
	news.Nonce = ""
	if news.IP == "" {
		host, _ := c.conn.RemoteHost()
		news.IP = "nats-route://" + netx.JoinHostPort(host, news.Port) + "/"
	}
	for _, p := range *m.peerSnapshot.Load() {
		other := p.firstConn()
		if c.dedicatedAccount != "" {
			other = p.dedicated[c.dedicatedAccount]
		}
		// The first INFO on a connection identifies its server, so gossip may only follow it.
		if other != nil && other.open.Load() && p.id != info.ServerID {
			news.GossipMode = c.gossipModeFor(other)
			other.conn.Send(news.Marshal())
		}
	}
}

// gossipModeFor returns the gossip mode to use when the server behind c is announced over the connection recipient.
func (c *Conn) gossipModeFor(recipient *Conn) int {
	switch {
	case c.url != nil && c.configured, c.url == nil && recipient.configured:
		return gossipOverride
	case c.url == nil:
		return gossipDisabled
	}
	return gossipDefault
}

// dialGossipedServer dials a server that another server has announced. It ignores announcements of dedicated
// connections, because those are dialed once the first connection is established.
func (m *Manager) dialGossipedServer(info *protocol.Info) {
	if info.IP == "" || info.RouteAccount != "" || m.hasRouteTo(info.ServerID) {
		return
	}
	u, err := url.Parse(info.IP)
	if err != nil || u.Host == "" {
		m.deps.Broker.Log().Debugf("Route gossip with the address %q", info.IP)
		return
	}
	for _, r := range m.settings().Routes {
		if r.Host == u.Host || r.Host == net.JoinHostPort(info.Host, u.Port()) {
			return // a configured route, which is already being dialed
		}
	}
	m.solicit(&dialTarget{manager: m, url: u, maxRetries: m.settings().ConnectRetries, gossipMode: info.GossipMode})
}
