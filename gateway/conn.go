package gateway

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Conn is a connection to a server in another cluster. It implements the gateway protocol on top of a core.Conn.
type Conn struct {
	// Immutable after construction.
	conn    *core.Conn
	manager *Manager
	remote  *remoteCluster // the cluster that was dialed; nil for an accepted connection

	// Owned by the read loop.
	core.OpDispatcher
	accounts link.AccountCache // looks up the accounts that incoming messages name
	urls     []string          // this cluster's URLs, as sent in the INFO of an accepted connection
	replaces *Conn             // during the handshake, the connection whose place this one will take; see move.go
	ended    chan struct{}     // closed when a dialed connection has ended

	isMoving        atomic.Bool                      // the server that has accepted the connection is about to stop
	info            atomic.Pointer[protocol.Info]    // the other server's INFO
	registered      atomic.Bool                      // the handshake is complete, and the Manager knows the connection
	peerCredentials atomic.Pointer[link.Credentials] // the other server's credentials, on an accepted connection
	login           link.Login                       // this server's credentials, on a dialed connection
	authTimer       atomic.Pointer[time.Timer]       // closes the connection if the handshake takes too long
	traceDomains    link.TraceDomains

	interest     remoteInterest    // the other cluster's interest, on a dialed connection
	sentAccounts announcedAccounts // accounts whose interest has been sent, on an accepted connection
}

func (m *Manager) newConn(nc net.Conn, r *remoteCluster) *Conn {
	s := m.settings()
	c := &Conn{manager: m, remote: r}
	c.interest.onChange = m.deps.InterestChanged
	c.conn = m.deps.Broker.NewConn(nc, core.KindGateway, c)
	c.OpDispatcher = core.NewOpDispatcher(c.conn, protocol.Gateway, c)
	c.Parser.MaxConnectLine = s.MaxConnectLine
	c.conn.SetLimits(s.MaxPending, s.WriteDeadline, 0)
	c.conn.SetInputLimits(-1, s.MaxControlLine)
	return c
}

// Core returns the underlying core.Conn.
func (c *Conn) Core() *core.Conn { return c.conn }

// Info returns the other server's INFO, nil before it has arrived.
func (c *Conn) Info() *protocol.Info { return c.info.Load() }

// IsOutbound reports whether this server dialed the connection.
func (c *Conn) IsOutbound() bool { return c.remote != nil }

// DialedCluster returns the name of the cluster that this server dialed, "" for an accepted connection.
func (c *Conn) DialedCluster() string {
	if c.remote == nil {
		return ""
	}
	return c.remote.name
}

// PeerCredentials returns the credentials in the other server's latest CONNECT, or nil if it has sent no CONNECT.
func (c *Conn) PeerCredentials() *link.Credentials { return c.peerCredentials.Load() }

// IsConfigured reports whether the other cluster is in the configuration.
func (c *Conn) IsConfigured() bool {
	info := c.info.Load()
	return info != nil && c.manager.isConfigured(info.Gateway)
}

// HandleOp processes one protocol operation received from the other server.
func (c *Conn) HandleOp(op protocol.Op, p *protocol.Parser) error {
	switch op {
	case protocol.OpPing:
		if c.isMoving.Load() && !c.IsOutbound() {
			link.AwaitForwarding(c.conn)
		}
		c.conn.HandlePing()
		return nil
	case protocol.OpPong:
		c.conn.HandlePong()
		c.manager.sortOutbound()
		return nil
	case protocol.OpConnect:
		return link.LogSentError(c.manager.deps.Broker.Log(), c.conn, c.handleConnect(p.Arg))
	case protocol.OpInfo:
		return link.LogSentError(c.manager.deps.Broker.Log(), c.conn, c.handleInfo(p.Arg))
	case protocol.OpErr:
		c.manager.deps.Broker.Log().Errorf("%s - Gateway Error '%s'", c.conn, p.Arg)
		link.RecordPeerError(c.conn, string(p.Arg))
		return protocol.ErrClientError
	}
	if !c.registered.Load() && op != protocol.OpOK {
		// The other server has not identified itself yet.
		return link.SilentCloseError(protocol.ProtocolViolation)
	}
	if c.IsOutbound() {
		if op == protocol.OpMsg && c.conn.ReceiveCall(p) { // the response to a call returns on the connection that carried it
			return nil
		}
		return c.handleInterest(op, p)
	}
	switch op {
	case protocol.OpMsg, protocol.OpHMsg:
		return link.Receive(c.conn, c.accounts.Find(c.manager.deps.Broker, p.Account), p, c)
	case protocol.OpSubscribe, protocol.OpUnsubscribe, protocol.OpAccountSub, protocol.OpAccountUnsub:
		return link.SilentCloseError(protocol.ProtocolViolation) // [G-36]
	}
	return nil
}

// HandleParseError is called when the parser rejects the other server's input. It logs the error, but publishes no
// trace for a rejected message.
func (c *Conn) HandleParseError(err error, p *protocol.Parser) {
	link.LogParseError(c.manager.deps.Broker.Log(), c.conn, err, p)
}

// infoTimeout is how long a dialed server may take to send its INFO. It is shorter than the ping timeout, because the
// other addresses of the remote cluster are not tried until it has elapsed.
const infoTimeout = 5 * time.Second

// startInfoTimer starts a timer that closes a dialed connection if the other server sends no INFO in time.
func (c *Conn) startInfoTimer() {
	c.authTimer.Store(time.AfterFunc(infoTimeout, func() { c.conn.Close(protocol.StaleConnection) }))
}

// stopAuthTimer stops the handshake timeout.
func (c *Conn) stopAuthTimer() {
	if t := c.authTimer.Swap(nil); t != nil {
		t.Stop()
	}
}

// Regrant does nothing: a gateway has no user.
func (c *Conn) Regrant(*core.Grant) {}

// Closed is called when the connection has closed. It removes the connection from the Manager.
func (c *Conn) Closed(reason protocol.CloseReason) {
	c.stopAuthTimer()
	c.manager.deps.Broker.Log().Noticef("%s - Gateway connection closed: %s", c.conn, reason)
	if !c.IsOutbound() && !c.registered.Load() {
		c.manager.RecordRefusal(c.conn)
	}
	c.manager.unregister(c)
	if notify := c.manager.deps.Disconnected; notify != nil && c.registered.Load() {
		notify(c.conn.Name())
	}
}

// setInfo stores the other server's first INFO, and configures the connection for the features and limits that it
// announces.
func (c *Conn) setInfo(info *protocol.Info) {
	c.info.Store(info)
	c.conn.SetName(info.ServerName)
	style := core.ControlLineFormatter(formatWithoutOrigin)
	if info.GatewayOrigin { // [G-41]
		style, c.Parser.GatewayOrigin = protocol.AppendRouteMsg, !c.IsOutbound()
	}
	c.conn.ConfigureAsLink(style, info.Headers, info.Proto >= trace.Level) // [G-34] [G-40]
	c.conn.SetPeerLimits(0, info.MaxControlLine)
	c.conn.SetPeerIsMidge(info.Envelopes)
	c.traceDomains.SetPeer(c.conn, info)
}

// formatWithoutOrigin appends the control line of a message without its origin cluster, for a server that does not
// support LMSG on gateways.
func formatWithoutOrigin(dst []byte, m *protocol.LinkMsg) []byte {
	m.Origin = nil
	return protocol.AppendRouteMsg(dst, m)
}

// announcedAccounts is the set of accounts for which this server has sent its complete interest to the other server.
type announcedAccounts struct {
	mu              sync.Mutex
	accounts        map[string]bool
	reportedUnknown map[string]bool // unknown accounts that were reported to the other server with A-
}

// add adds an account to the set. It reports whether the account was already in the set, and whether the other server
// had been told that the account does not exist.
func (t *announcedAccounts) add(name string) (already, wasAbsent bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.accounts == nil {
		t.accounts = make(map[string]bool)
	}
	already, wasAbsent = t.accounts[name], t.reportedUnknown[name]
	t.accounts[name] = true
	delete(t.reportedUnknown, name)
	return already, wasAbsent
}

// maxAbsentAccounts limits how many accounts one connection reports to the other server as unknown (with A-). Each
// reported name is kept in memory.
const maxAbsentAccounts = 10000

// markReportedUnknown records that an account does not exist on this server. It reports whether the other server should
// be notified, which happens at most once for each account. [G-19]
func (t *announcedAccounts) markReportedUnknown(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reportedUnknown[name] || t.accounts[name] || len(t.reportedUnknown) >= maxAbsentAccounts {
		return false
	}
	if t.reportedUnknown == nil {
		t.reportedUnknown = make(map[string]bool)
	}
	t.reportedUnknown[name] = true
	return true
}
