package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// OtherServers returns the names of the JetStream servers that are present, except for ownName.
func (s *State) OtherServers(ownName string) (list []string) {
	for _, peer := range s.Present {
		if peer.Server != ownName {
			list = append(list, peer.Server)
		}
	}
	return list
}

// DescribeMetaGroup describes the meta group for an API or monitoring response. The arguments are the names of this
// server and of its cluster. [JC-100]
func (s *State) DescribeMetaGroup(own, cluster string) *api.MetaGroup {
	g := &api.MetaGroup{Name: cluster, Leader: s.Leader, Size: max(len(s.Members), 1)}
	// The meta group is not usable until a majority of the servers has joined it. Until then, report at least the
	// cluster size that this server expects. This server is the last element of Present.
	if n := len(s.Present); !s.Usable && n > 0 {
		g.Size = max(g.Size, s.Present[n-1].ClusterSize)
	}
	g.Needed = majority(g.Size)
	if s.Leader != "" {
		g.Peer = PeerID(s.Leader)
	}
	for _, name := range s.Members {
		if name == own {
			continue
		}
		r := &api.Replica{Name: name, Offline: !s.IsOnline(name), Peer: PeerID(name)}
		r.Current = !r.Offline && (s.Leads || name == s.Leader)
		if peer := s.findPresentPeer(name); peer != nil {
			r.Active = time.Since(peer.ReceivedAt)
		}
		g.Replicas = append(g.Replicas, r)
	}
	for _, name := range s.listServersDroppedByRescue() {
		g.Replicas = append(g.Replicas, &api.Replica{Name: name, Offline: true, Peer: PeerID(name)})
	}
	return g
}

// listServersDroppedByRescue returns the offline servers that `midge js rescue` has dropped from the meta group, except
// those already removed by an operator. These servers may still have streams assigned to them. They must be reported,
// because the nats command can remove only a server that is listed in the meta group.
func (s *State) listServersDroppedByRescue() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Memberships)), func(server string) bool {
		m := s.Memberships[server]
		return m.Removed || m.RenamedTo != "" || s.IsPresent(server) || slices.Contains(s.Members, server)
	})
}

// DescribeReplicas describes the other replicas of a stream from this server's view, whether or not this server leads
// the stream. If includeOwn is true, the list includes this server's own replica.
func (s *State) DescribeReplicas(own string, others []raft.Progress, leader string, includeOwn bool) (list []*api.Replica) {
	if includeOwn {
		list = append(list, &api.Replica{Name: own, Current: true, Peer: PeerID(own)})
	}
	for _, x := range others {
		here := s.IsOnline(x.Server)
		list = append(list, &api.Replica{
			Name: x.Server, Peer: PeerID(x.Server), Active: x.SilentFor, Lag: x.Lag, Offline: !here, Pending: x.IsLearner(),
			// Only the leader tracks the progress of followers, so a follower can report only the leader as current.
			Current: (leader == own || leader == x.Server) && here && !x.Unreachable && !x.IsLearner() && x.Lag == 0,
		})
	}
	return list
}

// AppendLostReplicas appends the stream's lost replicas to the replicas slice. A replica is lost if its server is still
// assigned to the stream, but is offline and no longer in the stream's group. This happens after `midge js rescue`.
// Operators need these entries to replace the servers: the nats command refuses to remove a peer from a stream that
// lists no replicas.
func (s *State) AppendLostReplicas(replicas []*api.Replica, a *meta.Assignment) []*api.Replica {
	if a == nil {
		return replicas
	}
	for _, server := range a.Members {
		if !s.IsPresent(server) && !slices.ContainsFunc(replicas, func(r *api.Replica) bool { return r.Name == server }) {
			replicas = append(replicas, &api.Replica{Name: server, Offline: true, Peer: PeerID(server)})
		}
	}
	return replicas
}

// MissingReplicaReason returns the reason why the named server lacks its replica of a stream, or "" if no reason is
// known.
func (s *State) MissingReplicaReason(server string, k meta.Key) string {
	peer := s.findPresentPeer(server)
	if peer == nil {
		return "the server is offline"
	}
	for _, o := range peer.Place.Obstacles {
		if o.Account == k.Account && (o.Stream == "" || o.Stream == k.Stream) {
			return o.Why
		}
	}
	return ""
}

// ReportsMissingReplica reports whether the named server is online, and says that it lacks its replica of a stream.
func (s *State) ReportsMissingReplica(server string, k meta.Key) bool {
	return s.IsPresent(server) && s.MissingReplicaReason(server, k) != ""
}

// DescribeMove describes, for an API response, the servers that a stream is moving to. statusType and statusText say
// what the move is waiting for. [JC-14]
func (p *Placer) DescribeMove(st *State, a *meta.Assignment, statusType, statusText string) *api.Desired {
	d := a.DescribeMove(PeerID, statusType, statusText)
	d.Name = p.ClusterOf(st, a.Members)
	return d
}

// DescribeMissingStream returns the entry in a stream list response for a stream that no server has described. Clients
// count the entries to find the next page, so without it they would list other streams twice. It returns nil if the
// stream has been deleted, or its creation is still in progress. [JC-49]
func (p *Placer) DescribeMissingStream(st *State, a *meta.Assignment) *api.StreamInfo {
	if a == nil || (a.Forming && slices.ContainsFunc(a.Members, st.IsPresent)) {
		return nil
	}
	c := &api.ClusterInfo{Name: p.ClusterOf(st, a.Members), Replicas: st.AppendLostReplicas(nil, a)}
	return &api.StreamInfo{Config: a.StreamConfig, Created: &a.Created, State: new(api.StreamState), Cluster: c, Time: new(time.Now().UTC())}
}
