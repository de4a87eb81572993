package raft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
)

// If the operator allows it (sync_interval), members confirm entries that are written but not yet synced, and
// lose the last of them when the power fails. Such a member must not vote as if nothing had happened: two of
// three members that have lost an entry could elect one of themselves, and the third would have to discard the
// entry. So after a power loss a member is recovering until it has regained what it may have lost:
//
//   - It asks all others where their logs end (partRecovering), and ignores its leader, which still
//     relies on the earlier confirmations. The leader resets its progress for the member, says so
//     (partLogEnd), and continues from where the logs agree. Recovery ends when the member has all
//     that the leader had at that moment.
//   - If there is no leader, too many members are recovering. They wait until they have heard from
//     all others, and vote only for a member with the longest log. Acknowledged entries that no
//     member has are lost, which the operator has accepted for the case that many servers lose
//     power at once. After a minute, hearing from more than half of the members is enough.
//   - A replica that has a different entry at the same index, because the others continued without it
//     after such a loss, gets a snapshot from its leader instead.

const (
	bootLog = "$boot" // the boot number under which entries may not be synced

	recoveryTicks        = 2   // between two partRecovering requests
	logEndTicks          = 30  // how long a response stays valid
	recoveryTimeoutTicks = 600 // until more than half of the members are enough
)

// recovery is the state of a member that may have lost entries in a power failure.
type recovery struct {
	before  uint64 // the last term in which it may have confirmed entries that it has lost
	ticks   int
	logEnds map[uint64]logEnd // by member

	leader  uint64 // the leader that has reset its progress for this replica, 0 for none
	term    uint64 // in which it leads
	enough  uint64 // the index up to which the logs have to agree
	waiting bool   // for the reset of the log to be written
	asked   int    // the last tick in which it asked a leader whose message it ignored
}

// logEnd is where another member has said that its log ends.
type logEnd struct {
	last journal.Mark
	at   int // tick
}

// beginRecovery marks all groups in the journal as recovering if the power has failed, and records whether the
// next start has to check for that.
func (h *Host) beginRecovery() (err error) {
	if h.bootLog, err = h.opt.Journal.Create(bootLog); err != nil {
		return err
	}
	boot := binary.LittleEndian.AppendUint64(nil, h.opt.Boot)
	before, now := h.bootLog.State(), []byte(nil)
	if h.opt.Unsynced {
		now = boot
	}
	if len(before) > 0 && (h.opt.Boot == 0 || !bytes.Equal(before, boot)) {
		h.lostPower = true
		for _, name := range h.Saved() {
			l := h.opt.Journal.Log(name)
			s, err := parseSaved(l.State())
			if err != nil {
				continue // Restart reports the error
			}
			s.recovering = true
			l.SetState(appendSaved(nil, &s))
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

// MayHaveLostEntries reports whether the groups were recovering when the host was opened.
func (h *Host) MayHaveLostEntries() bool { return h.lostPower }

// End records that this run of the server has ended cleanly, with everything on disk. No method may
// be called afterwards.
func (h *Host) End() error {
	if h.err != nil || h.writing != nil || len(h.bootLog.State()) == 0 {
		return nil
	}
	if err := h.bootLog.Compact(0, nil); err != nil {
		return err
	}
	b := h.opt.Journal.Take()
	if err := b.Write(); err != nil {
		return fmt.Errorf("end groups: %w", err)
	}
	h.opt.Journal.Finish(b)
	return nil
}

// isUnsynced reports whether entries of the group can be confirmed before they are synced.
func (g *Group) isUnsynced(entries []*pb.Entry) bool {
	if f, ok := g.machine.(UnsyncedAcker); !ok || !g.host.opt.Unsynced || !f.AcksBeforeSync() || !g.host.opt.PeersUpToDate() {
		return false
	}
	for _, e := range entries {
		if e.GetType() != pb.EntryNormal {
			return false // a membership change must never be lost
		}
	}
	return true
}

// lastMark returns the last entry that this member has. The state machine may have been ahead of the log when
// the power failed, and then the term is unknown. The term of the log's last entry is used, which is never too
// high, so that this member cannot outrank one whose log is more recent.
func (g *Group) lastMark() journal.Mark {
	last := g.log.Last()
	switch {
	case g.catchUp.needed:
		return journal.Mark{} // it cannot lead
	case g.recovery != nil && g.catchUp.done && g.catchUp.at.Index > last.Index:
		return g.catchUp.at
	case g.recovery != nil && g.installed > last.Index:
		return journal.Mark{Index: g.installed, Term: last.Term}
	}
	return last
}

// isBehind reports whether a log that ends with a has less than one that ends with b.
func isBehind(a, b journal.Mark) bool {
	return a.Term < b.Term || a.Term == b.Term && a.Index < b.Index
}

// tickRecovery is the tick of a recovering member.
func (g *Group) tickRecovery() {
	d := g.recovery
	d.ticks++
	g.tickIncomplete()
	if d.waiting {
		return
	}
	if g.hasLeadersLog() {
		g.endRecovery()
		return
	}
	if d.leader != 0 && d.logEnds[d.leader].at+logEndTicks < d.ticks {
		d.leader, d.term = 0, 0
	}
	if d.ticks%recoveryTicks == 1 {
		for i := range g.members.list {
			if id := g.members.list[i].ID; id != g.id {
				g.askForLogEnd(id)
			}
		}
	}
	if !g.mayLead() {
		return
	}
	if g.installed > g.log.Last().Index {
		g.processReady()
		if g.catchUp.done { // the installed snapshot came with its members
			g.members = g.catchUp.members
		}
		g.saved.unusable = false
		g.restartLog(g.lastMark(), g.installed)
	} else if g.campaignTicks == 0 {
		g.campaignTicks = electionTicks
	}
}

// hasLeadersLog reports whether a recovering member has written all that its leader had. Usually recovery ends
// when the member confirms that. But it may have done so while it knew of no leader, and an idle leader sends
// nothing more to confirm.
func (g *Group) hasLeadersLog() bool {
	d, last := g.recovery, g.log.Last()
	return d.leader != 0 && last.Term == d.term && last.Index >= max(d.enough, g.installed) && g.writes == nil && !g.catchUp.needed
}

// askForLogEnd asks another member where its log ends.
func (g *Group) askForLogEnd(id uint64) {
	p := g.findPeer(id)
	if p == nil {
		return
	}
	st := g.node.BasicStatus()
	committed := journal.Mark{Index: max(g.installed, st.GetCommit())}
	if last := g.log.Last(); committed.Index <= last.Index {
		committed.Term, _ = g.log.Term(committed.Index)
	} else if last.Term == g.recovery.before {
		committed.Term = last.Term // there was no later term
	}
	g.host.send(p, &part{
		kind: partRecovering, group: g.name, to: id, from: g.id, at: g.lastMark(), committed: committed, number: g.recovery.before, known: g.recovery.leader == id,
	})
}

// mayLead reports whether this member may campaign. A recovering member may only if it has heard of no leader
// and of no longer log.
func (g *Group) mayLead() bool {
	if g.catchUp.needed || g.recovery == nil {
		return !g.catchUp.needed
	}
	if g.recovery.waiting {
		return false
	}
	best, ok := g.findLongest()
	return ok && g.recovery.leader == 0 && !isBehind(g.lastMark(), best)
}

// findLongest returns the end of the longest log among the other members, and whether enough of
// them have answered to be sure.
func (g *Group) findLongest() (best journal.Mark, ok bool) {
	d := g.recovery
	for _, role := range []Role{Voter, Outgoing} {
		all, heard := 0, 0
		for i := range g.members.list {
			m := &g.members.list[i]
			if m.Role&role == 0 {
				continue
			}
			all++
			w, known := d.logEnds[m.ID]
			if known = known && w.at+logEndTicks >= d.ticks; known && isBehind(best, w.last) {
				best = w.last
			}
			if known || m.ID == g.id {
				heard++
			}
		}
		if heard < all && (d.ticks < recoveryTimeoutTicks || 2*heard <= all) {
			return best, false
		}
	}
	return best, true
}

// isTrusted reports whether a recovering member accepts a message.
func (g *Group) isTrusted(m *pb.Message) bool {
	d := g.recovery
	if d.waiting {
		return false
	}
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
		known := m.GetFrom() == d.leader && m.GetTerm() == d.term
		if !known && d.asked != g.host.ticks {
			d.asked = g.host.ticks
			g.askForLogEnd(m.GetFrom()) // the sender may be a member that this one does not know yet
		}
		return known
	case pb.MsgVote, pb.MsgPreVote:
		best, ok := g.findLongest()
		if !ok { // all members that it knows may have left since
			return d.ticks >= recoveryTimeoutTicks && d.leader == 0
		}
		return d.leader == 0 && !isBehind(journal.Mark{Index: m.GetIndex(), Term: m.GetLogTerm()}, best)
	case pb.MsgTimeoutNow:
		return false
	default:
		return true // replies to its own requests
	}
}

// serveRecovery sends a recovering member the end of this member's log, and whether this member leads.
func (g *Group) serveRecovery(p *peer, x *part) {
	w := &part{kind: partLogEnd, group: g.name, to: x.from, from: g.id, at: g.lastMark()}
	st := g.node.BasicStatus()
	if st.RaftState == etcdraft.StateLeader {
		// If the leader's term is later, the member has confirmed nothing in it that it could have lost.
		forgotten := x.known || x.number < st.GetTerm()
		if !forgotten && !g.members.isJoint() {
			g.forgetProgress(x.from)
			forgotten = true
		}
		if forgotten {
			w.number = st.GetTerm()
			w.known = g.hasEntry(x.committed)
		}
	}
	g.host.send(p, w)
}

// hasEntry reports whether the log has an entry, or had it before it was compacted. An entry of unknown term
// does not match: it may be a different one.
func (g *Group) hasEntry(m journal.Mark) bool {
	term, ok := g.log.Term(m.Index)
	return m.Index <= g.log.Last().Index && (!ok || term == m.Term)
}

// forgetProgress makes etcd/raft on the leader probe a member's log again. It does that only for new
// members, so the member is removed and added back, on this server only. Meanwhile an unused ID holds its
// place, so that the majority does not shrink.
func (g *Group) forgetProgress(id uint64) {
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
		g.callRaft(func() error {
			g.node.ApplyConfChange(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: c.kind.Enum(), NodeId: &c.id}}})
			return nil
		})
	}
	g.scheduleWork()
}

// receiveLogEnd handles another member's answer to askForLogEnd.
func (g *Group) receiveLogEnd(x *part) {
	d := g.recovery
	if d == nil || d.waiting {
		return
	}
	d.logEnds[x.from] = logEnd{x.at, d.ticks}
	switch {
	case x.number == 0 || x.number < g.node.BasicStatus().GetTerm():
		if d.leader == x.from {
			d.leader, d.term = 0, 0
		}
		if x.number > 0 { // etcd/raft tells an old leader that there is a later term
			g.step(&pb.Message{Type: pb.MsgHeartbeat.Enum(), From: &x.from, To: &g.id, Term: &x.number})
		}
	case x.number == d.term:
	case !x.known:
		g.saved.unusable = true
		g.restartLog(journal.Mark{}, 0) // no leader's log goes back that far, so it sends a snapshot
	default:
		d.leader, d.term, d.enough = x.from, x.number, x.at.Index
	}
}

// restartLog resets the log to begin after a mark, and reopens the group once that is written.
func (g *Group) restartLog(at journal.Mark, installed uint64) {
	g.saved.members, g.saved.commit, g.installed, g.recovery.waiting = g.members, at.Index, installed, true
	if err := g.log.Reset(at, appendSaved(nil, &g.saved)); err != nil {
		g.end(fmt.Errorf("group %s: %w", g.name, err))
		return
	}
	g.host.staged.restarted = append(g.host.staged.restarted, g)
	g.writes = g.host.staged
}

// endRecovery records that this member has recovered everything it may have lost.
func (g *Group) endRecovery() {
	g.recovery, g.saved.recovering = nil, false
	g.writeSaved()
}
