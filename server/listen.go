package server

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/midge-nats/midge/client"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

// The pauses after a failed accept, for example when there are no file descriptors left.
const (
	acceptPauseMin = 10 * time.Millisecond
	acceptPauseMax = time.Second
)

// listenForClients opens the client listener.
func listenForClients(opts *Options) (net.Listener, error) {
	port := opts.Port
	if port == -1 { // lower numbers are refused below
		port = 0
	}
	hp := netx.Join(opts.Host, port)
	l, err := netx.Listen(hp)
	if err != nil {
		return nil, fmt.Errorf("Error listening on port: %s, %q", hp, err) //nolint:errorlint // nats-server's text
	}
	return l, nil
}

// startClients opens the client listener and serves it.
func (s *Server) startClients(opts *Options) error {
	l, err := listenForClients(opts)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.clientL = l
	s.mu.Unlock()
	s.log.Noticef("Listening for client connections on %s", netx.Join(opts.Host, l.Addr().(*net.TCPAddr).Port))
	if opts.TLSConfig != nil {
		s.log.Noticef("TLS required for client connections")
	}
	s.goroutines.Go("accept", func() { s.acceptLoop(l, func(nc net.Conn) { s.serveClient(s.behindProxy(nc), s.clients) }) })
	return nil
}

// behindProxy lets a client's socket begin with a PROXY protocol header, if the options in
// force allow one. [V-20]
func (s *Server) behindProxy(nc net.Conn) net.Conn {
	if opts := s.getOpts(); opts.ProxyProtocol {
		return netx.NewProxyConn(nc, opts.ProxyProtocolTrusted)
	}
	return nc
}

// acceptLoop serves every connection of a listener until it is closed.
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

// serveClient serves one client until its connection ends.
func (s *Server) serveClient(nc net.Conn, clients *client.Server) {
	if !s.Running() {
		s.closeSocket(nc)
		return
	}
	s.monitor.Accepted()
	if most := s.getOpts().MaxConn; most > 0 && s.NumClients() >= most {
		s.log.Errorf("maximum connections exceeded")
		clients.Refuse(nc, protocol.ErrMaxConnections)
		return
	}
	clients.Serve(nc)
}

// network returns what links listen and dial with.
func network(opts *Options) netx.Network {
	if opts.Network != nil {
		return opts.Network
	}
	return netx.Sockets{}
}
