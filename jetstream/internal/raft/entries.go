package raft

import (
	"errors"
	"fmt"
	"slices"

	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
)

// Limits on a leader's uncommitted entries.
const (
	maxUncommittedEntries = 64
	maxUncommittedBytes   = 8 << 20
)

// Errors of Propose.
var (
	// ErrNotLeader means that this server does not lead the group, or not yet.
	ErrNotLeader = errors.New("not the leader of the group")
	// ErrTooManyUncommitted means that the leader has too many uncommitted entries. Retry after the next call of
	// StateMachine.Committed.
	ErrTooManyUncommitted = errors.New("too many uncommitted entries")
	// ErrTransferring means that the leader is about to transfer leadership.
	ErrTransferring = errors.New("a leadership transfer is in progress")
)

// Propose appends an entry to the log. It calls encode with the entry's index to get the entry's data, and appends
// nothing if encode returns nil. The state machine must have applied the entry by the time encode returns. Later the
// group calls StateMachine.Committed when the entry is committed, or StateMachine.Follow if leadership is lost first.
// Data that is too large for one entry takes several indexes; see split.go.
func (g *Group) Propose(encode func(index uint64) []byte) error {
	if err := g.prepareProposal(); err != nil {
		return err
	}
	index := g.lastIndex + 1
	return g.appendProposal(index, encode(index))
}

// ReserveIndex begins a proposal whose entry is encoded while others use the host. It returns the index of the entry,
// which the caller must pass to ProposeReserved before it proposes anything else. During a membership change it returns
// 0, because etcd/raft then appends entries of its own; the caller must use Propose instead.
func (g *Group) ReserveIndex() (index uint64, err error) {
	if err := g.prepareProposal(); err != nil {
		return 0, err
	}
	if g.applied >= g.proposedChangeIndex && !g.members.isJoint() {
		g.reservedIndex = g.lastIndex + 1
	}
	return g.reservedIndex, nil
}

// ProposeReserved appends the entry for which ReserveIndex has returned index, or nothing if data is nil. It fails only
// if this member has stopped leading meanwhile.
func (g *Group) ProposeReserved(index uint64, data []byte) error {
	g.processReady()
	if !g.leads || g.reservedIndex != index {
		return ErrNotLeader
	}
	g.reservedIndex = 0
	g.unquiesce()
	if err := g.appendProposal(index, data); err != nil {
		return err
	}
	// Catch up on what has waited for the reservation.
	if g.leads && g.isMembershipDue {
		g.advanceMembership()
	}
	if g.successor != 0 {
		g.transferLeadershipIfIdle()
		g.queueForProcessing()
	}
	return nil
}

// prepareProposal returns an error if the group accepts no proposal now.
func (g *Group) prepareProposal() error {
	// etcd/raft may have appended entries of its own, which change the next index.
	g.processReady()
	switch {
	case !g.leads:
		return ErrNotLeader
	case g.successor != 0 || (g.transferTicksLeft > 0 && g.node.BasicStatus().LeadTransferee != etcdraft.None):
		return ErrTransferring
	case len(g.uncommittedSizes) >= maxUncommittedEntries || g.uncommittedBytes >= maxUncommittedBytes:
		return ErrTooManyUncommitted
	}
	g.unquiesce()
	return nil
}

// appendProposal appends an entry that was encoded for the given index, unless data is nil.
func (g *Group) appendProposal(index uint64, data []byte) error {
	if data == nil {
		return nil
	}
	if len(data) == 0 || len(data) > maxProposalBytes || index != g.lastIndex+1 {
		g.stopLocally(fmt.Errorf("group %s: entry %d of %d bytes after entry %d", g.name, index, len(data), g.lastIndex))
		return g.err
	}
	entries := [][]byte{data}
	if limits := g.host.splitLimits; limits.mustSplit(data) {
		entries = limits.split(data)
	}
	for _, entry := range entries {
		g.uncommittedSizes = append(g.uncommittedSizes, len(entry))
		g.uncommittedBytes += len(entry)
		g.callRaftRecoveringPanic(func() error { return g.node.Propose(entry) })
	}
	g.processReady()
	if last := index + uint64(len(entries)) - 1; g.leads && g.lastIndex != last {
		g.stopLocally(fmt.Errorf("group %s: entry %d became %d", g.name, last, g.lastIndex))
	}
	return g.err
}

// processReady handles everything that etcd/raft has ready: writes, committed entries and messages.
func (g *Group) processReady() {
	for g.err == nil && g.node.HasReady() {
		var ready etcdraft.Ready
		g.callRaftRecoveringPanic(func() error {
			ready = g.node.Ready()
			return nil
		})
		if ready.SoftState != nil {
			g.campaignAgainIfDefeated(&ready)
			g.readyState = *ready.SoftState
			if ready.Lead != etcdraft.None {
				g.noteContact()
			}
		}
		if ready.HardState != nil {
			g.readyTerm = ready.GetTerm()
		}
		g.reportLeaderChange()
		g.reportReadIndex(ready.ReadStates)
		if n := len(ready.Entries); n > 0 {
			g.lastIndex, g.idleTicks = ready.Entries[n-1].GetIndex(), 0
		}
		for _, m := range ready.Messages {
			switch {
			case g.err != nil:
				return
			case m.GetTo() == etcdraft.LocalAppendThread:
				g.writeLog(m)
			case m.GetTo() == etcdraft.LocalApplyThread:
				g.applyCommitted(m)
			default:
				g.send(m)
			}
		}
		g.transferLeadershipIfIdle()
	}
}

// reportLeaderChange reports a change of leader to the state machine, before the state machine gets any entry from the
// new leader.
func (g *Group) reportLeaderChange() {
	st := g.readyState
	if g.recovery != nil && st.RaftState == etcdraft.StateLeader {
		// Winning the election ends a recovery. This member campaigned only after enough other members had reported a
		// log no newer than its own.
		g.noteLossIfPossible()
		g.endRecovery()
	}
	if g.leads && st.RaftState == etcdraft.StateLeader && g.readyTerm == g.term {
		return
	}
	leader := ""
	if m := g.members.find(st.Lead); m != nil && st.Lead != g.id {
		leader = m.Server
	}
	if g.leads || leader != g.leader {
		g.leads = false
		g.leader = leader
		g.leaderSince = g.host.ticks
		g.uncommittedSizes = nil
		g.uncommittedBytes = 0
		g.successor = 0
		g.transferTicksLeft = 0
		g.lastReadConfirmed = g.lastReadRequested
		g.timed = nil
		g.needsSnapshot = nil
		g.seenAt = nil
		g.failedFetches, g.reservedIndex = nil, 0
		// Another leader may have overwritten the proposed membership change.
		g.proposedChangeIndex = 0
		g.suspectsLoss = g.suspectsLoss && leader == ""
		g.stateMachine.Follow(leader)
	}
}

// writeLog handles a storage request from etcd/raft: it adds entries, the vote and an installed snapshot to the log.
// The responses attached to the request are delivered once that data is durable.
func (g *Group) writeLog(m *pb.Message) {
	h := g.host
	needed := len(m.GetEntries()) > 0 || m.GetSnapshot() != nil
	unsynced := m.GetSnapshot() == nil
	if m.Term != nil {
		voted := m.GetTerm() != g.saved.term || m.GetVote() != g.saved.vote
		needed, unsynced = needed || voted, unsynced && !voted
		g.saved.term = m.GetTerm()
		g.saved.vote = m.GetVote()
		g.saved.commit = m.GetCommit()
	}
	var err error
	if m.GetSnapshot() != nil {
		err = g.replaceLog(m.GetSnapshot())
	}
	if needed {
		entries := make([]journal.Entry, len(m.GetEntries()))
		for i, e := range m.GetEntries() {
			entries[i] = fromRaftEntry(e)
			if e.GetType() != pb.EntryNormal {
				g.unannouncedChangeIndex = e.GetIndex()
			}
		}
		g.log.SetState(appendPersistentState(nil, &g.saved))
		unsynced = unsynced && g.mayAckBeforeSync(m.GetEntries())
		if unsynced {
			err = errors.Join(err, g.log.AppendUnsynced(entries))
		} else {
			err = errors.Join(err, g.log.Append(entries))
		}
		if !unsynced || !g.log.IsVolatile() {
			g.pendingBatch = h.nextBatch
			h.nextBatch.groups = append(h.nextBatch.groups, g)
		}
	}
	if err != nil {
		g.stopLocally(fmt.Errorf("group %s: %w", g.name, err))
		return
	}
	for _, r := range m.GetResponses() {
		if g.pendingBatch == nil {
			g.deliverDeferredReply(r)
		} else {
			g.pendingBatch.replies = append(g.pendingBatch.replies, deferredReply{g, r})
		}
	}
}

// deliverDeferredReply delivers a response that was waiting for a write: to another member, or to the local Raft node.
func (g *Group) deliverDeferredReply(m *pb.Message) {
	if g.err != nil || g.awaitsReopening() {
		return
	}
	if m.GetTo() == g.id {
		g.stepRaft(m)
		return
	}
	g.send(m)
}

func (g *Group) stepRaft(m *pb.Message) {
	if m.GetType() == pb.MsgApp {
		g.leaderCommit = m.GetCommit()
	} else if m.GetType() == pb.MsgHeartbeat {
		g.leaderCommit = max(g.leaderCommit, m.GetIndex()) // see send
	}
	g.callRaftRecoveringPanic(func() error {
		// A message that etcd/raft refuses is treated as lost in transit.
		_ = g.node.Step(m)
		return nil
	})
	if len(g.timed) > 0 {
		g.recordAckTiming(m)
	}
	g.queueForProcessing()
}

// applyCommitted applies the entries that were committed.
func (g *Group) applyCommitted(m *pb.Message) {
	if g.catchUp.needed {
		g.deferredApplies = append(g.deferredApplies, m)
		return
	}
	for _, e := range m.GetEntries() {
		g.applied = e.GetIndex()
		err := g.applyEntry(e)
		if err == nil {
			err = g.compactIfVolatile(len(e.GetData()))
		}
		if err != nil {
			g.stopLocally(fmt.Errorf("group %s, entry %d: %w", g.name, e.GetIndex(), err))
		}
		if g.err != nil {
			return
		}
	}
	if len(g.uncommittedSizes) == 0 {
		g.serveSnapshotRequests()
	}
	for _, r := range m.GetResponses() {
		g.stepRaft(r)
	}
}

func (g *Group) applyEntry(e *pb.Entry) error {
	index, proposal, err := g.partial.add(e, g.stateMachineIndex)
	switch {
	case err != nil:
		return err
	case e.GetType() != pb.EntryNormal:
		return g.applyConfChange(e)
	case len(e.GetData()) == 0:
		// This is the empty entry that a new leader appends, so all entries of earlier terms are now applied.
		st := g.node.BasicStatus()
		if !g.leads && st.RaftState == etcdraft.StateLeader && st.GetTerm() == e.GetTerm() {
			g.leads = true
			g.term = e.GetTerm()
			g.leader = g.host.opt.Server
			g.leaderSince = g.host.ticks
			if g.suspectsLoss {
				g.noteLoss()
			}
			g.suspectsLoss = false
			g.stateMachine.Lead(g.term)
		}
		return nil
	case g.leads && e.GetTerm() == g.term:
		if len(g.uncommittedSizes) == 0 {
			return errors.New("it is not the leader's own")
		}
		g.uncommittedBytes -= g.uncommittedSizes[0]
		g.uncommittedSizes = slices.Delete(g.uncommittedSizes, 0, 1)
		if proposal == nil {
			return nil
		}
		g.stateMachineIndex = index
		g.reportCommitTiming(index)
		return g.stateMachine.Committed(index)
	case proposal == nil:
		return nil
	case index <= g.stateMachineIndex:
		if r, ok := g.stateMachine.(Replayer); ok {
			return r.Replay(index, proposal)
		}
		return nil
	}
	g.stateMachineIndex = index
	return g.stateMachine.Apply(index, proposal)
}

// send sends a message to another member.
func (g *Group) send(m *pb.Message) {
	p := g.findPeer(m.GetTo())
	if p == nil {
		return
	}
	if m.GetType() == pb.MsgSnap {
		first := g.log.LastCompacted().Index + 1
		m = &pb.Message{Type: m.Type, To: m.To, From: m.From, Term: m.Term, Index: &first}
	}
	if m.GetType() == pb.MsgHeartbeat && m.GetCommit() < g.applied {
		// The heartbeat may be the first that a restarted follower hears. Its Index, which etcd/raft does not use, says
		// that it is behind.
		m.Index = new(g.applied)
	}
	if m.GetType() == pb.MsgVoteResp && g.suspectsLoss {
		m.Index = new(g.termAtFailure()) // unused by etcd/raft; see loss.go
	}
	if m.GetType() == pb.MsgHeartbeatResp && g.catchUp.needed {
		m.Reject = new(true) // unused by etcd/raft; see recordSnapshotNeed
	}
	x := &framePart{kind: partMessage, group: g.name, to: m.GetTo(), from: g.id, message: m}
	if m.GetType() == pb.MsgApp {
		// Each MsgApp carries the commit index, so it supersedes a delayed one. That halves the messages of a busy
		// group.
		g.delayedCommits = slices.DeleteFunc(g.delayedCommits, func(old *pb.Message) bool { return old.GetTo() == m.GetTo() })
		if len(m.GetEntries()) == 0 && !g.mustSendCommitIndexNow(m) {
			g.delayedCommits = append(g.delayedCommits, m)
			return
		}
		g.shrinkProbe(x)
	} else {
		g.sendDelayedCommits() // keeps the messages in order; a heartbeat gets here with each tick
	}
	if m.GetType() == pb.MsgAppResp && !m.GetReject() {
		if d := g.recovery; d != nil && m.GetTerm() == d.term && m.GetIndex() >= d.targetIndex {
			g.endRecovery()
		}
		// etcd/raft also acknowledges messages that only carry the commit index. Such an acknowledgement reports no new
		// entries, so it can wait to be sent with other messages.
		at := journal.LogPosition{Index: m.GetIndex(), Term: m.GetTerm()}
		if at.Term == g.lastAcked.Term && at.Index <= g.lastAcked.Index {
			g.host.sendByNextTick(p, x)
			return
		}
		g.lastAcked = at
	}
	g.host.send(p, x)
}

// sendDelayedCommits sends the messages in g.delayedCommits with the next frames.
func (g *Group) sendDelayedCommits() {
	for _, m := range g.delayedCommits {
		if p := g.findPeer(m.GetTo()); p != nil {
			g.host.sendByNextTick(p, &framePart{kind: partMessage, group: g.name, to: m.GetTo(), from: g.id, message: m})
		}
	}
	g.delayedCommits = nil
}

// mustSendCommitIndexNow reports whether a MsgApp that only carries the commit index must be sent immediately. It must
// in three cases: followers serve reads; the message commits a membership change; or the leader is still probing the
// follower's log for a matching entry.
func (g *Group) mustSendCommitIndexNow(m *pb.Message) bool {
	commitsChange := g.unannouncedChangeIndex > 0 && m.GetCommit() >= g.unannouncedChangeIndex
	if r, ok := g.stateMachine.(FollowerReader); !ok || r.ServesReads() || commitsChange {
		return true
	}
	follows := false
	g.node.WithProgress(func(id uint64, _ etcdraft.ProgressType, pr tracker.Progress) {
		follows = follows || (id == m.GetTo() && pr.State == tracker.StateReplicate)
	})
	return !follows
}

// CompactLog records that the state machine has everything up to index on disk. It compacts the log up to index, but
// may keep entries that a reachable replica still needs. A replica that needs compacted entries gets a snapshot
// instead.
func (g *Group) CompactLog(index uint64) error {
	index = min(index, g.applied, g.compactableIndex())
	if g.err != nil || index <= g.log.LastCompacted().Index || g.awaitsReopening() {
		return g.err
	}
	g.saved.members = g.membersAt(index)
	g.changes = slices.DeleteFunc(g.changes, func(c membershipChange) bool { return c.index <= index })
	// No entry should wait for a sync of this record. A power failure would only bring back the compacted entries.
	return g.log.CompactUnsynced(index, appendPersistentState(nil, &g.saved))
}

// maxRetainedLogBytes is the result of retainedLogLimit for a log on disk.
const maxRetainedLogBytes = 512 << 20

// compactableIndex returns the index up to which the log can be compacted without dropping entries that a reachable
// replica still needs. A replica that is receiving a snapshot needs all entries after the snapshot's index; without
// them it would never catch up under load.
func (g *Group) compactableIndex() uint64 {
	index := g.applied
	if g.err != nil || g.log.ApproximateSize() > g.retainedLogLimit() {
		return index
	}
	if g.snapshotSentIndex > 0 && g.host.ticks-g.snapshotSentAt < 2*snapshotTimeoutTicks {
		index = g.snapshotSentIndex
	}
	for i := range g.members.list {
		m := &g.members.list[i]
		isFollower := g.leads && m.ID != g.id
		if isFollower && g.host.canReach(m) && !g.isMemberDiskFull(m) {
			index = min(index, g.matchIndex(m.ID))
		}
	}
	return index
}
