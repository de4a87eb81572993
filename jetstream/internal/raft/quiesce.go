package raft

import (
	"slices"

	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// An idle group quiesces: it stops ticking and sends nothing. The leader decides to quiesce when all replicas have
// all entries, and notifies the followers. The group wakes with the next message, or when one of its servers becomes
// unreachable. A follower that missed the notification times out for lack of heartbeats and campaigns, which wakes
// the others.

// tick advances the group's clock by a tenth of a second. It is not called while the group is quiesced.
func (g *Group) tick() {
	g.idleTicks++
	g.probesThisTick = nil
	isWaiting := g.tickSilence()
	switch {
	case g.recovery != nil:
		g.tickRecovery()
	case !isWaiting && !g.catchUp.needed: // a member that needs a snapshot must not campaign
		g.callRaftRecoveringPanic(func() error {
			g.node.Tick()
			return nil
		})
	}
	g.stepDownIfCommitNeedsSnapshot()
	g.serveSnapshotRequests()
	g.markUsableIfSnapshotComplete()
	g.tickCatchUp()
	g.campaignSoon()
	if g.host.ticks%electionTicks == 0 && g.err == nil {
		g.resendSnapshotOffers()
	}
	if g.leads && g.err == nil {
		g.tickLeader()
	}
	g.queueForProcessing()
}

func (g *Group) tickLeader() {
	g.tickTransfer()
	g.retryReadIndexIfOnlyVoter()
	g.advanceMembership()
	// Queue this tick's heartbeat first: it would wake the followers again if it arrived after partQuiesce.
	g.processReady()
	if g.leads {
		g.leaveJointConfig()
	}
	if g.applied >= g.unannouncedChangeIndex {
		g.unannouncedChangeIndex = 0
	}
	if g.mayQuiesce() {
		for i := range g.members.list {
			m := &g.members.list[i]
			if p := g.findPeer(m.ID); p != nil && m.ID != g.id {
				g.host.send(p, &framePart{kind: partQuiesce, group: g.name, to: m.ID, from: g.id, logPosition: g.log.LastPosition()})
			}
		}
		g.quiesce()
	}
}

// tickTransfer counts down the timeout of a leadership transfer, and cancels the transfer when the timeout expires. It
// then notifies the state machine, whose proposals were refused during the transfer.
func (g *Group) tickTransfer() {
	if g.transferTicksLeft == 0 {
		return
	}
	g.transferTicksLeft--
	if g.transferTicksLeft > 0 {
		return
	}
	g.successor = 0
	// If etcd/raft has not aborted the transfer yet, check again at the next tick.
	if g.node.BasicStatus().LeadTransferee != etcdraft.None {
		g.transferTicksLeft = 1
	} else if r, ok := g.stateMachine.(LeadershipTransferPreparer); ok {
		r.CancelTransfer()
	}
}

// mayQuiesce reports whether the leader may quiesce the group: the group is idle, a majority is reachable and has
// responded, and every reachable member has all entries.
func (g *Group) mayQuiesce() bool {
	// A quiesced leader hears from nobody, so one that is cut off would stay so.
	if !g.leads || g.idleTicks < quiesceTicks || g.silentTicks > 0 {
		return false
	}
	hasPendingWork := len(g.uncommittedSizes) > 0 || g.lastReadConfirmed < g.lastReadRequested || g.applied != g.lastIndex
	if hasPendingWork || g.members.isJoint() || g.transferTicksLeft != 0 {
		return false
	}
	equal := true
	voters := 0
	living := 0
	g.node.WithProgress(func(id uint64, kind etcdraft.ProgressType, pr tracker.Progress) {
		if kind == etcdraft.ProgressTypePeer {
			voters++
		}
		if !g.host.canReach(g.members.find(id)) {
			return
		}
		// A reachable learner keeps the group awake, because it has yet to be promoted.
		equal = equal && pr.Match == g.lastIndex && kind == etcdraft.ProgressTypePeer && !g.needsSnapshot[id]
		if kind == etcdraft.ProgressTypePeer {
			living++
		}
	})
	return equal && 2*living > voters
}

// canReach reports whether a member can be reached.
func (h *Host) canReach(m *Member) bool {
	if m == nil {
		return false
	}
	disk, ok := h.diskIDOf(m.Server)
	return ok && disk == m.Disk
}

// diskIDOf returns the ID of a server's current disk, and whether the server can be reached.
func (h *Host) diskIDOf(server string) (disk uint64, ok bool) {
	if server == h.opt.Server {
		return h.self.disk, true
	}
	p := h.peer(server)
	return p.disk, p.disk != 0 && !p.unreachable
}

// quiesce stops ticking the group.
func (g *Group) quiesce() {
	g.quiesced = true
	g.host.awake = slices.DeleteFunc(g.host.awake, func(x *Group) bool { return x == g })
	g.emptyIfVolatile()
}

// quiesceWithLeader handles the leader's partQuiesce: the group quiesces here too, provided that this replica has
// applied all of the leader's entries.
func (g *Group) quiesceWithLeader(x *framePart) {
	st := g.node.BasicStatus()
	if st.Lead != x.from || st.GetTerm() != x.logPosition.Term {
		return
	}
	g.noteContact()
	hasAppliedAll := st.GetCommit() == x.logPosition.Index && g.applied == x.logPosition.Index && g.log.LastPosition() == x.logPosition
	if hasAppliedAll && !g.catchUp.needed && g.recovery == nil && !g.quiesced {
		g.quiesce()
	}
}

// unquiesce resumes ticking a quiesced group.
func (g *Group) unquiesce() {
	if g.quiesced && g.err == nil {
		g.quiesced, g.idleTicks = false, 0
		g.host.awake = append(g.host.awake, g)
		g.queueForProcessing()
	}
}

// wakeLeader is called when the member wokenBy wakes this quiesced follower. That member may be cut off from the
// leader. Unless the leader wakes too, this follower gets no heartbeats, and soon votes to replace a leader that is
// working.
func (g *Group) wakeLeader(wokenBy uint64) {
	st := g.node.BasicStatus()
	if p := g.findPeer(st.Lead); p != nil && st.Lead != wokenBy {
		// An acknowledgement of index 0 has no other effect.
		m := &pb.Message{Type: pb.MsgAppResp.Enum(), Term: new(st.GetTerm())}
		g.host.send(p, &framePart{kind: partMessage, group: g.name, to: st.Lead, from: g.id, message: m})
	}
}

// hasServer reports whether a server is a member of the group, or should become one according to SetDesiredServers.
func (g *Group) hasServer(server string) bool {
	return slices.Contains(g.desiredServers, server) || slices.ContainsFunc(g.members.list, func(m Member) bool { return m.Server == server })
}

// handleServerLost wakes the group when one of its servers becomes unreachable or restarts, and starts an election if
// that server was the leader, unless it is only silent.
func (g *Group) handleServerLost(server string, isSilent bool) {
	if !g.hasServer(server) || g.err != nil {
		return
	}
	g.unquiesce()
	g.forgetOpenMembers(server)
	if !isSilent {
		g.forgetLostSource(server)
	}
	leader := g.members.find(g.node.BasicStatus().Lead)
	hasLostLeader := leader != nil && leader.Server == server && leader.ID != g.id
	switch {
	case isSilent && (hasLostLeader || g.leads):
		// A quiesced group has not counted the silence. A leader that still has a majority forgets it at the next tick.
		g.silentTicks = max(g.silentTicks, unreachableTicks)
	case hasLostLeader:
		g.replaceLeader()
	}
}

// receiveFramePart handles a message of any kind that another member has sent to this group.
func (g *Group) receiveFramePart(p *peer, x *framePart) {
	if m := g.members.find(x.from); m != nil && (m.Server != p.name || m.Disk != p.disk) {
		return
	} else if m == nil {
		if x.from <= g.members.highestID {
			g.rejectFormerMember(p, x.from)
			return
		}
		// The sender was added by a membership change that this replica has not applied yet.
		g.unknownSender = Member{ID: x.from, Server: p.name, Disk: p.disk}
	} else if _, isAwaited := g.seenAt[m.ID]; g.leads && (isAwaited || m.Role&Learner != 0) {
		g.markSeen(m.ID)
	}
	// Handlers that keep the part get a copy, so that the frequent kinds need no allocation.
	switch x.kind {
	case partMessage:
		g.noteMemberOpen(x.from)
		if x.message.GetType() == pb.MsgPreVote { // only a member with a state machine campaigns
			delete(g.failedFetches, x.from)
		}
		if g.quiesced && x.message.GetType() == pb.MsgHeartbeatResp && !x.message.GetReject() {
			// This is a late response to a heartbeat from before the group quiesced, and must not wake the group.
			return
		}
		if g.quiesced {
			g.wakeLeader(x.from)
		}
		g.unquiesce()
		g.receiveMessage(p, x.message)
	case partQuiesce:
		g.quiesceWithLeader(x)
	case partRemoved:
		g.stopLocally(ErrRemoved)
	case partRecovering:
		g.unquiesce()
		g.serveLogEndRequest(p, x)
		g.noteMemberRecovering(x.from)
	case partLogEnd:
		g.receiveLogEnd(new(*x))
	case partSnapshotRequest:
		g.unquiesce()
		g.noteSnapshotRequest(x)
		g.handleSnapshotRequest(p, x)
	case partSnapshot:
		g.receiveSnapshot(new(*x))
	case partSnapshotAhead:
		g.receiveSnapshotAhead(new(*x))
	case partSnapshotQueued:
		g.extendSnapshotTimeout(x.from)
	case partDroppedByRescue:
		g.stopAfterRescueByPeer()
	case partCheckMembership, partVerifyPosition, partPositionVerified, partFragment:
	}
}

// receiveMessage passes a message from another member to etcd/raft. It first filters out the messages that etcd/raft
// must not see, such as those that would make it panic.
func (g *Group) receiveMessage(p *peer, m *pb.Message) {
	if g.recovery != nil && !g.acceptsWhileRecovering(m) {
		return
	}
	switch m.GetType() {
	case pb.MsgApp:
		if !g.truncateToAcceptedEntries(m) {
			return
		}
	case pb.MsgSnap:
		g.handleSnapshotOffer(p, m)
		return
	case pb.MsgHeartbeatResp:
		g.recordSnapshotNeed(m.GetFrom(), m.GetReject())
		if g.awaitsCommitForSnapshot(m.GetFrom()) || !g.admitHeartbeatResponse(m.GetFrom()) {
			return
		}
	case pb.MsgPreVote:
		g.noteCandidate(m)
	case pb.MsgVote:
		if g.recovery != nil {
			g.noteLossIfPossible()
		}
	case pb.MsgVoteResp:
		if m.GetIndex() != 0 && !m.GetReject() && !g.leads {
			g.noteLoss()
			if g.dropIfReplaced(m.GetIndex()) {
				return
			}
		}
	case pb.MsgTimeoutNow:
		if g.catchUp.needed {
			return
		}
	case pb.MsgHeartbeat:
		if m.GetCommit() > g.lastIndex {
			g.processReady()
		}
		if m.GetCommit() > g.lastIndex && m.GetTerm() >= g.node.BasicStatus().GetTerm() {
			// The leader's commit index shows that this member once acknowledged entries that are missing from its
			// log.
			g.host.failAllGroups(ErrJournalReverted)
			return
		}
	}
	if m.GetFrom() == g.readyState.Lead {
		g.noteContact()
	}
	g.stepRaft(m)
}

// findPeer returns the remote server that hosts a member, or nil if there is none. It also returns nil if the
// server's disk has changed, because the member was lost with the old disk.
func (g *Group) findPeer(id uint64) *peer {
	m := g.members.find(id)
	if m == nil && g.unknownSender.ID == id && id != 0 {
		m = &g.unknownSender
	}
	// Send nothing to this server itself. A member with this server's name is either this member, or a former member
	// that was on a previous disk.
	if m == nil || m.Server == g.host.opt.Server {
		return nil
	}
	if p := g.host.peer(m.Server); p.disk == m.Disk {
		return p
	}
	return nil
}
