package route

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// serveAccepted serves a connection that another server has dialed.
func (m *Manager) serveAccepted(nc net.Conn) {
	c := m.newConn(nc, nil)
	if m.settings().TLS != nil {
		tc := netx.TLSServer(nc, link.ServerTLS(m.settings().TLS, m.settings().knownURLs()))
		if err := netx.Handshake(tc, m.settings().TLSTimeout); err != nil {
			if !netx.IsProbe(err) {
				c.conn.LogHandshakeError("TLS route", err)
			}
			c.conn.AbortHandshake(protocol.TLSHandshakeFailure)
			return
		}
		c.conn.SetTransport(tc)
	}
	if !m.deps.Trust.KeepIfTrusted(c.conn) {
		c.conn.AbortHandshake(protocol.TLSHandshakeFailure)
		return
	}
	c.Parser.ConnectFirst = true
	c.conn.Send(c.traceDomains.RecordAndMarshalInfo(m.info()))
	if m.settings().Username != "" && m.settings().AuthTimeout > 0 {
		c.authTimer.Store(time.AfterFunc(m.settings().AuthTimeout, func() { c.conn.Fail(protocol.ErrAuthTimeout) }))
	} else {
		c.startInfoTimer()
	}
	c.conn.Serve()
}

// serveDialed serves a connection that this server dialed. This server sends its CONNECT at once, and its INFO after
// the other server's INFO has arrived.
func (m *Manager) serveDialed(nc net.Conn, t *dialTarget) *Conn {
	c := m.newConn(nc, t)
	t.conn.Store(c)
	if m.settings().TLS != nil {
		cfg := m.settings().TLS.Clone()
		if cfg.ServerName == "" {
			cfg.ServerName = m.settings().tlsName(t)
		}
		tc := netx.TLSClient(nc, cfg)
		if err := netx.Handshake(tc, m.settings().TLSTimeout); err != nil {
			c.conn.LogHandshakeError("TLS route", err)
			c.conn.AbortHandshake(protocol.TLSHandshakeFailure)
			return c
		}
		c.conn.SetTransport(tc)
	}
	c.connectAccepted = true
	if !c.login.SendConnect(c.conn, c.buildConnect, m.deps.Trust) {
		c.conn.AbortHandshake(protocol.TLSHandshakeFailure)
		return c
	}
	c.startInfoTimer()
	c.conn.Serve()
	return c
}

// buildConnect returns the CONNECT to send on a dialed connection, with the current credentials.
func (c *Conn) buildConnect() *protocol.LinkConnect {
	s := c.manager.settings()
	hello := &protocol.LinkConnect{Cluster: s.Name, Dynamic: s.DynamicName, LeafOrigin: true, LeafNoOrigin: true}
	hello.Echo = true
	hello.Headers = true
	hello.Name = c.manager.deps.Info().ServerID
	hello.TLSRequired = s.TLS != nil
	login := c.credentials(s)
	hello.User, hello.Pass = login.User, login.Password
	return hello
}

// credentials returns the credentials to send on a dialed connection. If the connection originates from a configured
// route, they come from that route's URL. For a server learned by gossip, they are the cluster's own user name and
// password.
func (c *Conn) credentials(s *Settings) link.Credentials {
	if c.configuredHost == "" {
		return link.Credentials{User: s.Username, Password: s.Password}
	}
	return link.CredentialsOf(cmp.Or(s.findRoute(&url.URL{Host: c.configuredHost}), c.url))
}

// startInfoTimer starts a timer that closes the connection if the other server sends no INFO in time.
func (c *Conn) startInfoTimer() {
	c.authTimer.Store(c.manager.settings().pingPolicy().StartHandshakeTimer(c.conn))
}

// handleConnect validates the dialing server's CONNECT. A repeated CONNECT replaces the credentials of the previous
// one.
func (c *Conn) handleConnect(arg []byte) error {
	connect, err := protocol.ParseLinkConnect(arg)
	if err != nil {
		return err
	}
	// Store the credentials before checking them, so that a concurrent reload can recheck them.
	if c.url == nil {
		c.peerCredentials.Store(&link.Credentials{User: connect.User, Password: connect.Pass})
	}
	m := c.manager
	s := m.settings()
	if err := link.Authenticate(m.deps.Auth, c.conn, connect); err != nil {
		return err
	}
	switch {
	case connect.Lang != "":
		return protocol.ErrWrongPortRoute
	case connect.Gateway != "":
		return link.RefusalError(protocol.WrongGateway, "Rejecting connection from gateway %q on the Route port", connect.Gateway)
	case connect.Cluster == core.NoOrigin:
		return link.RefusalError(protocol.ClusterNameConflict, "Rejecting connection, cluster name %q is reserved", connect.Cluster)
	case connect.Cluster != s.Name && !m.adoptClusterName(connect.Cluster, connect.Dynamic):
		return link.RefusalError(protocol.ClusterNameConflict, "Rejecting connection, cluster name %q does not match %q", connect.Cluster, s.Name)
	}
	isFirst := !c.connectAccepted // a repeated CONNECT must not extend the handshake
	c.connectAccepted = true
	c.Parser.ConnectFirst = false
	if isFirst && !c.registered {
		c.stopAuthTimer()
		c.startInfoTimer()
	}
	return nil
}

// handleInfo handles an INFO from the other server. The first INFO registers the connection. Later INFOs carry
// updates about that server or about other servers.
func (c *Conn) handleInfo(arg []byte) error {
	info, err := protocol.ParseInfo(arg)
	if err != nil {
		return err
	}
	if c.registered {
		return c.handleLaterInfo(info)
	}
	own := c.manager.deps.Info()
	switch {
	case info.ServerID == own.ServerID:
		c.manager.recordRouteToSelf(c.url)
		// This server has connected to itself.
		return link.SilentCloseError(protocol.DuplicateRoute)
	case c.expectedServerID != "" && info.ServerID != c.expectedServerID:
		// The address now leads to a different server than the one this connection was dialed for.
		return link.SilentCloseError(protocol.DuplicateRoute)
	case c.handleOtherClusterName(info):
		c.conn.SetCloseDetail(fmt.Sprintf("%.64q here, %.64q on server %.64q", c.settings.Name, info.Cluster, info.ServerName))
		return link.SilentCloseError(protocol.ClusterNameConflict)
	case c.url == nil && info.ServerName == own.ServerName:
		c.manager.deps.Broker.Log().Errorf("%s - Remote server has a duplicate name: %q", c.conn, info.ServerName)
		return link.SilentCloseError(protocol.DuplicateServerName)
	}
	if !c.compressionNegotiated {
		if check := c.manager.deps.CheckStaple; check != nil {
			if err := check(c.conn); err != nil {
				return err
			}
		}
		if info.AuthRequired {
			c.authRequiredBy = info.ServerID
		}
		if again, err := c.negotiateCompression(info); again || err != nil {
			return err
		}
	}
	if err := c.resolvePoolSlot(info); err != nil {
		return err
	}
	return c.manager.register(c, info)
}

// negotiateCompression negotiates compression with the other server, and starts it if both sides agree. In that case
// the other server sends its INFO a second time, compressed, and expectInfo is true.
func (c *Conn) negotiateCompression(info *protocol.Info) (expectInfo bool, err error) {
	c.compressionNegotiated = true
	s := c.manager.settings().Compression
	c.compressionMode, err = s.Negotiate(info.Compression)
	if err != nil || !link.IsCompressedMode(c.compressionMode) {
		return false, err
	}
	own := c.manager.info()
	own.Compression = c.compressionMode
	line := c.traceDomains.RecordAndMarshalInfo(own)
	wrap := func(nc net.Conn) net.Conn {
		c.compressedConn = link.NewConn(nc, c.compressionMode, s)
		return c.compressedConn
	}
	if c.url != nil {
		c.conn.WrapTransport(line, wrap)
		return true, nil
	}
	c.conn.WrapTransport(nil, wrap)
	c.conn.Reply(line)
	return true, nil
}

// resolvePoolSlot validates the pool slot or dedicated account of a new connection. The dialing server chooses these,
// so for an accepted connection resolvePoolSlot takes them from the other server's INFO and records them in c.
func (c *Conn) resolvePoolSlot(info *protocol.Info) error {
	s := c.manager.settings()
	pooled, size := s.negotiatePool(info.RoutePoolSize)
	if c.url != nil {
		if c.dedicatedAccount != "" && !pooled {
			c.dedicationRefused.Store(true)
			return dedicatedRouteError(c.dedicatedAccount)
		}
		return nil
	}
	account := info.RouteAccount
	switch {
	case account != "" && !pooled:
		return dedicatedRouteError(account)
	case account != "" && !c.manager.hasDedicatedRoute(info.ServerID, account):
		return link.RefusalError(protocol.MissingAccount, "No route for account %q", account)
	case account != "" && !c.manager.deps.AccountExists(account):
		return link.RefusalError(protocol.MissingAccount, "Unable to lookup account %q: account missing", account)
	case info.RoutePoolIdx < 0 || info.RoutePoolIdx >= size:
		return link.RefusalError(protocol.ProtocolViolation, "Invalid route pool index: %d - pool size is %d", info.RoutePoolIdx, size)
	}
	c.dedicatedAccount, c.slot = account, info.RoutePoolIdx
	return nil
}

func dedicatedRouteError(account string) error {
	return link.RefusalError(protocol.ProtocolViolation, "Not possible to have a dedicated route for account %q between those servers", account)
}

func (c *Conn) stopAuthTimer() {
	if t := c.authTimer.Swap(nil); t != nil {
		t.Stop()
	}
}
