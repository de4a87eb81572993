package cluster

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// Others returns the other servers with streams that are there.
func (s *State) Others(own string) (list []string) {
	for _, m := range s.Present {
		if m.Server != own {
			list = append(list, m.Server)
		}
	}
	return list
}

// MetaGroup describes the group that keeps the list of streams, as a server of a cluster sees it.
// [JC-100]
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
		if m := s.findPresent(name); m != nil {
			r.Active = time.Since(m.Heard)
		}
		g.Replicas = append(g.Replicas, r)
	}
	return g
}

// Replicas describes the other copies of a stream as this server knows them, whether or not it
// leads. If all is set, its own copy is included.
func (s *State) Replicas(own string, others []raft.Copy, leader string, all bool) (list []*api.Replica) {
	if all {
		list = append(list, &api.Replica{Name: own, Current: true, Peer: PeerID(own)})
	}
	for _, x := range others {
		here := s.isOnline(x.Server)
		list = append(list, &api.Replica{
			Name: x.Server, Peer: PeerID(x.Server), Active: x.Silent, Lag: x.Lag, Offline: !here, Pending: x.Learns(),
			Current: (leader == own || leader == x.Server) && here && !x.Gone && !x.Learns() && x.Lag == 0, // only the leader knows the state of the others
		})
	}
	return list
}

// AddLost adds to a stream's replicas the servers that should have a copy, are away, and do not
// belong to its group, as after a rescue. Operators have to see them to replace them: the nats
// command refuses to remove a peer from a stream without replicas.
func (s *State) AddLost(replicas []*api.Replica, l *meta.Listing) []*api.Replica {
	if l == nil {
		return replicas
	}
	for _, server := range l.Members {
		if !s.IsPresent(server) && !slices.ContainsFunc(replicas, func(r *api.Replica) bool { return r.Name == server }) {
			replicas = append(replicas, &api.Replica{Name: server, Offline: true, Peer: PeerID(server)})
		}
	}
	return replicas
}

// Obstacle returns what keeps a server from having a stream's replica, "" if nothing is known.
func (s *State) Obstacle(server string, k meta.Key) string {
	m := s.findPresent(server)
	if m == nil {
		return "the server is offline"
	}
	for _, o := range m.Place.Obstacles {
		if o.Account == k.Account && (o.Stream == "" || o.Stream == k.Stream) {
			return o.Why
		}
	}
	return ""
}

// Desired returns where the copies of a stream should be, and what the change is waiting for. [JC-14]
func (p *Placer) Desired(st *State, l *meta.Listing, typ, text string) *api.Desired {
	d := l.Desired(PeerID, typ, text)
	d.Name = p.ClusterOf(st, l.Members)
	return d
}

// DescribeOffline returns what a listing shows of a stream whose servers are all away, nil if one is there.
// [JC-49]
func (p *Placer) DescribeOffline(st *State, l *meta.Listing) *api.StreamInfo {
	if l == nil || slices.ContainsFunc(l.Members, st.IsPresent) {
		return nil
	}
	c := &api.ClusterInfo{Name: p.ClusterOf(st, l.Members), Replicas: st.AddLost(nil, l)}
	return &api.StreamInfo{Config: l.Settings, Created: &l.Created, State: new(api.StreamState), Cluster: c, Time: new(time.Now().UTC())}
}
