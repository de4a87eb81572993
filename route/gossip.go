package route

import (
	"net"
	"net/url"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

// The gossip modes. To gossip is to announce a newly connected server to the rest of the cluster. Each announcement
// carries a mode, which says which ends of the resulting route should gossip in turn. The server that dials that route
// repeats the mode in its INFO, so that both ends know it. [route.md 10]
const (
	gossipDefault  = iota // only the accepting end gossips
	gossipDisabled        // neither end gossips; the announcing server informs all servers itself
	gossipOverride        // both ends gossip; the announcing server may not know all servers
)

// gossip announces the server at the other end of c to the other servers, so that they connect to it. If c is
// dedicated to an account, the announcement is sent on the other connections that are dedicated to that account.
// [R-43] [route.md 10]
func (m *Manager) gossip(c *Conn, info *protocol.Info, first bool) {
	heard := c.url != nil && !c.configured
	if !first && c.dedicatedAccount == "" || heard && c.gossipMode != gossipOverride || info.GossipMode == gossipDisabled {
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
		if other != nil && p.id != info.ServerID {
			news.GossipMode = c.gossipModeFor(other)
			other.conn.Send(news.Marshal())
		}
	}
}

// gossipModeFor returns the gossip mode for announcing c's remote server to the server at the far end of recipient.
func (c *Conn) gossipModeFor(recipient *Conn) int {
	switch {
	case c.url != nil && c.configured, c.url == nil && recipient.configured:
		return gossipOverride
	case c.url == nil:
		return gossipDisabled
	}
	return gossipDefault
}

// dialGossiped dials a server that another server has announced. It ignores announcements of dedicated connections,
// because those are dialed once the first connection is established.
func (m *Manager) dialGossiped(info *protocol.Info) {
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
