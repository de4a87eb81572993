package server

import (
	"math"
	"net/url"
	"slices"

	"github.com/midge-nats/midge/gateway"
	"github.com/midge-nats/midge/internal/monitor"
)

// Servers with JetStream form a meta group, which they bootstrap once a majority of them is connected. Their
// number is cluster_size, or else follows from the configuration: one server for each configured route and for
// each address of another cluster, except those that turn out to have no JetStream. [JC-2] [JC-3]

// sharesStreams reports whether this server runs clustered JetStream, which requires a stable name.
func sharesStreams(opts *Options) bool {
	return opts.JetStreamClusterSize > 0 || opts.ServerName != "" && (opts.Cluster.Port != 0 || opts.Gateway.Name != "")
}

// countStreamServers returns the expected number of servers with JetStream, this one included. While there are
// nats-servers among them, no meta group can form, and it returns math.MaxInt32.
func (s *Server) countStreamServers(opts *Options) int {
	own, total := s.leafCluster(opts), 1
	expected := map[string]int{own: s.countOthers(opts.Routes)}
	for _, g := range opts.Gateway.Gateways {
		if g.Name != opts.Gateway.Name {
			expected[g.Name] = max(len(g.URLs), 1)
		}
	}
	with := make(map[string]int)
	for _, p := range s.system.Peers() {
		switch _, configured := expected[p.Cluster]; {
		case p.Domain != opts.JetStreamDomain && !configured: // behind a leafnode connection of the system account
		case p.Foreign:
			return math.MaxInt32
		case !configured && !s.hasGatewayTo(p.Cluster): // likewise, in the same domain
		case p.Streams:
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

// hasGatewayTo reports whether a gateway connects this server with a cluster.
func (s *Server) hasGatewayTo(cluster string) bool {
	return s.gateways != nil && slices.ContainsFunc(slices.Concat(s.gateways.Outbound(), s.gateways.Inbound()), func(c *gateway.Conn) bool {
		info := c.Info()
		return info != nil && info.Gateway == cluster
	})
}

// countOthers returns how many configured routes lead to other servers. Some may turn out later to
// lead back to this one.
func (s *Server) countOthers(routes []*url.URL) (n int) {
	seen := make(map[string]bool)
	for _, u := range routes {
		if !seen[u.Host] && !s.routes.LeadsBack(u) {
			n++
		}
		seen[u.Host] = true
	}
	return n
}

// streamGroups returns the Raft groups, nil if there are none.
func (s *Server) streamGroups() monitor.Groups {
	if e := s.jetstream.Load(); e != nil && e.Node() != nil {
		return e.Node()
	}
	return nil
}
