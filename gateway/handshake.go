package gateway

import (
	"net"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// serveAccepted serves a connection that another server has dialed. [G-1]
func (m *Manager) serveAccepted(nc net.Conn) {
	c := m.newConn(nc, nil)
	limit := m.settings().AuthTimeout
	if m.settings().TLS != nil {
		limit = m.settings().TLSTimeout + time.Second
		if !c.handshakeTLS(netx.TLSServer(nc, link.ServerTLS(m.settings().TLS, m.settings().knownURLs())), m.settings().TLSTimeout) {
			return
		}
	}
	if !m.deps.Trust.KeepIfTrusted(c.conn) {
		c.conn.AbortHandshake(protocol.TLSHandshakeFailure)
		return
	}
	c.Parser.ConnectFirst = true // the peer must begin with CONNECT [G-2]
	c.urls = m.clusterURLs()
	c.conn.Send(c.traceDomains.RecordAndMarshalInfo(m.info()))
	c.authTimer.Store(time.AfterFunc(limit, func() { c.conn.Fail(protocol.ErrAuthTimeout) })) // [G-6]
	c.conn.Serve()
}

// serveDialed serves a connection that this server has dialed, and returns when the connection has ended. The other
// server sends its INFO first.
func (m *Manager) serveDialed(nc net.Conn, r *remoteCluster, host string, replaces *Conn) *Conn {
	c := m.newConn(nc, r)
	c.replaces = replaces
	if cfg, limit := r.clientTLS(host); cfg != nil && !c.handshakeTLS(netx.TLSClient(nc, cfg), limit) {
		return c
	}
	c.ended = make(chan struct{})
	defer close(c.ended)
	c.startInfoTimer()
	c.conn.Serve()
	return c
}

// handshakeTLS performs the TLS handshake and reports whether it succeeded. On failure it closes the connection.
func (c *Conn) handshakeTLS(tc *netx.TLSConn, limit time.Duration) bool {
	if err := netx.Handshake(tc, limit); err != nil {
		if c.IsOutbound() || !netx.IsProbe(err) {
			c.conn.LogHandshakeError("TLS gateway", err)
		}
		c.conn.AbortHandshake(protocol.TLSHandshakeFailure)
		return false
	}
	c.conn.SetTransport(tc)
	return true
}

// handleConnect validates the dialing server's CONNECT. A repeated CONNECT replaces the credentials of the previous
// CONNECT. [G-3] [G-5] [G-6]
func (c *Conn) handleConnect(arg []byte) error {
	if c.IsOutbound() {
		return link.SilentCloseError(protocol.ProtocolViolation)
	}
	connect, err := protocol.ParseLinkConnect(arg)
	if err != nil {
		return err
	}
	m := c.manager
	// Store the credentials before checking them, so that a concurrent reload can recheck them.
	c.peerCredentials.Store(&link.Credentials{User: connect.User, Password: connect.Pass})
	if err := link.Authenticate(m.deps.Auth, c.conn, connect); err != nil {
		return err
	}
	switch {
	case connect.Gateway == "":
		return protocol.ErrWrongPortGateway
	case m.settings().RejectUnknown && !m.isConfigured(connect.Gateway):
		return link.RefusalError(protocol.WrongGateway, "Connection to gateway %q rejected", m.settings().Name)
	}
	c.Parser.ConnectFirst = false
	return nil
}

// handleInfo handles an INFO from the other server. The first INFO registers the connection. Later INFOs carry
// updates about that server, its interest, or other clusters.
func (c *Conn) handleInfo(arg []byte) error {
	info, err := protocol.ParseInfo(arg)
	if err != nil {
		return err
	}
	if c.registered.Load() {
		return c.handleLaterInfo(info)
	}
	if check := c.manager.deps.CheckStaple; check != nil {
		if err := check(c.conn); err != nil {
			return err
		}
	}
	switch {
	case c.IsOutbound():
		return c.handleFirstOutboundInfo(info)
	case info.Gateway == "" || info.GatewayCmd != 0:
		return link.SilentCloseError(protocol.WrongGateway)
	case c.manager.deps.InCluster(info.ServerName):
		return link.SilentCloseError(protocol.DuplicateServerName)
	}
	c.stopAuthTimer()
	c.setInfo(info)
	c.registered.Store(true)
	m := c.manager
	m.registerInbound(c)
	c.traceDomains.SendDomainIfChanged(c.conn, m.deps.Info) // a reload may have changed it during the handshake
	// Record the remote cluster before sending gossip. Then, if two clusters connect at the same time, at least one
	// of them is told about the other. [G-8]
	m.DiscoverCluster(info.Gateway, info.GatewayURLs)
	m.deps.Broker.Log().Noticef("%s - Inbound gateway connection from %q (%s) registered", c.conn, info.Gateway, info.ServerID)
	c.conn.EstimateRTT()
	c.conn.StartPing(m.settings().pingPolicy().Interval, m.settings().MaxPingsOut, true)
	if !slices.Equal(c.urls, m.clusterURLs()) {
		// This cluster's addresses have changed during the handshake, so send them again. [G-11]
		c.conn.Send(m.info().Marshal())
	}
	c.conn.Send(m.gossipLines(info.Gateway))
	c.sendAllInterest()
	return nil
}

// handleFirstOutboundInfo handles the first INFO on a dialed connection. It checks that the dialed server belongs to
// the expected cluster, sends this server's CONNECT and INFO, and registers the connection. [G-2] [G-4]
func (c *Conn) handleFirstOutboundInfo(info *protocol.Info) error {
	m, want := c.manager, c.remote.name
	switch {
	case info.Gateway == "":
		return link.RefusalError(protocol.WrongGateway, "Attempt to connect to gateway %q using wrong port", want)
	case info.Gateway != want:
		m.deps.Broker.Log().Errorf("%s - Failing connection to gateway %q, remote gateway name is %.64q", c.conn, want, info.Gateway)
		return link.RefusalError(protocol.WrongGateway, "Connection from %q rejected, wanted to connect to %q, this is %q",
			m.settings().Name, want, info.Gateway)
	case m.deps.InCluster(info.ServerName):
		return link.SilentCloseError(protocol.DuplicateServerName)
	}
	c.stopAuthTimer()
	c.setInfo(info)
	if !c.login.SendConnect(c.conn, c.buildConnect, m.deps.Trust) {
		return link.SilentCloseError(protocol.TLSHandshakeFailure)
	}
	c.conn.Send(c.traceDomains.RecordAndMarshalInfo(m.info()))
	if c.replaces == nil && !m.registerOutbound(c) {
		return link.SilentCloseError(protocol.WrongGateway)
	}
	c.registered.Store(true)
	// Send the credentials and the tracing domain again if a reload has changed them during the handshake.
	c.traceDomains.SendDomainIfChanged(c.conn, m.deps.Info)
	c.login.SendConnect(c.conn, c.buildConnect, m.deps.Trust)
	m.deps.Broker.Log().Noticef("%s - Outbound gateway connection to %q (%s) registered", c.conn, want, info.ServerID)
	c.conn.EstimateRTT()
	c.conn.StartPing(m.settings().pingPolicy().Interval, m.settings().MaxPingsOut, true)
	m.learnURLs(c.remote, info.GatewayURLs, true)
	c.startFailover(info.ServerID)
	if old := c.replaces; old != nil {
		c.replaces = nil
		m.deps.Broker.Go("move gateway", func() { c.takeOver(old) })
	}
	return nil
}

// buildConnect returns the CONNECT to send on a dialed connection, with the current credentials.
func (c *Conn) buildConnect() *protocol.LinkConnect {
	s := c.manager.settings()
	hello := &protocol.LinkConnect{Gateway: s.Name}
	hello.Name = c.manager.deps.Info().ServerID
	cfg, _ := c.remote.tlsConfigAndTimeout(s)
	hello.TLSRequired = cfg != nil
	login := c.remote.credentials(s)
	hello.User, hello.Pass = login.User, login.Password
	return hello
}
