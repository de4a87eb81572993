package server

import (
	"math"
	"net/url"
	"slices"

	"github.com/midge-nats/midge/gateway"
	"github.com/midge-nats/midge/internal/monitor"
)

// Servers with JetStream form a meta group, which they bootstrap once a majority of them is connected. To recognize a
// majority, they need the total number of servers. That number is cluster_size if it is set. Otherwise it is derived
// from the configuration: each configured route and each configured gateway URL counts as one server, except for
// servers that turn out to have no JetStream. [JC-2] [JC-3]

// isJetStreamClustered reports whether this server runs clustered JetStream. It does if cluster_size is set, or if it
// has routes or gateways and a configured server name, which stays the same across restarts.
func isJetStreamClustered(opts *Options) bool {
	return opts.JetStreamClusterSize > 0 || (opts.ServerName != "" && (opts.Cluster.Port != 0 || opts.Gateway.Name != ""))
}

// countJetStreamServers returns the expected number of servers with JetStream, including this server. As long as any of
// them is a nats-server, it returns math.MaxInt32, so that no majority is reached and no meta group forms.
func (s *Server) countJetStreamServers(opts *Options) int {
	own, total := s.clusterNameForLeafnodes(opts), 1
	expected := map[string]int{own: s.countRoutesToOthers(opts.Routes)}
	for _, g := range opts.Gateway.Gateways {
		if g.Name != opts.Gateway.Name {
			expected[g.Name] = max(len(g.URLs), 1)
		}
	}
	with := make(map[string]int)
	for _, p := range s.system.Peers() {
		_, configured := expected[p.Cluster]
		if !configured && p.Domain != opts.JetStreamDomain {
			continue // in another domain, reached through a system account leafnode
		}
		if p.IsNATSServer {
			return math.MaxInt32
		}
		if !configured && !s.hasGatewayTo(p.Cluster) {
			continue // in the same domain, but reached through a leafnode
		}
		switch {
		case p.HasJetStream:
			with[p.Cluster]++
		case configured:
			expected[p.Cluster]--
		}
	}
	for cluster, n := range expected {
		total += max(n, with[cluster])
		delete(with, cluster)
	}
	for _, n := range with {
		total += n
	}
	return total
}

// hasGatewayTo reports whether this server has a gateway connection to or from the named cluster.
func (s *Server) hasGatewayTo(cluster string) bool {
	return s.gateways != nil && slices.ContainsFunc(slices.Concat(s.gateways.Outbound(), s.gateways.Inbound()), func(c *gateway.Conn) bool {
		info := c.Info()
		return info != nil && info.Gateway == cluster
	})
}

// countRoutesToOthers returns how many distinct configured routes lead to other servers. The count may drop later, when
// a route turns out to lead back to this server.
func (s *Server) countRoutesToOthers(routes []*url.URL) (n int) {
	seen := make(map[string]bool)
	for _, u := range routes {
		if !seen[u.Host] && !s.routes.IsRouteToSelf(u) {
			n++
		}
		seen[u.Host] = true
	}
	return n
}

// raftGroups returns this server's Raft groups for monitoring, or nil if JetStream is not clustered.
func (s *Server) raftGroups() monitor.RaftGroups {
	if e := s.jetstream.Load(); e != nil && e.Node() != nil {
		return e.Node()
	}
	return nil
}
