package route

import (
	"bytes"
	"net"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// level is the protocol level of this server: it traces messages. [T-34]
const level = trace.Level

// Conn is the route protocol's half of a connection to another server.
type Conn struct {
	// Immutable after construction.
	conn         *core.Conn
	manager      *Manager
	settings     *Settings // in force when it was created
	url          *url.URL  // that was dialed; nil for an accepted connection
	address      string    // that the URL resolved to
	explicit     bool      // the URL is configured
	configuredAs string    // see target.configuredAs
	gossip       int       // gossip mode, if it was dialed because of gossip
	server       string    // the server whose pool or dedicated account it was dialed for; "" for a first connection

	// Owned by the read loop.
	core.Operations
	negotiated   bool // compression has been negotiated
	connected    bool // the dialer's CONNECT was accepted
	registered   bool
	guardedBy    string // the other server's id, if its first INFO requires credentials
	unauthorized bool   // the other server has refused the credentials
	filling      bool   // the next connection of the pool is being dialed
	accounts     link.AccountCache

	// Set on registration and immutable from then on.
	slot      int    // in the pool
	dedicated string // to an account, "" for the pool's
	// dedicatedName is the same, nil for the pool's.
	dedicatedName []byte

	mode       string     // compression mode, as negotiated
	compressed *link.Conn // nil without compression

	open    atomic.Bool // registered and announced, so it may be used
	refused atomic.Bool // the other server does not have this account

	lateProbe atomic.Pointer[<-chan struct{}] // the last probe on which AwaitInterest timed out

	info      atomic.Pointer[protocol.Info] // the other server's INFO
	authTimer atomic.Pointer[time.Timer]

	presented atomic.Pointer[link.Credentials] // by the other server, on an accepted connection
	login     link.Login                       // of this server, on a dialed connection

	// sent are the accounts whose whole interest was sent to the other server. Guarded
	// by each account's interest lock and, between accounts, by mu.
	sent sentAccounts
}

func (m *Manager) newConn(nc net.Conn, t *target) *Conn {
	s := m.settings()
	c := &Conn{manager: m, settings: s}
	if t != nil {
		c.url, c.explicit, c.gossip, c.server, c.dedicated = t.url, t.explicit, t.gossip, t.server, t.account
		c.address, c.configuredAs = nc.RemoteAddr().String(), t.configuredAs
	}
	c.conn = m.deps.Broker.NewConn(nc, core.KindRoute, c)
	c.Operations = core.NewOperations(c.conn, protocol.Route, c)
	c.Parser.Dedicated = c.dedicated != ""
	c.conn.SetLimits(s.MaxPending, s.WriteDeadline, 0)
	c.conn.SetInputLimits(-1, s.MaxControlLine)
	c.conn.SetSendPermissions(s.Export) // denied subjects are filtered even under a wider subscription
	return c
}

// Core returns the connection itself.
func (c *Conn) Core() *core.Conn { return c.conn }

// Info returns the other server's INFO, nil before it has arrived.
func (c *Conn) Info() *protocol.Info { return c.info.Load() }

// Solicited reports whether this server dialed, and whether the route is configured.
func (c *Conn) Solicited() (dialed, configured bool) { return c.url != nil, c.explicit }

// Presented returns the credentials in the other server's latest CONNECT, nil without one.
func (c *Conn) Presented() *link.Credentials { return c.presented.Load() }

// HandleOp processes one operation of the other server.
func (c *Conn) HandleOp(op protocol.Op, p *protocol.Parser) error {
	switch op {
	case protocol.OpMsg, protocol.OpHMsg, protocol.OpSubscribe, protocol.OpUnsubscribe:
		if !c.registered {
			return link.CloseSilently(protocol.ProtocolViolation) // the message format is not known before INFO
		}
	}
	switch op {
	case protocol.OpMsg, protocol.OpHMsg:
		return link.Receive(c.conn, c.accountOf(p.Account), p, c)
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
		c.manager.dialNextOfPool(c)
	case protocol.OpConnect:
		return link.Logged(c.manager.deps.Broker.Log(), c.conn, c.handleConnect(p.Arg))
	case protocol.OpInfo:
		return link.Logged(c.manager.deps.Broker.Log(), c.conn, c.handleInfo(p.Arg))
	case protocol.OpErr:
		c.manager.deps.Broker.Log().Errorf("%s - Route Error '%s'", c.conn, p.Arg)
		c.unauthorized = bytes.Contains(p.Arg, []byte(protocol.ErrAuthorization.Text))
		c.refused.Store(c.dedicated != "" && !c.unauthorized)
		return protocol.ErrClientError
	}
	return nil // A+, A- and +OK mean nothing here
}

// Refused logs input that the parser refused. Such messages are not traced.
func (c *Conn) Refused(err error, p *protocol.Parser) {
	link.LogRefused(c.manager.deps.Broker.Log(), c.conn, err, p)
}

// Dedicated returns the account that the connection is for, "" for the pool's.
func (c *Conn) Dedicated() string { return c.dedicated }

// Compression returns the compression mode for sending.
func (c *Conn) Compression() string {
	if c.compressed != nil {
		return c.compressed.Level()
	}
	return c.mode
}

// Regrant does nothing: a route has no user.
func (c *Conn) Regrant(*core.Grant) {}

// Closed takes the connection out of the cluster.
func (c *Conn) Closed(reason protocol.CloseReason) {
	c.stopTimer()
	c.manager.deps.Broker.Log().Noticef("%s - Router connection closed: %s", c.conn, reason)
	c.manager.unregister(c)
}

// addInterest records the other server's interest. It creates an account that is unknown here:
// interest is sent only once, so the account's first user or a later reload would miss it.
func (c *Conn) addInterest(p *protocol.Parser) error {
	if !c.manager.settings().Export.MaySubscribe(string(p.Subject), "") {
		return nil
	}
	acc := c.accountOf(p.Account)
	if acc == nil {
		acc = c.manager.deps.Broker.Account(string(c.accountName(p.Account)))
	}
	err := c.conn.AddInterest(acc, p.Subject, p.Queue, p.Origin, p.Key, p.Weight)
	if err != nil {
		c.manager.deps.Broker.Log().Debugf("%s - Interest in %q: %v", c.conn, p.Subject, err)
	}
	return nil
}
