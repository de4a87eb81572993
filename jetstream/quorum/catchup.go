package quorum

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/midge-nats/midge/jetstream/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

// A copy that lacks entries which the leader's log has cut gets the machine's state
// instead. The library says when: its snapshot message has no data here and only tells
// the copy, which then asks the leader for one part after the other, at its own pace. When
// it has all, the library is given a snapshot of the index that the state is of.

const (
	// maxCatchUps bounds how many groups of a server ask for state at the same time.
	maxCatchUps = 2
	// answerTicks is how long a part may take.
	answerTicks = 20
)

// catchUp is how a copy gets the state.
type catchUp struct {
	// needed: the machine lacks what the log has cut, or has got only a part. Nothing is
	// applied, and this member does not ask for votes.
	needed      bool
	silentTicks int // since the leader was heard, while needed

	queued      uint64 // the leader whose message came while too many groups were busy, 0 for none
	busy        bool
	tries       int    // how often it has begun to ask
	from        uint64 // the member that is asked
	number      uint64 // of the last request
	answered    uint64 // of the last one whose answer has come
	ask         []byte
	waitedTicks int // ticks since then
	at          journal.Mark
	members     members
	// done: the state is installed, and the library may not know yet.
	done bool
}

// handleSnapshot handles the message by which the leader says that its log begins too late for
// this copy.
func (g *Group) handleSnapshot(p *peer, m *pb.Message) {
	if m.GetTerm() < g.node.BasicStatus().GetTerm() {
		return
	}
	g.step(&pb.Message{Type: pb.MsgHeartbeat.Enum(), From: m.From, To: m.To, Term: m.Term}) // it leads
	first := m.GetIndex()
	commit := g.node.BasicStatus().GetCommit()
	c := &g.catchUp
	switch c.queued = 0; {
	case c.done && c.at.Index+1 >= first && c.at.Index > commit:
		g.reportInstalled()
	case commit+1 >= first:
		g.step(&pb.Message{Type: pb.MsgSnap.Enum(), From: m.From, To: m.To, Term: m.Term, Snapshot: snapshot(journal.Mark{Index: commit}, &g.members)})
	case c.busy:
	case g.host.countCatchUps() >= maxCatchUps:
		c.queued = m.GetFrom()
	default:
		g.requestState(p, m.GetFrom())
	}
}

// countCatchUps returns how many groups of this server are asking for their state.
func (h *Host) countCatchUps() (n int) {
	for _, g := range h.awake {
		if g.catchUp.busy {
			n++
		}
	}
	return n
}

// startCatchUps has groups that wait for their state ask for it, as far as there is room.
func (h *Host) startCatchUps() {
	room := maxCatchUps - h.countCatchUps()
	for i := 0; i < len(h.awake) && room > 0; i++ {
		g := h.awake[(i+h.ticks)%len(h.awake)] // one that gets no answer does not hold up the same ones
		if from := g.chooseSource(); from != raft.None {
			g.requestState(g.findPeer(from), from)
			room--
		}
	}
}

// chooseSource returns the member to ask for the state now, 0 if this copy does not wait for it or reaches none.
func (g *Group) chooseSource() uint64 {
	c := &g.catchUp
	if c.busy || !c.needed && c.queued == 0 || g.err != nil || g.doubt != nil && g.doubt.leader == 0 {
		return raft.None
	}
	from := g.node.BasicStatus().Lead
	if !c.needed && from != c.queued {
		c.queued = 0 // the next leader says whether its log will do
		return raft.None
	}
	// Without a leader any member will do: it also knows if this one was removed.
	if n := len(g.members.list); from == raft.None && n > 0 {
		from = g.members.list[g.host.ticks%n].ID
	}
	if from == g.id || g.findPeer(from) == nil {
		return raft.None
	}
	return from
}

// requestState begins to ask for the state. Every second time it asks a copy that does not lead: a busy
// leader, which works ahead, may have no moment in which it can show its state.
func (g *Group) requestState(p *peer, from uint64) {
	c := &g.catchUp
	if c.tries++; c.tries%2 == 0 {
		p, from = g.findOtherMember(p, from)
	}
	c.busy, c.done, c.queued, c.from, c.ask, c.at = true, false, 0, from, nil, journal.Mark{}
	g.requestNextPart(p)
}

// findOtherMember returns a member with a whole copy that is not the given one. Without any it
// returns the given one.
func (g *Group) findOtherMember(p *peer, from uint64) (*peer, uint64) {
	for _, m := range g.members.list {
		if m.ID == g.id || m.ID == from || m.Role&Learner != 0 {
			continue
		}
		if o := g.findPeer(m.ID); o != nil && !o.gone {
			return o, m.ID
		}
	}
	return p, from
}

func (g *Group) requestNextPart(p *peer) {
	c := &g.catchUp
	g.host.requests++
	c.number = g.host.requests
	c.waitedTicks = 0
	g.host.send(p, &part{kind: partAsk, group: g.name, to: c.from, from: g.id, number: c.number, at: c.at, data: c.ask})
}

// sendState sends a part of the state to a copy that catches up. Any member can do that, also one
// that was elected and does not lead yet: it may need just this copy for it. A leader that works
// ahead tries again, up to the tick until.
func (g *Group) sendState(p *peer, x *part, until int) {
	if g.catchUp.needed || g.doubt != nil || g.applied < g.installed { // after a restart the log may have to catch up with the machine
		return
	}
	index, ask := x.at.Index, x.data
	if index == 0 {
		index, ask = g.applied, nil
	}
	term, ok := g.log.Term(index)
	if !ok {
		return // the log was cut meanwhile, and the copy begins again
	}
	data, err := g.machine.State(index, ask)
	if errors.Is(err, ErrLater) {
		again := *x
		again.at.Index, again.data = index, ask
		if ask == nil {
			again.data = []byte{} // not nil: it is the first part of the state as of this index
		}
		g.retries = append(g.retries, func() { g.sendState(p, &again, until) })
		return
	}
	if errors.Is(err, store.ErrAhead) && g.host.ticks < until {
		again := *x
		if len(ask) == 0 {
			again.at.Index, again.data = 0, nil // the first part, of the state as it will be then
		}
		g.stateRequests = append(g.stateRequests, func() { g.sendState(p, &again, until) })
		return
	}
	if err != nil || len(data) > MaxPartBytes {
		return
	}
	g.stateSentAt, g.shownIndex = g.host.ticks, index
	g.host.send(p, &part{
		kind: partState, group: g.name, to: x.from, from: g.id, number: x.number,
		at: journal.Mark{Index: index, Term: term}, members: g.membersAt(index), data: data,
	})
}

// receiveState takes a part of the state.
func (g *Group) receiveState(x *part) {
	c := &g.catchUp
	if !c.busy || x.from != c.from || x.number != c.number || x.number == c.answered {
		return
	}
	c.answered = x.number
	first := c.at.Index == 0
	if first {
		c.at, c.members = x.at, x.members
	}
	if x.at != c.at || x.at.Index < max(g.log.Base().Index, g.applied) {
		c.busy = false // the log would not go on where the state ends
		return
	}
	if !c.needed && x.at.Index <= g.installed {
		c.busy, c.done = false, true // only the log has to follow
		g.reportInstalled()
		return
	}
	c.needed, g.installed = true, 0
	if g.saved.unusable {
		g.installPart(x, first)
		return
	}
	// First that is written down: a copy that is killed meanwhile must not go on from a part of a state.
	g.saved.unusable = true
	g.writeSaved()
	g.host.staged.installs = append(g.host.staged.installs, func() { g.installPart(x, first) })
}

// writeSaved has the state of the log written.
func (g *Group) writeSaved() {
	g.log.SetState(appendSaved(nil, &g.saved))
	if err := g.log.Append(nil); err != nil {
		g.end(fmt.Errorf("group %s: %w", g.name, err))
	}
}

// noteUsable notes that the machine has a whole state, and that the log goes on from there.
func (g *Group) noteUsable() {
	if g.saved.unusable && !g.catchUp.needed && g.installed <= g.log.Last().Index {
		g.saved.unusable = false
		g.writeSaved()
	}
}

// installPart has the machine take a part.
func (g *Group) installPart(x *part, first bool) {
	c := &g.catchUp
	if !c.busy || x.number != c.number || g.err != nil {
		return
	}
	ask, err := g.machine.Install(x.at.Index, x.data, first)
	if errors.Is(err, ErrLater) {
		g.retries = append(g.retries, func() { g.installPart(x, first) })
		return
	}
	if err != nil {
		c.busy = false // startCatchUps begins again
		return
	}
	if ask != nil {
		c.ask = ask
		if p := g.findPeer(c.from); p != nil {
			g.requestNextPart(p)
		}
		return
	}
	c.busy, c.needed, c.done = false, false, true
	g.installed = c.at.Index
	g.noteUsable()
	waiting := g.waiting
	g.waiting = nil
	for _, m := range waiting {
		if g.err == nil {
			g.apply(m)
		}
	}
	g.reportInstalled()
}

// Retry repeats the calls to the machine that returned ErrLater.
func (g *Group) Retry() {
	list := g.retries
	g.retries = nil
	for _, again := range list {
		if g.err == nil {
			again()
		}
	}
	g.scheduleWork()
}

// reportInstalled gives the library a snapshot of the state that was installed. The library takes it
// only as a message of the leader.
func (g *Group) reportInstalled() {
	if g.err != nil {
		return
	}
	g.work()
	st := g.node.BasicStatus()
	if st.Lead == raft.None || st.Lead == g.id {
		return // the next leader asks for it
	}
	term := st.GetTerm()
	g.step(&pb.Message{Type: pb.MsgSnap.Enum(), From: &st.Lead, To: &g.id, Term: &term, Snapshot: snapshot(g.catchUp.at, &g.catchUp.members)})
}

// replaceLog begins the log anew behind a snapshot that the library has taken.
func (g *Group) replaceLog(s *pb.Snapshot) error {
	at := journal.Mark{Index: s.GetMetadata().GetIndex(), Term: s.GetMetadata().GetTerm()}
	g.members, g.saved.members, g.changes = g.catchUp.members, g.catchUp.members, nil
	g.applied, g.last = at.Index, at.Index
	g.catchUp.done, g.saved.unusable = false, false
	g.host.addPeers(&g.members)
	return g.log.Reset(at, appendSaved(nil, &g.saved))
}

// answerStateRequests answers those who have asked for the state while this leader worked ahead.
func (g *Group) answerStateRequests() {
	list := g.stateRequests
	g.stateRequests = nil
	for _, answer := range list {
		if g.err == nil {
			answer()
		}
	}
}

// tickCatchUp gives up when an answer is lost. startCatchUps begins again.
func (g *Group) tickCatchUp() {
	c := &g.catchUp
	if c.busy && len(g.retries) == 0 {
		if c.waitedTicks++; c.waitedTicks > answerTicks {
			c.busy = false
		}
	}
}

// tickIncomplete is the tick of a member that lacks the state and must not ask for votes: it only
// forgets a leader that has been silent for too long.
func (g *Group) tickIncomplete() {
	if g.catchUp.silentTicks++; g.catchUp.silentTicks > electionTicks {
		g.catchUp.silentTicks = 0
		g.callLibrary(g.node.ForgetLeader)
	}
}

// remindSilentCopies has the leader's library repeat its snapshot message to copies that are behind
// and have not asked for the state.
func (g *Group) remindSilentCopies() {
	if g.host.ticks-g.stateSentAt < 2*answerTicks {
		return
	}
	var quiet []uint64
	g.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if pr.State == tracker.StateSnapshot {
			quiet = append(quiet, id)
		}
	})
	for _, id := range quiet {
		g.callLibrary(func() error {
			g.node.ReportSnapshot(id, raft.SnapshotFailure)
			return nil
		})
	}
}
