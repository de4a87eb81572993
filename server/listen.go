package server

import (
	"errors"
	"fmt"
	"math"
	"net"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/client"
	"github.com/midge-nats/midge/protocol"
)

// The minimum and maximum backoff after a failed accept, for example when the process has run out of file
// descriptors.
const (
	acceptPauseMin = 10 * time.Millisecond
	acceptPauseMax = time.Second
)

// listenForClients opens the client listener.
func (s *Server) listenForClients(opts *Options) (net.Listener, error) {
	port := opts.Port
	// -1 selects a free port. Other negative ports make Listen fail below.
	if port == -1 {
		port = 0
	}
	hp := netx.JoinHostPort(opts.Host, port)
	l, err := s.clientNetwork.Listen(hp)
	if err != nil {
		return nil, fmt.Errorf("Error listening on port: %s, %q", hp, err) //nolint:errorlint // nats-server's text
	}
	return l, nil
}

// startClientListener opens the client listener and serves it.
func (s *Server) startClientListener(opts *Options) error {
	l, err := s.listenForClients(opts)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.clientListener = l
	s.mu.Unlock()
	s.log.Noticef("Listening for client connections on %s", netx.JoinHostPort(opts.Host, l.Addr().(*net.TCPAddr).Port))
	if opts.TLSConfig != nil {
		s.log.Noticef("TLS required for client connections")
	}
	s.goroutines.Go("accept", func() { s.acceptLoop(l, func(nc net.Conn) { s.serveClient(s.wrapProxyProtocol(nc), s.clients) }) })
	return nil
}

// wrapProxyProtocol wraps a client's socket so that it accepts a PROXY protocol header, if the current options enable
// that protocol. [V-20]
func (s *Server) wrapProxyProtocol(nc net.Conn) net.Conn {
	if opts := s.getOpts(); opts.ProxyProtocol {
		return netx.NewProxyConn(nc, opts.ProxyProtocolTrusted)
	}
	return nc
}

// acceptLoop accepts connections and calls serve for each on a new goroutine, until the listener is closed.
func (s *Server) acceptLoop(l net.Listener, serve func(net.Conn)) {
	pause := acceptPauseMin
	for {
		nc, err := l.Accept()
		switch {
		case err == nil:
			pause = acceptPauseMin
			s.goroutines.Go("client", func() { serve(nc) })
		case errors.Is(err, net.ErrClosed):
			return
		default:
			s.log.Errorf("Accept error: %v, retrying in %v", err, pause)
			select {
			case <-time.After(pause):
				pause = min(2*pause, acceptPauseMax)
			case <-s.stopping:
				return
			}
		}
	}
}

// isFull reports whether max_connections or the container's memory leaves no room for another client. A negative limit
// admits none. [C-25]
func (s *Server) isFull() bool {
	const clientBytes = 24 << 10
	n := s.NumClients()
	areMany := n >= memlimit.Cap(math.MaxInt, 4*clientBytes) // they take a quarter of the memory
	return n >= s.getOpts().MaxConn || s.broker.LacksMemoryFor("connections", areMany)
}

// serveClient serves one client until its connection ends.
func (s *Server) serveClient(nc net.Conn, clients *client.Server) {
	// A client whose WebSocket handshake has outlasted the listener would miss its turn to be closed with care.
	if !s.Running() || s.isDraining() {
		s.closeSocket(nc)
		return
	}
	s.monitor.IncrementTotalClients()
	if s.isFull() {
		s.log.Errorf("maximum connections exceeded")
		clients.Refuse(nc, protocol.ErrMaxConnections)
		return
	}
	clients.Serve(nc)
}

// network returns the network on which routes, gateways and leafnodes listen and dial: real sockets, unless the
// options provide a replacement.
func network(opts *Options) netx.Network {
	if opts.Network != nil {
		return opts.Network
	}
	return netx.Sockets{}
}
