package leafnode

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// addedHeaderBytes allows for the headers that the other server adds to a message of the full
// max_payload, as for an import. Otherwise any of its users could close the link. [L-35]
const addedHeaderBytes = 4 << 10

// Conn is the leafnode protocol's half of a connection.
type Conn struct {
	// Immutable after the handshake.
	conn       *core.Conn
	manager    *Manager
	remote     *Remote    // that was dialed; nil for an accepted connection
	mode       string     // compression mode, as negotiated
	compressed *link.Conn // nil without compression
	dialer     *dialer    // of the remote, whose goroutine is the read loop

	// Set on registration and immutable from then on.
	account       *core.Account
	cluster       string // of the other server
	origin        []byte // the same, for messages
	remoteAccount string // the account that it is bound to on the other server
	// extendsDomain is set for a link of the system account within one JetStream domain: the other
	// server sends API requests on behalf of all accounts.
	extendsDomain bool
	isolated      bool // gets no interest of other leafnodes

	// Owned by the read loop.
	core.Operations
	registered bool
	negotiated bool // compression has been negotiated
	hello      *protocol.LinkConnect
	retryAfter time.Duration // before the hub is dialed again
	requesters requesters
	// mappedPermissions holds the configured denials, without those that follow from the domains. API
	// requests of the system account must pass them after mappings too.
	mappedPermissions *access.Permissions
	peerExtends       bool // the other server has JetStream, a domain, or interest in the API

	// permissions is what the other server may do here and which interest it gets; receivePermissions
	// are the rules for the messages that it sends. Read anywhere.
	permissions, receivePermissions atomic.Pointer[access.Permissions]

	timer atomic.Pointer[time.Timer]

	// sent counts the interest that was sent to the other server. Guarded by the
	// account's interest lock.
	sent link.Tally
}

func (m *Manager) newConn(nc net.Conn, r *Remote) *Conn {
	s, kind := m.settings(), core.KindLeafHub
	if r != nil && !r.Hub {
		kind = core.KindLeafSpoke
	}
	c := &Conn{manager: m, remote: r}
	c.conn = m.deps.Broker.NewConn(nc, kind, c)
	c.Operations = core.NewOperations(c.conn, protocol.Leaf, c)
	c.Parser.HeaderAllowance = addedHeaderBytes
	c.conn.SetLimits(s.MaxPending, s.WriteDeadline, 0)
	c.conn.SetInputLimits(s.MaxPayload, s.MaxControlLine)
	return c
}

// Core returns the connection itself.
func (c *Conn) Core() *core.Conn { return c.conn }

// Compression returns the compression mode for sending.
func (c *Conn) Compression() string {
	if c.compressed != nil {
		return c.compressed.Level()
	}
	return c.mode
}

// compress wraps a connection in the negotiated compression.
func (c *Conn) compress(nc net.Conn, s link.Compression) net.Conn {
	c.compressed = link.NewConn(nc, c.mode, s)
	return c.compressed
}

// Spoke reports whether this server is the spoke.
func (c *Conn) Spoke() bool { return c.conn.Kind().IsSpoke() }

// Account returns the account that the connection is bound to.
func (c *Conn) Account() *core.Account { return c.account }

// Isolated reports whether the other server gets no interest of other leafnodes.
func (c *Conn) Isolated() bool { return c.isolated }

// HandleOp processes one operation of the other server.
func (c *Conn) HandleOp(op protocol.Op, p *protocol.Parser) error {
	switch op {
	case protocol.OpMsg, protocol.OpHMsg:
		return c.handleMessage(p)
	case protocol.OpSubscribe:
		return c.addInterest(p)
	case protocol.OpUnsubscribe:
		c.conn.RemoveInterest(p.Key)
	case protocol.OpPing:
		c.conn.AnswerPing()
	case protocol.OpPong:
		c.conn.NotePong()
		if c.compressed != nil {
			c.compressed.Measured(c.conn.RTT())
		}
	case protocol.OpConnect:
		return c.handleConnect(p.Arg)
	case protocol.OpInfo:
		return c.handleInfo(p.Arg)
	case protocol.OpErr:
		c.handleErr(string(p.Arg))
	}
	return nil // PUB and +OK mean nothing here
}

// Refused logs input that the parser refused, and counts a message that is too large. Such messages
// are not traced.
func (c *Conn) Refused(err error, p *protocol.Parser) {
	link.LogRefused(c.log(), c.conn, err, p)
	if errors.Is(err, protocol.ErrMaxPayload) && c.registered {
		c.conn.Publisher().DropTooLarge(c.account, p.Subject)
	}
}

// Closed takes the connection out of the account.
func (c *Conn) Closed(reason protocol.CloseReason) {
	c.stopTimer()
	name := ""
	if n := c.conn.Name(); n != "" {
		name = " - Remote: " + n
	}
	c.log().Noticef("%s - Leafnode connection closed: %s%s", c.conn, reason, name)
	c.manager.unregister(c)
}

// handleErr handles an -ERR from the other server, which closes the connection itself if it has to.
// [L-27] [L-22]
func (c *Conn) handleErr(text string) {
	text = strings.Trim(text, "'")
	c.log().Errorf("%s - Leafnode Error '%s'", c.conn, text)
	switch {
	case strings.Contains(text, "Loop detected"), strings.Contains(text, sameCluster.Text):
		c.retryAfter = longPause
	case strings.Contains(text, "minimum version required"):
		c.retryAfter = versionPause
	}
}

func (c *Conn) log() core.Logger { return c.manager.deps.Broker.Log() }

func (c *Conn) stopTimer() {
	if t := c.timer.Swap(nil); t != nil {
		t.Stop()
	}
}
