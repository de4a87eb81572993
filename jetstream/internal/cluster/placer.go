package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// Placer chooses the servers for new streams. It remembers streams that are being created and are not assigned
// yet. Any goroutine may use it.
type Placer struct {
	mu                sync.Mutex // guards the fields below
	pending           map[meta.Key]recentPlacement
	lastPlacementInfo map[string]PlacementInfo // each server's last announced PlacementInfo, by server name

	savedPlacementInfo map[string]PlacementInfo // as last written to disk; owned by the goroutine that calls SavePlacementInfo
}

// recentPlacement records the servers that were chosen for a stream that is being created.
type recentPlacement struct {
	servers []string // the first server creates the stream
	needs   placementNeeds
	expires time.Time
}

// placementNeeds is the part of a stream's configuration that determines on which servers the stream may be placed.
type placementNeeds struct {
	replicas      int
	storage       api.Storage
	maxBytes      int64  // the stream's max_bytes
	placementText string // the stream's api.Placement, formatted as a string so that it can be compared
}

func placementNeedsOf(c *api.StreamConfig) placementNeeds {
	return placementNeeds{max(c.Replicas, 1), c.Storage, c.MaxBytes, fmt.Sprintf("%q", c.Placement)}
}

// placementTTL is how long the servers chosen for a new stream are remembered. The stream should be created within that
// time.
const placementTTL = 3 * time.Second

// ChooseServers returns the servers for a new stream; the first of them is to create the stream. clientCluster is the
// name of the cluster that the client is connected to.
//
// A client may send its request twice, so ChooseServers returns the same servers again for a stream that is already
// being created. It chooses new servers only if the creating server has gone offline, or if the placement requirements
// have changed.
func (p *Placer) ChooseServers(st *State, k meta.Key, c *api.StreamConfig, clientCluster string) ([]string, *api.Error) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	x, ok := p.pending[k]
	isBeingCreated := ok && now.Before(x.expires)
	if isBeingCreated && x.needs == placementNeedsOf(c) && st.IsOnline(x.servers[0]) {
		return x.servers, nil
	}
	for old, x := range p.pending {
		if !now.Before(x.expires) {
			delete(p.pending, old)
		}
	}
	chosen, err := meta.Place(append(p.candidatesLocked(st), p.listOfflineLocked(st)...), &meta.PlacementRequest{Config: c, Cluster: clientCluster})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(chosen, func(a, b string) int {
		return cmp.Compare(p.countLedStreamsLocked(st, a), p.countLedStreamsLocked(st, b))
	})
	first := max(slices.IndexFunc(chosen, st.IsOnline), 0)
	chosen[0], chosen[first] = chosen[first], chosen[0]
	if p.pending == nil {
		p.pending = make(map[meta.Key]recentPlacement)
	}
	p.pending[k] = recentPlacement{chosen, placementNeedsOf(c), now.Add(placementTTL)}
	return chosen, nil
}

// ForgetPlacement drops the servers chosen for a stream that was deleted, so that the next stream of that name is
// placed afresh.
func (p *Placer) ForgetPlacement(k meta.Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.pending, k)
}

// Candidates returns the present servers as candidates for placement.
func (p *Placer) Candidates(st *State) []meta.Server {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.candidatesLocked(st)
}

func (p *Placer) candidatesLocked(st *State) (list []meta.Server) {
	for _, peer := range st.Present {
		s := st.newCandidate(peer.Server, peer.Place)
		for _, x := range p.pending {
			if slices.Contains(x.servers, peer.Server) {
				s.Streams++
			}
		}
		list = append(list, s)
	}
	return list
}

// listOfflineLocked returns the offline members of the meta group as candidates for placement.
func (p *Placer) listOfflineLocked(st *State) (list []meta.Server) {
	p.rememberPlacementInfoLocked(st)
	for server, place := range p.lastPlacementInfo {
		if !st.IsPresent(server) && slices.Contains(st.Members, server) {
			s := st.newCandidate(server, place)
			s.Offline = true
			list = append(list, s)
		}
	}
	return list
}

// newCandidate returns the placement candidate for the named server, with the resources and tags in p. A removed
// server also gets the tag that excludes it from placement.
func (s *State) newCandidate(server string, p PlacementInfo) meta.Server {
	if s.Memberships[server].Removed {
		p.Tags = append(slices.Clip(p.Tags), meta.NoNewReplicasTag)
	}
	return meta.Server{
		Name: server, Cluster: p.Cluster, Tags: p.Tags, UniqueTagPrefix: p.UniqueTagPrefix, FreeMemory: p.FreeMemory, FreeDisk: p.FreeDisk,
		NoMemory: p.NoMemory, NoDisk: p.NoDisk, Streams: p.Streams, Offline: p.Draining, TooManyGroups: p.TooManyGroups, DiskFull: p.DiskFull,
	}
}

// countLedStreamsLocked returns how many replicated streams a server leads, or is about to lead.
func (p *Placer) countLedStreamsLocked(st *State, server string) (n int) {
	for _, x := range p.pending {
		if x.servers[0] == server {
			n++
		}
	}
	for _, peer := range st.Present {
		if peer.Server == server {
			n += peer.Place.StreamsLed
		}
	}
	return n
}

// IsPresent reports whether a server is present: it has announced itself recently and is not shutting down.
func (s *State) IsPresent(server string) bool { return s.findPresentPeer(server) != nil }

// IsOnline reports whether a server is present and not in lame duck mode. [JC-12]
func (s *State) IsOnline(server string) bool {
	peer := s.findPresentPeer(server)
	return peer != nil && !peer.Place.Draining
}

// IsAnyOtherOnline reports whether a server other than the named one is online. Otherwise none can take over what that
// one leads.
func (s *State) IsAnyOtherOnline(server string) bool {
	return slices.ContainsFunc(s.Present, func(peer Peer) bool { return peer.Server != server && !peer.Place.Draining })
}

// findPresentPeer returns the announcement of the named server, or nil if the server is not present.
func (s *State) findPresentPeer(server string) *Peer {
	for i := range s.Present {
		if s.Present[i].Server == server {
			return &s.Present[i]
		}
	}
	return nil
}

// CheckPreferredLeader returns an error if this server, named ownName, cannot transfer leadership to preferredServer.
// An empty preferredServer means no preference, which is always valid. [JC-41]
func (s *State) CheckPreferredLeader(ownName, preferredServer string) *api.Error {
	switch {
	case preferredServer == "":
		return nil
	case preferredServer == ownName:
		return api.ErrClusterNoPeers.With(fmt.Sprintf("preferred server %q is already leader", preferredServer))
	case !s.IsPresent(preferredServer):
		return api.ErrClusterNoPeers.With(fmt.Sprintf("preferred server %q not known", preferredServer))
	}
	return nil
}

// RespondsForLeaderlessStream reports whether this server must respond to requests for a stream that has no leader. Of
// the present servers that have a replica, the one whose name sorts first responds. If no such server is present, the
// meta leader responds.
func (s *State) RespondsForLeaderlessStream(own string, members []string) bool {
	// Present is sorted by name, except that this server is last.
	for _, peer := range s.Present {
		if peer.Server < own && slices.Contains(members, peer.Server) {
			return false
		}
	}
	return slices.Contains(members, own) || (s.Leads && !slices.ContainsFunc(members, s.IsPresent))
}

// StepDown transfers the leadership of the meta group to a server that the request allows. It prefers the one with the
// least lag.
func (node *Node) StepDown(q *api.StepDownRequest) *api.Error {
	st := node.State()
	own := node.opt.Server
	preferred := q.Placement.Preferred
	if err := st.CheckPreferredLeader(own, preferred); err != nil {
		return err
	}
	var members []raft.Progress
	_ = node.driver.call(func() { // fails only during shutdown
		if node.group != nil {
			members = node.group.Progress()
		}
	})
	if best := st.ChooseNextLeader(members, q); best != "" && node.TransferLeadership(best) == nil {
		return nil
	}
	// A server always has its replica of the meta group open, so one that has not responded yet is worth a try.
	for _, peer := range st.Present {
		prefersOther := preferred != "" && peer.Server != preferred
		if peer.Server == own || peer.Place.Draining || prefersOther {
			continue
		}
		if meta.MatchesPlacement(peer.Place.Cluster, peer.Place.Tags, &q.Placement.Placement) && node.TransferLeadership(peer.Server) == nil {
			return nil
		}
	}
	return api.ErrClusterNoPeers.With("no replacement peer connected")
}

// ChooseNextLeader returns the server that should lead a stream next: the replica with the least lag among the replicas
// that the request allows. It returns "" if there is none.
func (s *State) ChooseNextLeader(replicas []raft.Progress, q *api.StepDownRequest) (best string) {
	placement, lag := &q.Placement, uint64(0)
	for _, c := range replicas {
		i := slices.IndexFunc(s.Present, func(x Peer) bool { return x.Server == c.Server })
		canLead := !c.Unreachable && !c.IsUnready && !c.IsLearner()
		if i < 0 || !canLead {
			continue
		}
		place := &s.Present[i].Place
		prefersOther := placement.Preferred != "" && placement.Preferred != c.Server
		if place.Draining || prefersOther || !meta.MatchesPlacement(place.Cluster, place.Tags, &placement.Placement) {
			continue
		}
		if best == "" || c.Lag < lag {
			best, lag = c.Server, c.Lag
		}
	}
	return best
}

// PlaceWithoutLeavingServers returns a new list of servers for a stream. It replaces the offline servers and those that
// satisfy isLeaving. The replacements come from the stream's current cluster; it is an error if that cluster has too
// few. Only the stream's leader may call PlaceWithoutLeavingServers, because only the leader is sure to have the data.
// [JC-35] [JC-36]
func (p *Placer) PlaceWithoutLeavingServers(st *State, a *meta.Assignment, isLeaving func(server string) bool) ([]string, *api.Error) {
	return p.placeAmongCandidates(p.Candidates(st), st, a, isLeaving)
}

// replaceLeavingServers returns a new list of servers for a stream, or nil if there are no replacements. It replaces
// the servers that satisfy isLeaving. Unlike PlaceWithoutLeavingServers, it keeps offline servers: it runs on the meta
// leader, which does not know which replicas have the data.
func (p *Placer) replaceLeavingServers(st *State, a *meta.Assignment, isLeaving func(server string) bool) []string {
	p.mu.Lock()
	absent := slices.DeleteFunc(p.listOfflineLocked(st), func(x meta.Server) bool { return !slices.Contains(a.Members, x.Name) })
	p.mu.Unlock()
	chosen, _ := p.placeAmongCandidates(append(p.Candidates(st), absent...), st, a, isLeaving)
	if slices.ContainsFunc(a.Members, func(server string) bool { return !isLeaving(server) && !slices.Contains(chosen, server) }) {
		return nil
	}
	return chosen
}

// placeAmongCandidates returns a new list of servers for a stream, chosen from the candidates in the stream's current
// cluster. It replaces each server that satisfies isLeaving or is not a candidate. It modifies the candidates slice.
func (p *Placer) placeAmongCandidates(candidates []meta.Server, st *State, a *meta.Assignment, isLeaving func(server string) bool) ([]string, *api.Error) {
	cluster := p.ClusterOf(st, a.Members)
	candidates = slices.DeleteFunc(candidates, func(x meta.Server) bool { return isLeaving(x.Name) || (cluster != "" && x.Cluster != cluster) })
	stay := slices.DeleteFunc(slices.Clone(a.Members), isLeaving)
	chosen, err := meta.Place(candidates, &meta.PlacementRequest{Config: a.StreamConfig, CurrentServers: stay, NeedsSpace: true})
	if err != nil {
		return nil, api.ErrPeerRemap
	}
	return chosen, nil
}

// ChooseServersForUpdate chooses the servers for a stream whose configuration is being updated. [JC-33] [JC-38]
//
// If the update lowers the replica count, the leader keeps its replica, and offline replicas go first. Any other update
// may use offline servers if too few are online. An update that raises the replica count may also use servers with a
// full disk as a last resort, provided that a majority of the chosen servers can still store messages.
//
// The replicas on the unready servers count as offline; see raft.Progress.IsUnready.
func (p *Placer) ChooseServersForUpdate(
	st *State, k meta.Key, a *meta.Assignment, next *api.StreamConfig, leader string, unready ...string,
) ([]string, *api.Error) {
	r := &meta.PlacementRequest{Config: next, Cluster: p.ClusterOf(st, []string{leader}), CurrentServers: a.Members}
	if next.Replicas < a.StreamConfig.Replicas {
		r.PreferredServer = leader
		members := slices.DeleteFunc(p.Candidates(st), func(x meta.Server) bool { return !slices.Contains(a.Members, x.Name) })
		for i := range members {
			m := &members[i]
			m.Offline = m.Offline || slices.Contains(unready, m.Name) || (m.Name != leader && st.ReportsMissingReplica(m.Name, k))
		}
		return meta.Place(members, r)
	}
	if next.Replicas > a.StreamConfig.Replicas {
		if chosen, err := p.placeAllowingOffline(st, r); err != nil || !st.LacksSpace(chosen) {
			return chosen, err
		}
	}
	r.NeedsSpace = true
	return p.placeAllowingOffline(st, r)
}

// placeAllowingOffline chooses a stream's servers from those that are present. If they are too few, it adds offline
// servers, provided that the offline servers remain a minority.
func (p *Placer) placeAllowingOffline(st *State, r *meta.PlacementRequest) ([]string, *api.Error) {
	servers := p.Candidates(st)
	chosen, refused := meta.Place(servers, r)
	if refused == nil {
		return chosen, nil
	}
	p.mu.Lock()
	servers = append(servers, p.listOfflineLocked(st)...)
	p.mu.Unlock()
	chosen, err := meta.Place(servers, r)
	if err != nil {
		return nil, err
	}
	if offline := len(slices.DeleteFunc(slices.Clone(chosen), st.IsPresent)); 2*offline >= len(chosen) {
		return nil, refused // the offline servers would leave the stream without a majority
	}
	return chosen, nil
}

// ChooseServersForMove returns the new servers for a stream when an operator requests that it be moved off a server. If
// the stream's current cluster has too few suitable servers, the servers are chosen from another cluster. [JC-39]
func (p *Placer) ChooseServersForMove(st *State, a *meta.Assignment, q *api.MoveRequest) ([]string, *api.Error) {
	switch {
	case !slices.Contains(st.Members, q.Server), q.Cluster != "" && q.Cluster != p.ClusterOf(st, []string{q.Server}):
		return nil, api.ErrClusterServerNotMember
	case !slices.Contains(a.Members, q.Server):
		return nil, api.ErrClusterPeerNotMember
	}
	stay := slices.DeleteFunc(slices.Clone(a.Members), func(server string) bool { return server == q.Server })
	servers := slices.DeleteFunc(p.Candidates(st), func(x meta.Server) bool {
		return x.Name == q.Server || (!slices.Contains(stay, x.Name) && !meta.MatchesPlacement("", x.Tags, &api.Placement{Tags: q.Tags}))
	})
	return meta.Place(servers, &meta.PlacementRequest{Config: a.StreamConfig, Cluster: p.ClusterOf(st, a.Members), CurrentServers: stay, NeedsSpace: true})
}

// ClusterOf returns the cluster name of the first of the given servers whose cluster is known, or "" if none is
// known.
func (p *Placer) ClusterOf(st *State, servers []string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rememberPlacementInfoLocked(st)
	for _, server := range servers {
		if place, ok := p.lastPlacementInfo[server]; ok {
			return place.Cluster
		}
	}
	return ""
}

// NewServerMatcher returns a function that reports whether a server is the one that the request identifies, by name or
// by peer ID.
func NewServerMatcher(q *api.PeerRequest) func(server string) bool {
	return func(server string) bool {
		return server == q.Peer || PeerID(server) == q.Peer || (q.ID != "" && PeerID(server) == q.ID)
	}
}
