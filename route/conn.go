package route

import (
	"bytes"
	"net"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// protocolLevel is the protocol level that this server announces on routes. It indicates support for message tracing.
// [T-34]
const protocolLevel = trace.Level

// Conn is a connection to another server of the cluster. It implements the route protocol on top of a core.Conn.
type Conn struct {
	// Immutable after construction.
	conn             *core.Conn
	manager          *Manager
	settings         *Settings // the settings at the time the connection was created
	url              *url.URL  // the URL that was dialed; nil for an accepted connection
	address          string    // the address that url resolved to
	configured       bool      // url is a configured route
	configuredHost   string    // host of the configured route whose credentials are sent; "" if there is none
	gossipMode       int       // which ends announce this route (see gossipDefault), if learned by gossip
	expectedServerID string    // id that the other server must have, unless this is the first connection to it

	// Owned by the read loop.
	core.OpDispatcher
	compressionNegotiated bool              // compression has been negotiated
	connectAccepted       bool              // the dialer's CONNECT was accepted
	registered            bool              // the connection has been added to the Manager
	authRequiredBy        string            // the other server's id, if its first INFO says that it requires credentials
	unauthorized          bool              // the other server has refused this server's credentials
	dialedNextOfPool      bool              // dialNextOfPool has already run for this connection
	accounts              link.AccountCache // speeds up the lookup of accounts by name

	// Set on registration and immutable from then on.
	slot             int    // index in the connection pool
	dedicatedAccount string // the account that the connection is dedicated to; "" for a pool connection
	// dedicatedName is the dedicated account's name as a byte slice, or nil for a pool connection.
	dedicatedName []byte

	compressionMode string     // compression mode, as negotiated
	compressedConn  *link.Conn // nil without compression

	open              atomic.Bool // the handshake is complete, so the connection may be used
	hasHeardPing      atomic.Bool // the other server has sent a PING or PONG
	dedicationRefused atomic.Bool // the other server refused this dedicated connection

	// timedOutProbe holds a channel for the last PING on which AwaitInterestPropagation timed out. The channel is
	// closed when the PONG arrives.
	timedOutProbe atomic.Pointer[<-chan struct{}]

	info      atomic.Pointer[protocol.Info] // the other server's INFO
	authTimer atomic.Pointer[time.Timer]    // closes the connection if CONNECT or INFO does not arrive in time

	traceDomains link.TraceDomains
	exports      exportFilter

	peerCredentials atomic.Pointer[link.Credentials] // the other server's credentials, on an accepted connection
	login           link.Login                       // this server's credentials, on a dialed connection

	// sentAccounts is the set of accounts whose complete interest was sent to the other server. An account is added
	// while its interest lock is held. The set also has its own mutex, because different accounts can be added
	// concurrently.
	sentAccounts announcedAccounts
}

func (m *Manager) newConn(nc net.Conn, t *dialTarget) *Conn {
	s := m.settings()
	c := &Conn{manager: m, settings: s}
	c.exports.applied = s
	if t != nil {
		c.url = t.url
		c.configured = t.configured
		c.gossipMode = t.gossipMode
		c.expectedServerID = t.serverID
		c.dedicatedAccount = t.account
		c.address, c.configuredHost = nc.RemoteAddr().String(), t.configuredHost
	}
	c.conn = m.deps.Broker.NewConn(nc, core.KindRoute, c)
	c.OpDispatcher = core.NewOpDispatcher(c.conn, protocol.Route, c)
	c.Parser.MaxConnectLine = s.MaxConnectLine
	c.Parser.Dedicated = c.dedicatedAccount != ""
	c.conn.SetLimits(s.MaxPending, s.WriteDeadline, 0)
	c.conn.SetInputLimits(-1, s.MaxControlLine)
	// Check each outgoing message, because a wildcard subscription can match subjects that must not be exported.
	//
	c.conn.SetSendPermissions(s.Export)
	return c
}

// Core returns the underlying core.Conn.
func (c *Conn) Core() *core.Conn { return c.conn }

// Info returns the other server's INFO, nil before it has arrived.
func (c *Conn) Info() *protocol.Info { return c.info.Load() }

// TracePeer returns what the other server has announced about tracing.
func (c *Conn) TracePeer() core.TracePeer { return c.traceDomains.Peer() }

// Solicited reports whether this server dialed the connection, and whether it did so because of a configured route.
func (c *Conn) Solicited() (dialed, configured bool) { return c.url != nil, c.configured }

// IsAccepted reports whether both servers have accepted the connection. The dialing end opens it before the other has
// checked the credentials, and only a PING or PONG shows that they were good.
func (c *Conn) IsAccepted() bool { return c.open.Load() && (c.url == nil || c.hasHeardPing.Load()) }

// PeerCredentials returns the credentials in the other server's latest CONNECT, or nil if it has sent no CONNECT.
func (c *Conn) PeerCredentials() *link.Credentials { return c.peerCredentials.Load() }

// HandleOp processes one protocol operation received from the other server.
func (c *Conn) HandleOp(op protocol.Op, p *protocol.Parser) error {
	switch op {
	case protocol.OpMsg, protocol.OpHMsg, protocol.OpSubscribe, protocol.OpUnsubscribe:
		if !c.registered {
			// The other server's INFO determines how to parse these operations, so they must not come before it.
			return link.SilentCloseError(protocol.ProtocolViolation)
		}
	}
	switch op {
	case protocol.OpMsg, protocol.OpHMsg:
		return link.Receive(c.conn, c.accountOf(p.Account), p, c)
	case protocol.OpSubscribe:
		c.addInterest(p)
	case protocol.OpUnsubscribe:
		c.removeInterest(p.Key)
	case protocol.OpPing:
		c.hasHeardPing.Store(true)
		c.conn.HandlePing()
	case protocol.OpPong:
		c.hasHeardPing.Store(true)
		c.conn.HandlePong()
		if c.compressedConn != nil {
			c.compressedConn.RecordRTT(c.conn.RTT())
		}
		c.manager.dialNextOfPool(c)
	case protocol.OpConnect:
		return link.LogSentError(c.manager.deps.Broker.Log(), c.conn, c.handleConnect(p.Arg))
	case protocol.OpInfo:
		return link.LogSentError(c.manager.deps.Broker.Log(), c.conn, c.handleInfo(p.Arg))
	case protocol.OpErr:
		c.manager.deps.Broker.Log().Errorf("%s - Route Error '%s'", c.conn, p.Arg)
		link.RecordPeerError(c.conn, string(p.Arg))
		c.unauthorized = bytes.Contains(p.Arg, []byte(protocol.ErrAuthorization.Text))
		c.dedicationRefused.Store(c.dedicatedAccount != "" && !c.unauthorized)
		return protocol.ErrClientError
	}
	return nil // A+, A- and +OK are ignored on routes
}

// HandleParseError logs input that the parser has rejected. Even if the input is a traced message, no trace is
// published.
func (c *Conn) HandleParseError(err error, p *protocol.Parser) {
	link.LogParseError(c.manager.deps.Broker.Log(), c.conn, err, p)
}

// DedicatedAccount returns the account that the connection is dedicated to, or "" for a pool connection.
func (c *Conn) DedicatedAccount() string { return c.dedicatedAccount }

// Compression returns the compression mode for sending.
func (c *Conn) Compression() string {
	if c.compressedConn != nil {
		return c.compressedConn.Level()
	}
	return c.compressionMode
}

// Regrant is the hook for changing the permissions of a connection's user. It does nothing, because a route has no
// user.
func (c *Conn) Regrant(*core.Grant) {}

// Closed is called when the connection has closed. It removes the connection from the Manager.
func (c *Conn) Closed(reason protocol.CloseReason) {
	c.stopAuthTimer()
	c.manager.deps.Broker.Log().Noticef("%s - Router connection closed: %s", c.conn, reason)
	if c.url == nil && !c.open.Load() {
		c.manager.RecordRefusal(c.conn)
	}
	c.manager.unregister(c)
}
