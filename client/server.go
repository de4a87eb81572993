package client

import (
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// Server is what all clients of a listener have in common.
type Server struct {
	broker     *core.Broker
	auth       core.Authenticator
	info       func(*protocol.Info) // fills in this server's INFO, without the per-client fields
	settings   atomic.Pointer[Settings]
	system     func() *core.Account // nil without a system account
	handshakes handshakeThrottle
	conns      sync.Map // the open clients, as *Conn by their connection's number
}

// NewServer makes the client side of a server. info fills in the current INFO; system returns the
// account whose users may publish to $NRG subjects.
func NewServer(b *core.Broker, auth core.Authenticator, info func(*protocol.Info), system func() *core.Account, s *Settings) *Server {
	srv := &Server{broker: b, auth: auth, info: info, system: system}
	srv.settings.Store(s)
	b.SetProtocolLog(s.ProtocolLog)
	return srv
}

// Settings returns the settings in force.
func (s *Server) Settings() *Settings { return s.settings.Load() }

// Apply installs new settings. Limits and pings change at once for every client, the rest only for
// new ones. [C-18]
func (s *Server) Apply(next *Settings) {
	s.settings.Store(next)
	s.broker.SetProtocolLog(next.ProtocolLog)
	s.eachConn(func(c *Conn) { c.applyLimits(next) })
}

// SendInfo sends the current INFO to every client that accepts asynchronous ones, after the URLs
// changed or lame duck mode began. Clients that are still connecting expect only PONG, and get the
// INFO after it. [P-27]
func (s *Server) SendInfo() {
	s.eachConn(func(c *Conn) {
		if o := c.conn.Connect(); o != nil && o.Protocol >= 1 && c.ponged.Load() {
			info := c.newInfo()
			c.conn.Send(info.text())
			info.free()
		}
	})
}

// SendLameDuck asks one client to reconnect elsewhere, and reports whether it is connected here.
// [M-14]
func (s *Server) SendLameDuck(id uint64) bool {
	found, ok := s.conns.Load(id)
	if !ok {
		return false
	}
	c := found.(*Conn)
	info := c.newInfo()
	defer info.free()
	info.LameDuck = true
	c.conn.Send(info.text())
	return true
}

// eachConn calls fn for every open client of this server.
func (s *Server) eachConn(fn func(c *Conn)) {
	s.conns.Range(func(_, c any) bool {
		fn(c.(*Conn))
		return true
	})
}
