package server

import (
	"fmt"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

// baseInfo fills in the server's current INFO, without the fields that differ between
// clients. [P-4]
func (s *Server) baseInfo(info *protocol.Info) {
	opts := s.getOpts()
	s.id.info(info, opts)
	s.mu.Lock()
	if port, ok := addrPort(s.clientL); ok {
		info.Port = port
	}
	lameDuck := s.state == stateLameDuck
	s.mu.Unlock()
	s.advertise(opts, info)
	info.LameDuck = lameDuck
	info.Cluster = s.ClusterName()
	if s.routes != nil {
		info.Dynamic = opts.Cluster.Name == "" && opts.Gateway.Name == ""
		info.ConnectURLs = s.routes.ClientURLs(!lameDuck)
	}
}

// fullInfo is baseInfo with the fields about JetStream, for clients and leafnodes only. Routes and gateways
// would take a server that sets them for a member of their meta group. [route.md 3.1]
func (s *Server) fullInfo(info *protocol.Info) {
	s.baseInfo(info)
	info.JetStream = s.jetstream.Load() != nil
	info.Domain = s.getOpts().JetStreamDomain
}

// monitoredInfo fills in the INFO of clients as monitoring shows it.
func (s *Server) monitoredInfo(info *protocol.Info) {
	s.baseInfo(info)
	info.AuthRequired = s.clients.Settings().AuthRequired
	info.WSConnectURLs = s.clusterWebAddrs()
}

// newInfo returns a function that allocates an INFO and fills it in.
func newInfo(fill func(*protocol.Info)) func() *protocol.Info {
	return func() *protocol.Info {
		info := new(protocol.Info)
		fill(info)
		return info
	}
}

// advertise puts the configured public address in place of the listen address.
func (s *Server) advertise(opts *Options, info *protocol.Info) {
	if host, port, err := advertised(opts, info.Port); err == nil && host != "" { // compileAccounts has checked it
		info.Host, info.Port = host, port
	}
}

// advertised returns the public address for clients, with a port if it names
// none. The host is empty if there is no such address.
func advertised(opts *Options, listening int) (host string, port int, err error) {
	if opts.ClientAdvertise == "" {
		return "", 0, nil
	}
	if host, port, err = netx.HostPort(opts.ClientAdvertise, listening); err != nil {
		return "", 0, fmt.Errorf("client_advertise: %w", err)
	}
	return host, port, nil
}
