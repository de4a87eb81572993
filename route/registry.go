package route

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// register adds a connection to the Manager, given the INFO that the other server sent on it. If another connection
// already occupies the slot, the older connection normally stays. But when two servers dial each other at the same
// time, each may see a different connection first, and both connections would be closed. To prevent this, a connection
// dialed by the server with the greater id takes precedence. [route.md 6]
func (m *Manager) register(c *Conn, info *protocol.Info) error {
	if m.settings().RequiresUniqueNames && m.hasRunningNamesake(info) {
		m.deps.Broker.Log().Errorf("%s - Remote server has a duplicate name: %q", c.conn, info.ServerName)
		return link.SilentCloseError(protocol.DuplicateServerName)
	}
	c.info.Store(info)
	c.conn.SetName(info.ServerName)
	c.setControlLineFormat(info)
	displaced, first, ok := m.claimSlot(c, info.ServerID, info.RoutePoolSize)
	if !ok {
		return link.SilentCloseError(protocol.DuplicateRoute)
	}
	if displaced != nil {
		displaced.conn.Close(protocol.DuplicateRoute)
	}
	c.stopAuthTimer()
	if c.url != nil {
		own := m.info()
		own.Compression = c.compressionMode
		own.RoutePoolIdx = c.slot
		own.RouteAccount = c.dedicatedAccount
		own.GossipMode = c.gossipMode
		c.conn.Send(c.traceDomains.RecordAndMarshalInfo(own))
	}
	c.registered = true
	c.open.Store(true)
	// A reload may have changed the credentials, the permissions or the tracing domain during the handshake.
	c.resendConnectIfChanged()
	c.applyPermissions()
	c.traceDomains.SendDomainIfChanged(c.conn, m.deps.Info)
	m.deps.Broker.Log().Noticef("%s - Route connection created", c.conn)
	c.conn.EstimateRTT()
	c.conn.StartPing(m.settings().pingPolicy().Interval, m.settings().MaxPingsOut, true)
	c.syncInterest()
	m.dialPool(c, info)
	// If c replaces a pool connection, gossip that was sent on the old connection may have been lost. Treat c like a
	// first connection, so that it is sent again.
	again := displaced != nil && c.dedicatedAccount == ""
	m.gossipNewServer(c, info, first || again)
	if first || again {
		m.deps.ServerJoined(c.conn)
	}
	if first {
		m.deps.URLsChanged()
	}
	return nil
}

// namesakeTimeout is how long a server has to show that it still runs, when another connects under its name.
const namesakeTimeout = 500 * time.Millisecond

// hasRunningNamesake reports whether a new server has the name of a connected one that responds. A route may outlive
// its server, which then connects again with a new id.
func (m *Manager) hasRunningNamesake(info *protocol.Info) bool {
	conns := m.Conns()
	i := slices.IndexFunc(conns, func(c *Conn) bool { return c.conn.Name() == info.ServerName })
	if i < 0 || m.hasRouteTo(info.ServerID) {
		return false
	}
	select {
	case <-conns[i].conn.Probe():
		return !conns[i].conn.IsDown()
	case <-time.After(namesakeTimeout):
		return false
	}
}

// setControlLineFormat selects the syntax of the protocol lines on c. It depends on whether c is dedicated to an
// account, and on the features that the other server's INFO announces.
func (c *Conn) setControlLineFormat(info *protocol.Info) {
	style := core.ControlLineFormatter(protocol.AppendRouteMsg)
	switch {
	case c.dedicatedAccount != "":
		style, c.dedicatedName = formatWithoutAccount, []byte(c.dedicatedAccount)
		c.Parser.Dedicated = true
	case !info.LeafOrigin:
		style = formatWithoutOrigin
	}
	c.conn.ConfigureAsLink(style, info.Headers, info.Proto >= trace.Level)
	c.conn.SetPeerLimits(0, info.MaxControlLine)
	c.conn.SetPeerIsMidge(info.Envelopes)
	c.traceDomains.SetPeer(c.conn, info)
	c.Parser.UnsubOrigin = info.LeafOriginUnsub || info.LeafNoOrigin
}

// shouldReplaceConn reports whether newConn takes the slot of oldConn, an earlier connection to the same server.
// ownIDIsGreater is true if this server's id is greater than the other server's.
func shouldReplaceConn(newConn, oldConn *Conn, ownIDIsGreater bool) bool {
	dialedByGreater := func(c *Conn) bool { return (c.url != nil) == ownIDIsGreater }
	return dialedByGreater(newConn) && !dialedByGreater(oldConn)
}

func (m *Manager) unregister(c *Conn) {
	info := c.info.Load()
	if info == nil {
		return
	}
	lastOfPool, last := m.releaseSlot(c, info.ServerID)
	if lastOfPool {
		m.deps.URLsChanged()
	}
	// Report the server as gone only after its last connection has closed. Otherwise a message from it could still be
	// read afterwards and be mistaken for a sign that it is alive.
	if last {
		m.deps.ServerLeft(info.ServerName)
	}
}

// hasRouteTo reports whether there is a route to a server.
func (m *Manager) hasRouteTo(id string) bool {
	linked, _ := m.isConnMissing(id, "")
	return linked
}

// handleLaterInfo handles an INFO that arrives after the connection has been registered. The INFO describes either
// the sender or another server that the sender is announcing. [route.md 15]
func (c *Conn) handleLaterInfo(info *protocol.Info) error {
	own := c.manager.deps.Info()
	switch known := c.info.Load(); {
	case info.ServerID == own.ServerID:
		return link.SilentCloseError(protocol.DuplicateRoute)
	case c.handleOtherClusterName(info):
		return link.SilentCloseError(protocol.ClusterNameConflict)
	case info.TraceUpdate:
		c.traceDomains.SetPeer(c.conn, info)
		if changed := c.manager.deps.TraceDomainChanged; changed != nil {
			changed()
		}
	case info.RouteAccReqID != "":
		c.moveToDedicatedRoute(known.ServerID, info.RouteAccount)
		info.RouteAccount = ""
		c.conn.Reply(info.Marshal()) // [route.md 7.5]
		return nil
	case info.Gateway != "" || info.GatewayCmd != 0:
		c.manager.deps.GatewayGossip(info)
		return nil
	case info.ServerID != known.ServerID:
		c.manager.dialGossipedServer(info)
	default:
		c.info.Store(info)
		if info.LameDuck {
			c.conn.Broker().MarkServerStopping(c.conn.Name())
		}
		c.applyPeerPermissions(known, info)
		c.manager.deps.URLsChanged()
	}
	return nil
}
