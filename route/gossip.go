package route

import (
	"net"
	"net/url"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

// The gossip modes. A server that dials because of gossip repeats the mode in its INFO, so that
// both ends know whether to gossip in turn. [route.md 10]
const (
	gossipDefault  = iota // only the accepting end gossips
	gossipDisabled        // neither end: the gossip's sender informs all servers itself
	gossipOverride        // both ends: the gossip's sender may not know all servers
)

// gossip announces a new server to the others, so that they connect to it. On
// connections that are dedicated to an account it announces another one for that
// account. [R-43] [route.md 10]
func (m *Manager) gossip(c *Conn, info *protocol.Info, first bool) {
	heard := c.url != nil && !c.explicit
	if !first && c.dedicated == "" || heard && c.gossip != gossipOverride || info.GossipMode == gossipDisabled {
		return
	}
	news := *info
	news.Nonce = ""
	if news.IP == "" {
		host, _ := c.conn.RemoteHost()
		news.IP = "nats-route://" + netx.Join(host, news.Port) + "/"
	}
	for _, p := range *m.view.Load() {
		other := p.lead()
		if c.dedicated != "" {
			other = p.dedicated[c.dedicated]
		}
		if other != nil && p.id != info.ServerID {
			news.GossipMode = c.modeFor(other)
			other.conn.Send(news.Marshal())
		}
	}
}

// modeFor returns the mode of gossip about c's server to another one.
func (c *Conn) modeFor(other *Conn) int {
	switch {
	case c.url != nil && c.explicit, c.url == nil && other.explicit:
		return gossipOverride
	case c.url == nil:
		return gossipDisabled
	}
	return gossipDefault
}

// dialGossiped dials a server that another one has announced. Connections for dedicated
// accounts follow the first one.
func (m *Manager) dialGossiped(info *protocol.Info) {
	if info.IP == "" || info.RouteAccount != "" || m.linked(info.ServerID) {
		return
	}
	u, err := url.Parse(info.IP)
	if err != nil || u.Host == "" {
		m.deps.Broker.Log().Debugf("Route gossip with the address %q", info.IP)
		return
	}
	for _, r := range m.settings().Routes {
		if r.Host == u.Host || r.Host == net.JoinHostPort(info.Host, u.Port()) {
			return // dialed anyway
		}
	}
	m.solicit(&target{manager: m, url: u, retries: m.settings().ConnectRetries, gossip: info.GossipMode})
}
