package quorum

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/midge-nats/midge/jetstream/store"
)

// Want sets which servers shall have a copy. It is called on every copy; the one that leads takes
// the steps, one at a time: a new server learns first, and when all that are wanted have
// everything, one change takes them in and the others out. So there are never fewer copies
// than before, and a majority of the old ones and of the new ones agrees to it.
//
// A server with another disk than before is a new one, and its former member goes.
func (g *Group) Want(servers []string) {
	if slices.Equal(g.wanted, servers) {
		return
	}
	g.wanted = slices.Clone(servers)
	g.wake()
	g.scheduleWork()
}

// isGrowing reports whether the group has fewer members than are wanted, or some that still learn.
func (g *Group) isGrowing() bool {
	return len(g.members.list) < len(g.wanted) || g.members.countVoters() < len(g.members.list)
}

// changeNextMember takes the next step towards the servers that are wanted.
func (g *Group) changeNextMember() {
	if len(g.wanted) == 0 || g.members.isJoint() || g.applied < g.changeIndex || g.successor != 0 || !g.membersKnowChange() {
		return
	}
	var wanted []uint64
	var promote, remove []uint64
	absent := false // somebody who has never been a member
	for _, server := range g.wanted {
		disk, here := g.host.diskOf(server)
		m := g.members.findOnDisk(server, disk)
		switch {
		case m != nil:
		case here:
			g.addLearner(Member{ID: g.members.highestID + 1, Server: server, Disk: disk})
			return
		default: // it may come back as who it was
			i := slices.IndexFunc(g.members.list, func(x Member) bool { return x.Server == server })
			if i < 0 {
				absent = true
				continue
			}
			m = &g.members.list[i]
		}
		wanted = append(wanted, m.ID)
		if m.Role&Learner != 0 {
			if !g.hasLearned(m.ID) {
				return // it is still learning
			}
			promote = append(promote, m.ID)
		}
	}
	if absent { // nobody leaves before all are there, but a group that lacks copies takes those that are
		if len(promote) > 0 && g.members.countVoters() < len(g.wanted) {
			g.propose(promote, nil)
		}
		return
	}
	for _, m := range g.members.list {
		if !slices.Contains(wanted, m.ID) && m.ID != g.id {
			remove = append(remove, m.ID)
		}
	}
	switch {
	case len(promote)+len(remove) > 0:
		g.propose(promote, remove)
	case !slices.Contains(wanted, g.id): // whoever leads then removes this one
		if r, ok := g.machine.(Resigner); ok {
			r.Resign()
		} else {
			_ = g.HandOver("")
		}
	}
}

// membersKnowChange reports whether all members that can be reached have the last change in their
// logs. Before that another one, or a lost disk, might leave nobody who can be elected.
func (g *Group) membersKnowChange() bool {
	at := g.log.Base().Index
	if n := len(g.changes); n > 0 {
		at = g.changes[n-1].index
	}
	return !slices.ContainsFunc(g.members.list, func(m Member) bool {
		return m.Role&Learner == 0 && g.host.reaches(&m) && g.matchOf(m.ID) < at
	})
}

// matchOf returns up to where a member is known to have the log.
func (g *Group) matchOf(id uint64) (index uint64) {
	g.node.WithProgress(func(other uint64, _ raft.ProgressType, pr tracker.Progress) {
		if other == id {
			index = pr.Match
		}
	})
	return index
}

// hasLearned reports whether a learner has nearly everything, and takes the rest as it comes.
func (g *Group) hasLearned(id uint64) (ok bool) {
	g.node.WithProgress(func(other uint64, _ raft.ProgressType, pr tracker.Progress) {
		ok = ok || other == id && pr.State == tracker.StateReplicate && pr.Match+maxAhead/4 >= g.last
	})
	return ok
}

// addLearner proposes a new member, which learns.
func (g *Group) addLearner(m Member) {
	added := members{highestID: m.ID, list: []Member{m}}
	g.proposeChange(&pb.ConfChangeV2{
		Changes: []*pb.ConfChangeSingle{{Type: pb.ConfChangeAddLearnerNode.Enum(), NodeId: &m.ID}},
		Context: appendMembers(nil, &added),
	})
}

// propose proposes to count some members and to remove others, in one change.
func (g *Group) propose(promote, remove []uint64) {
	c := &pb.ConfChangeV2{}
	for _, id := range promote {
		c.Changes = append(c.Changes, &pb.ConfChangeSingle{Type: pb.ConfChangeAddNode.Enum(), NodeId: &id})
	}
	for _, id := range remove {
		c.Changes = append(c.Changes, &pb.ConfChangeSingle{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: &id})
	}
	g.proposeChange(c)
}

func (g *Group) proposeChange(c *pb.ConfChangeV2) {
	g.callLibrary(func() error { return g.node.ProposeConfChange(c) })
	g.work()
	g.changeIndex = g.last // or an empty entry, if the library has refused it
}

// applyChange takes a change of members that was agreed on.
func (g *Group) applyChange(e *pb.Entry) error {
	var c pb.ConfChangeV2
	if err := proto.Unmarshal(e.GetData(), &c); err != nil {
		return fmt.Errorf("change of members: %w", err)
	}
	var added members
	if len(c.GetContext()) > 0 {
		var err error
		if added, err = readMembers(&store.Varints{Rest: c.GetContext()}); err != nil {
			return err
		}
	}
	var now *pb.ConfState
	if added.rescued > 0 {
		now = g.applyRescue(added.rescued)
	} else {
		g.callLibrary(func() error {
			now = g.node.ApplyConfChange(&c)
			return nil
		})
	}
	if g.err != nil {
		return nil
	}
	m, err := g.members.withChange(now, &added)
	if err != nil {
		return err
	}
	g.members = m
	g.changes = append(g.changes, change{e.GetIndex(), m})
	g.host.addPeers(&m)
	if m.find(g.id) == nil && g.id <= m.highestID { // and is not about to be taken in
		g.end(ErrRemoved)
		return nil
	}
	// The library counts members as of what it knows to be agreed on. After a restart that
	// has to be this change: those who have left may not be there to be asked.
	g.saved.commit = max(g.saved.commit, e.GetIndex())
	g.log.SetState(appendSaved(nil, &g.saved))
	return g.log.Append(nil)
}

// membersAt returns the members as of an entry that the log has.
func (g *Group) membersAt(index uint64) members {
	m := g.saved.members
	for _, c := range g.changes {
		if c.index <= index {
			m = c.members
		}
	}
	return m
}

// HandOver has another server lead, the named one or, without a name, the one that has
// most. The group takes no more work, waits until all that it has is agreed on, and then
// changes: nothing is taken back.
func (g *Group) HandOver(server string) error {
	if !g.leads {
		return ErrNotLeader
	}
	best := uint64(0)
	for i := range g.members.list {
		m := &g.members.list[i]
		if m.ID == g.id || m.Role&Voter == 0 || !g.host.reaches(m) || server != "" && m.Server != server {
			continue
		}
		if best == 0 || g.matchOf(m.ID) > g.matchOf(best) {
			best = m.ID
		}
	}
	if best == 0 {
		return fmt.Errorf("group %s: no server to hand over to", g.name)
	}
	g.wake()
	g.successor, g.handOverTicks = best, 2*electionTicks
	g.scheduleWork()
	g.handOverWhenIdle()
	return nil
}

// handOverWhenIdle hands over when nothing is under way any more.
func (g *Group) handOverWhenIdle() {
	if g.successor != 0 && g.leads && len(g.ahead) == 0 {
		g.callLibrary(func() error {
			g.node.TransferLeader(g.successor)
			return nil
		})
	}
}
