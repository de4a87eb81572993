package raft

import (
	"fmt"
	"slices"

	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/midge-nats/midge/jetstream/store"
)

// SetDesiredServers sets which servers should have a replica. It must be called on every replica, but only the leader
// acts on it. New servers join as learners, one at a time. Once all desired servers have caught up, a single membership
// change promotes them and removes the members that are no longer desired. So the number of replicas never drops along
// the way, and the change needs a majority of both the old and the new members.
//
// A group that has fewer voters than desired does not wait for a server that is unreachable or whose learner does not
// respond. It promotes the learners that have caught up, and removes no member. An unreachable server may become a
// voter all the same; see addUnreachableVoter.
//
// A server whose disk has changed counts as a new server, and its former member is removed.
func (g *Group) SetDesiredServers(servers []string) {
	if slices.Equal(g.desiredServers, servers) {
		return
	}
	g.desiredServers = slices.Clone(servers)
	g.unquiesce()
	g.queueForProcessing()
}

// IsJoint reports whether the group is in a joint configuration, in which both the old and the new voters need a
// majority.
func (g *Group) IsJoint() bool { return g.members.isJoint() }

// isAddingMembers reports whether the group has fewer members than desired servers, or still has learners.
func (g *Group) isAddingMembers() bool {
	return len(g.members.list) < len(g.desiredServers) || g.members.countVoters() < len(g.members.list)
}

// advanceMembership proposes the next membership change that is needed to reach the set of servers passed to
// SetDesiredServers.
func (g *Group) advanceMembership() {
	g.isMembershipDue = g.reservedIndex != 0
	if g.isMembershipDue {
		return
	}
	if len(g.desiredServers) == 0 {
		return
	}
	isChanging := g.members.isJoint() || g.applied < g.proposedChangeIndex
	if isChanging || g.successor != 0 || !g.votersHaveLastConfChange() {
		return
	}
	if g.proposeNextObserverChange() {
		return
	}
	var wanted []uint64
	var promote, remove []uint64
	absent := false // whether a server that should become a voter is not responding
	for _, server := range g.desiredServers {
		disk, here := g.host.diskIDOf(server)
		m := g.members.findByServerAndDiskID(server, disk)
		if m == nil && here {
			g.addMember(pb.ConfChangeAddLearnerNode, server, disk)
			return
		}
		if m == nil {
			// The server is unreachable. Keep its existing member, if any, because it may return with the same disk.
			i := slices.IndexFunc(g.members.list, func(x Member) bool { return x.Server == server })
			if i < 0 {
				absent = true
				continue
			}
			m = &g.members.list[i]
		}
		wanted = append(wanted, m.ID)
		if m.Role&Learner == 0 {
			continue
		}
		switch {
		case g.isUnresponsive(m):
			absent = true
		case !g.isCaughtUp(m.ID):
			// Wait for this learner to catch up before making any further change.
			return
		default:
			promote = append(promote, m.ID)
		}
	}
	// Remove no member until all desired servers respond, but promote learners if the group has too few voters.
	if absent {
		if len(promote) > 0 && g.members.countVoters() < len(g.desiredServers) {
			g.proposeVoterChange(promote, nil)
		} else {
			g.addUnreachableVoter()
		}
		return
	}
	g.seenAt = nil
	for _, m := range g.members.list {
		if !slices.Contains(wanted, m.ID) && m.ID != g.id && !g.isObserver(&m) {
			remove = append(remove, m.ID)
		}
	}
	switch {
	case len(promote)+len(remove) > 0:
		g.proposeVoterChange(promote, remove)
	// The leader's own server is no longer desired. Transfer leadership, so that the next leader removes this member.
	case !slices.Contains(wanted, g.id):
		if r, ok := g.stateMachine.(LeadershipTransferPreparer); ok {
			r.PrepareTransfer()
		} else {
			_ = g.TransferLeadership("")
		}
	}
}

// addUnreachableVoter makes an unreachable server a voter of a group of three or five, if the reachable voters are a
// majority of that number. Only a leader can add a member: without this step, the group would stay down if voters were
// lost before the server is back, although a majority of its servers is up. [JC-153]
func (g *Group) addUnreachableVoter() {
	if len(g.desiredServers)%2 == 0 || !g.host.opt.KeepsLog(g.name) {
		return
	}
	others := slices.Clone(g.desiredServers)
	numReachable := 0
	for i := range g.members.list {
		m := &g.members.list[i]
		if m.Role&Learner != 0 {
			continue
		}
		if !slices.Contains(others, m.Server) {
			return // a replica is moving
		}
		others = slices.DeleteFunc(others, func(server string) bool { return server == m.Server })
		if m.ID == g.id || g.host.canReach(m) {
			numReachable++
		}
	}
	if 2*numReachable <= len(g.desiredServers) {
		return
	}
	for _, server := range others {
		if g.proposeUnreachableVoter(server) {
			return
		}
	}
}

// proposeUnreachableVoter proposes a server as a voter, and reports whether it did. The server must be unreachable, and
// its disk known.
func (g *Group) proposeUnreachableVoter(server string) bool {
	disk, isReachable := g.host.diskIDOf(server)
	if disk == 0 {
		disk = g.host.findRecordedDisk(server)
	}
	if isReachable || disk == 0 {
		return false
	}
	isInTheWay := func(m Member) bool { return m.Server == server || !slices.Contains(g.desiredServers, m.Server) }
	m := g.members.findByServerAndDiskID(server, disk)
	switch {
	case m != nil:
		g.proposeVoterChange([]uint64{m.ID}, nil)
	case slices.ContainsFunc(g.members.list, isInTheWay):
		return false
	default:
		g.addMember(pb.ConfChangeAddNode, server, disk)
	}
	return true
}

// leaveJointConfig proposes to leave a joint configuration. etcd/raft normally proposes that by itself when it applies
// an entry, but not during a leadership transfer. After a failed transfer, an idle group applies no further entry.
// Without this call it would stay in the joint configuration.
func (g *Group) leaveJointConfig() {
	if g.members.isJoint() && g.applied == g.lastIndex && g.transferTicksLeft == 0 {
		g.proposeConfChange(&pb.ConfChangeV2{})
	}
}

// votersHaveLastConfChange reports whether all responsive voters have the last membership change in their logs. The
// next change must wait until they do. If it did not wait, the next change or a lost disk might leave the group unable
// to elect a leader.
func (g *Group) votersHaveLastConfChange() bool {
	at := g.log.LastCompacted().Index
	if n := len(g.changes); n > 0 {
		at = g.changes[n-1].index
	}
	return !slices.ContainsFunc(g.members.list, func(m Member) bool {
		if m.Role&Learner != 0 {
			return false
		}
		if g.matchIndex(m.ID) >= at {
			delete(g.seenAt, m.ID) // a voter may be silent while nothing is expected of it
			return false
		}
		return !g.isUnresponsive(&m)
	})
}

// matchIndex returns the highest log index that a member is known to have.
func (g *Group) matchIndex(id uint64) (index uint64) {
	g.node.WithProgress(func(other uint64, _ etcdraft.ProgressType, pr tracker.Progress) {
		if other == id {
			index = pr.Match
		}
	})
	return index
}

// isCaughtUp reports whether a learner has nearly caught up and is receiving new entries as they are appended.
func (g *Group) isCaughtUp(id uint64) (ok bool) {
	g.node.WithProgress(func(other uint64, _ etcdraft.ProgressType, pr tracker.Progress) {
		ok = ok || (other == id && pr.State == tracker.StateReplicate && pr.Match+maxUncommittedEntries/4 >= g.lastIndex)
	})
	return ok
}

// memberTimeoutTicks is how long a silent member holds up a membership change. A member can be silent even though its
// server is up, if the server cannot open the state machine.
const memberTimeoutTicks = 10

// isUnresponsive reports whether a member is unreachable, or has sent nothing for memberTimeoutTicks. If no
// message from the member is on record, the silence is measured from the first call of isUnresponsive.
func (g *Group) isUnresponsive(m *Member) bool {
	if !g.host.canReach(m) {
		return true
	}
	if _, known := g.seenAt[m.ID]; !known {
		g.markSeen(m.ID)
	}
	return g.host.ticks-g.seenAt[m.ID] >= memberTimeoutTicks
}

// markSeen records the current tick as the time of a member's last message.
func (g *Group) markSeen(id uint64) {
	if g.seenAt == nil {
		g.seenAt = make(map[uint64]int)
	}
	g.seenAt[id] = g.host.ticks
}

// addMember proposes to add a new member as a learner or a voter.
func (g *Group) addMember(change pb.ConfChangeType, server string, disk uint64) {
	m := Member{ID: g.members.highestID + 1, Server: server, Disk: disk}
	added := members{highestID: m.ID, list: []Member{m}}
	g.proposeConfChange(&pb.ConfChangeV2{
		Changes: []*pb.ConfChangeSingle{{Type: change.Enum(), NodeId: &m.ID}},
		Context: appendMembers(nil, &added),
	})
}

// proposeVoterChange proposes to promote some members and to remove others, in one change.
func (g *Group) proposeVoterChange(promote, remove []uint64) {
	c := &pb.ConfChangeV2{}
	for _, id := range promote {
		c.Changes = append(c.Changes, &pb.ConfChangeSingle{Type: pb.ConfChangeAddNode.Enum(), NodeId: &id})
	}
	for _, id := range remove {
		c.Changes = append(c.Changes, &pb.ConfChangeSingle{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: &id})
	}
	g.proposeConfChange(c)
}

func (g *Group) proposeConfChange(c *pb.ConfChangeV2) {
	g.callRaftRecoveringPanic(func() error { return g.node.ProposeConfChange(c) })
	g.processReady()
	// The log's last entry is now the membership change, or an empty entry if etcd/raft refused the change.
	g.proposedChangeIndex = g.lastIndex
}

// applyConfChange applies a committed membership change.
func (g *Group) applyConfChange(e *pb.Entry) error {
	var c pb.ConfChangeV2
	if err := proto.Unmarshal(e.GetData(), &c); err != nil {
		return fmt.Errorf("change of members: %w", err)
	}
	var added members
	if len(c.GetContext()) > 0 {
		var err error
		added, err = readMembers(&store.Varints{Rest: c.GetContext()})
		if err != nil {
			return err
		}
	}
	var now *pb.ConfState
	if added.rescuedID > 0 {
		now = g.applyRescue(added.rescuedID)
	} else {
		g.callRaftRecoveringPanic(func() error {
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
	g.changes = append(g.changes, membershipChange{e.GetIndex(), m})
	g.host.addPeers(&m)
	// If the new membership lacks this member, this member was removed. The exception is an ID above highestID: such a
	// member is new, and the entry that adds it comes later in the log.
	if m.find(g.id) == nil && g.id <= m.highestID {
		g.stopLocally(ErrRemoved)
		return nil
	}
	if w, ok := g.stateMachine.(MembershipWatcher); ok {
		w.MembersChanged()
	}
	// Persist the commit index. After a restart, etcd/raft derives the membership from the entries that it knows to be
	// committed. This change must be among them. Otherwise an election would need votes from the removed members, which
	// may be gone.
	g.saved.commit = max(g.saved.commit, e.GetIndex())
	g.log.SetState(appendPersistentState(nil, &g.saved))
	return g.log.Append(nil)
}

// membersAt returns the membership as of index, which must not precede the last compacted entry.
func (g *Group) membersAt(index uint64) members {
	m := g.saved.members
	for _, c := range g.changes {
		if c.index <= index {
			m = c.members
		}
	}
	return m
}

// TransferLeadership transfers leadership to the named server. If server is empty, it picks the reachable voter with
// the longest log. The group first stops accepting proposals. It then waits for all entries to be committed and all
// pending read index requests to be confirmed. So nothing is rolled back and no response is lost.
func (g *Group) TransferLeadership(server string) error {
	if !g.leads {
		return ErrNotLeader
	}
	best := uint64(0)
	for i := range g.members.list {
		m := &g.members.list[i]
		isCandidate := m.ID != g.id && m.Role&Voter != 0 && g.host.canReach(m)
		if !isCandidate || (server != "" && m.Server != server) {
			continue
		}
		if best == 0 || g.usableIndex(m.ID) > g.usableIndex(best) {
			best = m.ID
		}
	}
	if best == 0 {
		return fmt.Errorf("group %s: no server to transfer leadership to", g.name)
	}
	g.unquiesce()
	g.successor = best
	g.transferTicksLeft = 2 * electionTicks
	g.lastReadBeforeTransfer = g.lastReadRequested
	g.queueForProcessing()
	g.transferLeadershipIfIdle()
	return nil
}

// transferLeadershipIfIdle carries out a pending leadership transfer, provided that all proposals are committed and all
// read index requests from before TransferLeadership are confirmed.
func (g *Group) transferLeadershipIfIdle() {
	if g.successor == 0 || !g.leads {
		return
	}
	isIdle := g.reservedIndex == 0 && len(g.uncommittedSizes) == 0 && g.lastReadConfirmed >= g.lastReadBeforeTransfer
	if isIdle {
		g.callRaftRecoveringPanic(func() error {
			g.node.TransferLeader(g.successor)
			return nil
		})
	}
}
