package client

import (
	"crypto/rand"
	"encoding/base64"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// Conn implements the client protocol for one connection. It wraps a core.Conn, which calls back into it through the
// core.Peer interface.
type Conn struct {
	// Immutable after construction.
	conn      *core.Conn
	server    *Server
	inProcess bool // the client is part of this process, so it may use TLS but need not

	// Owned by the read loop.
	core.OpDispatcher
	verbose         bool // acknowledge each accepted operation with +OK
	pedantic        bool // send an error for a publish to an invalid subject
	noResponders    bool // send status 503 for a request that has no subscriber
	headers         bool // both the client and the server support message headers
	connectAccepted bool // CONNECT was accepted
	changedInterest bool // the client has sent SUB or UNSUB since its last PING

	// Safe to read from any goroutine.
	proxy         *netx.ProxyConn            // the socket; nil unless the listener accepts the PROXY protocol
	firstPongSent atomic.Bool                // whether the client has been sent the PONG for its first PING after CONNECT
	authTimer     atomic.Pointer[time.Timer] // enforces the authentication timeout
	traceInbox    atomic.Pointer[string]     // prefix of the destinations that AllowTraceInbox has allowed

	// infoMu is held from reading the server's state for an INFO until that INFO is queued, so that an older list of
	// URLs cannot overtake a newer one.
	infoMu sync.Mutex
}

// nonceBytes is the number of random bytes in the nonce that INFO carries. In base64 they take 15 characters. [P-22]
const nonceBytes = 11

func (s *Server) newConn(nc net.Conn) *Conn {
	c := &Conn{server: s, inProcess: netx.IsPipe(nc), verbose: true, pedantic: true}
	c.proxy, _ = nc.(*netx.ProxyConn)
	c.conn = s.broker.NewConn(nc, core.KindClient, c)
	c.OpDispatcher = core.NewOpDispatcher(c.conn, protocol.Client, c)
	c.Parser.MaxConnectLine = s.Settings().MaxConnectLine
	s.conns.Store(c.conn.ID(), c)
	c.applyLimits(s.Settings())
	if s.Settings().SendNonce {
		var raw [nonceBytes]byte
		rand.Read(raw[:]) // never returns an error: on failure it crashes the program
		c.conn.SetNonce(base64.RawURLEncoding.EncodeToString(raw[:]))
	}
	s.broker.Log().Debugf("%s - Client connection created", c.conn)
	return c
}

// applyLimits sets the connection's limits and ping settings.
func (c *Conn) applyLimits(s *Settings) {
	subs, payload := c.conn.Grant().EffectiveLimits(s.MaxSubs, s.MaxPayload)
	c.conn.SetLimits(s.MaxPending, s.WriteDeadline, subs)
	c.conn.SetRetryWrites(s.RetryWrites)
	c.conn.SetInputLimits(payload, s.MaxControlLine)
	c.conn.StartPing(s.PingInterval, s.MaxPingsOut, false)
}

// HandleOp processes one operation. If the server requires no credentials, the first operation need not be CONNECT.
func (c *Conn) HandleOp(op protocol.Op, p *protocol.Parser) error {
	if c.conn.Grant() == nil && op != protocol.OpConnect {
		if err := c.admitWithoutConnect(); err != nil {
			return err
		}
	}
	if t := c.server.broker.ProtocolLog(); t != nil {
		c.logOperation(t, op, p)
	}
	switch op {
	case protocol.OpPub, protocol.OpHPub:
		return c.publish(op, p)
	case protocol.OpSub:
		c.changedInterest = true
		return c.subscribe(p)
	case protocol.OpUnsub:
		c.changedInterest = true
		return c.unsubscribe(p)
	case protocol.OpPing:
		c.handlePing()
	case protocol.OpPong:
		c.conn.HandlePong()
	case protocol.OpConnect:
		return c.handleConnect(p.Arg)
	case protocol.OpErr:
		return protocol.ErrClientError
	case protocol.OpInfo:
		// INFO from a client is ignored, but it must be well formed.
		_, err := protocol.ParseInfo(p.Arg)
		return err
	}
	return nil // +OK from a client is ignored
}

// handlePing responds to PING. After the first PONG, a client with protocol version 1 is also sent an INFO that names
// its account. [P-6]
func (c *Conn) handlePing() {
	if sandbox := c.server.broker.Sandbox(); sandbox != nil && c.changedInterest {
		c.changedInterest = false
		sandbox.AwaitInterest()
	}
	c.conn.HandlePing()
	c.conn.LogSent("PONG")
	if o := c.conn.ConnectOptions(); o == nil || o.Protocol < 1 || c.firstPongSent.Swap(true) {
		return
	}
	c.infoMu.Lock()
	defer c.infoMu.Unlock()
	info := c.newInfo()
	defer info.free()
	info.ConnectInfo = true
	acc := c.conn.Account()
	info.RemoteAccount = acc.Name()
	info.IsSystem = acc == c.server.systemAccount()
	info.AuthRequired = c.server.Settings().AuthRequired
	c.conn.Reply(info.encode())
}

// Closed implements core.Peer. It stops the authentication timer and unregisters the client from the Server.
func (c *Conn) Closed(protocol.CloseReason) {
	stopTimer(&c.authTimer)
	c.server.conns.Delete(c.conn.ID())
}

// stopTimer stops and clears the timer in t, if there is one.
func stopTimer(t *atomic.Pointer[time.Timer]) {
	if timer := t.Swap(nil); timer != nil {
		timer.Stop()
	}
}
