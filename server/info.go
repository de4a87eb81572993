package server

import (
	"fmt"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

// fillBaseInfo fills in the server's current INFO, without the fields that differ between
// clients. [P-4]
func (s *Server) fillBaseInfo(info *protocol.Info) {
	opts := s.getOpts()
	s.id.fillInfo(info, opts)
	s.mu.Lock()
	if port, ok := addrPort(s.clientListener); ok {
		info.Port = port
	}
	lameDuck := s.state == stateLameDuck
	s.mu.Unlock()
	s.applyClientAdvertise(opts, info)
	info.LameDuck = lameDuck
	info.Cluster = s.ClusterName()
	if s.routes != nil {
		info.Dynamic = opts.Cluster.Name == "" && opts.Gateway.Name == ""
		info.ConnectURLs = s.routes.ClientURLs(!lameDuck)
	}
}

// fillFullInfo fills in the server's current INFO, including the JetStream fields. It is only for clients and
// leafnodes: a route or gateway peer that saw these fields would treat this server as a member of its meta group.
// [route.md 3.1]
func (s *Server) fillFullInfo(info *protocol.Info) {
	s.fillBaseInfo(info)
	info.JetStream = s.jetstream.Load() != nil
	info.Domain = s.getOpts().JetStreamDomain
}

// fillMonitoringInfo fills in the client INFO in the form that the monitoring pages show.
func (s *Server) fillMonitoringInfo(info *protocol.Info) {
	s.fillBaseInfo(info)
	info.AuthRequired = s.clients.Settings().AuthRequired
	info.WSConnectURLs = s.clusterWebSocketAddrs()
}

// newInfoFunc returns a function that allocates an INFO and fills it in.
func newInfoFunc(fill func(*protocol.Info)) func() *protocol.Info {
	return func() *protocol.Info {
		info := new(protocol.Info)
		fill(info)
		return info
	}
}

// applyClientAdvertise replaces the host and port in info with the client_advertise address, if one is configured.
func (s *Server) applyClientAdvertise(opts *Options, info *protocol.Info) {
	// The error can be ignored, because compileAccounts has already validated the address.
	if host, port, err := parseClientAdvertise(opts, info.Port); err == nil && host != "" {
		info.Host, info.Port = host, port
	}
}

// parseClientAdvertise parses the client_advertise address. If the address has no port, listenPort is returned. The
// host is empty if the option is not set.
func parseClientAdvertise(opts *Options, listenPort int) (host string, port int, err error) {
	if opts.ClientAdvertise == "" {
		return "", 0, nil
	}
	host, port, err = netx.SplitHostPort(opts.ClientAdvertise, listenPort)
	if err != nil {
		return "", 0, fmt.Errorf("client_advertise: %w", err)
	}
	return host, port, nil
}
