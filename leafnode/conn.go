package leafnode

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// addedHeaderBytes is the amount by which a received message may exceed max_payload. The other server can add
// headers, for example for an import, to a message that already has the maximum size. Without this allowance, any
// user of that server could cause the connection to be closed. [L-35]
const addedHeaderBytes = 4 << 10

// Conn is a leafnode connection. It implements the leafnode protocol on top of a core.Conn.
type Conn struct {
	// Immutable after the handshake.
	conn            *core.Conn
	manager         *Manager
	remote          *Remote       // the remote that was dialed; nil for an accepted connection
	compressionMode string        // compression mode, as negotiated
	compressedConn  *link.Conn    // nil without compression
	dialer          *dialer       // the dialer that made the connection, if any; its goroutine runs the read loop
	requests        *openRequests // nil unless this server has dialed
	initialSettings *Settings     // the settings when the connection was made

	// Set on registration and immutable from then on.
	account        *core.Account
	cluster        string   // the other server's cluster name
	origin         []byte   // the other server's cluster name as bytes, for the Origin of received messages
	remoteAccount  string   // the connection's account on the other server
	peerDomain     string   // the other server's JetStream domain
	deniedByDomain []string // the result of subjectsDeniedByDomain
	// extendsDomain is set if this is a connection of the system account and both servers are in the same JetStream
	// domain. The other server then sends JetStream API requests on behalf of all accounts.
	extendsDomain bool
	isolated      bool // the interest of other leafnodes is not sent to the other server

	// Owned by the read loop.
	core.OpDispatcher
	registered            bool                  // the handshake is complete; see Manager.register
	compressionNegotiated bool                  // compression has been negotiated
	peerConnect           *protocol.LinkConnect // the other server's CONNECT; nil if this server dialed
	retryAfter            time.Duration         // pause before the hub is dialed again; 0 for the default
	subsLimitLogged       time.Time             // when a subscription beyond the limit was last logged
	infoCorrector         requestInfoCorrector  // corrects the account in the request info header of received messages
	peerUsesJetStream     bool                  // the other server has JetStream, a domain, or interest in the JetStream API
	isWithdrawn           bool                  // the spoke is ready to move, and its interest is withdrawn; see move.go

	sources         permissionSources
	deniesStateAcks bool // see warnIfStateAcksAreDenied; guarded like sources.user

	// permissions determines which interest is exchanged with the other server. receivePermissions determines which
	// messages the other server may send to this server. Both may be read from any goroutine.
	permissions, receivePermissions atomic.Pointer[access.Permissions]
	rules                           atomic.Pointer[access.LinkRules] // the settings that the permissions come from
	// mappedPermissions is used for a second check after subject mappings have been applied. It denies the subjects
	// that the configuration forbids the other server to send, but not the subjects that are denied only because the
	// JetStream domains differ.
	mappedPermissions atomic.Pointer[access.Permissions]

	handshakeTimer atomic.Pointer[time.Timer] // closes the connection if the handshake takes too long

	isMoving atomic.Bool // the hub is about to stop, and has asked the spoke to move

	// infoMu ensures that the last INFO sent to a spoke has the payload limit that is in force. It guards
	// connectInfoSent.
	infoMu          sync.Mutex
	connectInfoSent bool // this server has responded to the spoke's CONNECT

	// sentInterest counts the subscriptions behind each interest that was announced to the other server. sentUnder
	// decides which of them are withheld. Both are guarded by the account's interest lock.
	sentInterest link.InterestCounts
	sentUnder    interestRules
}

func (m *Manager) newConn(nc net.Conn, r *Remote) *Conn {
	s, kind := m.settings(), core.KindLeafHub
	if r != nil && !r.IsHub {
		kind = core.KindLeafSpoke
	}
	c := &Conn{manager: m, remote: r, initialSettings: s}
	c.conn = m.deps.Broker.NewConn(nc, kind, c)
	c.OpDispatcher = core.NewOpDispatcher(c.conn, protocol.Leaf, c)
	c.Parser.MaxConnectLine = s.MaxConnectLine
	c.Parser.HeaderAllowance = addedHeaderBytes
	c.conn.SetLimits(s.MaxPending, s.WriteDeadline, 0)
	c.conn.SetInputLimits(s.MaxPayload, s.MaxControlLine)
	return c
}

// Core returns the underlying core.Conn.
func (c *Conn) Core() *core.Conn { return c.conn }

// Compression returns the compression mode for sending.
func (c *Conn) Compression() string {
	if c.compressedConn != nil {
		return c.compressedConn.Level()
	}
	return c.compressionMode
}

// startCompression wraps a connection in the negotiated compression.
func (c *Conn) startCompression(nc net.Conn, s link.Compression) net.Conn {
	c.compressedConn = link.NewConn(nc, c.compressionMode, s)
	return c.compressedConn
}

// IsSpoke reports whether this server is the spoke.
func (c *Conn) IsSpoke() bool { return c.conn.Kind().IsSpoke() }

// Account returns the account that the connection is bound to.
func (c *Conn) Account() *core.Account { return c.account }

// Isolated reports whether the interest of other leafnodes is withheld from the other server.
func (c *Conn) Isolated() bool { return c.isolated }

// HandleOp processes one protocol operation received from the other server.
func (c *Conn) HandleOp(op protocol.Op, p *protocol.Parser) error {
	switch op {
	case protocol.OpMsg, protocol.OpHMsg:
		return c.handleMessage(p)
	case protocol.OpSubscribe:
		return c.addInterest(p)
	case protocol.OpUnsubscribe:
		c.removeInterest(p.Key)
	case protocol.OpPing:
		if c.isWithdrawn {
			link.AwaitForwarding(c.conn)
		}
		c.conn.HandlePing()
	case protocol.OpPong:
		c.conn.HandlePong()
		if c.compressedConn != nil {
			c.compressedConn.RecordRTT(c.conn.RTT())
		}
	case protocol.OpConnect:
		return c.handleConnect(p.Arg)
	case protocol.OpInfo:
		return c.handleInfo(p.Arg)
	case protocol.OpErr:
		c.handleErr(string(p.Arg))
	}
	return nil // PUB and +OK are ignored on leafnode connections
}

// HandleParseError logs input that the parser refused. If the input is a message that exceeds max_payload,
// HandleParseError also counts it as dropped, unless it is trace-only. Such messages are not traced.
func (c *Conn) HandleParseError(err error, p *protocol.Parser) {
	link.LogParseError(c.log(), c.conn, err, p)
	if !errors.Is(err, protocol.ErrMaxPayload) || !c.registered {
		return
	}
	if h, _ := trace.Scan(p.Wire); !h.Only {
		c.conn.Publisher().RecordTooLargeDrop(c.account, p.Subject, p.Wire)
	}
}

// Closed is called when the connection has closed. It removes the connection from its account's list of leafnodes.
func (c *Conn) Closed(reason protocol.CloseReason) {
	c.stopHandshakeTimer()
	name := ""
	if n := c.conn.Name(); n != "" {
		name = " - Remote: " + strings.Trim(strconv.Quote(redact.Truncate(n)), `"`) // a refused peer has a name too
	}
	c.log().Noticef("%s - Leafnode connection closed: %s%s", c.conn, reason, name)
	if c.remote == nil && !c.conn.IsEstablished() {
		c.manager.RecordRefusal(c.conn)
	}
	c.manager.unregister(c)
}

// handleErr logs an -ERR from the other server, and lengthens the pause before reconnecting if the error points to a
// misconfiguration. It leaves the connection open: the other server closes it if the error is fatal. [L-27] [L-22]
func (c *Conn) handleErr(text string) {
	text = strings.Trim(text, "'")
	c.log().Errorf("%s - Leafnode Error '%s'", c.conn, text)
	if !strings.Contains(text, "Permissions Violation") { // the connection survives that
		link.RecordPeerError(c.conn, text)
	}
	switch {
	case strings.Contains(text, "Loop detected"), strings.Contains(text, errSameCluster.Text):
		c.retryAfter = misconfigurationPause
	case strings.Contains(text, "minimum version required"):
		c.retryAfter = versionPause
	}
}

func (c *Conn) log() core.Logger { return c.manager.deps.Broker.Log() }

func (c *Conn) stopHandshakeTimer() {
	if t := c.handshakeTimer.Swap(nil); t != nil {
		t.Stop()
	}
}
