package raft

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// SetDesiredObservers sets which servers should follow the group without a vote. Observers are learners that are never
// promoted, and they remain members only while they can be reached. A server must not be passed to both
// SetDesiredObservers and SetDesiredServers.
func (g *Group) SetDesiredObservers(servers []string) {
	if slices.Equal(g.desiredObservers, servers) {
		return
	}
	g.desiredObservers = slices.Clone(servers)
	g.unquiesce()
	g.queueForProcessing()
}

// isObserver reports whether a member is a reachable observer (see SetDesiredObservers). Such a member stays in the
// group without being listed in SetDesiredServers.
func (g *Group) isObserver(m *Member) bool {
	return slices.Contains(g.desiredObservers, m.Server) && g.host.canReach(m)
}

// proposeNextObserverChange proposes to add one missing observer, or to demote one voter to an observer, and reports
// whether it proposed a change. The leader never demotes itself; the next leader does that.
func (g *Group) proposeNextObserverChange() bool {
	for _, server := range g.desiredObservers {
		disk, here := g.host.diskIDOf(server)
		if !here {
			continue
		}
		m := g.members.findByServerAndDiskID(server, disk)
		isOtherVoter := m != nil && m.Role&Voter != 0 && m.ID != g.id
		switch {
		case m == nil && len(g.members.list) < maxMembers:
			g.addMember(pb.ConfChangeAddLearnerNode, server, disk)
			return true
		case isOtherVoter && g.hasMajorityWithout(m.ID):
			g.proposeConfChange(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: pb.ConfChangeAddLearnerNode.Enum(), NodeId: new(m.ID)}}})
			return true
		}
	}
	return false
}

// hasMajorityWithout reports whether a majority of the voters would be reachable if the given member were not a voter.
// If not, the unreachable voters have to be removed before that member can be demoted.
func (g *Group) hasMajorityWithout(id uint64) bool {
	voters, reached := 0, 0
	for i := range g.members.list {
		if m := &g.members.list[i]; m.ID != id && m.Role&Voter != 0 {
			voters++
			if g.host.canReach(m) {
				reached++
			}
		}
	}
	return 2*reached > voters
}
