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

// A replica that lacks entries which the leader has compacted gets a snapshot instead. etcd/raft decides when.
// Its MsgSnap carries no data here: it only prompts the replica to request the snapshot, part by part and at
// its own pace. Once the replica has all parts, etcd/raft is given a snapshot at that index.

const (
	// maxCatchUps bounds how many groups of a server fetch a snapshot at the same time.
	maxCatchUps = 2
	// responseTicks is the timeout of the request for one part.
	responseTicks = 20
)

// catchUp tracks a replica's progress in fetching a snapshot.
type catchUp struct {
	// needed is set while the state machine lacks compacted entries, or has only part of a snapshot. Nothing
	// is applied, and this member does not campaign.
	needed      bool
	silentTicks int // since the leader was heard, while needed

	queued      uint64 // the leader whose message came while too many groups were busy, 0 for none
	busy        bool
	tries       int    // how often it has started a transfer
	from        uint64 // the member that serves the snapshot
	number      uint64 // of the last request
	answered    uint64 // number of the last request that was answered
	ask         []byte
	waitedTicks int // since the last request
	at          journal.Mark
	members     members
	// done is set once the snapshot is installed; etcd/raft may not know yet.
	done bool
}

// handleSnapshot handles the leader's message that its log no longer has the entries this replica needs.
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

// countCatchUps returns how many groups of this server are fetching a snapshot.
func (h *Host) countCatchUps() (n int) {
	for _, g := range h.awake {
		if g.catchUp.busy {
			n++
		}
	}
	return n
}

// startCatchUps starts transfers for groups that wait for a snapshot, up to maxCatchUps at a time.
func (h *Host) startCatchUps() {
	free := maxCatchUps - h.countCatchUps()
	for i := 0; i < len(h.awake) && free > 0; i++ {
		g := h.awake[(i+h.ticks)%len(h.awake)] // rotate, so that an unanswered group does not always block the same others
		if from := g.chooseSource(); from != etcdraft.None {
			g.requestSnapshot(g.findPeer(from), from)
			free--
		}
	}
}

// chooseSource returns the member to request a snapshot from, or 0 if this replica needs none or can reach no
// member.
func (g *Group) chooseSource() uint64 {
	c := &g.catchUp
	if c.busy || !c.needed && c.queued == 0 || g.err != nil || g.recovery != nil && g.recovery.leader == 0 {
		return etcdraft.None
	}
	from := g.node.BasicStatus().Lead
	if !c.needed && from != c.queued {
		c.queued = 0 // the next leader decides whether its log is enough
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

// requestSnapshot starts a snapshot transfer. Every second attempt goes to a follower: a busy leader applies
// uncommitted entries, and may never be in a state that it can send.
func (g *Group) requestSnapshot(p *peer, from uint64) {
	c := &g.catchUp
	if c.tries++; c.tries%2 == 0 {
		p, from = g.findOtherMember(p, from)
	}
	c.busy, c.done, c.queued, c.from, c.ask, c.at = true, false, 0, from, nil, journal.Mark{}
	g.requestNextPart(p)
}

// findOtherMember returns another member that has a complete replica, or the given member if there is none.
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

// snapshotRequest is a replica's request for a part of a snapshot, on the member that serves it.
type snapshotRequest struct {
	from  *peer
	part  part
	until int // the tick up to which a leader with uncommitted entries retries
}

// sendSnapshot sends a part of a snapshot to a replica that is catching up. Any member can do so, even one
// that was elected and does not lead yet: it may need this very replica before it can lead. asked is the
// applied index at the time when the state machine was asked for the part.
func (g *Group) sendSnapshot(r snapshotRequest, asked uint64) {
	if g.catchUp.needed || g.recovery != nil || g.applied < g.installed { // after a restart the log may have to catch up with the state machine
		return
	}
	x := &r.part
	index, ask := x.at.Index, x.data
	if index == 0 {
		index, ask = g.applied, nil
	}
	term, ok := g.log.Term(index)
	if !ok {
		return // the log was compacted meanwhile, and the replica starts over
	}
	data, err := g.machine.Snapshot(index, ask)
	if errors.Is(err, ErrPending) {
		if x.at.Index, x.data = index, ask; ask == nil {
			x.data = []byte{} // not nil: the first part of the snapshot at this index
		}
		g.retries = append(g.retries, func() { g.sendSnapshot(r, asked) })
		return
	}
	if errors.Is(err, store.ErrUncommitted) && g.host.ticks < r.until {
		if len(ask) == 0 {
			x.at.Index, x.data = 0, nil // the first part, of a snapshot that is taken at the retry
		}
		g.snapshotRequests = append(g.snapshotRequests, r)
		if g.applied != asked && len(g.uncommitted) == 0 {
			g.serveSnapshotRequests() // its entries were committed meanwhile, and it pauses until the retry
		}
		return
	}
	if err != nil || len(data) > MaxPartBytes {
		return
	}
	g.snapshotSentAt, g.snapshotSentIndex = g.host.ticks, index
	g.host.send(r.from, &part{
		kind: partSnapshot, group: g.name, to: x.from, from: g.id, number: x.number,
		at: journal.Mark{Index: index, Term: term}, members: g.membersAt(index), data: data,
	})
}

// receiveSnapshot handles a part of a snapshot that this replica has requested.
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
		c.busy = false // the log would not continue where the snapshot ends
		return
	}
	if !c.needed && x.at.Index <= g.installed {
		c.busy, c.done = false, true // the state machine has it already; only the log must be reset
		g.reportInstalled()
		return
	}
	c.needed, g.installed = true, 0
	if g.saved.unusable {
		g.installPart(x, first)
		return
	}
	// Persist the flag first: a replica that is killed during the transfer must not restart from a partial
	// snapshot.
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

// noteUsable clears the unusable flag once the state machine has a complete snapshot and the log continues
// from it.
func (g *Group) noteUsable() {
	if g.saved.unusable && !g.catchUp.needed && g.installed <= g.log.Last().Index {
		g.saved.unusable = false
		g.writeSaved()
	}
}

// installPart passes a part of a snapshot to the state machine.
func (g *Group) installPart(x *part, first bool) {
	c := &g.catchUp
	if !c.busy || x.number != c.number || g.err != nil {
		return
	}
	ask, err := g.machine.InstallSnapshot(x.at.Index, x.data, first)
	if errors.Is(err, ErrPending) {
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

// Retry repeats the calls to the state machine that returned ErrPending.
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

// reportInstalled tells etcd/raft of the installed snapshot. etcd/raft accepts a snapshot only as a message
// from the leader.
func (g *Group) reportInstalled() {
	if g.err != nil {
		return
	}
	g.processReady()
	st := g.node.BasicStatus()
	if st.Lead == etcdraft.None || st.Lead == g.id {
		return // the next leader's MsgSnap repeats this call
	}
	term := st.GetTerm()
	g.step(&pb.Message{Type: pb.MsgSnap.Enum(), From: &st.Lead, To: &g.id, Term: &term, Snapshot: snapshot(g.catchUp.at, &g.catchUp.members)})
}

// replaceLog restarts the log after a snapshot that etcd/raft has accepted.
func (g *Group) replaceLog(s *pb.Snapshot) error {
	at := journal.Mark{Index: s.GetMetadata().GetIndex(), Term: s.GetMetadata().GetTerm()}
	g.members, g.saved.members, g.changes = g.catchUp.members, g.catchUp.members, nil
	g.applied, g.last = at.Index, at.Index
	g.catchUp.done, g.saved.unusable = false, false
	g.host.addPeers(&g.members)
	return g.log.Reset(at, appendSaved(nil, &g.saved))
}

// serveSnapshotRequests retries the snapshot requests that arrived while this leader had uncommitted entries.
func (g *Group) serveSnapshotRequests() {
	list := g.snapshotRequests
	g.snapshotRequests = nil
	for _, r := range list {
		if g.err == nil {
			g.sendSnapshot(r, g.applied)
		}
	}
}

// tickCatchUp abandons a transfer whose response is overdue. startCatchUps starts a new one.
func (g *Group) tickCatchUp() {
	c := &g.catchUp
	if c.busy && len(g.retries) == 0 {
		if c.waitedTicks++; c.waitedTicks > responseTicks {
			c.busy = false
		}
	}
}

// tickIncomplete is the tick of a member that is incomplete and must not campaign: it only forgets a leader
// that has been silent for too long.
func (g *Group) tickIncomplete() {
	if g.catchUp.silentTicks++; g.catchUp.silentTicks > electionTicks {
		g.catchUp.silentTicks = 0
		g.callRaft(g.node.ForgetLeader)
	}
}

// remindSilentReplicas makes etcd/raft on the leader repeat its MsgSnap to replicas that are behind and have
// not requested a snapshot.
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
