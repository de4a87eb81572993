package server

import (
	"cmp"
	"crypto/rand"
	"net"
	"slices"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth/revocation"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/route"
	"github.com/nats-io/nkeys"
)

// newRoutes creates the route manager. It returns nil if no cluster is configured.
func (s *Server) newRoutes(opts *Options) (*route.Manager, error) {
	set, err := routeSettings(opts)
	if set == nil || err != nil {
		return nil, err
	}
	return route.New(route.Deps{
		Broker: s.broker, Info: newInfoFunc(s.fillRouteInfo), SystemAccount: s.systemAccount, ClientURLs: s.clientAddrs,
		WebSocketURLs: s.webSocketAddrs, LeafURLs: s.leafAddrs,
		URLsChanged: s.onClusterPeersChanged, ClusterRenamed: s.onClusterRenamed, ServerJoined: s.onRouteConnected,
		ServerLeft: s.onRouteDisconnected, GatewayGossip: s.handleGatewayGossip,
		AccountExists: func(account string) bool {
			return (s.operators != nil && nkeys.IsValidPublicAccountKey(account)) || s.broker.LookupAccount(account) != nil
		},
		CheckStaple: s.newOCSPStapleVerifier(revocation.KindRouter), Trust: s.verifyPeerCertOrClose, TraceDomainChanged: s.logTraceDomainNotices,
		Auth: s.auth,
	}, set), nil
}

// onRouteDisconnected notifies the Raft groups that the named server has disconnected, so that the groups led by that
// server elect new leaders immediately.
func (s *Server) onRouteDisconnected(server string) {
	if e := s.jetstream.Load(); e != nil && e.Node() != nil {
		e.Node().MarkUnreachable(server)
	}
}

// failureLogPolicy returns the settings for how often failed attempts to connect to other servers are logged.
func failureLogPolicy(opts *Options) link.FailureLogPolicy {
	return link.FailureLogPolicy{Connect: opts.ConnectErrorReports, Reconnect: opts.ReconnectErrorReports}
}

// routeSettings converts the options to route settings. It returns nil if no cluster is configured.
func routeSettings(opts *Options) (*route.Settings, error) {
	c := &opts.Cluster
	if c.Port == 0 {
		return nil, nil
	}
	set := &route.Settings{
		Network: network(opts),
		Name:    c.Name, Host: c.Host, Port: c.Port, Advertise: c.Advertise, NoAdvertise: c.NoAdvertise,
		AuthTimeout: seconds(c.AuthTimeout),
		TLS:         c.TLSConfig, TLSTimeout: revocation.DialHandshakeTimeout(c.TLSBlock, seconds(c.TLSTimeout)),
		KnownHostsOnly: c.TLSBlock != nil && c.TLSBlock.KnownURLs,
		Routes:         opts.Routes, ConnectRetries: c.ConnectRetries, ConnectBackoff: c.ConnectBackoff, FailureLog: failureLogPolicy(opts),
		Compression:  link.Compression{Mode: c.Compression, RTTThresholds: c.CompressionRTT},
		PingInterval: cmp.Or(c.PingInterval, opts.PingInterval), MaxPingsOut: cmp.Or(c.MaxPingsOut, opts.MaxPingsOut), MaxControlLine: int(opts.MaxControlLine),
		MaxConnectLine: opts.ConnectLineLimit(), RequiresUniqueNames: opts.JetStream,
		MaxPending: opts.MaxPending, WriteDeadline: cmp.Or(c.WriteDeadline, opts.WriteDeadline),
	}
	set.Username, set.Password = defaultLinkCredentials(c.Users())
	if set.Compression.Mode == "" {
		set.Compression.Mode = link.Accept
	}
	if c.PoolSize > 0 {
		set.PoolSize = c.PoolSize
		set.DedicatedAccounts = slices.Clone(c.PinnedAccounts)
		if !opts.NoSystemAccount && !slices.Contains(set.DedicatedAccounts, opts.SystemAccount) {
			set.DedicatedAccounts = append(set.DedicatedAccounts, opts.SystemAccount)
		}
	}
	if set.Name == "" {
		set.Name = opts.Gateway.Name
	}
	if set.Name == "" {
		set.Name, set.DynamicName = rand.Text()[:randomClusterNameLen], true
	}
	if c.Permissions != nil {
		var err error
		set.Import, err = compileLinkPermissions(c.Permissions.Publish)
		if err != nil {
			return nil, err
		}
		set.Export, err = compileLinkPermissions(c.Permissions.Subscribe)
		if err != nil {
			return nil, err
		}
	}
	return set, nil
}

// compileLinkPermissions compiles the import or export permissions of a link. It returns nil if p is nil.
func compileLinkPermissions(p *conf.SubjectPermission) (*access.Permissions, error) {
	if p == nil {
		return nil, nil
	}
	return access.NewPermissions(access.Rules{
		PublishAllow: p.Allow, PublishDeny: p.Deny, SubscribeAllow: p.Allow, SubscribeDeny: p.Deny,
	})
}

// randomClusterNameLen is the length of the random cluster name that is generated if none is configured.
const randomClusterNameLen = 22

// onClusterPeersChanged is called when the cluster's servers change. It notifies the gateway and leafnode managers, and
// sends clients the new list of servers to connect to.
func (s *Server) onClusterPeersChanged() {
	s.logTraceDomainNotices()
	if s.gateways != nil && s.Running() {
		s.gateways.ClusterChanged()
	}
	if s.Running() {
		s.leafnodes.ClusterChanged()
	}
	if s.Running() && !s.getOpts().Cluster.NoAdvertise {
		s.sendInfoToClients()
	}
}

// onClusterRenamed is called when the cluster's name has changed. Leafnode hubs know this server under the old cluster
// name, so the server reconnects to them.
func (s *Server) onClusterRenamed() {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	opts := s.getOpts()
	st, err := s.compileAccounts(opts)
	if err == nil {
		// Apply the accounts again, because subject mappings may depend on the cluster name.
		err = s.applyAccounts(st, nil)
	}
	if err != nil {
		s.log.Errorf("Cluster name: %v", err)
	}
	if s.system != nil {
		s.broker.SetTraceServerInfo(s.describeServer(opts))
	}
	s.applyTracePolicy() // the tracing domain may be named after the cluster
	s.leafnodes.ClusterRenamed()
}

// clientAddrs returns the addresses at which clients can reach this server: the advertised address if there is one,
// or else the listener's addresses.
func (s *Server) clientAddrs() []string {
	opts := s.getOpts()
	s.mu.Lock()
	port, ok := addrPort(s.clientListener)
	s.mu.Unlock()
	if !ok {
		return nil
	}
	return reachableAddrs(opts.Host, opts.ClientAdvertise, port)
}

// reachableAddrs returns the addresses at which other machines can reach a listener: the advertised address if there is
// one, or else the addresses of host.
func reachableAddrs(host, advertise string, port int) []string {
	if advertise != "" {
		if host, p, err := netx.SplitHostPort(advertise, port); err == nil {
			return []string{netx.JoinHostPort(host, p)}
		}
	}
	var urls []string
	for _, h := range netx.ReachableHosts(host) {
		urls = append(urls, netx.JoinHostPort(h, port))
	}
	return urls
}

// routeList returns a description of each route connection, for monitoring.
func (s *Server) routeList() []*monitor.RouteInfo {
	if s.routes == nil {
		return nil
	}
	var list []*monitor.RouteInfo
	for _, c := range s.routes.Conns() {
		info := c.Info()
		r := s.monitor.DescribeRoute(c.Core())
		r.RemoteID, r.RemoteName = info.ServerID, info.ServerName
		r.DidSolicit, r.IsConfigured = c.Solicited()
		r.Account, r.Compression = c.DedicatedAccount(), c.Compression()
		r.Import, r.Export = info.Import, info.Export
		list = append(list, r)
	}
	return list
}

// clusterState describes the cluster for monitoring. If no cluster is configured, the result contains only a name,
// which is taken from the gateway options.
func (s *Server) clusterState() *monitor.ClusterState {
	opts := s.getOpts()
	if s.routes == nil {
		return &monitor.ClusterState{Info: monitor.ClusterOptsVarz{Name: opts.Gateway.Name}}
	}
	i := monitor.ClusterOptsVarz{
		Name: s.routes.Name(), Host: opts.Cluster.Host, Port: s.routes.Port(), AuthTimeout: opts.Cluster.AuthTimeout,
		PoolSize: opts.Cluster.PoolSize, TLSTimeout: opts.Cluster.TLSTimeout, TLSRequired: opts.Cluster.TLSConfig != nil,
		TLSVerify: opts.Cluster.TLSConfig != nil,
	}
	for _, u := range opts.Routes {
		i.URLs = append(i.URLs, u.Host)
	}
	slices.Sort(i.URLs)
	state := &monitor.ClusterState{Info: i}
	state.Import, state.Export = s.routes.Permissions()
	return state
}

// clusterListener returns the listener for routes, or nil if there is none.
func (s *Server) clusterListener() net.Listener {
	if s.routes == nil {
		return nil
	}
	return s.routes.Listener()
}
