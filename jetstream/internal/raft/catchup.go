package raft

import (
	"errors"
	"fmt"

	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

// A copy that lacks entries which the leader has cut from its log gets the machine's state instead.
// The Raft library decides when. Its snapshot message carries no data here: it only prompts the
// copy to request the state from the leader, part by part and at its own pace. Once the copy has
// all parts, the library is given a snapshot at the index of that state.

const (
	// maxCatchUps bounds how many groups of a server ask for state at the same time.
	maxCatchUps = 2
	// responseTicks is how long a part may take.
	responseTicks = 20
)

// catchUp tracks a copy's fetching of the state.
type catchUp struct {
	// needed: the machine lacks entries that were cut from the log, or has only part of a state.
	// Nothing is applied, and this member does not ask for votes.
	needed      bool
	silentTicks int // since the leader was heard, while needed

	queued      uint64 // the leader whose message came while too many groups were busy, 0 for none
	busy        bool
	tries       int    // how often it has started a transfer
	from        uint64 // the member that is asked
	number      uint64 // of the last request
	answered    uint64 // number of the last request that was answered
	ask         []byte
	waitedTicks int // since the last request
	at          journal.Mark
	members     members
	// done: the state is installed, and the library may not know yet.
	done bool
}

// handleSnapshot handles the leader's message that its log no longer has the entries this copy
// needs.
func (g *Group) handleSnapshot(p *peer, m *pb.Message) {
	if m.GetTerm() < g.node.BasicStatus().GetTerm() {
		return
	}
	g.step(&pb.Message{Type: pb.MsgHeartbeat.Enum(), From: m.From, To: m.To, Term: m.Term}) // acknowledge the sender as leader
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
		g.requestSnapshot(p, m.GetFrom())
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

// startCatchUps starts transfers for groups that wait for their state, up to maxCatchUps at a time.
func (h *Host) startCatchUps() {
	room := maxCatchUps - h.countCatchUps()
	for i := 0; i < len(h.awake) && room > 0; i++ {
		g := h.awake[(i+h.ticks)%len(h.awake)] // rotate, so that an unanswered group does not always block the same others
		if from := g.chooseSource(); from != etcdraft.None {
			g.requestSnapshot(g.findPeer(from), from)
			room--
		}
	}
}

// chooseSource returns the member to ask for the state now, or 0 if this copy needs no state or can
// reach no member.
func (g *Group) chooseSource() uint64 {
	c := &g.catchUp
	if c.busy || !c.needed && c.queued == 0 || g.err != nil || g.recovery != nil && g.recovery.leader == 0 {
		return etcdraft.None
	}
	from := g.node.BasicStatus().Lead
	if !c.needed && from != c.queued {
		c.queued = 0 // the next leader says whether its log will do
		return etcdraft.None
	}
	// Without a leader any member will do: it also knows if this one was removed.
	if n := len(g.members.list); from == etcdraft.None && n > 0 {
		from = g.members.list[g.host.ticks%n].ID
	}
	if from == g.id || g.findPeer(from) == nil {
		return etcdraft.None
	}
	return from
}

// requestSnapshot starts a transfer of the state. Every second attempt goes to a follower: a busy
// leader works ahead of the commit index, and may never be in a state that it can send.
func (g *Group) requestSnapshot(p *peer, from uint64) {
	c := &g.catchUp
	if c.tries++; c.tries%2 == 0 {
		p, from = g.findOtherMember(p, from)
	}
	c.busy, c.done, c.queued, c.from, c.ask, c.at = true, false, 0, from, nil, journal.Mark{}
	g.requestNextPart(p)
}

// findOtherMember returns another member that has a complete copy, or the given member if there is
// none.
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
	g.host.send(p, &part{kind: partSnapshotRequest, group: g.name, to: c.from, from: g.id, number: c.number, at: c.at, data: c.ask})
}

// snapshotRequest is a copy's request for a part of the state, on the member that answers it.
type snapshotRequest struct {
	from  *peer
	part  part
	until int // the tick up to which a leader that is working ahead tries again
}

// sendSnapshot sends a part of the state to a copy that is catching up. Any member can do so, even one
// that was elected and does not lead yet: it may need this very copy before it can lead. asked is the
// index that was applied when the machine was asked for the part.
func (g *Group) sendSnapshot(r snapshotRequest, asked uint64) {
	if g.catchUp.needed || g.recovery != nil || g.applied < g.installed { // after a restart the log may have to catch up with the machine
		return
	}
	x := &r.part
	index, ask := x.at.Index, x.data
	if index == 0 {
		index, ask = g.applied, nil
	}
	term, ok := g.log.Term(index)
	if !ok {
		return // the log was cut meanwhile, and the copy begins again
	}
	data, err := g.machine.Snapshot(index, ask)
	if errors.Is(err, ErrLater) {
		if x.at.Index, x.data = index, ask; ask == nil {
			x.data = []byte{} // not nil: it is the first part of the state as of this index
		}
		g.retries = append(g.retries, func() { g.sendSnapshot(r, asked) })
		return
	}
	if errors.Is(err, store.ErrUncommitted) && g.host.ticks < r.until {
		if len(ask) == 0 {
			x.at.Index, x.data = 0, nil // the first part, of the state as it will be then
		}
		g.snapshotRequests = append(g.snapshotRequests, r)
		if g.applied != asked && len(g.uncommitted) == 0 {
			g.serveSnapshotRequests() // its work was agreed on meanwhile, and it proposes nothing until it is asked again
		}
		return
	}
	if err != nil || len(data) > MaxPartBytes {
		return
	}
	g.snapshotSentAt, g.shownIndex = g.host.ticks, index
	g.host.send(r.from, &part{
		kind: partSnapshot, group: g.name, to: x.from, from: g.id, number: x.number,
		at: journal.Mark{Index: index, Term: term}, members: g.membersAt(index), data: data,
	})
}

// receiveSnapshot handles a part of the state that this copy has requested.
func (g *Group) receiveSnapshot(x *part) {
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
	// Persist the flag first: a copy that is killed during the transfer must not restart from a partial
	// state.
	g.saved.unusable = true
	g.writeSaved()
	g.host.staged.installs = append(g.host.staged.installs, func() { g.installPart(x, first) })
}

// writeSaved queues g.saved for the next batch of the journal.
func (g *Group) writeSaved() {
	g.log.SetState(appendSaved(nil, &g.saved))
	if err := g.log.Append(nil); err != nil {
		g.end(fmt.Errorf("group %s: %w", g.name, err))
	}
}

// noteUsable clears the unusable flag once the machine has a complete state and the log continues from
// it.
func (g *Group) noteUsable() {
	if g.saved.unusable && !g.catchUp.needed && g.installed <= g.log.Last().Index {
		g.saved.unusable = false
		g.writeSaved()
	}
}

// installPart passes a part of the state to the machine.
func (g *Group) installPart(x *part, first bool) {
	c := &g.catchUp
	if !c.busy || x.number != c.number || g.err != nil {
		return
	}
	ask, err := g.machine.InstallSnapshot(x.at.Index, x.data, first)
	if errors.Is(err, ErrLater) {
		g.retries = append(g.retries, func() { g.installPart(x, first) })
		return
	}
	if err != nil {
		c.busy = errors.Is(err, store.ErrFull) // startCatchUps begins again, on a full disk after responseTicks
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
			g.applyCommitted(m)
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

// reportInstalled gives the library a snapshot of the installed state. The library accepts a
// snapshot only as a message from the leader.
func (g *Group) reportInstalled() {
	if g.err != nil {
		return
	}
	g.processReady()
	st := g.node.BasicStatus()
	if st.Lead == etcdraft.None || st.Lead == g.id {
		return // the next leader asks for it
	}
	term := st.GetTerm()
	g.step(&pb.Message{Type: pb.MsgSnap.Enum(), From: &st.Lead, To: &g.id, Term: &term, Snapshot: snapshot(g.catchUp.at, &g.catchUp.members)})
}

// replaceLog restarts the log after a snapshot that the library has accepted.
func (g *Group) replaceLog(s *pb.Snapshot) error {
	at := journal.Mark{Index: s.GetMetadata().GetIndex(), Term: s.GetMetadata().GetTerm()}
	g.members, g.saved.members, g.changes = g.catchUp.members, g.catchUp.members, nil
	g.applied, g.last = at.Index, at.Index
	g.catchUp.done, g.saved.unusable = false, false
	g.host.addPeers(&g.members)
	return g.log.Reset(at, appendSaved(nil, &g.saved))
}

// serveSnapshotRequests answers the requests for the state that arrived while this leader was working
// ahead.
func (g *Group) serveSnapshotRequests() {
	list := g.snapshotRequests
	g.snapshotRequests = nil
	for _, r := range list {
		if g.err == nil {
			g.sendSnapshot(r, g.applied)
		}
	}
}

// tickCatchUp gives up when an answer is lost. startCatchUps begins again.
func (g *Group) tickCatchUp() {
	c := &g.catchUp
	if c.busy && len(g.retries) == 0 {
		if c.waitedTicks++; c.waitedTicks > responseTicks {
			c.busy = false
		}
	}
}

// tickIncomplete is the tick of a member that lacks the state and must not ask for votes: it only
// forgets a leader that has been silent for too long.
func (g *Group) tickIncomplete() {
	if g.catchUp.silentTicks++; g.catchUp.silentTicks > electionTicks {
		g.catchUp.silentTicks = 0
		g.callRaft(g.node.ForgetLeader)
	}
}

// remindSilentReplicas makes the leader's library repeat its snapshot message to copies that are
// behind and have not asked for the state.
func (g *Group) remindSilentReplicas() {
	if g.host.ticks-g.snapshotSentAt < 2*responseTicks {
		return
	}
	var quiet []uint64
	g.node.WithProgress(func(id uint64, _ etcdraft.ProgressType, pr tracker.Progress) {
		if pr.State == tracker.StateSnapshot {
			quiet = append(quiet, id)
		}
	})
	for _, id := range quiet {
		g.callRaft(func() error {
			g.node.ReportSnapshot(id, etcdraft.SnapshotFailure)
			return nil
		})
	}
}
