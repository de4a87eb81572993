package server

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/client"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/transport/websocket"
	"github.com/midge-nats/midge/protocol"
)

// webSocketHandshakeTimeout is the default timeout of the WebSocket handshake, which follows that of TLS.
const webSocketHandshakeTimeout = 2 * time.Second

// webSocketServer holds the WebSocket part of a server: its listener, and the clients that connect through it. The
// listener also accepts leafnodes if a leafnode port is configured.
type webSocketServer struct {
	// Immutable after construction.
	clients *client.Server

	acceptOptions atomic.Pointer[websocket.AcceptOptions] // replaced on reload

	listener net.Listener // guarded by the server's mutex
}

// newWebSocketServer creates the WebSocket part of the server. It returns nil if no WebSocket port is configured.
func (s *Server) newWebSocketServer(opts *Options, p *auth.Policy) (*webSocketServer, error) {
	if opts.Websocket.Port == 0 {
		return nil, nil
	}
	w := &webSocketServer{clients: client.NewServer(s.broker, s.auth, s.fillWebSocketInfo, s.systemAccount, webSocketSettings(opts, p))}
	return w, w.apply(opts)
}

// apply builds the handshake rules from the options, which must already be validated, and installs them.
func (w *webSocketServer) apply(opts *Options) error {
	o := &opts.Websocket
	origins, err := websocket.NewOrigins(o.AllowedOrigins)
	if err != nil {
		return err
	}
	r := &websocket.AcceptOptions{
		TLS: o.TLSConfig, TLSTimeout: seconds(cmp.Or(o.TLSTimeout, conf.DefaultLinkTLSTimeout)),
		Timeout: cmp.Or(o.HandshakeTimeout, webSocketHandshakeTimeout), SameOrigin: o.SameOrigin, Origins: origins,
		MQTT: opts.MQTT.Port != 0, Compression: o.Compression, Headers: make(http.Header),
		// A WebSocket message may be as large as max_pending, the most data that can be queued for one connection.
		MaxMessage: opts.MaxPending,
	}
	for name, value := range o.Headers {
		r.Headers.Set(name, value)
	}
	for _, name := range []string{o.JWTCookie, o.UserCookie, o.PassCookie, o.TokenCookie} {
		if name != "" {
			r.Cookies = append(r.Cookies, name)
		}
	}
	w.acceptOptions.Store(r)
	return nil
}

// webSocketSettings converts the options to the settings for WebSocket clients.
func webSocketSettings(opts *Options, p *auth.Policy) *client.Settings {
	o := &opts.Websocket
	set := clientSettings(opts, p)
	// TLS is handled before the WebSocket handshake, not by the client protocol.
	set.TLS = nil
	set.HandshakeFirst = false
	set.AllowNonTLS = false
	set.AuthTimeout = cmp.Or(seconds(o.AuthTimeout), set.AuthTimeout)
	set.PingInterval = cmp.Or(o.PingInterval, set.PingInterval)
	return set
}

// startWebSocket opens the WebSocket listener.
func (s *Server) startWebSocket(opts *Options) error {
	if s.webSocket == nil {
		return nil
	}
	o := &opts.Websocket
	hp := netx.JoinHostPort(o.Host, max(o.Port, 0))
	l, err := netx.Listen(hp)
	if err != nil {
		return fmt.Errorf("unable to listen for websocket connections: %w", err)
	}
	s.mu.Lock()
	s.webSocket.listener = l
	s.mu.Unlock()
	port, _ := addrPort(l)
	s.log.Noticef("Listening for websocket clients on %s://%s", webSocketScheme(opts), netx.JoinHostPort(o.Host, port))
	if o.TLSConfig == nil {
		s.log.Warnf("Websocket not configured with TLS. DO NOT USE IN PRODUCTION!")
	}
	s.goroutines.Go("accept websocket", func() { s.acceptLoop(l, s.serveWebSocket) })
	return nil
}

func webSocketScheme(opts *Options) string {
	if opts.Websocket.TLSConfig == nil {
		return "ws"
	}
	return "wss"
}

// serveWebSocket performs the WebSocket handshake on a newly accepted connection, and then serves the client or
// leafnode.
func (s *Server) serveWebSocket(nc net.Conn) {
	shaken := make(chan struct{})
	s.goroutines.Go("websocket handshake", func() {
		select {
		case <-shaken:
		case <-s.stopping:
			// Abort the handshake, so that it does not delay the shutdown.
			s.closeSocket(nc)
		}
	})
	wc, err := s.webSocket.acceptOptions.Load().Accept(nc)
	close(shaken)
	if err != nil {
		if !netx.IsProbe(err) && !errors.Is(err, net.ErrClosed) {
			s.log.Errorf("%s - websocket handshake error: %v", nc.RemoteAddr(), err)
		}
		s.closeSocket(nc)
		return
	}
	switch {
	case strings.HasSuffix(wc.Path, websocket.MQTTPath):
		s.serveMQTT(wc)
	case !strings.HasSuffix(wc.Path, websocket.LeafPath):
		s.serveClient(wc, s.webSocket.clients)
	case s.leafListener() != nil && s.Running():
		s.leafnodes.Accept(wc)
	default:
		s.log.Errorf("Not configured to accept leaf node connections")
		s.closeSocket(nc)
	}
}

// closeSocket closes a socket that will not be served. An error is only logged at debug level.
func (s *Server) closeSocket(nc net.Conn) {
	if err := nc.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		s.log.Debugf("Close: %v", err)
	}
}

// fillWebSocketInfo fills in the INFO for a WebSocket client. It is like fillFullInfo, but the connect URLs are those
// of the cluster's WebSocket listeners.
func (s *Server) fillWebSocketInfo(info *protocol.Info) {
	s.fillFullInfo(info)
	if s.routes != nil {
		info.ConnectURLs = s.routes.WebSocketURLs(!info.LameDuck)
	}
}

// webSocketAddrs returns the addresses at which WebSocket clients can reach this server.
func (s *Server) webSocketAddrs() []string {
	if s.webSocket == nil {
		return nil
	}
	o := &s.getOpts().Websocket
	s.mu.Lock()
	port, ok := addrPort(s.webSocket.listener)
	s.mu.Unlock()
	if !ok {
		return nil
	}
	return reachableAddrs(o.Host, o.Advertise, port)
}

// webSocketVarz describes the WebSocket listener for monitoring.
func (s *Server) webSocketVarz() monitor.WebsocketOptsVarz {
	if s.webSocket == nil {
		return monitor.WebsocketOptsVarz{}
	}
	o := &s.getOpts().Websocket
	i := monitor.WebsocketOptsVarz{
		Host: o.Host, Port: o.Port, Advertise: o.Advertise, NoAuthUser: o.NoAuthUser, JWTCookie: o.JWTCookie,
		HandshakeTimeout: o.HandshakeTimeout, AuthTimeout: o.AuthTimeout, NoTLS: o.NoTLS,
		TLSMap: o.TLSBlock != nil && o.TLSBlock.Map, TLSOCSPPeerVerify: o.TLSBlock.VerifiesOCSP(),
		SameOrigin: o.SameOrigin, AllowedOrigins: o.AllowedOrigins, Compression: o.Compression,
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if port, ok := addrPort(s.webSocket.listener); ok {
		i.Port = port
	}
	return i
}

// clusterWebSocketAddrs returns the WebSocket addresses of all servers of the cluster, including this server.
func (s *Server) clusterWebSocketAddrs() []string {
	list := s.webSocketAddrs()
	if s.routes != nil {
		for _, a := range s.routes.WebSocketURLs(false) {
			if !slices.Contains(list, a) {
				list = append(list, a)
			}
		}
	}
	return list
}

// sendInfoToClients sends an updated INFO to all TCP and WebSocket clients.
func (s *Server) sendInfoToClients() {
	s.clients.SendInfo()
	if s.webSocket != nil {
		s.webSocket.clients.SendInfo()
	}
}

// reloadWebSocket applies changed options for WebSocket clients.
func (s *Server) reloadWebSocket(next *Options, p *auth.Policy) {
	if s.webSocket == nil {
		return
	}
	s.webSocket.clients.Apply(webSocketSettings(next, p))
	if err := s.webSocket.apply(next); err != nil {
		s.log.Errorf("Reload: %v", err)
	}
}
