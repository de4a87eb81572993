package server

import (
	"cmp"

	"github.com/midge-nats/midge/gateway"
	"github.com/midge-nats/midge/internal/auth/revocation"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// newGateways creates the gateway manager. It returns nil if gateways are not configured.
func (s *Server) newGateways(opts *Options) *gateway.Manager {
	set := gatewaySettings(opts)
	if set == nil {
		return nil
	}
	return gateway.New(gateway.Deps{
		Broker: s.broker, Info: newInfoFunc(s.fillGatewayInfo), SystemAccount: s.systemAccount, ClusterURLs: s.peerGatewayURLs, InCluster: s.isClusterMember,
		RouteTo: s.routeTo, SendToRoutes: s.sendToRoutes, InterestChanged: s.onGatewayInterestChanged, AccountChanged: s.onGatewayAccountInterest,
		CheckStaple: s.newOCSPStapleVerifier(revocation.KindGateway), Trust: s.verifyPeerCertOrClose,
		Auth: s.auth, Disconnected: s.onGatewayDisconnected,
	}, set)
}

// onGatewayDisconnected is like onRouteDisconnected, for a server of another cluster.
func (s *Server) onGatewayDisconnected(server string) {
	if e := s.jetstream.Load(); e != nil && e.Node() != nil {
		e.Node().NoteGatewayClosed(server)
	}
}

// gatewaySettings converts the options to gateway settings. It returns nil if gateways are not configured.
func gatewaySettings(opts *Options) *gateway.Settings {
	g := &opts.Gateway
	if g.Name == "" {
		return nil
	}
	set := &gateway.Settings{
		Network: network(opts),
		Name:    g.Name, Host: g.Host, Port: g.Port, Advertise: g.Advertise,
		AuthTimeout: seconds(g.AuthTimeout),
		TLS:         g.TLSConfig, TLSTimeout: revocation.DialHandshakeTimeout(g.TLSBlock, seconds(g.TLSTimeout)),
		KnownHostsOnly: g.TLSBlock != nil && g.TLSBlock.KnownURLs,
		ConnectRetries: g.ConnectRetries, ConnectBackoff: g.ConnectBackoff, FailureLog: failureLogPolicy(opts),
		RejectUnknown: g.RejectUnknown, PingInterval: cmp.Or(g.PingInterval, opts.PingInterval), MaxPingsOut: cmp.Or(g.MaxPingsOut, opts.MaxPingsOut),
		MaxControlLine: int(opts.MaxControlLine), MaxPending: opts.MaxPending, WriteDeadline: opts.WriteDeadline,
		MaxConnectLine: opts.ConnectLineLimit(),
	}
	set.Username, set.Password = defaultLinkCredentials(g.Users())
	if g.WriteDeadline > 0 {
		set.WriteDeadline = g.WriteDeadline
	}
	for _, r := range g.Gateways {
		timeout := revocation.DialHandshakeTimeout(r.TLSBlock, seconds(cmp.Or(r.TLSTimeout, g.TLSTimeout)))
		set.Remotes = append(set.Remotes, gateway.Remote{Name: r.Name, URLs: r.URLs, TLS: r.TLSConfig, TLSTimeout: timeout})
	}
	return set
}

// fillGatewayInfo fills in the INFO that this server sends on gateways: fillBaseInfo plus the tracing domain, which is
// not announced to clients and leafnodes.
func (s *Server) fillGatewayInfo(info *protocol.Info) {
	s.fillBaseInfo(info)
	info.TraceDomain = s.traceDomain()
}

// fillRouteInfo fills in the INFO that this server sends on routes: fillGatewayInfo plus the server's gateway address.
func (s *Server) fillRouteInfo(info *protocol.Info) {
	s.fillGatewayInfo(info)
	if s.gateways != nil {
		info.GatewayURL = s.gateways.URL()
	}
}

// onRouteConnected sends this server's information about other clusters' gateways over a newly connected route.
func (s *Server) onRouteConnected(c *core.Conn) {
	if s.gateways != nil {
		s.gateways.ServerJoined(c)
	}
}

// handleGatewayGossip handles an INFO about gateways that was received over a route.
func (s *Server) handleGatewayGossip(info *protocol.Info) {
	if s.gateways != nil {
		s.gateways.HandleGossip(info)
	}
}

// peerGatewayURLs returns the gateway addresses of the other servers of the cluster.
func (s *Server) peerGatewayURLs() (urls []string) {
	if s.routes == nil {
		return nil
	}
	for _, c := range s.routes.Peers() {
		if u := c.Info().GatewayURL; u != "" {
			urls = append(urls, u)
		}
	}
	return urls
}

// isClusterMember reports whether the named server is this server or one of its route peers.
func (s *Server) isClusterMember(name string) bool {
	if name == s.Name() {
		return true
	}
	if s.routes != nil {
		for _, c := range s.routes.Peers() {
			if c.Info().ServerName == name {
				return true
			}
		}
	}
	return false
}

// routeTo returns the route to the server whose id has the given hash, or nil if there is no such route.
func (s *Server) routeTo(hash string) *core.Conn {
	if s.routes != nil {
		for _, c := range s.routes.Peers() {
			if gateway.HashName(c.Info().ServerID) == hash {
				return c.Core()
			}
		}
	}
	return nil
}

// sendToRoutes sends a protocol line to the other servers of the cluster.
func (s *Server) sendToRoutes(line []byte) {
	if s.routes != nil {
		for _, c := range s.routes.Peers() {
			c.Core().Send(line)
		}
	}
}

// onGatewayInterestChanged notifies the leafnode manager, JetStream, MQTT and the resolver that another cluster's
// interest in a subject has changed. The argument by is the change in the subscription count.
func (s *Server) onGatewayInterestChanged(account string, i link.Interest, by int32) {
	s.leafnodes.GatewayInterestChanged(account, i, by)
	if e := s.jetstream.Load(); e != nil {
		e.RemoteInterestChanged(account, i.Subject)
	}
	if s.mqtt != nil && by > 0 {
		s.mqtt.InterestAdded(account, i.Subject)
	}
	if s.operators != nil && by > 0 {
		s.operators.remoteInterestAdded(account, i.Subject)
	}
}

// onGatewayAccountInterest notifies JetStream that another cluster's interest has changed for an entire account rather
// than for one subject. For the system account, it also publishes this server's statistics.
func (s *Server) onGatewayAccountInterest(account string) {
	if e := s.jetstream.Load(); e != nil {
		e.RemoteInterestChanged(account, "")
	}
	if s.system != nil && account == s.system.Account().Name() {
		s.system.PublishStatsz()
	}
}

// NumOutboundGateways returns the number of clusters that this server is connected to.
func (s *Server) NumOutboundGateways() int {
	if s.gateways == nil {
		return 0
	}
	return len(s.gateways.Outbound())
}

// NumInboundGateways returns the number of gateway connections that were accepted from servers of other clusters.
func (s *Server) NumInboundGateways() int {
	if s.gateways == nil {
		return 0
	}
	return len(s.gateways.Inbound())
}

// gatewayState describes the gateways for monitoring. It returns nil if gateways are not configured.
func (s *Server) gatewayState() *monitor.GatewayState {
	if s.gateways == nil {
		return nil
	}
	opts := s.getOpts()
	g := &opts.Gateway
	st := &monitor.GatewayState{Info: monitor.GatewayOptsVarz{
		Name: g.Name, Host: g.Host, Port: s.gateways.Port(), AuthTimeout: g.AuthTimeout, TLSTimeout: g.TLSTimeout,
		TLSRequired: g.TLSConfig != nil, TLSVerify: g.TLSConfig != nil, Advertise: g.Advertise,
		ConnectRetries: g.ConnectRetries, RejectUnknown: g.RejectUnknown,
	}}
	for _, r := range g.Gateways {
		remote := monitor.RemoteGatewayOptsVarz{Name: r.Name, TLSTimeout: r.TLSTimeout}
		for _, u := range r.URLs {
			remote.URLs = append(remote.URLs, u.Host)
		}
		st.Info.Gateways = append(st.Info.Gateways, remote)
	}
	for _, c := range s.gateways.Outbound() {
		link := gatewayLink(c)
		link.EachInterest = c.EachInterest
		link.Accounts = func() (list []*monitor.AccountGatewayz) {
			for _, a := range c.Accounts() {
				list = append(list, &monitor.AccountGatewayz{
					Name: a.Name, InterestMode: a.Mode, TotalSubscriptions: a.Plain + a.Queues, NumQueueSubscriptions: a.Queues,
				})
			}
			return list
		}
		st.Outbound = append(st.Outbound, link)
	}
	for _, c := range s.gateways.Inbound() {
		link := gatewayLink(c)
		link.Accounts = func() (list []*monitor.AccountGatewayz) {
			for _, name := range c.AnnouncedAccounts() {
				list = append(list, &monitor.AccountGatewayz{Name: name, InterestMode: gateway.InterestOnly})
			}
			return list
		}
		st.Inbound = append(st.Inbound, link)
	}
	return st
}

func gatewayLink(c *gateway.Conn) monitor.GatewayLink {
	return monitor.GatewayLink{Name: c.Info().Gateway, ServerID: c.Info().ServerID, Conn: c.Core(), Configured: c.IsConfigured()}
}
