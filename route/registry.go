package route

import (
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// register makes a connection a route to a server, unless its slot is taken: the first connection
// stays. When two servers dial each other at once, each may see a different one first and both
// would be closed, so the one dialed by the server with the greater id stays. [route.md 6]
func (m *Manager) register(c *Conn, info *protocol.Info) error {
	c.info.Store(info)
	c.conn.SetName(info.ServerName)
	c.setFormat(info)
	displaced, first, ok := m.claimPlace(c, info.ServerID, info.RoutePoolSize)
	if !ok {
		return link.CloseSilently(protocol.DuplicateRoute)
	}
	if displaced != nil {
		displaced.conn.Close(protocol.DuplicateRoute)
	}
	c.stopTimer()
	if c.url != nil {
		own := m.info()
		own.Compression, own.RoutePoolIdx, own.RouteAccount, own.GossipMode = c.mode, c.slot, c.dedicated, c.gossip
		c.conn.Send(own.Marshal())
	}
	c.registered = true
	c.open.Store(true)
	c.renewLogin() // a reload may have happened during the handshake
	m.deps.Broker.Log().Noticef("%s - Route connection created", c.conn)
	c.conn.EstimateRTT()
	c.conn.StartPing(m.settings().pings().Interval, m.settings().PingMax, true)
	c.sendSnapshot()
	m.dialPool(c, info)
	again := displaced != nil && c.dedicated == "" // interest sent on that connection may be lost
	m.gossip(c, info, first || again)
	if first || again {
		m.deps.Joined(c.conn)
	}
	if first {
		m.deps.Changed()
	}
	return nil
}

// setFormat sets how the connection's lines are written and read.
func (c *Conn) setFormat(info *protocol.Info) {
	style := core.LinkStyle(protocol.AppendRouteMsg)
	switch {
	case c.dedicated != "":
		style, c.dedicatedName = formatWithoutAccount, []byte(c.dedicated)
		c.Parser.Dedicated = true
	case !info.LeafOrigin:
		style = formatWithoutOrigin
	}
	c.conn.SetLink(style, info.Headers, info.Proto >= trace.Level)
	c.conn.SetPeerLimits(0, info.MaxControlLine)
	c.conn.SetRemoteIntents(info.Intents)
	c.Parser.UnsubOrigin = info.LeafOriginUnsub || info.LeafNoOrigin
}

// replaces reports whether of two connections to a server the later one stays;
// greater is whether this server's id is the greater one.
func replaces(later, first *Conn, greater bool) bool {
	dialedByGreater := func(c *Conn) bool { return (c.url != nil) == greater }
	return dialedByGreater(later) && !dialedByGreater(first)
}

func (m *Manager) unregister(c *Conn) {
	info := c.info.Load()
	if info == nil {
		return
	}
	lastOfPool, last := m.releasePlace(c, info.ServerID)
	if lastOfPool {
		m.deps.Changed()
	}
	if last { // so nothing that the server has sent is read afterwards, and taken for a sign of life
		m.deps.Left(info.ServerName)
	}
}

// linked reports whether there is a route to a server.
func (m *Manager) linked(id string) bool {
	linked, _ := m.missingConn(id, "")
	return linked
}

// handleLaterInfo handles an INFO from a registered server, about itself or about a server that it
// knows. [route.md 15]
func (c *Conn) handleLaterInfo(info *protocol.Info) error {
	own := c.manager.deps.Info()
	switch known := c.info.Load(); {
	case info.ServerID == own.ServerID:
		return link.CloseSilently(protocol.DuplicateRoute)
	case c.manager.hasOtherName(info):
		return link.CloseSilently(protocol.ClusterNameConflict)
	case info.RouteAccReqID != "":
		c.dedicate(known.ServerID, info.RouteAccount)
		info.RouteAccount = ""
		c.conn.Reply(info.Marshal()) // [route.md 7.5]
		return nil
	case info.Gateway != "" || info.GatewayCmd != 0:
		c.manager.deps.Gossip(info)
		return nil
	case info.ServerID != known.ServerID:
		c.manager.dialGossiped(info)
	default:
		c.info.Store(info)
		c.manager.deps.Changed()
	}
	return nil
}
