package raft

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
)

// A group that has permanently lost its majority cannot elect a leader. Rescue lets a surviving member continue
// alone, with every entry in its log, committed or not. It appends an entry after which the group has a single
// member, whose ID is higher than all earlier IDs.
//
// The rescue drops all members with a lower ID, because their state machines may have different data at the same index.
// A dropped member learns of the rescue as soon as it contacts a current member. Its group then ends with
// ErrDroppedByRescue but stays in the journal, so that the server cannot be added again until the data of its state
// machine has been quarantined (AbandonMembership). If a majority of the old members returns while the rescued member
// is unreachable, they can still elect a leader, and what they commit is discarded when they reconnect.
//
// Two members that cannot reach each other may both be rescued. When they reconnect, the member with the higher ID
// stays, and the other is dropped.

// ErrDroppedByRescue ends a group on this server when another member has taken over the group alone (see Host.Rescue).
// It wraps ErrRemoved. Unlike after a plain removal, the state machine's data may differ from the group's, and must not
// be used in the group again.
var ErrDroppedByRescue = fmt.Errorf("%w, which was rescued without this replica", ErrRemoved)

// errRescuing is a group's error while its rescue entry is being written. It suspends the group until then.
var errRescuing = errors.New("the group is being rescued")

// rescueIDRange is the size of the range from which the new ID of a rescued member is chosen at random.
const rescueIDRange = 1 << 20

// Rescue makes this server the only member of the named group. It fails while the group has a leader or could elect
// one. The member becomes the leader soon after the next batch is written.
func (h *Host) Rescue(name string) error {
	g := h.Group(name)
	if g == nil || h.err != nil {
		return errors.Join(fmt.Errorf("group %s has no open replica on this server", name), h.err)
	}
	g.processReady()
	if err := g.checkRescueAllowed(); err != nil {
		return err
	}
	// The new ID must be higher than every ID in use. Uncommitted entries may have added members with IDs above
	// highestID, so leave a gap of maxMembers.
	id := g.members.highestID + maxMembers + randomID()%rescueIDRange
	if !validMemberID(id + rescueIDRange) {
		return fmt.Errorf("group %s has no member IDs left", name)
	}
	self := Member{ID: id, Server: h.opt.Server, Disk: h.self.disk, Role: Voter}
	data, err := proto.Marshal(&pb.ConfChangeV2{Context: appendMembers(nil, &members{highestID: id, rescuedID: id, list: []Member{self}})})
	if err != nil {
		return fmt.Errorf("rescue group %s: %w", name, err)
	}
	if g.log.IsVolatile() && g.OtherVoterIfLost() == "" {
		g.noteLoss()
	}
	if g.hasLostVolatileState() {
		g.saved.unusable = false
		at := g.newLogPosition()
		g.resetLogAndReopen(at, at.Index)
	}
	s := g.saved
	s.id = id
	s.term = g.saved.term + 1
	s.vote = 0
	s.commit = g.log.LastPosition().Index + 1
	s.recovering = false
	g.log.SetState(appendPersistentState(nil, &s))
	e := journal.Entry{LogPosition: journal.LogPosition{Index: s.commit, Term: s.term}, Kind: byte(pb.EntryConfChangeV2), Data: data}
	if err := g.log.Append([]journal.Entry{e}); err != nil {
		return fmt.Errorf("rescue group %s: %w", name, err)
	}
	// Setting g.err suspends the group until the rescue entry is written.
	g.err, g.saved = errRescuing, s
	if !slices.Contains(h.nextBatch.groupsToReopen, g) {
		h.nextBatch.groupsToReopen = append(h.nextBatch.groupsToReopen, g)
	}
	return nil
}

// OtherVoterIfLost returns the name of the other voter's server if the group has exactly two voters and the other voter
// is lost. Otherwise it returns "". In such a group both voters are needed to commit an entry, so this member has every
// committed entry, and a Rescue loses nothing.
func (g *Group) OtherVoterIfLost() string {
	voters := slices.DeleteFunc(slices.Clone(g.members.list), func(m Member) bool { return m.Role == Learner })
	own := slices.IndexFunc(voters, func(m Member) bool { return m.ID == g.id })
	if len(voters) != 2 || own < 0 || g.members.isJoint() {
		return ""
	}
	mayLackEntries := g.recovery != nil && !g.log.IsVolatile() // the entries of a volatile log end with their servers
	if mayLackEntries || g.checkRescueAllowed() != nil || g.mayHaveUnappliedAddVoter() {
		return ""
	}
	return voters[1-own].Server
}

// mayHaveUnappliedAddVoter reports whether the log contains an unapplied entry that adds a voter. Other members may
// already have applied such an entry. With the new voter, they may have a majority without this member.
func (g *Group) mayHaveUnappliedAddVoter() bool {
	addsVoter := func(c *pb.ConfChangeSingle) bool { return c.GetType() == pb.ConfChangeAddNode }
	for next, last := g.applied+1, g.log.LastPosition().Index; next <= last; {
		entries, err := g.log.Entries(next, last, maxEntryBytes)
		if err != nil {
			return true
		}
		for _, e := range entries {
			var c pb.ConfChangeV2
			if e.Kind == byte(pb.EntryConfChangeV2) && (proto.Unmarshal(e.Data, &c) != nil || slices.ContainsFunc(c.GetChanges(), addsVoter)) {
				return true
			}
		}
		next += uint64(len(entries))
	}
	return false
}

// WasRescued reports whether the group has ever been forced to continue without its majority (see Host.Rescue).
func (g *Group) WasRescued() bool { return g.members.rescuedID > 0 }

// checkRescueAllowed returns an error if this member must not take over the group alone.
func (g *Group) checkRescueAllowed() error {
	if leader := g.node.BasicStatus().Lead; g.err != nil || leader != 0 {
		server := ""
		if m := g.members.find(leader); m != nil {
			server = m.Server
		}
		return errors.Join(fmt.Errorf("group %s needs no rescue: server %q leads it", g.name, server), g.err)
	}
	if g.catchUp.needed && !g.hasLostVolatileState() {
		return fmt.Errorf("group %s: the replica on this server is incomplete: it was waiting for a snapshot", g.name)
	}
	if !g.LacksMajority() {
		return fmt.Errorf("group %s needs no rescue: a majority of its servers is online, or was a moment ago, and will elect a leader", g.name)
	}
	return nil
}

// memberLostTicks is how long a server must be silent before its member counts as lost. It is longer than a server
// takes to restart.
const memberLostTicks = 50

// LacksMajority reports whether too many members are lost to elect a leader: at least half of the voters or, in a
// joint configuration, at least half of the outgoing voters.
func (g *Group) LacksMajority() bool {
	for _, role := range []Role{Voter, Outgoing} {
		all, lost := 0, 0
		for i := range g.members.list {
			m := &g.members.list[i]
			if m.Role&role == 0 {
				continue
			}
			all++
			if g.host.isMemberLost(m) || g.failedFetches[m.ID].isLasting() {
				lost++
			}
		}
		if all > 0 && 2*lost >= all {
			return true
		}
	}
	return false
}

// failedFetches holds the ticks at which a member first and last began to fetch a snapshot from this one, and got no
// further.
type failedFetches struct{ first, last int }

func (f failedFetches) isLasting() bool { return f.last-f.first >= memberLostTicks }

// noteSnapshotRequest finds the members that have lost their state machine for good. Such a member still has its log,
// and refuses to vote for a member with a shorter one. It cannot use that member's snapshot either, if its log begins
// after the snapshot. It then keeps asking for the first part, and counts as lost.
func (g *Group) noteSnapshotRequest(x *framePart) {
	if g.leader != "" || x.logPosition.Index != 0 {
		delete(g.failedFetches, x.from)
		return
	}
	f, isKnown := g.failedFetches[x.from]
	if !isKnown {
		f.first = g.host.ticks
	}
	f.last = g.host.ticks
	if g.failedFetches == nil {
		g.failedFetches = make(map[uint64]failedFetches)
	}
	g.failedFetches[x.from] = f
}

// isMemberLost reports whether a member's server has been silent for memberLostTicks, or no longer has the member's
// disk.
func (h *Host) isMemberLost(m *Member) bool {
	if m.Server == h.opt.Server {
		return m.Disk != h.self.disk
	}
	p := h.peer(m.Server)
	return (p.disk != 0 && p.disk != m.Disk) || p.silentTicks >= memberLostTicks
}

// reopenAfterReset reopens the group after a rescue or a reset of its log has been written.
func (g *Group) reopenAfterReset() {
	h := g.host
	h.groups = slices.DeleteFunc(h.groups, func(x *Group) bool { return x == g })
	if h.groupsByName[g.name] == g {
		delete(h.groupsByName, g.name)
	}
	h.awake = slices.DeleteFunc(h.awake, func(x *Group) bool { return x == g })
	*g = Group{
		host: h, name: g.name, id: g.saved.id, stateMachine: g.stateMachine, log: g.log, saved: g.saved,
		stateMachineIndex: g.stateMachineIndex, desiredServers: g.desiredServers, dirty: g.dirty,
	}
	if err := g.start(); err != nil {
		g.stateMachine.GroupEnded(err)
	}
}

// applyRescue reduces etcd/raft's configuration to the member with the given ID, and returns the new configuration.
// Every replica calls it when it applies the entry that Host.Rescue has appended.
func (g *Group) applyRescue(survivorID uint64) (now *pb.ConfState) {
	steps := []*pb.ConfChangeV2{{Changes: []*pb.ConfChangeSingle{{Type: pb.ConfChangeAddNode.Enum(), NodeId: &survivorID}}}}
	if g.members.isJoint() {
		// First leave the joint configuration of the unfinished membership change.
		steps = slices.Insert(steps, 0, &pb.ConfChangeV2{})
	}
	for i := range g.members.list {
		steps = append(steps, &pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: &g.members.list[i].ID}}})
	}
	for _, c := range steps {
		g.callRaftRecoveringPanic(func() error {
			now = g.node.ApplyConfChange(c)
			return nil
		})
	}
	g.campaignTicksLeft = electionTicks
	return now
}

// rejectFormerMember notifies a server that its member no longer belongs to the group, because the member was either
// removed or dropped by Host.Rescue.
func (g *Group) rejectFormerMember(p *peer, from uint64) {
	kind := partRemoved
	if from < g.members.rescuedID {
		kind = partDroppedByRescue
	}
	g.host.send(p, &framePart{kind: kind, group: g.name, to: from, from: g.id})
}

// AskIfRemoved asks the given servers whether this member still belongs to the group. A server responds only if this
// member was removed. The receivers' member IDs are unknown, so the request carries this member's ID as both sender and
// receiver.
func (g *Group) AskIfRemoved(servers []string) {
	for _, server := range servers {
		if server != g.host.opt.Server && g.err == nil {
			g.host.send(g.host.peer(server), &framePart{kind: partCheckMembership, group: g.name, to: g.id, from: g.id})
		}
	}
}

// stopAfterRescueByPeer ends the group on this server, because another member has taken over the group alone (see
// Host.Rescue). It first passes the log's unapplied entries to the state machine: some of them may have been
// acknowledged.
func (g *Group) stopAfterRescueByPeer() {
	from := g.applied + 1
	for g.err == nil && !g.catchUp.needed && from <= g.lastIndex {
		list, err := g.log.Entries(from, g.lastIndex, maxUncommittedBytes)
		if err != nil {
			// Give up on the remaining entries; the state machine keeps those that it has already applied.
			break
		}
		for i := range list {
			if err == nil {
				err = g.applyAfterRescueByPeer(toRaftEntry(&list[i]))
			}
		}
		if err != nil {
			break
		}
		from = list[len(list)-1].Index + 1
	}
	g.stopLocally(ErrDroppedByRescue)
}

// applyAfterRescueByPeer passes the proposal that an entry completes to the state machine, unless that has it already.
func (g *Group) applyAfterRescueByPeer(e *pb.Entry) error {
	index, proposal, err := g.partial.add(e, g.stateMachineIndex)
	switch {
	case proposal == nil || index <= g.stateMachineIndex:
		return err
	case g.leads:
		return g.stateMachine.Committed(index)
	}
	return g.stateMachine.Apply(index, proposal)
}

// AbandonMembership records that this server has permanently discarded its state machine for the named group. The group
// may then add the server again, as a new member with a new state machine. The group is not informed, so it must have
// dropped the member already.
func (h *Host) AbandonMembership(name string) error {
	l := h.opt.Journal.Log(name)
	if l == nil || h.Group(name) != nil || !validGroupName(name) {
		return nil
	}
	s, err := parsePersistentState(l.State())
	if err == nil && !s.removed {
		err = l.Reset(journal.LogPosition{}, appendPersistentState(nil, &persistentState{id: s.id, removed: true}))
	}
	if err != nil {
		return fmt.Errorf("leave group %s: %w", name, err)
	}
	return nil
}
