package raft

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// WantObservers sets which servers should follow the group without a vote. They are learners that are
// never promoted, and are members only while they can be reached. None of them may be passed to Want.
func (g *Group) WantObservers(servers []string) {
	if slices.Equal(g.observers, servers) {
		return
	}
	g.observers = slices.Clone(servers)
	g.wake()
	g.scheduleWork()
}

// isObserver reports whether a member stays although it is not wanted as a voter.
func (g *Group) isObserver(m *Member) bool {
	return slices.Contains(g.observers, m.Server) && g.host.reaches(m)
}

// changeNextObserver adds or demotes one observer, and reports whether there was one. The leader is
// demoted by its successor.
func (g *Group) changeNextObserver() bool {
	for _, server := range g.observers {
		disk, here := g.host.diskOf(server)
		switch m := g.members.findOnDisk(server, disk); {
		case !here:
		case m == nil && len(g.members.list) < maxMembers:
			g.addLearner(Member{ID: g.members.highestID + 1, Server: server, Disk: disk})
			return true
		case m != nil && m.Role&Voter != 0 && m.ID != g.id && g.hasMajorityWithout(m.ID):
			g.proposeChange(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: pb.ConfChangeAddLearnerNode.Enum(), NodeId: new(m.ID)}}})
			return true
		}
	}
	return false
}

// hasMajorityWithout reports whether most of the other voters can be reached. If not, those that are gone
// have to be removed first.
func (g *Group) hasMajorityWithout(id uint64) bool {
	voters, reached := 0, 0
	for i := range g.members.list {
		if m := &g.members.list[i]; m.ID != id && m.Role&Voter != 0 {
			if voters++; g.host.reaches(m) {
				reached++
			}
		}
	}
	return 2*reached > voters
}
