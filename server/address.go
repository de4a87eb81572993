package server

import (
	"fmt"
	"net"
	"net/url"
)

// Addr returns the address of the client listener. It returns nil if the server is not listening or has been shut
// down. [E-4]
func (s *Server) Addr() net.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clientListener == nil || s.state == stateStopping {
		return nil
	}
	return s.clientListener.Addr()
}

// ClientURL returns the URL with which a client on this machine can connect, or "" if the server is not listening.
// The URL stays the same after Shutdown.
func (s *Server) ClientURL() string {
	opts := s.getOpts()
	s.mu.Lock()
	port, ok := addrPort(s.clientListener)
	s.mu.Unlock()
	if !ok {
		return ""
	}
	u := url.URL{Scheme: "nats", Host: net.JoinHostPort(localDialHost(opts.Host), fmt.Sprint(port))}
	if opts.TLSConfig != nil {
		u.Scheme = "tls"
	}
	return u.String()
}

// WebsocketURL returns the URL for a WebSocket client on this machine, "" when there is no
// WebSocket listener.
func (s *Server) WebsocketURL() string {
	if s.webSocket == nil {
		return ""
	}
	opts := s.getOpts()
	s.mu.Lock()
	port, ok := addrPort(s.webSocket.listener)
	s.mu.Unlock()
	if !ok {
		return ""
	}
	return (&url.URL{Scheme: webSocketScheme(opts), Host: net.JoinHostPort(localDialHost(opts.Websocket.Host), fmt.Sprint(port))}).String()
}

// localDialHost returns the host to dial from this machine in order to reach a listener that is bound to host.
func localDialHost(host string) string {
	switch host {
	case "", "0.0.0.0", "::":
		return "127.0.0.1"
	}
	return host
}

// ClusterAddr returns the address of the cluster port, nil when there is none.
func (s *Server) ClusterAddr() *net.TCPAddr {
	if s.routes == nil {
		return nil
	}
	a, _ := s.routes.Addr().(*net.TCPAddr)
	return a
}

// MonitorAddr returns the address of the monitoring endpoint, nil when there is
// none.
func (s *Server) MonitorAddr() *net.TCPAddr {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.http == nil {
		return nil
	}
	a, _ := s.http.listener.Addr().(*net.TCPAddr)
	return a
}

// GatewayAddr returns the address of the gateway port, nil when there is none.
func (s *Server) GatewayAddr() *net.TCPAddr {
	if s.gateways == nil {
		return nil
	}
	a, _ := s.gateways.Addr().(*net.TCPAddr)
	return a
}

// addrPort returns the port that l is bound to. It returns false if l is nil or not a TCP listener.
func addrPort(l net.Listener) (int, bool) {
	if l == nil {
		return 0, false
	}
	a, ok := l.Addr().(*net.TCPAddr)
	if !ok {
		return 0, false
	}
	return a.Port, true
}

// listenerPort pairs a listener with the option that sets its port. The option may be -1, which lets the server choose
// a free port.
type listenerPort struct {
	listener net.Listener        // nil if the listener is not open
	option   func(*Options) *int // returns the port field in the given options
}

// listenerPorts returns the listeners whose ports an embedding program can read back from its options. These are the
// client, cluster, leafnode, gateway, WebSocket and MQTT listeners, but not the monitoring listener.
func (s *Server) listenerPorts() []listenerPort {
	s.mu.Lock()
	defer s.mu.Unlock()
	ports := []listenerPort{
		{s.clientListener, func(o *Options) *int { return &o.Port }},
		{s.clusterListener(), func(o *Options) *int { return &o.Cluster.Port }},
		{s.leafListener(), func(o *Options) *int { return &o.LeafNode.Port }},
	}
	if s.gateways != nil {
		ports = append(ports, listenerPort{s.gateways.Listener(), func(o *Options) *int { return &o.Gateway.Port }})
	}
	if s.webSocket != nil {
		ports = append(ports, listenerPort{s.webSocket.listener, func(o *Options) *int { return &o.Websocket.Port }})
	}
	if s.mqtt != nil {
		ports = append(ports, listenerPort{s.mqtt.listener, func(o *Options) *int { return &o.MQTT.Port }})
	}
	return ports
}

// writeBackChosenPorts replaces each port of -1 in the caller's options with the port that the server chose. Tests use
// these values to build addresses, and to restart servers on the same ports. [E-2]
func (s *Server) writeBackChosenPorts() {
	for _, p := range s.listenerPorts() {
		if port, ok := addrPort(p.listener); ok && *p.option(s.callerOptions) == RANDOM_PORT {
			*p.option(s.callerOptions) = port
		}
	}
}

// resetAutoAssignedOptions sets a port in next back to -1, and the store directory back to "", if the server chose the
// value itself. Otherwise a reload would see the value as a change.
func (s *Server) resetAutoAssignedOptions(old, next *Options) {
	for _, p := range s.listenerPorts() {
		if port, ok := addrPort(p.listener); ok && *p.option(old) == RANDOM_PORT && *p.option(next) == port {
			*p.option(next) = RANDOM_PORT
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if old.StoreDir == "" && next.StoreDir == s.tempStoreDir {
		next.StoreDir = ""
	}
}
