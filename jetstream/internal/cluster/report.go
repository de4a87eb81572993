package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// Others returns the other JetStream servers that are present.
func (s *State) Others(own string) (list []string) {
	for _, peer := range s.Present {
		if peer.Server != own {
			list = append(list, peer.Server)
		}
	}
	return list
}

// MetaGroup describes the meta group as a server of the given cluster sees it. [JC-100]
func (s *State) MetaGroup(own, cluster string) *api.MetaGroup {
	g := &api.MetaGroup{Name: cluster, Leader: s.Leader, Size: max(len(s.Members), 1)}
	if n := len(s.Present); !s.Usable && n > 0 { // the last one is this server
		g.Size = max(g.Size, s.Present[n-1].Size)
	}
	g.Needed = majority(g.Size)
	if s.Leader != "" {
		g.Peer = PeerID(s.Leader)
	}
	for _, name := range s.Members {
		if name == own {
			continue
		}
		r := &api.Replica{Name: name, Offline: !s.isOnline(name), Peer: PeerID(name)}
		r.Current = !r.Offline && (s.Leads || name == s.Leader)
		if peer := s.findPresent(name); peer != nil {
			r.Active = time.Since(peer.Heard)
		}
		g.Replicas = append(g.Replicas, r)
	}
	for _, name := range s.listLeftOut() {
		g.Replicas = append(g.Replicas, &api.Replica{Name: name, Offline: true, Peer: PeerID(name)})
	}
	return g
}

// listLeftOut returns the offline servers that a rescue has left out of the meta group, until they are removed.
// They may still have assignments, and the nats command removes only servers that it finds in the meta group.
func (s *State) listLeftOut() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Memberships)), func(server string) bool {
		m := s.Memberships[server]
		return m.Removed || m.RenamedTo != "" || s.IsPresent(server) || slices.Contains(s.Members, server)
	})
}

// Replicas describes the other replicas of a stream as this server knows them, whether or not it leads. If all
// is set, its own replica is included.
func (s *State) Replicas(own string, others []raft.Progress, leader string, all bool) (list []*api.Replica) {
	if all {
		list = append(list, &api.Replica{Name: own, Current: true, Peer: PeerID(own)})
	}
	for _, x := range others {
		here := s.isOnline(x.Server)
		list = append(list, &api.Replica{
			Name: x.Server, Peer: PeerID(x.Server), Active: x.Silent, Lag: x.Lag, Offline: !here, Pending: x.IsLearner(),
			Current: (leader == own || leader == x.Server) && here && !x.Gone && !x.IsLearner() && x.Lag == 0, // only the leader knows the state of the others
		})
	}
	return list
}

// AddLost adds to a stream's replicas the assigned servers that are offline and not members of its group, as
// after a rescue. Operators must see them to replace them: the nats command refuses to remove a peer from a
// stream without replicas.
func (s *State) AddLost(replicas []*api.Replica, a *meta.Assignment) []*api.Replica {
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

// Obstacle returns what keeps a server from having a stream's replica, "" if nothing is known.
func (s *State) Obstacle(server string, k meta.Key) string {
	peer := s.findPresent(server)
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

// Desired returns where the replicas of a stream should be, and what the change is waiting for. [JC-14]
func (p *Placer) Desired(st *State, a *meta.Assignment, typ, text string) *api.Desired {
	d := a.Desired(PeerID, typ, text)
	d.Name = p.ClusterOf(st, a.Members)
	return d
}

// DescribeOffline returns the stream list entry for a stream whose servers are all offline, nil if one is
// present. [JC-49]
func (p *Placer) DescribeOffline(st *State, a *meta.Assignment) *api.StreamInfo {
	if a == nil || slices.ContainsFunc(a.Members, st.IsPresent) {
		return nil
	}
	c := &api.ClusterInfo{Name: p.ClusterOf(st, a.Members), Replicas: st.AddLost(nil, a)}
	return &api.StreamInfo{Config: a.StreamConfig, Created: &a.Created, State: new(api.StreamState), Cluster: c, Time: new(time.Now().UTC())}
}
