package client

import (
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// Server is the state that all clients of a listener share.
type Server struct {
	broker        *core.Broker
	auth          core.Authenticator
	fillInfo      func(*protocol.Info) // fills in this server's INFO, without the per-client fields
	settings      atomic.Pointer[Settings]
	systemAccount func() *core.Account // returns the system account, or nil if there is none
	tlsThrottle   handshakeThrottle
	conns         sync.Map // connection id -> *Conn, for each open client
}

// NewServer returns a Server for the clients of one listener. The info argument is a function that fills in the
// server's current INFO. The system argument is a function that returns the system account.
func NewServer(b *core.Broker, auth core.Authenticator, info func(*protocol.Info), system func() *core.Account, s *Settings) *Server {
	srv := &Server{broker: b, auth: auth, fillInfo: info, systemAccount: system}
	srv.settings.Store(s)
	b.SetProtocolLog(s.ProtocolLog)
	return srv
}

// Settings returns the current settings.
func (s *Server) Settings() *Settings { return s.settings.Load() }

// Apply installs new settings. Limits and ping settings apply at once to all clients; the other settings apply only
// to new clients. [C-18]
func (s *Server) Apply(next *Settings) {
	s.settings.Store(next)
	s.broker.SetProtocolLog(next.ProtocolLog)
	s.eachConn(func(c *Conn) { c.applyLimits(next) })
}

// SendInfo sends the current INFO to every client that supports asynchronous INFO. It is called when the server URLs
// change or lame duck mode begins. A client that is still waiting for its first PONG is skipped, because it does not
// expect an INFO yet; it is sent one after that PONG. [P-27]
func (s *Server) SendInfo() {
	s.eachConn(func(c *Conn) {
		if o := c.conn.ConnectOptions(); o != nil && o.Protocol >= 1 && c.firstPongSent.Load() {
			c.infoMu.Lock()
			defer c.infoMu.Unlock()
			info := c.newInfo()
			c.conn.Send(info.encode())
			info.free()
		}
	})
}

// SendLameDuck asks the client with the given connection id to reconnect to another server, and reports whether that
// client was found. [M-14]
func (s *Server) SendLameDuck(id uint64) bool {
	found, ok := s.conns.Load(id)
	if !ok {
		return false
	}
	c := found.(*Conn)
	info := c.newInfo()
	defer info.free()
	info.LameDuck = true
	c.conn.Send(info.encode())
	return true
}

// eachConn calls fn for every open client of this server.
func (s *Server) eachConn(fn func(c *Conn)) {
	s.conns.Range(func(_, c any) bool {
		fn(c.(*Conn))
		return true
	})
}
