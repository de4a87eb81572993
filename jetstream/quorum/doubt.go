package quorum

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/jetstream/journal"
)

// Where an operator allows it (sync_interval), members confirm entries that are written and not yet
// synced, and when the power fails they forget the last of them. Such a member must not vote as if nothing
// had happened: two of three that have forgotten an entry would elect one of them, and the third one, which
// has it, would have to give it up. So after a loss of power a member is in doubt until it has what it may
// have forgotten:
//
//   - It asks all others how far their logs are (partDoubt), and does not hear its leader. That one still
//     counts on what was confirmed: it forgets how far the copy was, says so (partWord), and goes on from
//     where the logs agree. The doubt is over when the copy has all that the leader had then.
//   - If nobody leads, too many members are in doubt. They wait until all others were heard, and vote for
//     one with the longest log of all. What none has was acknowledged and is lost, as the operator has
//     allowed for the case that many servers lose power at once. After a minute more than half of the
//     members are enough.
//   - A copy that has something else at the same place, because the others have gone on without it after
//     such a case, gets the state of its leader instead.

const (
	bootLog = "$boot" // the boot number under which entries may not be synced

	doubtTicks    = 2   // between two questions
	wordTicks     = 30  // for which an answer counts
	patienceTicks = 600 // until more than half of the members are enough
)

// doubt is what a member in doubt knows.
type doubt struct {
	before uint64 // the last term in which it may have confirmed what it has forgotten
	ticks  int
	words  map[uint64]word // by member

	leader  uint64 // the member that leads and has forgotten how far this copy was, 0 for none
	term    uint64 // in which it leads
	enough  uint64 // the index up to which the logs have to agree
	waiting bool   // for the log to begin anew
	asked   int    // the tick in which a leader was asked whose message was not taken
}

// word is what another member has said of its log.
type word struct {
	last journal.Mark
	at   int // tick
}

// beginDoubts marks all groups in the journal as in doubt if the power has failed, and notes whether that
// matters the next time.
func (h *Host) beginDoubts() (err error) {
	if h.bootLog, err = h.opt.Journal.Create(bootLog); err != nil {
		return err
	}
	boot := binary.LittleEndian.AppendUint64(nil, h.opt.Boot)
	before, now := h.bootLog.State(), []byte(nil)
	if h.opt.Unsynced {
		now = boot
	}
	if len(before) > 0 && (h.opt.Boot == 0 || !bytes.Equal(before, boot)) {
		h.forgetful = true
		for _, name := range h.Saved() {
			l := h.opt.Journal.Log(name)
			s, err := parseSaved(l.State())
			if err != nil {
				continue // Restart says so
			}
			s.unsure = true
			l.SetState(appendSaved(nil, &s))
			if err := l.Append(nil); err != nil {
				return err
			}
		}
	}
	if bytes.Equal(before, now) {
		return nil
	}
	return h.bootLog.Cut(0, now)
}

// MayHaveForgotten reports whether the groups were in doubt when the host was opened.
func (h *Host) MayHaveForgotten() bool { return h.forgetful }

// End notes that this run of the server has ended in good order, and that all is on disk. Nothing may be
// called afterwards.
func (h *Host) End() error {
	if h.err != nil || h.writing != nil || len(h.bootLog.State()) == 0 {
		return nil
	}
	if err := h.bootLog.Cut(0, nil); err != nil {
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
	if f, ok := g.machine.(Forgiver); !ok || !g.host.opt.Unsynced || !f.MayForget() || !g.host.opt.AllCurrent() {
		return false
	}
	for _, e := range entries {
		if e.GetType() != pb.EntryNormal {
			return false // who the members are must not be forgotten
		}
	}
	return true
}

// lastMark returns the last entry that this member has. A machine may have got further than the log before
// the power failed. The term is not known then: that of the log's last entry is not above it, so nobody has to
// give up more for a machine than what it has.
func (g *Group) lastMark() journal.Mark {
	last := g.log.Last()
	switch {
	case g.catchUp.needed:
		return journal.Mark{} // it cannot lead
	case g.doubt != nil && g.catchUp.done && g.catchUp.at.Index > last.Index:
		return g.catchUp.at
	case g.doubt != nil && g.installed > last.Index:
		return journal.Mark{Index: g.installed, Term: last.Term}
	}
	return last
}

// isBehind reports whether a log that ends with a has less than one that ends with b.
func isBehind(a, b journal.Mark) bool {
	return a.Term < b.Term || a.Term == b.Term && a.Index < b.Index
}

// tickDoubt is the tick of a member in doubt.
func (g *Group) tickDoubt() {
	d := g.doubt
	d.ticks++
	g.tickIncomplete()
	if d.waiting {
		return
	}
	if d.leader != 0 && d.words[d.leader].at+wordTicks < d.ticks {
		d.leader, d.term = 0, 0
	}
	if d.ticks%doubtTicks == 1 {
		for i := range g.members.list {
			if id := g.members.list[i].ID; id != g.id {
				g.askForWord(id)
			}
		}
	}
	if !g.mayLead() {
		return
	}
	if g.installed > g.log.Last().Index {
		g.work()
		if g.catchUp.done { // by a state that came with its members
			g.members = g.catchUp.members
		}
		g.saved.unusable = false
		g.beginLogAnew(g.lastMark(), g.installed)
	} else if g.campaignTicks == 0 {
		g.campaignTicks = electionTicks
	}
}

// askForWord asks another member how far its log is.
func (g *Group) askForWord(id uint64) {
	p := g.findPeer(id)
	if p == nil {
		return
	}
	st := g.node.BasicStatus()
	agreed := journal.Mark{Index: max(g.installed, st.GetCommit())}
	if last := g.log.Last(); agreed.Index <= last.Index {
		agreed.Term, _ = g.log.Term(agreed.Index)
	} else if last.Term == g.doubt.before {
		agreed.Term = last.Term // there was no other after it
	}
	g.host.send(p, &part{
		kind: partDoubt, group: g.name, to: id, from: g.id, at: g.lastMark(), agreed: agreed, number: g.doubt.before, known: g.doubt.leader == id,
	})
}

// mayLead reports whether a member may ask for votes: one in doubt must have heard of no leader, and of no
// log that is longer.
func (g *Group) mayLead() bool {
	if g.catchUp.needed || g.doubt == nil {
		return !g.catchUp.needed
	}
	if g.doubt.waiting {
		return false
	}
	best, ok := g.findLongest()
	return ok && g.doubt.leader == 0 && !isBehind(g.lastMark(), best)
}

// findLongest returns the end of the longest log of the others, and whether enough of them were heard to know.
func (g *Group) findLongest() (best journal.Mark, ok bool) {
	d := g.doubt
	for _, role := range []Role{Voter, Outgoing} {
		all, heard := 0, 0
		for i := range g.members.list {
			m := &g.members.list[i]
			if m.Role&role == 0 {
				continue
			}
			all++
			w, known := d.words[m.ID]
			if known = known && w.at+wordTicks >= d.ticks; known && isBehind(best, w.last) {
				best = w.last
			}
			if known || m.ID == g.id {
				heard++
			}
		}
		if heard < all && (d.ticks < patienceTicks || 2*heard <= all) {
			return best, false
		}
	}
	return best, true
}

// isTrusted reports whether a member in doubt takes a message.
func (g *Group) isTrusted(m *pb.Message) bool {
	d := g.doubt
	if d.waiting {
		return false
	}
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
		known := m.GetFrom() == d.leader && m.GetTerm() == d.term
		if !known && d.asked != g.host.ticks {
			d.asked = g.host.ticks
			g.askForWord(m.GetFrom()) // who may be nobody that this member has heard of
		}
		return known
	case pb.MsgVote, pb.MsgPreVote:
		best, ok := g.findLongest()
		if !ok { // all that it knows of may have left since
			return d.ticks >= patienceTicks && d.leader == 0
		}
		return d.leader == 0 && !isBehind(journal.Mark{Index: m.GetIndex(), Term: m.GetLogTerm()}, best)
	case pb.MsgTimeoutNow:
		return false
	default:
		return true // answers to what it has asked
	}
}

// answerDoubt tells a member in doubt how far this one's log is, and whether it leads.
func (g *Group) answerDoubt(p *peer, x *part) {
	w := &part{kind: partWord, group: g.name, to: x.from, from: g.id, at: g.lastMark()}
	st := g.node.BasicStatus()
	if st.RaftState == raft.StateLeader {
		// In a later term it has never confirmed anything that it has forgotten.
		forgotten := x.known || x.number < st.GetTerm()
		if !forgotten && !g.members.isJoint() {
			g.forgetProgress(x.from)
			forgotten = true
		}
		if forgotten {
			w.number = st.GetTerm()
			w.known = g.hasEntry(x.agreed)
		}
	}
	g.host.send(p, w)
}

// hasEntry reports whether the log has an entry, or had it before it was cut. One whose term nobody knows may be
// another one.
func (g *Group) hasEntry(m journal.Mark) bool {
	term, ok := g.log.Term(m.Index)
	return m.Index <= g.log.Last().Index && (!ok || term == m.Term)
}

// forgetProgress has the library of a leader find out anew how far a member's log is. It does that for new
// members only: so this one is taken out and in again, without telling anybody. Meanwhile a number that
// nobody has keeps its place, so that no smaller majority counts.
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
		g.callLibrary(func() error {
			g.node.ApplyConfChange(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: c.kind.Enum(), NodeId: &c.id}}})
			return nil
		})
	}
	g.scheduleWork()
}

// hearWord takes what another member says of its log.
func (g *Group) hearWord(x *part) {
	d := g.doubt
	if d == nil || d.waiting {
		return
	}
	d.words[x.from] = word{x.at, d.ticks}
	switch {
	case x.number == 0 || x.number < g.node.BasicStatus().GetTerm():
		if d.leader == x.from {
			d.leader, d.term = 0, 0
		}
		if x.number > 0 { // the library tells an old leader that there is a later term
			g.step(&pb.Message{Type: pb.MsgHeartbeat.Enum(), From: &x.from, To: &g.id, Term: &x.number})
		}
	case x.number == d.term:
	case !x.known:
		g.saved.unusable = true
		g.beginLogAnew(journal.Mark{}, 0) // no leader's log goes back that far, so it sends its state
	default:
		d.leader, d.term, d.enough = x.from, x.number, x.at.Index
	}
}

// beginLogAnew has the log begin behind a mark, and opens the group again when that is written.
func (g *Group) beginLogAnew(at journal.Mark, installed uint64) {
	g.saved.members, g.saved.commit, g.installed, g.doubt.waiting = g.members, at.Index, installed, true
	if err := g.log.Reset(at, appendSaved(nil, &g.saved)); err != nil {
		g.end(fmt.Errorf("group %s: %w", g.name, err))
		return
	}
	g.host.staged.restarted = append(g.host.staged.restarted, g)
	g.writes = g.host.staged
}

// endDoubt notes that this member has everything that it may have forgotten.
func (g *Group) endDoubt() {
	g.doubt, g.saved.unsure = nil, false
	g.writeSaved()
}
