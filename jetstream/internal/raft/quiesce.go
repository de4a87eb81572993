package raft

import (
	"slices"

	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// An idle group quiesces: it stops ticking and sends nothing. Its leader decides that when all replicas have
// all entries, and notifies them. The group wakes with the next message, or when one of its servers is lost. A
// member that missed the notice then misses the heartbeats, campaigns, and so wakes the others.

// tick advances the clock of a group that is awake by a tenth of a second.
func (g *Group) tick() {
	g.idle++
	switch {
	case g.recovery != nil:
		g.tickRecovery()
	case g.catchUp.needed:
		g.tickIncomplete()
	default:
		g.callRaft(func() error {
			g.node.Tick()
			return nil
		})
	}
	g.serveSnapshotRequests()
	g.noteUsable()
	g.tickCatchUp()
	g.campaignSoon()
	if g.host.ticks%electionTicks == 0 && g.err == nil {
		g.remindSilentReplicas()
	}
	if g.leads && g.err == nil {
		g.tickLeader()
	}
	g.scheduleWork()
}

func (g *Group) tickLeader() {
	g.endTransfer()
	g.changeNextMember()
	g.processReady() // so that the heartbeat is sent before partQuiesce
	if g.leads {
		g.leaveJointMembers()
	}
	if g.applied >= g.memberChange {
		g.memberChange = 0
	}
	if g.mayQuiesce() {
		for i := range g.members.list {
			m := &g.members.list[i]
			if p := g.findPeer(m.ID); p != nil && m.ID != g.id {
				g.host.send(p, &part{kind: partQuiesce, group: g.name, to: m.ID, from: g.id, at: g.log.Last()})
			}
		}
		g.quiesce()
	}
}

// endTransfer resumes leading when a leadership transfer times out. It notifies the state machine, which could
// not propose anything meanwhile.
func (g *Group) endTransfer() {
	if g.transferTicks == 0 {
		return
	}
	if g.transferTicks--; g.transferTicks > 0 {
		return
	}
	g.successor = 0
	if g.node.BasicStatus().LeadTransferee != etcdraft.None { // etcd/raft has not given up yet
		g.transferTicks = 1
	} else if r, ok := g.machine.(Transferrer); ok {
		r.CancelTransfer()
	}
}

// mayQuiesce reports whether all members that can be reached have everything.
func (g *Group) mayQuiesce() bool {
	if !g.leads || g.idle < quiesceTicks || len(g.uncommitted) > 0 || g.readConfirmed < g.readRequested || g.applied != g.last || g.members.isJoint() || g.transferTicks != 0 {
		return false
	}
	equal, voters, living := true, 0, 0
	g.node.WithProgress(func(id uint64, kind etcdraft.ProgressType, pr tracker.Progress) {
		if kind == etcdraft.ProgressTypePeer {
			voters++
		}
		if !g.host.reaches(g.members.find(id)) {
			return
		}
		equal = equal && pr.Match == g.last && kind == etcdraft.ProgressTypePeer // a learner is yet to be promoted
		if kind == etcdraft.ProgressTypePeer {
			living++
		}
	})
	return equal && 2*living > voters
}

// reaches reports whether a member can be reached.
func (h *Host) reaches(m *Member) bool {
	if m == nil {
		return false
	}
	disk, ok := h.diskOf(m.Server)
	return ok && disk == m.Disk
}

// diskOf returns the disk that a server has now, if it can be reached.
func (h *Host) diskOf(server string) (disk uint64, ok bool) {
	if server == h.opt.Server {
		return h.self.disk, true
	}
	p := h.peer(server)
	return p.disk, p.disk != 0 && !p.gone
}

// quiesce stops the group's clock.
func (g *Group) quiesce() {
	g.quiesced = true
	g.host.awake = slices.DeleteFunc(g.host.awake, func(x *Group) bool { return x == g })
}

// quiesceWithLeader follows the leader's notice to quiesce, if this replica has all of the leader's entries.
func (g *Group) quiesceWithLeader(x *part) {
	st := g.node.BasicStatus()
	if st.Lead == x.from && st.GetTerm() == x.at.Term && st.GetCommit() == x.at.Index && g.applied == x.at.Index && g.log.Last() == x.at &&
		!g.catchUp.needed && g.recovery == nil && !g.quiesced {
		g.quiesce()
	}
}

// wake starts the group's clock.
func (g *Group) wake() {
	if g.quiesced && g.err == nil {
		g.quiesced, g.idle = false, 0
		g.host.awake = append(g.host.awake, g)
		g.scheduleWork()
	}
}

// wakeOthers sends a last heartbeat when this member ends while it leads. It starts the clocks of the others,
// which in a quiesced group would never notice that their leader is gone.
func (g *Group) wakeOthers() {
	term := g.term
	for i := range g.members.list {
		m := &g.members.list[i]
		if p := g.findPeer(m.ID); p != nil {
			g.host.send(p, &part{kind: partMessage, group: g.name, to: m.ID, from: g.id, message: &pb.Message{Type: pb.MsgHeartbeat.Enum(), Term: &term}})
		}
	}
}

// hasServer reports whether a server has a member of the group, or is wanted as one.
func (g *Group) hasServer(server string) bool {
	return slices.Contains(g.wanted, server) || slices.ContainsFunc(g.members.list, func(m Member) bool { return m.Server == server })
}

// handleServerLost reacts to a server that is gone or has restarted.
func (g *Group) handleServerLost(server string) {
	if !g.hasServer(server) || g.err != nil {
		return
	}
	g.wake()
	leader := g.members.find(g.node.BasicStatus().Lead)
	if leader == nil || leader.Server != server || leader.ID == g.id {
		return
	}
	g.callRaft(g.node.ForgetLeader)
	g.campaignTicks = electionTicks
	g.campaignSoon()
	g.scheduleWork()
}

// campaignSoon campaigns without waiting for the election timeout after the leader was lost. The remaining
// members take turns, to avoid split votes.
func (g *Group) campaignSoon() {
	if g.campaignTicks == 0 || g.err != nil {
		return
	}
	g.campaignTicks--
	st := g.node.BasicStatus()
	if st.Lead != etcdraft.None || st.RaftState == etcdraft.StateLeader {
		g.campaignTicks = 0
		return
	}
	turn, voters := 0, 0
	for i := range g.members.list {
		m := &g.members.list[i]
		if m.Role&Voter == 0 || !g.host.reaches(m) {
			continue
		}
		if m.ID == g.id {
			turn = voters
		}
		voters++
	}
	if voters > 0 && (electionTicks-1-g.campaignTicks)%voters == turn && g.mayLead() {
		g.callRaft(g.node.Campaign)
	}
}

// receivePart handles a part from another member.
func (g *Group) receivePart(p *peer, x *part) {
	if m := g.members.find(x.from); m != nil && (m.Server != p.name || m.Disk != p.disk) {
		return
	} else if m == nil {
		if x.from <= g.members.highestID {
			g.rejectFormerMember(p, x.from)
			return
		}
		g.newcomer = Member{ID: x.from, Server: p.name, Disk: p.disk} // this replica has not heard of it yet
	} else if g.leads && m.Role&Learner != 0 {
		g.noteLearner(m.ID)
	}
	switch x.kind {
	case partMessage:
		if g.quiesced && x.message.GetType() == pb.MsgHeartbeatResp {
			return // it responds to a heartbeat from before the group quiesced
		}
		g.wake()
		g.receiveMessage(p, x.message)
	case partQuiesce:
		g.quiesceWithLeader(x)
	case partRemoved:
		g.end(ErrRemoved)
	case partRecovering:
		g.wake()
		g.serveRecovery(p, x)
	case partLogEnd:
		g.receiveLogEnd(x)
	case partSnapshotRequest:
		g.wake()
		g.sendSnapshot(snapshotRequest{from: p, part: *x, until: g.host.ticks + responseTicks}, g.applied)
	case partSnapshot:
		g.receiveSnapshot(x)
	case partLeftOut:
		g.endLeftOut()
	case partAlive, partHeard, partConfirmed:
	}
}

// receiveMessage passes a message to etcd/raft, unless etcd/raft would panic because of it.
func (g *Group) receiveMessage(p *peer, m *pb.Message) {
	if g.recovery != nil && !g.isTrusted(m) {
		return
	}
	switch m.GetType() {
	case pb.MsgApp:
		if !g.limitEntries(m) {
			return
		}
	case pb.MsgSnap:
		g.handleSnapshot(p, m)
		return
	case pb.MsgTimeoutNow:
		if g.catchUp.needed {
			return
		}
	case pb.MsgHeartbeat:
		if m.GetCommit() > g.last {
			g.processReady()
		}
		if m.GetCommit() > g.last && m.GetTerm() >= g.node.BasicStatus().GetTerm() {
			g.host.fail(ErrSetBack) // the leader knows that this member had it
			return
		}
	}
	if m.GetFrom() == g.node.BasicStatus().Lead {
		g.catchUp.silentTicks = 0
	}
	g.step(m)
}

// findPeer returns the server that a member is on, nil if there is none, or if it has
// another disk now and so is not that member any more.
func (g *Group) findPeer(id uint64) *peer {
	m := g.members.find(id)
	if m == nil && g.newcomer.ID == id && id != 0 {
		m = &g.newcomer
	}
	if m == nil || m.Server == g.host.opt.Server { // this member, or its predecessor on another disk
		return nil
	}
	if p := g.host.peer(m.Server); p.disk == m.Disk {
		return p
	}
	return nil
}
