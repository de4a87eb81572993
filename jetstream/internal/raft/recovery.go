package raft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math"

	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
)

// If the operator allows it (sync_interval), members acknowledge entries that are written but not yet synced, and
// lose the most recent ones when the power fails. Such a member must not vote as if nothing had happened: two of
// three members that have lost an entry could elect one of themselves, and the third would have to discard the entry.
// So after a power loss a member is "recovering" until it has regained any entries it may have lost:
//
//   - It asks all other members where their logs end (partRecovering), and at first ignores its leader, which
//     still relies on the earlier acknowledgements. The leader resets its progress for the member,
//     reports that (partLogEnd), and resumes replication from the last index at which the logs match.
//     Recovery ends when the member has every entry that the leader had at that moment.
//   - If too many members are recovering to elect a leader, they wait for responses from all other
//     members, and vote only for a member with the longest log. Acknowledged entries that no member
//     has are lost; the operator has accepted that risk for the case that many servers lose power at
//     once. After a minute they stop waiting for all members, and settle for responses from a majority.
//     They do that at once if their last leader is among those, and has lost nothing.
//   - A replica that was absent while the others continued after such a loss may have a
//     different entry at the same index. It then gets a snapshot from its leader instead.
//
// A member with a volatile log recovers in the same way after every restart (volatile.go).

const (
	bootLogName = "$boot" // the log that stores Options.Boot while the journal may have unsynced entries

	logEndRequestTicks   = 2   // the interval between partRecovering requests
	logEndExpiryTicks    = 30  // how long a partLogEnd response stays valid
	recoveryTimeoutTicks = 600 // how long to wait for responses from all members before settling for a majority
)

// logRecovery is the state of a member that may have lost entries in a power failure.
type logRecovery struct {
	termAtFailure uint64            // this member's term when it may have lost entries
	ticks         int               // ticks since recovery began
	logEnds       map[uint64]logEnd // where the other members' logs end, by member ID

	leader       uint64 // the ID of the leader that has reset its progress for this member, or 0
	term         uint64 // the term of that leader
	targetIndex  uint64 // recovery ends when the log matches the leader's up to this index
	resetPending bool   // set while a reset of the log is waiting to be written
	// requestedAt is the last tick at which this member ignored an incoming message, and instead asked the sender where
	// its log ends.
	requestedAt int
}

// logEnd is the last log position that another member has reported.
type logEnd struct {
	last       journal.LogPosition
	receivedAt int // the value of logRecovery.ticks when the report arrived
	// isComplete is set if the member has led in termAtFailure or later, and so has all that was committed with the
	// help of the lost entries.
	isComplete bool
}

// findLogEnd returns where a member's log ends, and false if it has not said so lately.
func (d *logRecovery) findLogEnd(id uint64) (logEnd, bool) {
	end, isKnown := d.logEnds[id]
	return end, isKnown && end.receivedAt+logEndExpiryTicks >= d.ticks
}

// beginRecovery checks whether the power may have failed since the server last started. If so, it marks all groups in
// the journal as recovering. It also records whether entries may be left unsynced from now on; the next startup needs
// that for the same check.
func (h *Host) beginRecovery() (err error) {
	h.bootLog, err = h.opt.Journal.Create(bootLogName)
	if err != nil {
		return err
	}
	boot := binary.LittleEndian.AppendUint64(nil, h.opt.Boot)
	before, now := h.bootLog.State(), []byte(nil)
	if h.opt.Unsynced {
		now = boot
	}
	if len(before) > 0 && (h.opt.Boot == 0 || !bytes.Equal(before, boot)) {
		h.mayHaveLostPower = true
		for _, name := range h.SavedGroups() {
			l := h.opt.Journal.Log(name)
			s, err := parsePersistentState(l.State())
			if err != nil {
				continue // RestartGroup reports the error
			}
			s.recovering = true
			l.SetState(appendPersistentState(nil, &s))
			if err := l.Append(nil); err != nil {
				return err
			}
		}
	}
	if bytes.Equal(before, now) {
		return nil
	}
	return h.bootLog.Compact(0, now)
}

// MayHaveLostEntries reports whether Open detected a possible power failure, in which acknowledged entries may have
// been lost.
func (h *Host) MayHaveLostEntries() bool { return h.mayHaveLostPower }

// RecordCleanShutdown records that the server is shutting down cleanly, with everything on disk, so that the next
// startup does not suspect a power failure. No method may be called afterwards.
func (h *Host) RecordCleanShutdown() error {
	if h.err != nil || h.batchBeingWritten != nil || len(h.bootLog.State()) == 0 {
		return nil
	}
	if err := h.bootLog.Compact(0, nil); err != nil {
		return err
	}
	b := h.opt.Journal.TakeBatch()
	if err := b.Write(); err != nil {
		return fmt.Errorf("end groups: %w", err)
	}
	h.opt.Journal.FinishBatch(b)
	return nil
}

// mayAckBeforeSync reports whether the given entries may be acknowledged before they are synced.
func (g *Group) mayAckBeforeSync(entries []*pb.Entry) bool {
	f, ok := g.stateMachine.(UnsyncedAcker)
	isAllowed := ok && g.host.opt.Unsynced && f.AcksBeforeSync()
	if !isAllowed && !g.log.IsVolatile() {
		return false
	}
	for _, e := range entries {
		if e.GetType() != pb.EntryNormal {
			return false // a membership change must never be lost
		}
		if isPiece(e.GetData()) && !g.log.IsVolatile() {
			return false // a state machine's index would not show that it has pieces which the log has lost
		}
	}
	return true
}

// lastPosition returns the index and term of the last entry that this member has, in its log or its state machine.
//
// After a power failure the state machine may contain entries that the log has lost, and their terms are unknown.
// lastPosition then reports the term of the log's last entry. That term is never too high, so this member cannot win an
// election against a member with a more recent log.
func (g *Group) lastPosition() journal.LogPosition {
	last := g.log.LastPosition()
	switch {
	case g.hasLostVolatileState():
		return g.lostPosition()
	case g.catchUp.needed:
		// A member that needs a snapshot cannot lead, so it reports an empty log.
		return journal.LogPosition{}
	case g.recovery != nil && g.catchUp.installed && g.catchUp.position.Index > last.Index:
		return g.catchUp.position
	case g.recovery != nil && g.stateMachineIndex > last.Index:
		return journal.LogPosition{Index: g.stateMachineIndex, Term: last.Term}
	}
	return last
}

// isBehind reports whether a log that ends at position a is less up to date than a log that ends at position b.
func isBehind(a, b journal.LogPosition) bool {
	return a.Term < b.Term || (a.Term == b.Term && a.Index < b.Index)
}

// tickRecovery advances a recovering member by one tick.
func (g *Group) tickRecovery() {
	d := g.recovery
	d.ticks++
	if d.resetPending {
		return
	}
	if g.hasReachedLeaderLogEnd() {
		g.endRecovery()
		return
	}
	if d.leader != 0 && d.logEnds[d.leader].receivedAt+logEndExpiryTicks < d.ticks {
		d.leader, d.term = 0, 0
	}
	if d.ticks%logEndRequestTicks == 1 {
		for i := range g.members.list {
			if id := g.members.list[i].ID; id != g.id {
				g.requestLogEnd(id)
			}
		}
	}
	if g.hasLostVolatileState() {
		g.beginNewLogIfAllAreLost()
		return
	}
	if !g.mayCampaign() {
		return
	}
	if g.stateMachineIndex > g.log.LastPosition().Index {
		g.processReady()
		// If a snapshot was installed, use the membership that came with it.
		if g.catchUp.installed {
			g.members = g.catchUp.members
		}
		g.saved.unusable = false
		g.resetLogAndReopen(g.lastPosition(), g.stateMachineIndex)
	} else if g.campaignTicksLeft == 0 {
		g.campaignTicksLeft = electionTicks
	}
}

// hasReachedLeaderLogEnd reports whether a recovering member has written its log up to the end position that the leader
// reported.
//
// Recovery usually ends when the member acknowledges the entry at that position. But the member may have acknowledged
// the entry before it knew of a leader. An idle leader then sends nothing more to acknowledge. Without this check,
// recovery would never end.
func (g *Group) hasReachedLeaderLogEnd() bool {
	d, last := g.recovery, g.log.LastPosition()
	return d.leader != 0 && last.Term == d.term && last.Index >= max(d.targetIndex, g.stateMachineIndex) && g.pendingBatch == nil && !g.catchUp.needed
}

// requestLogEnd asks another member where its log ends.
func (g *Group) requestLogEnd(id uint64) {
	p := g.findPeer(id)
	if p == nil {
		return
	}
	st := g.node.BasicStatus()
	committed := journal.LogPosition{Index: max(g.stateMachineIndex, st.GetCommit())}
	if last := g.log.LastPosition(); committed.Index <= last.Index {
		committed.Term, _ = g.log.Term(committed.Index)
	} else if last.Term == g.recovery.termAtFailure {
		// The committed entry is missing from the log, so its term has to be inferred. The log's last entry is from the
		// latest term that this member had seen, so the missing entry is from that term too.
		committed.Term = last.Term
	}
	g.host.send(p, &framePart{
		kind: partRecovering, group: g.name, to: id, from: g.id, logPosition: g.lastPosition(), committed: committed,
		number: g.recovery.termAtFailure, known: g.recovery.leader == id,
	})
}

// mayCampaign reports whether this member may campaign. A recovering member may do so only under two conditions: it
// knows of no leader, and enough other members have reported a log no newer than its own.
func (g *Group) mayCampaign() bool {
	if g.catchUp.needed || g.recovery == nil {
		return !g.catchUp.needed
	}
	if g.recovery.resetPending {
		return false
	}
	best, ok := g.findLongestLog()
	return ok && g.recovery.leader == 0 && !isBehind(g.lastPosition(), best)
}

// findLongestLog returns the last position of the longest log among the other members. The result ok reports whether
// enough members have responded to rely on that position.
func (g *Group) findLongestLog() (best journal.LogPosition, ok bool) {
	d, durable := g.recovery, g.findDurableIndex()
	for _, role := range []Role{Voter, Outgoing} {
		all, heard := 0, 0
		hasComplete := false
		for i := range g.members.list {
			m := &g.members.list[i]
			if m.Role&role == 0 {
				continue
			}
			all++
			w, known := d.findLogEnd(m.ID)
			if known && isBehind(best, w.last) && w.last.Index >= durable {
				best = w.last
			}
			hasComplete = hasComplete || (known && w.isComplete)
			if known || m.ID == g.id {
				heard++
			}
		}
		awaitsAll := d.ticks < recoveryTimeoutTicks && !hasComplete
		if heard < all && (awaitsAll || 2*heard <= all) {
			return best, false
		}
	}
	return best, true
}

// acceptsWhileRecovering reports whether a recovering member may pass a message to etcd/raft.
func (g *Group) acceptsWhileRecovering(m *pb.Message) bool {
	d := g.recovery
	if d.resetPending {
		return false
	}
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
		known := m.GetFrom() == d.leader && m.GetTerm() == d.term
		if !known && d.requestedAt != g.host.ticks {
			d.requestedAt = g.host.ticks
			// Ask the sender directly, because it may not be in g.members yet.
			g.requestLogEnd(m.GetFrom())
		}
		return known
	case pb.MsgVote, pb.MsgPreVote:
		best, ok := g.findLongestLog()
		// Too few members have reported where their logs end, so do not vote yet. The wait has a timeout, because the
		// missing members may all have left the group.
		if !ok {
			return d.ticks >= recoveryTimeoutTicks && d.leader == 0
		}
		last := journal.LogPosition{Index: m.GetIndex(), Term: m.GetLogTerm()}
		return d.leader == 0 && !isBehind(last, best) && last.Index >= g.findDurableIndex()
	case pb.MsgTimeoutNow:
		return false
	default:
		// The remaining message types are responses to this member's own requests.
		return true
	}
}

// serveLogEndRequest tells a recovering member where this member's log ends, and whether this member is the leader. It
// is the response to partRecovering.
func (g *Group) serveLogEndRequest(p *peer, x *framePart) {
	if g.recovery != nil && !g.isMemberRecovering(x.from) {
		g.requestLogEnd(x.from) // or the other member could take this one's log for intact
	}
	w := &framePart{kind: partLogEnd, group: g.name, to: x.from, from: g.id, logPosition: g.lastPosition()}
	st := g.node.BasicStatus()
	if st.RaftState == etcdraft.StateLeader {
		// The leader must forget which entries the member has acknowledged. That is unnecessary if it has already done
		// so. It is also unnecessary if the leader's term began after the power failure, because the member has then
		// lost nothing from this term.
		forgotten := x.known || x.number < st.GetTerm()
		if !forgotten && !g.members.isJoint() {
			g.resetProgress(x.from)
			forgotten = true
		}
		if forgotten {
			w.number = st.GetTerm()
			w.known = g.hasEntry(x.committed)
		}
	} else {
		w.known = g.term > 0 && g.term >= x.number && !g.catchUp.needed // see logEnd.isComplete
	}
	g.host.send(p, w)
}

// noteMemberRecovering is called after another member has been told where this member's log ends. That member has
// ignored the requests for votes until now, so a campaign is repeated without waiting for the election timeout. An
// election that is past its pre-vote is left to finish.
func (g *Group) noteMemberRecovering(id uint64) {
	if g.recoveringAt == nil {
		g.recoveringAt = make(map[uint64]int)
	}
	maps.DeleteFunc(g.recoveringAt, func(old uint64, _ int) bool { return !g.isMemberRecovering(old) })
	g.recoveringAt[id] = g.host.ticks
	st := g.node.BasicStatus()
	hasSteppedDown := st.RaftState == etcdraft.StateFollower && st.Lead == etcdraft.None && st.GetVote() == g.id
	if (hasSteppedDown || st.RaftState == etcdraft.StatePreCandidate) && g.mayCampaign() {
		g.callRaftRecoveringPanic(g.node.Campaign)
		g.queueForProcessing()
	}
}

// isMemberRecovering reports whether another member was recovering a moment ago. Such a member serves no snapshot.
func (g *Group) isMemberRecovering(id uint64) bool {
	at, ok := g.recoveringAt[id]
	return ok && g.host.ticks-at <= logEndExpiryTicks
}

// hasEntry reports whether the log contains the entry at position m, or has compacted it. An uncompacted entry must
// match both m.Index and m.Term. An m.Term of 0 means "unknown", and matches no uncompacted entry.
func (g *Group) hasEntry(m journal.LogPosition) bool {
	term, ok := g.log.Term(m.Index)
	return m.Index <= g.log.LastPosition().Index && (!ok || term == m.Term)
}

// resetProgress makes etcd/raft on the leader probe a member's log again. etcd/raft does that only for new members,
// so the member is removed and added back, on this server only. Meanwhile a placeholder member with an unused ID
// keeps the size of the majority from shrinking.
func (g *Group) resetProgress(id uint64) {
	m := g.members.find(id)
	if m == nil {
		return
	}
	add := pb.ConfChangeAddNode
	if m.Role&Learner != 0 {
		add = pb.ConfChangeAddLearnerNode
	}
	place := uint64(math.MaxUint32)
	for _, c := range []struct {
		kind pb.ConfChangeType
		id   uint64
	}{{add, place}, {pb.ConfChangeRemoveNode, id}, {add, id}, {pb.ConfChangeRemoveNode, place}} {
		g.callRaftRecoveringPanic(func() error {
			g.node.ApplyConfChange(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: c.kind.Enum(), NodeId: &c.id}}})
			return nil
		})
	}
	g.queueForProcessing()
}

// receiveLogEnd handles another member's response to requestLogEnd.
func (g *Group) receiveLogEnd(x *framePart) {
	d := g.recovery
	if d == nil || d.resetPending {
		return
	}
	d.logEnds[x.from] = logEnd{x.logPosition, d.ticks, x.number == 0 && x.known}
	switch {
	case x.number == 0 || x.number < g.node.BasicStatus().GetTerm():
		if d.leader == x.from {
			d.leader, d.term = 0, 0
		}
		// A nonzero x.number means that the sender still leads in an outdated term. Give the local etcd/raft node a
		// heartbeat in the sender's name. The node's response tells the sender the current term.
		if x.number > 0 {
			g.stepRaft(&pb.Message{Type: pb.MsgHeartbeat.Enum(), From: &x.from, To: &g.id, Term: &x.number})
		}
	case x.number == d.term:
	case !x.known:
		g.saved.unusable = true
		// This member knows of a committed entry that the leader lacks, so their data may differ. Empty the log to
		// force a snapshot: no leader's log reaches back to index 0.
		g.resetLogAndReopen(journal.LogPosition{}, 0)
	default:
		d.leader = x.from
		d.term = x.number
		d.targetIndex = x.logPosition.Index
	}
}

// resetLogAndReopen empties the log, makes it continue after the given position, and reopens the group once the reset
// is written. The stateMachineIndex argument is the index of the last entry that the state machine contains.
func (g *Group) resetLogAndReopen(at journal.LogPosition, stateMachineIndex uint64) {
	g.saved.members = g.members
	g.saved.commit = at.Index
	g.stateMachineIndex = stateMachineIndex
	g.reopenAfter(g.log.Reset(at, appendPersistentState(nil, &g.saved)))
}

// reopenAfter suspends a recovering member until a change of its log is written, and then reopens the group. The err
// argument is the result of that change.
func (g *Group) reopenAfter(err error) {
	g.recovery.resetPending = true
	if err != nil {
		g.stopLocally(fmt.Errorf("group %s: %w", g.name, err))
		return
	}
	g.host.nextBatch.groupsToReopen = append(g.host.nextBatch.groupsToReopen, g)
	g.pendingBatch = g.host.nextBatch
}

// awaitsReopening reports whether the group is suspended by reopenAfter.
func (g *Group) awaitsReopening() bool { return g.recovery != nil && g.recovery.resetPending }

// endRecovery records that this member has recovered everything it may have lost.
func (g *Group) endRecovery() {
	g.recovery, g.saved.recovering = nil, false
	g.writePersistentState()
}
