package raft

import (
	"errors"
	"fmt"
	"slices"
	"time"

	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
)

// ErrRemoved is the error with which a group ends on a server that was removed from it.
var ErrRemoved = errors.New("server was removed from the group")

// Group is one server's part of a Raft group: the local member, its log and its state machine.
type Group struct {
	host         *Host
	name         string
	id           uint64 // the Raft ID of this server's member
	stateMachine StateMachine
	node         *etcdraft.RawNode
	log          *journal.Log
	// saved is the latest persistent state of the log. Its members are those at the log's base (the last compacted
	// entry).
	saved persistentState
	err   error // why the group has ended on this server, or nil

	dirty        bool   // whether the group is in Host.dirty
	quiesced     bool   // whether the group has stopped ticking; if so, it is not in Host.awake
	pendingBatch *Batch // the latest unwritten batch with data of this group, or nil
	idleTicks    int    // ticks since the group last appended an entry or woke
	// lastAcked is the last log position that this member has acknowledged to the leader.
	lastAcked journal.LogPosition

	// etcd/raft's state as of its last Ready. The path of an entry uses this copy, because BasicStatus allocates.
	readyState etcdraft.SoftState
	readyTerm  uint64

	// What has been applied so far.
	applied           uint64             // the index of the last applied entry
	members           members            // the membership at the applied index
	changes           []membershipChange // the applied membership changes that are still in the log
	stateMachineIndex uint64             // the last index that the state machine contains; may be ahead of applied
	partial           partialProposal    // the applied pieces of a proposal whose last piece is still to come
	// leaderCommit is the commit index that the leader has last reported. It is kept here because etcd/raft caps its
	// own commit index, and that in a heartbeat, at the end of the follower's log.
	leaderCommit    uint64
	deferredApplies []*pb.Message // committed entries to apply once the snapshot is installed

	// Leadership.
	leader              string // the leader's server, as last reported to the state machine
	leaderSince         int    // the tick at which the leader last changed
	leads               bool   // this member is the leader, and has applied all entries of earlier terms
	term                uint64 // the term in which this member last became the leader
	lastIndex           uint64 // the index of the last entry in the log
	uncommittedSizes    []int  // sizes of this leader's uncommitted entries
	uncommittedBytes    int
	reservedIndex       uint64   // the result of ReserveIndex until its entry is proposed, or 0
	isMembershipDue     bool     // advanceMembership has been put off because of reservedIndex
	lastReadRequested   uint64   // the number of the last read index request
	lastReadConfirmed   uint64   // the number of the last read index request that was confirmed or abandoned
	desiredServers      []string // servers that should have a replica
	desiredObservers    []string // servers that should follow without a vote
	proposedChangeIndex uint64   // index of the last membership change that this leader has proposed
	// unannouncedChangeIndex is the index of a membership change that followers may not yet know to be committed, or 0
	// if there is none.
	unannouncedChangeIndex uint64
	successor              uint64 // the ID of the member that leadership is being transferred to, or 0
	transferTicksLeft      int    // ticks until the leadership transfer times out
	lastReadBeforeTransfer uint64 // the last read index request before the transfer

	// delayedCommits holds, for each follower, the latest unsent MsgApp that only carries the commit index.
	delayedCommits []*pb.Message

	timed []entryCommitTiming // the uncommitted entries that were passed to TrackCommitTiming, oldest first

	probesThisTick map[uint64]int // by follower ID; see admitHeartbeatResponse

	needsSnapshot map[uint64]bool // by follower ID; see recordSnapshotNeed
	// refusedSnapshots has, by member ID, the term and applied index at which a snapshot had to wait for a commit.
	refusedSnapshots map[uint64]journal.LogPosition

	recoveringAt map[uint64]int // by member ID: the tick of its last partRecovering
	suspectsLoss bool           // committed entries may be lost, and no leader has been elected since; see loss.go

	failedFetches map[uint64]failedFetches // by member ID, while there is no leader; see noteSnapshotRequest

	seenAt map[uint64]int // for learners, and voters that a membership change waits for: the tick of the last message

	openMembers []uint64 // the members that have sent a message in their servers' current runs; see contact.go

	snapshotSentAt    int    // the tick when a replica was last sent a part of a snapshot
	snapshotSentIndex uint64 // the index of the snapshot that was last sent

	silentTicks       int  // awake ticks since the last message of the leader or, on the leader, of a majority
	hasHeardCandidate bool // a member has asked for a pre-vote in that time

	campaignTicksLeft int    // remaining ticks during which campaignSoon tries to start an election
	unknownSender     Member // the last sender that is not in this replica's membership yet

	readAheads map[uint64]*readAhead // the transfers that this member serves, by the receiver's member ID

	compaction volatileCompaction

	recovery         *logRecovery // nil unless this member is recovering
	catchUp          catchUp
	retries          []func()          // calls to the state machine that returned ErrPending
	encodingRequests []snapshotRequest // requests for which the state machine has returned ErrPending
	snapshotRequests []snapshotRequest // requests that wait until the leader has no uncommitted entries
}

// membershipChange records the membership that is in effect from a log index on.
type membershipChange struct {
	index   uint64
	members members
}

// IsLeader reports whether this server leads the group.
func (g *Group) IsLeader() bool { return g.leads }

// Leader returns the name of the leader's server, or "" if no leader is known.
func (g *Group) Leader() string { return g.leader }

// Members returns all members, sorted by their IDs.
func (g *Group) Members() []Member { return slices.Clone(g.members.list) }

// IsVoter reports whether this member is a voter in the membership that it has applied. A new member becomes a voter
// once it has caught up.
func (g *Group) IsVoter() bool {
	m := g.members.find(g.id)
	return m != nil && m.Role&Learner == 0
}

// IsCurrent reports whether this member has a leader and has applied every entry that the leader has reported as
// committed. That must include an entry of the leader's term, because until then the leader itself may not know all
// commits. [JC-91]
func (g *Group) IsCurrent() bool {
	if !g.leads && g.applied < max(g.leaderCommit, initialPosition.Index+1) {
		return false
	}
	st := g.node.BasicStatus()
	lacksEntries := g.catchUp.needed || g.recovery != nil
	if g.err != nil || st.Lead == etcdraft.None || lacksEntries {
		return false
	}
	appliedTerm, _ := g.log.Term(g.applied)
	return g.applied == st.GetCommit() && appliedTerm == st.GetTerm()
}

// Progress describes the replication state of another member, as the leader sees it.
type Progress struct {
	Member
	// Lag is the number of entries that the member has not acknowledged, or of all entries if it needs a snapshot.
	Lag uint64
	// SilentFor is an upper bound on the time since the member's server was last heard from.
	SilentFor time.Duration
	// Unreachable is set while the member's server cannot be reached.
	Unreachable bool
	// IsUnready is set if the member could not take over as the leader now: it has sent nothing since its server or
	// this member started, so its replica may not be open, or it needs a snapshot.
	IsUnready bool
}

// IsLearner reports whether the member is a learner, whose replica may still be incomplete.
func (c *Progress) IsLearner() bool { return c.Role&Learner != 0 }

// Progress returns the progress of the other members, sorted by member ID.
func (g *Group) Progress() (list []Progress) {
	for i := range g.members.list {
		m := &g.members.list[i]
		if m.ID == g.id {
			continue
		}
		c := Progress{Member: *m, Unreachable: !g.host.canReach(m), IsUnready: !slices.Contains(g.openMembers, m.ID) || g.needsSnapshot[m.ID]}
		if g.leads {
			c.Lag = g.lastIndex - min(g.usableIndex(m.ID), g.lastIndex)
		}
		if m.Server != g.host.opt.Server {
			c.SilentFor = time.Duration(g.host.peer(m.Server).silentTicks+1) * TickInterval
		}
		list = append(list, c)
	}
	return list
}

// BootstrapID is the ID of the member that bootstraps a group.
const BootstrapID = 1

// initialPosition is the base of the log of a group that is bootstrapped with an empty state machine.
var initialPosition = journal.LogPosition{Index: 1, Term: 1}

// initialMembers returns the membership of a group that the given server has just bootstrapped.
func initialMembers(server string, disk uint64) members {
	return members{highestID: BootstrapID, list: []Member{{ID: BootstrapID, Server: server, Disk: disk, Role: Voter}}}
}

// Bootstrap creates a new group whose only member is on this server. Use Group.SetDesiredServers to add members. The
// log begins after the last entry that the state machine has applied.
func (h *Host) Bootstrap(name string, stateMachine StateMachine) (*Group, error) {
	if h.err != nil {
		return nil, h.err
	}
	if l := h.opt.Journal.Log(name); !validGroupName(name) || l != nil {
		return nil, fmt.Errorf("bootstrap group %q: the name is invalid or in use", name)
	}
	s := persistentState{id: BootstrapID, term: initialPosition.Term, members: initialMembers(h.opt.Server, h.self.disk)}
	g, err := h.newGroup(name, stateMachine, s)
	if err != nil {
		return nil, fmt.Errorf("bootstrap group %s: %w", name, err)
	}
	base := journal.LogPosition{Index: max(stateMachine.Applied(), initialPosition.Index), Term: initialPosition.Term}
	if err := g.log.Reset(base, appendPersistentState(nil, &g.saved)); err != nil {
		return nil, fmt.Errorf("bootstrap group %s: %w", name, err)
	}
	return g, g.start()
}

// RestartGroup reopens a group whose log is already in the journal.
func (h *Host) RestartGroup(name string, stateMachine StateMachine) (*Group, error) {
	l := h.opt.Journal.Log(name)
	if h.err != nil || l == nil || !validGroupName(name) || h.Group(name) != nil {
		return nil, errors.Join(fmt.Errorf("restart group %q: it is unknown or already open", name), h.err)
	}
	if l.IsVolatile() && stateMachine.Applied() == 0 { // the state machine was lost, although the server kept running
		if err := l.DropVolatile(); err != nil {
			return nil, fmt.Errorf("restart group %s: %w", name, err)
		}
	}
	s, err := parsePersistentState(l.State())
	if err == nil && s.removed {
		err = ErrRemoved
	}
	if err != nil {
		return nil, fmt.Errorf("restart group %s: %w", name, err)
	}
	g, err := h.newGroup(name, stateMachine, s)
	if err == nil && l.IsVolatile() {
		err = l.Append(nil) // replaces any entries that were written before the log became volatile
	}
	if err != nil {
		return nil, fmt.Errorf("restart group %s: %w", name, err)
	}
	return g, g.start()
}

// joinGroup creates this server's member of a group that has just added this server. x must be the first message from
// the group's leader, or a candidate's request to a voter that was added while it was unreachable. Such a voter has
// acknowledged nothing, so its empty log is correct. joinGroup returns nil for any other message, or if this server
// must not join.
func (h *Host) joinGroup(p *peer, x *framePart) *Group {
	if x.kind != partMessage {
		return nil
	}
	isFromLeader := x.message.GetType() == pb.MsgApp || x.message.GetType() == pb.MsgHeartbeat
	mayVote := x.message.GetType() == pb.MsgPreVote && h.opt.KeepsLog(x.group)
	if !isFromLeader && !mayVote {
		return nil
	}
	l := h.opt.Journal.Log(x.group)
	if l != nil {
		if s, err := parsePersistentState(l.State()); err != nil || !s.removed || s.id >= x.to {
			return nil
		}
	}
	stateMachine := h.opt.Join(x.group)
	if stateMachine == nil {
		h.keepRefusedJoin(p, x)
		return nil
	}
	delete(h.refusedJoins, x.group)
	s, base := persistentState{id: x.to}, journal.LogPosition{}
	joinsAtBootstrap := l == nil && x.from == BootstrapID
	if i, ok := stateMachine.(InitialStateHolder); ok && joinsAtBootstrap && i.HasInitialState() {
		// Begin the log where the bootstrap member began its own. The leader can then send entries instead of a
		// snapshot.
		s.term = initialPosition.Term
		s.members = initialMembers(p.name, p.disk)
		base = initialPosition
	}
	g, err := h.newGroup(x.group, stateMachine, s)
	if err == nil {
		err = g.log.Reset(base, appendPersistentState(nil, &g.saved))
	}
	if err == nil {
		err = g.start()
	}
	if err != nil {
		stateMachine.GroupEnded(err)
		return nil
	}
	return g
}

func (h *Host) newGroup(name string, stateMachine StateMachine, s persistentState) (*Group, error) {
	l, err := h.opt.Journal.Create(name)
	if err != nil {
		return nil, err
	}
	g := &Group{host: h, name: name, id: s.id, stateMachine: stateMachine, log: l, saved: s, stateMachineIndex: stateMachine.Applied()}
	if isVolatile(stateMachine) {
		err = l.MakeVolatile(g.restartState)
	}
	return g, err
}

// start opens the Raft node at the last compacted entry. When the log is replayed, entries that the state machine
// already contains are skipped, except for membership changes.
func (g *Group) start() error {
	base := g.log.LastCompacted()
	g.applied = base.Index
	g.lastIndex = g.log.LastPosition().Index
	g.members = g.saved.members
	if g.saved.recovering {
		g.recovery = &logRecovery{termAtFailure: g.saved.term, logEnds: make(map[uint64]logEnd)}
	}
	if g.saved.unusable {
		g.stateMachineIndex = 0
	}
	g.catchUp.needed = g.saved.unusable || (base.Index > 1 && g.stateMachineIndex < base.Index)
	g.callRaftRecoveringPanic(func() error {
		node, err := etcdraft.NewRawNode(&etcdraft.Config{
			ID: g.id, ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks, Storage: storage{g}, Applied: base.Index,
			AsyncStorageWrites: true, MaxSizePerMsg: frameFlushBytes, MaxCommittedSizePerReady: maxUncommittedBytes,
			MaxInflightMsgs: maxUncommittedEntries, MaxInflightBytes: 4 * frameFlushBytes, CheckQuorum: true, PreVote: true,
			DisableProposalForwarding: true, StepDownOnRemoval: true, Logger: discardLogger{},
		})
		g.node, g.readyTerm = node, g.saved.term
		return err
	})
	if g.err != nil {
		return fmt.Errorf("start group %s: %w", g.name, g.err)
	}
	i, _ := g.host.findGroup(g.name)
	g.host.groups = slices.Insert(g.host.groups, i, g)
	g.host.groupsByName[g.name] = g
	g.host.awake = append(g.host.awake, g)
	g.queueForProcessing()
	g.host.addPeers(&g.members)
	if len(g.members.list) == 1 && g.members.list[0].ID == g.id && g.recovery == nil {
		// The only member of a group need not wait for the election timeout.
		g.callRaftRecoveringPanic(g.node.Campaign)
	}
	return g.err
}

// callRaftRecoveringPanic runs f, which calls etcd/raft. etcd/raft panics when it finds its log inconsistent, and on
// some unexpected messages; such a panic ends this group and no other.
func (g *Group) callRaftRecoveringPanic(f func() error) {
	if g.err != nil {
		return
	}
	defer func() {
		if r := recover(); r != nil {
			g.stopLocally(fmt.Errorf("group %s: %v", g.name, r))
		}
	}()
	if err := f(); err != nil && g.node == nil {
		g.err = err
	}
}

// stopLocally stops the group on this server. The log is normally kept. If the member was removed from the group, the
// log is emptied, and records only the member's ID and its removal. If the error is ErrDroppedByRescue, the log is kept
// until AbandonMembership is called.
func (g *Group) stopLocally(err error) {
	if g.err != nil {
		return
	}
	if g.leads && !errors.Is(err, ErrRemoved) {
		g.resign()
	}
	g.err, g.leads = err, false
	h := g.host
	if i, ok := h.findGroup(g.name); ok && h.groups[i] == g {
		h.groups = slices.Delete(h.groups, i, i+1)
		delete(h.groupsByName, g.name)
	}
	h.awake = slices.DeleteFunc(h.awake, func(x *Group) bool { return x == g })
	if errors.Is(err, ErrRemoved) && !errors.Is(err, ErrDroppedByRescue) {
		if lerr := g.log.Reset(journal.LogPosition{}, appendPersistentState(nil, &persistentState{id: g.id, removed: true})); lerr != nil {
			err = errors.Join(err, lerr)
		}
	}
	g.stateMachine.GroupEnded(err)
}

// queueForProcessing queues the group for the next call of Host.ProcessReadyGroups.
func (g *Group) queueForProcessing() {
	if !g.dirty {
		g.dirty = true
		g.host.dirty = append(g.host.dirty, g)
	}
}
