package raft

import (
	"errors"
	"fmt"
	"slices"

	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

// A replica that needs entries which the leader has compacted gets a snapshot instead. etcd/raft decides when that is
// necessary, but its MsgSnap carries no data here: the message only prompts the replica to request the snapshot, part
// by part and at its own pace. Once the replica has installed all parts, it builds a MsgSnap with the snapshot's index
// and passes it to its own etcd/raft node.

const (
	// maxCatchUps is the maximum number of groups on a server that fetch a snapshot at the same time.
	maxCatchUps = 2
	// snapshotTimeoutTicks is how long a replica waits for a requested part of a snapshot, or for the news that the
	// part is waiting for the link or the state machine.
	snapshotTimeoutTicks = 20
	// maxEncodingTicks is how much longer a replica is kept waiting for a part that the sender's state machine is
	// working on. Encoding the states of large consumers takes seconds, and would begin again with each new request.
	maxEncodingTicks = 600
)

// catchUp tracks a replica's progress in fetching a snapshot.
type catchUp struct {
	sourceTurn int // the position in the membership of the last source that was tried without a leader
	// needed is set while the state machine needs a snapshot: it lacks compacted entries, or has only part of a
	// snapshot. Meanwhile no entries are applied, and this member does not campaign.
	needed bool

	deferredLeader uint64 // the leader whose snapshot offer is waiting because maxCatchUps was reached, or 0
	fetching       bool
	attempts       int                 // how many transfers this replica has started
	sourceMemberID uint64              // the member that serves the snapshot
	transferID     uint64              // the ID of the request for the first part
	partsAhead     []*framePart        // the parts that have arrived before they were requested (readahead.go)
	lastRequestID  uint64              // the ID of the last request for a part of the snapshot
	lastResponseID uint64              // the ID of the last such request that got a response
	nextRequest    []byte              // the state machine's request for the next part; nil for the first part
	waitedTicks    int                 // ticks since the last request
	position       journal.LogPosition // the index and term of the snapshot; zero until the first part arrives
	members        members             // the group's membership at the snapshot's index
	// installed is set once the state machine has installed the snapshot. etcd/raft may not have been informed yet.
	installed bool
}

// RequireSnapshot records that the named group, which is not open, has lost its state machine on this server. It
// reports whether the server is a member. The member keeps its log and its vote, but needs a snapshot: the log alone
// may not restore the state, because the state machine may have had data when the group was bootstrapped.
//
// For a member, onDurable is called once the record is on disk. Only then may an empty state machine be created, or a
// crash could leave one that passes for complete.
func (h *Host) RequireSnapshot(name string, onDurable func()) (isMember bool, err error) {
	if !h.HasSavedGroup(name) || h.Group(name) != nil {
		return false, nil
	}
	l := h.opt.Journal.Log(name)
	s, err := parsePersistentState(l.State())
	if err == nil {
		s.unusable = true
		l.SetState(appendPersistentState(nil, &s))
		err = l.Append(nil)
	}
	if err != nil {
		return false, fmt.Errorf("reset group %s: %w", name, err)
	}
	h.nextBatch.afterWrite = append(h.nextBatch.afterWrite, onDurable)
	return true, nil
}

// recordSnapshotNeed records what a follower's response to a heartbeat says about its state machine. A follower whose
// log is complete may still need a snapshot. Meanwhile it does not count as current, and the group does not quiesce:
// without heartbeats, the follower would forget the leader, which may be its only source.
func (g *Group) recordSnapshotNeed(follower uint64, isNeeded bool) {
	if !isNeeded {
		delete(g.needsSnapshot, follower)
		return
	}
	if g.needsSnapshot == nil {
		g.needsSnapshot = make(map[uint64]bool)
	}
	g.needsSnapshot[follower] = true
}

// usableIndex returns the index up to which a member's state machine can be brought without a snapshot, as far as this
// leader knows.
func (g *Group) usableIndex(id uint64) uint64 {
	if g.needsSnapshot[id] {
		return 0
	}
	return g.matchIndex(id)
}

// handleSnapshotOffer handles the leader's message that its log no longer has the entries this replica needs.
func (g *Group) handleSnapshotOffer(p *peer, m *pb.Message) {
	if m.GetTerm() < g.node.BasicStatus().GetTerm() {
		return
	}
	g.stepRaft(&pb.Message{Type: pb.MsgHeartbeat.Enum(), From: m.From, To: m.To, Term: m.Term}) // accept the sender as leader
	first := m.GetIndex()
	commit := g.node.BasicStatus().GetCommit()
	c := &g.catchUp
	c.deferredLeader = 0
	switch {
	case c.installed && c.position.Index+1 >= first && c.position.Index > commit:
		g.reportSnapshotInstalled()
	case commit+1 >= first:
		g.stepRaft(&pb.Message{
			Type: pb.MsgSnap.Enum(), From: m.From, To: m.To, Term: m.Term, Snapshot: newSnapshotMetadata(journal.LogPosition{Index: commit}, &g.members),
		})
	case c.fetching:
	case g.host.countCatchUps() >= maxCatchUps:
		c.deferredLeader = m.GetFrom()
	default:
		g.requestSnapshot(p, m.GetFrom())
	}
}

// countCatchUps returns how many groups of this server are fetching a snapshot.
func (h *Host) countCatchUps() (n int) {
	for _, g := range h.awake {
		if g.catchUp.fetching {
			n++
		}
	}
	return n
}

// startCatchUps starts transfers for groups that need a snapshot, so that up to maxCatchUps run at a time.
func (h *Host) startCatchUps() {
	free := maxCatchUps - h.countCatchUps()
	for i := 0; i < len(h.awake) && free > 0; i++ {
		// Rotate the starting point, so that a group whose requests get no response cannot starve the groups after
		// it.
		g := h.awake[(i+h.ticks)%len(h.awake)]
		if from := g.chooseSnapshotSource(); from != etcdraft.None {
			g.requestSnapshot(g.findPeer(from), from)
			free--
		}
	}
}

// chooseSnapshotSource returns the member to request a snapshot from, or 0 if this replica needs none or can reach no
// member.
func (g *Group) chooseSnapshotSource() uint64 {
	c := &g.catchUp
	wantsSnapshot := c.needed || c.deferredLeader != 0
	recoversWithoutLeader := g.recovery != nil && g.recovery.leader == 0
	if c.fetching || !wantsSnapshot || g.err != nil || recoversWithoutLeader {
		return etcdraft.None
	}
	from := g.node.BasicStatus().Lead
	if g.recovery != nil {
		from = g.recovery.leader // etcd/raft may not have heard from it yet
	}
	if !c.needed && from != c.deferredLeader {
		// The leader has changed. The new leader decides whether this replica still needs a snapshot.
		c.deferredLeader = 0
		return etcdraft.None
	}
	// If there is no leader, try the members in rotation. Any member can serve the snapshot, or respond that this
	// member was removed. The last unknown sender has a turn too, because the membership here may be old.
	n := len(g.members.list)
	if from == etcdraft.None {
		from = g.unknownSender.ID
		c.sourceTurn = (c.sourceTurn + 1) % (n + 1)
		if c.sourceTurn < n {
			from = g.members.list[c.sourceTurn].ID
		}
	}
	if from == g.id || g.findPeer(from) == nil {
		return etcdraft.None
	}
	return from
}

// requestSnapshot starts a snapshot transfer. Attempts alternate between the leader and a follower, because a leader
// cannot take a snapshot while it has uncommitted entries, and a busy leader may always have some. Without a leader,
// they do not: together with the rotation in chooseSnapshotSource, that could pass over the same member each time.
func (g *Group) requestSnapshot(p *peer, from uint64) {
	c := &g.catchUp
	c.attempts++
	if c.attempts%2 == 0 && g.node.BasicStatus().Lead != etcdraft.None {
		p, from = g.findOtherSnapshotSource(p, from)
	}
	c.fetching = true
	c.installed = false
	c.deferredLeader = 0
	c.sourceMemberID = from
	c.nextRequest = nil
	c.position = journal.LogPosition{}
	g.requestNextPart(p)
	c.transferID, c.partsAhead = c.lastRequestID, nil
}

// findOtherSnapshotSource returns the peer and ID of another reachable voter that can serve a snapshot. If there is
// none, it returns its arguments.
func (g *Group) findOtherSnapshotSource(p *peer, from uint64) (*peer, uint64) {
	for _, m := range g.members.list {
		if m.ID == g.id || m.ID == from || m.Role&Learner != 0 || g.isMemberRecovering(m.ID) {
			continue
		}
		if o := g.findPeer(m.ID); o != nil && !o.unreachable {
			return o, m.ID
		}
	}
	return p, from
}

func (g *Group) requestNextPart(p *peer) {
	c := &g.catchUp
	g.host.lastSnapshotRequestID++
	c.lastRequestID = g.host.lastSnapshotRequestID
	c.waitedTicks = 0
	g.host.send(p, &framePart{
		kind: partSnapshotRequest, group: g.name, to: c.sourceMemberID, from: g.id, number: c.lastRequestID, logPosition: c.position, data: c.nextRequest,
	})
}

// snapshotRequest is a request for a part of a snapshot, as kept by the member that serves the snapshot.
type snapshotRequest struct {
	from         *peer
	part         framePart  // the request as it was received
	deadlineTick int        // a leader with uncommitted entries retries the request until this tick
	readAhead    *readAhead // nil if no parts of the transfer are sent ahead
	isPredicted  bool       // the request has not been received, but is expected
}

// sendSnapshot sends a part of a snapshot to a replica that is catching up. appliedAtRequest is the applied index at
// the first attempt to get this part from the state machine.
//
// Any member can serve a snapshot. Even a new leader does so before its first commit, because that commit may need the
// lagging replica.
func (g *Group) sendSnapshot(r snapshotRequest, appliedAtRequest uint64) {
	// Serve no snapshot while this replica is itself catching up or recovering. Likewise, serve none after a restart
	// until the replay of the log has reached the state machine's index.
	if g.catchUp.needed || g.recovery != nil || g.applied < g.stateMachineIndex {
		return
	}
	x := &r.part
	index, request := x.logPosition.Index, x.data
	if index == 0 {
		index, request = g.snapshotIndex(), nil
	}
	term, ok := g.log.Term(index)
	if !ok {
		// The log was compacted past the snapshot's index. The requesting replica will time out and start over.
		return
	}
	data, err := g.stateMachine.Snapshot(index, request)
	g.recordRefusedSnapshot(x.from, errors.Is(err, store.ErrUncommitted))
	if errors.Is(err, ErrPending) {
		x.logPosition.Index, x.data = index, request
		if request == nil {
			// Make the retry continue with the snapshot in progress. An empty request does that, whereas a nil request
			// would start a new snapshot.
			x.data = []byte{}
		}
		g.encodingRequests = append(g.encodingRequests, r)
		g.retries = append(g.retries, func() { g.sendSnapshot(r, appliedAtRequest) })
		return
	}
	if errors.Is(err, store.ErrUncommitted) && g.host.ticks < r.deadlineTick {
		if len(request) == 0 {
			// This was a request for the first part, so let the retry take a new snapshot.
			x.logPosition.Index, x.data = 0, nil
		}
		g.snapshotRequests = append(g.snapshotRequests, r)
		if g.applied != appliedAtRequest && len(g.uncommittedSizes) == 0 {
			// The uncommitted entries that prevented the snapshot have been committed in the meantime. Retry
			// immediately, because the state machine holds back new proposals until the retry.
			g.serveSnapshotRequests()
		}
		return
	}
	if err != nil || len(data) > MaxPartBytes {
		return
	}
	g.snapshotSentAt, g.snapshotSentIndex = g.host.ticks, index
	g.sendSnapshotPart(&r, &framePart{
		kind: partSnapshot, group: g.name, to: x.from, from: g.id, number: x.number,
		logPosition: journal.LogPosition{Index: index, Term: term}, members: g.membersAt(index), data: data,
	})
}

// recordRefusedSnapshot records whether a member's request for a snapshot has to wait for a commit.
func (g *Group) recordRefusedSnapshot(member uint64, isRefused bool) {
	if !isRefused {
		delete(g.refusedSnapshots, member)
		return
	}
	if g.refusedSnapshots == nil {
		g.refusedSnapshots = make(map[uint64]journal.LogPosition)
	}
	g.refusedSnapshots[member] = journal.LogPosition{Index: g.applied, Term: g.term}
}

// awaitsCommitForSnapshot reports whether nothing has been committed since this leader refused a follower's request
// for a snapshot. If the commit needs that follower, each waits for the other. So the follower does not count as active
// meanwhile. A leader without another majority then steps down and rolls its changes back, which frees the snapshot.
func (g *Group) awaitsCommitForSnapshot(follower uint64) bool {
	at, isRefused := g.refusedSnapshots[follower]
	return g.leads && isRefused && at == journal.LogPosition{Index: g.applied, Term: g.term}
}

// stepDownIfCommitNeedsSnapshot spares a leader the wait for its quorum check, if it already knows that no majority can
// acknowledge its entries before a snapshot that waits for them. The entries stay in its log, so it is likely to be
// elected again. It then serves the snapshot before it accepts new proposals.
func (g *Group) stepDownIfCommitNeedsSnapshot() {
	if len(g.refusedSnapshots) == 0 || len(g.uncommittedSizes) == 0 {
		return
	}
	voters, able := 0, 0
	isAwaited := false
	g.node.WithProgress(func(id uint64, kind etcdraft.ProgressType, pr tracker.Progress) {
		if kind != etcdraft.ProgressTypePeer {
			return
		}
		voters++
		switch {
		case g.awaitsCommitForSnapshot(id) && pr.State != tracker.StateReplicate:
			isAwaited = true
		case id == g.id || (pr.State != tracker.StateSnapshot && slices.Contains(g.openMembers, id)):
			able++
		}
	})
	if !isAwaited || 2*able > voters {
		return
	}
	// Only a later term makes etcd/raft step down at once.
	g.stepRaft(&pb.Message{Type: pb.MsgAppResp.Enum(), From: &g.id, To: &g.id, Term: new(g.term + 1)})
	g.processReady()
	g.campaignTicksLeft = electionTicks
}

// forgetLostSource keeps this member from waiting for a snapshot or a recovery from a server that is gone or has
// restarted.
func (g *Group) forgetLostSource(server string) {
	isLost := func(id uint64) bool {
		m := g.members.find(id)
		return m != nil && m.Server == server
	}
	if c := &g.catchUp; isLost(c.sourceMemberID) && c.lastResponseID != c.lastRequestID {
		c.fetching = false
	}
	if d := g.recovery; d != nil && isLost(d.leader) {
		d.leader, d.term = 0, 0
	}
}

// reportSnapshotQueued is called on each tick while a part of a snapshot for the member to is waiting for the link or
// the state machine. It keeps both ends from giving up on the transfer.
func (g *Group) reportSnapshotQueued(p *peer, to uint64) {
	h := g.host
	g.snapshotSentAt = h.ticks
	if g.err == nil {
		h.send(p, &framePart{kind: partSnapshotQueued, group: g.name, to: to, from: g.id})
	}
}

// extendSnapshotTimeout handles the news that a part of a snapshot is waiting for the link at the member from.
func (g *Group) extendSnapshotTimeout(from uint64) {
	if c := &g.catchUp; from == c.sourceMemberID && c.lastResponseID != c.lastRequestID {
		c.waitedTicks = 0
	}
}

// receiveSnapshot handles a part of a snapshot that this replica has requested.
func (g *Group) receiveSnapshot(x *framePart) {
	c := &g.catchUp
	isRequested := c.fetching && x.from == c.sourceMemberID && x.number == c.lastRequestID
	if !isRequested || x.number == c.lastResponseID {
		return
	}
	c.lastResponseID = x.number
	first := c.position.Index == 0
	if first {
		c.position, c.members = x.logPosition, x.members
	}
	if x.logPosition != c.position || x.logPosition.Index < max(g.log.LastCompacted().Index, g.applied) {
		// Abandon the transfer: the part belongs to another snapshot, or the log would not continue where the
		// snapshot ends.
		c.fetching = false
		return
	}
	if !c.needed && x.logPosition.Index <= g.stateMachineIndex {
		// The state machine already contains everything in the snapshot, so only the log must be reset.
		c.fetching, c.installed = false, true
		g.reportSnapshotInstalled()
		return
	}
	c.needed, g.stateMachineIndex = true, 0
	if g.saved.unusable {
		g.installSnapshotPart(x, first)
		return
	}
	// Persist the unusable flag before installing anything: a replica that is killed during the transfer must not
	// restart from a partial snapshot.
	g.saved.unusable = true
	g.writePersistentState()
	g.host.nextBatch.afterWrite = append(g.host.nextBatch.afterWrite, func() { g.installSnapshotPart(x, first) })
}

// writePersistentState queues g.saved for the next batch of the journal.
func (g *Group) writePersistentState() {
	g.log.SetState(appendPersistentState(nil, &g.saved))
	if err := g.log.Append(nil); err != nil {
		g.stopLocally(fmt.Errorf("group %s: %w", g.name, err))
	}
}

// markUsableIfSnapshotComplete marks the state machine's data as usable again. It does so once a snapshot is fully
// installed and the log continues from that snapshot.
func (g *Group) markUsableIfSnapshotComplete() {
	if g.saved.unusable && !g.catchUp.needed && g.stateMachineIndex <= g.log.LastPosition().Index {
		g.saved.unusable = false
		g.writePersistentState()
	}
}

// installSnapshotPart passes a part of a snapshot to the state machine.
func (g *Group) installSnapshotPart(x *framePart, first bool) {
	c := &g.catchUp
	if !c.fetching || x.number != c.lastRequestID || g.err != nil {
		return
	}
	request, err := g.stateMachine.InstallSnapshot(x.logPosition.Index, x.data, first)
	if errors.Is(err, ErrPending) {
		g.retries = append(g.retries, func() { g.installSnapshotPart(x, first) })
		return
	}
	if err != nil {
		// startCatchUps will restart the transfer. If the disk is full, leave c.fetching set, which delays the restart
		// by snapshotTimeoutTicks.
		c.fetching = errors.Is(err, store.ErrFull)
		return
	}
	if request != nil {
		c.nextRequest = request
		if p := g.findPeer(c.sourceMemberID); p != nil {
			g.requestNextPart(p)
			g.usePartAhead()
		}
		return
	}
	c.fetching = false
	c.needed = false
	c.installed = true
	g.stateMachineIndex = c.position.Index
	g.markUsableIfSnapshotComplete()
	waiting := g.deferredApplies
	g.deferredApplies = nil
	for _, m := range waiting {
		if g.err == nil {
			g.applyCommitted(m)
		}
	}
	g.reportSnapshotInstalled()
}

// RetryStateMachineCalls repeats the calls to the state machine that returned ErrPending.
func (g *Group) RetryStateMachineCalls() {
	list := g.retries
	g.retries, g.encodingRequests = nil, nil
	for _, again := range list {
		if g.err == nil {
			again()
		}
	}
	g.queueForProcessing()
}

// reportSnapshotInstalled informs etcd/raft that the state machine has installed a snapshot. etcd/raft accepts a
// snapshot only in a message from the leader, so reportSnapshotInstalled constructs such a message.
func (g *Group) reportSnapshotInstalled() {
	if g.err != nil {
		return
	}
	g.processReady()
	st := g.node.BasicStatus()
	if st.Lead == etcdraft.None || st.Lead == g.id {
		// No other member is known to be the leader. The next leader's MsgSnap will trigger this call again.
		return
	}
	term := st.GetTerm()
	g.stepRaft(&pb.Message{
		Type: pb.MsgSnap.Enum(), From: &st.Lead, To: &g.id, Term: &term, Snapshot: newSnapshotMetadata(g.catchUp.position, &g.catchUp.members),
	})
}

// replaceLog resets the log so that it begins after a snapshot that etcd/raft has accepted.
func (g *Group) replaceLog(s *pb.Snapshot) error {
	at := journal.LogPosition{Index: s.GetMetadata().GetIndex(), Term: s.GetMetadata().GetTerm()}
	g.members = g.catchUp.members
	g.saved.members = g.catchUp.members
	g.changes = nil
	g.applied, g.lastIndex = at.Index, at.Index
	g.partial = partialProposal{}
	g.catchUp.installed, g.saved.unusable = false, false
	g.host.addPeers(&g.members)
	return g.log.Reset(at, appendPersistentState(nil, &g.saved))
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

// tickCatchUp abandons a transfer whose response is overdue. startCatchUps starts a new one. It also keeps alive the
// transfers for which this member is encoding a part.
func (g *Group) tickCatchUp() {
	for i := range g.encodingRequests {
		if r := &g.encodingRequests[i]; g.host.ticks < r.deadlineTick+maxEncodingTicks {
			g.reportSnapshotQueued(r.from, r.part.from)
		}
	}
	c := &g.catchUp
	if c.fetching && len(g.retries) == 0 {
		c.waitedTicks++
		if c.waitedTicks > snapshotTimeoutTicks {
			c.fetching = false
		}
	}
	if !c.fetching {
		c.partsAhead = nil
	}
}

// resendSnapshotOffers makes etcd/raft on the leader repeat its MsgSnap to replicas that are behind and have
// not requested a snapshot.
func (g *Group) resendSnapshotOffers() {
	if g.host.ticks-g.snapshotSentAt < 2*snapshotTimeoutTicks {
		return
	}
	var quiet []uint64
	g.node.WithProgress(func(id uint64, _ etcdraft.ProgressType, pr tracker.Progress) {
		if pr.State == tracker.StateSnapshot {
			quiet = append(quiet, id)
		}
	})
	for _, id := range quiet {
		g.callRaftRecoveringPanic(func() error {
			g.node.ReportSnapshot(id, etcdraft.SnapshotFailure)
			return nil
		})
	}
}
