package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// This file finds or bootstraps the meta group of this server, and maintains it.

// startupTicks is the length of the startup phase, in ticks. During that phase maintainMetaAndAnnounce runs more often,
// until the meta group is in use.
const startupTicks = 600

// tick is called ten times a second.
func (node *Node) tick() {
	node.ticks++
	isStarting := node.ticks < startupTicks && !node.self.MetaUsable
	if node.ticks%10 == 0 || (isStarting && node.ticks%2 == 0) {
		node.isNewSecond = node.ticks%10 == 0
		node.maintainMetaAndAnnounce()
		node.isNewSecond = false
	}
}

// MaintainMetaNow runs maintainMetaAndAnnounce immediately instead of on a later tick, so that the meta group forms
// sooner. Test clusters call it to start quickly.
func (node *Node) MaintainMetaNow() {
	node.driver.events.Push(node.maintainMetaAndAnnounce)
	node.ContactNewMembers()
}

// PauseTicks stops or restarts the clock of the Raft groups. A simulation calls it to freeze a server: the ticks are
// lost, so a leader wakes up in the belief that it still leads.
func (node *Node) PauseTicks(isPaused bool) { node.driver.ticksPaused.Store(isPaused) }

// ContactNewMembers makes new Raft groups send heartbeats to their joining members now, instead of on the next tick.
func (node *Node) ContactNewMembers() { node.driver.events.Push(node.driver.host.ContactNewMembers) }

// IsVoterInNonJointConfig reports whether this server is a voter of the meta group, and no change of the voters is in
// progress. Until that holds for all servers, the loss of a single server may leave the group without a majority.
func (node *Node) IsVoterInNonJointConfig() bool {
	var members []raft.Member
	err := node.driver.call(func() {
		if node.group != nil && !node.group.IsJoint() {
			members = node.listMembers()
		}
	})
	return err == nil && allAreVoters(members, []*Peer{{Server: node.opt.Server}})
}

// maintainMetaAndAnnounce finds or maintains the meta group, and announces this server. It is called each second, and
// more often during startup.
func (node *Node) maintainMetaAndAnnounce() {
	if !node.self.MetaUsable {
		node.updateExpectedServers()
	}
	others := node.otherServers.present(time.Now())
	if node.meta == nil {
		node.bootstrapMetaIfChosen(others)
	} else {
		node.maintainMeta(others)
	}
	node.self.Missing = node.listMissingMembers()
	node.updateBetterConnected(others, time.Now())
	node.announceSelf()
	node.stateIsStale = true
}

// bootstrapMetaIfChosen chooses the bootstrap server, and bootstraps the meta group if a majority has chosen this
// server.
func (node *Node) bootstrapMetaIfChosen(others []*Peer) {
	for _, o := range others {
		areBothConfigured := !o.SizeIsCounted && !node.self.SizeIsCounted
		if areBothConfigured && o.ClusterSize != node.self.ClusterSize && !node.sizeMismatchLogged[o.Server] {
			node.sizeMismatchLogged[o.Server] = true
			node.opt.Log.Errorf("JetStream cluster: server %q has cluster_size %d, this one %d: they form no meta group until the values match",
				o.Server, o.ClusterSize, node.self.ClusterSize)
		}
	}
	// After a failure of the journal, the disk still has the server's groups. Only a restart opens them again.
	if node.driver.host.Err() != nil || node.waitsForRefusedMeta() {
		return
	}
	node.warnNotAddedToMeta(others)
	node.self.BootstrapServer = chooseBootstrapServer(&node.self, others)
	if !mayBootstrap(&node.self, others) {
		return
	}
	name := metaGroupPrefix + strconv.FormatUint(rand.Uint64(), 36)
	sm, err := node.openMeta(name)
	if err == nil {
		node.group, err = node.driver.host.Bootstrap(name, sm)
		if node.group == nil {
			err = errors.Join(err, sm.Close())
		}
	}
	if err != nil {
		node.opt.Log.Errorf("JetStream cluster: bootstrap the meta group: %v", err)
		return
	}
	node.meta = sm
	node.self.MetaGroup = name
	node.leaderlessSeconds = 0
	node.maintainMeta(others)
}

// maintainMeta periodically syncs the meta store, and leaves the meta group if the group is abandoned or superseded.
// On the meta leader it also adds all JetStream servers as members.
func (node *Node) maintainMeta(others []*Peer) {
	if node.isNewSecond {
		node.leaderlessSeconds++
		node.secondsSinceSync++
	}
	isLoading := node.opt.IsLoading != nil && node.opt.IsLoading()
	if isLoading || node.hasMetaLeader(others) {
		node.leaderlessSeconds = 0
	}
	var members []raft.Member
	if node.group != nil {
		members = node.listMembers()
	}
	if node.leaderlessSeconds == leaderlessTimeoutSeconds {
		node.warnLeaderless(others, members)
	}
	node.self.NumVoters = countVoters(members)
	if isMetaGroupAbandoned(&node.self, others, members, node.leaderlessSeconds < leaderlessTimeoutSeconds) {
		why := errAbandoned
		if node.self.MetaUsable {
			why = errMembersMovedAway
		}
		node.leaveMeta(why)
		return
	}
	if mustJoinLargerMeta(&node.self, others) {
		node.leaveMeta(errLargerMetaExists)
		return
	}
	if node.secondsSinceSync >= syncIntervalSeconds && node.group != nil {
		node.secondsSinceSync = 0
		node.syncMetaStore()
	}
	if node.group != nil && node.group.IsLeader() && !node.self.MetaUsable {
		// Until the meta group accepts assignments, its leader announces itself as the bootstrap server. Setting the
		// field here ensures that it is set again after a restart.
		node.self.BootstrapServer = node.opt.Server
	}
	for _, o := range others {
		if o.MetaGroup == node.self.MetaGroup {
			node.driver.host.AddPeer(o.Server)
		}
	}
	node.updateDesiredMetaMembers()
}

// hasMetaLeader reports whether this server's meta group has a leader. A learner never campaigns, so Raft lets it keep
// a leader that has left the group. That leader's announcement shows that it is gone.
func (node *Node) hasMetaLeader(others []*Peer) bool {
	if node.group == nil {
		return false
	}
	leader := node.group.Leader()
	if leader == "" && !node.group.IsLeader() {
		return node.group.HearsFromLeader() // this server may be new, and still be fetching a snapshot
	}
	hasLeft := slices.ContainsFunc(others, func(o *Peer) bool { return o.Server == leader && o.MetaGroup != node.self.MetaGroup })
	return node.group.IsLeader() || !hasLeft
}

// warnLeaderless logs which servers are missing while the meta group has no leader.
func (node *Node) warnLeaderless(others []*Peer, members []raft.Member) {
	if refused := node.listRefusedServers(); len(refused) > 0 {
		node.opt.Log.Warnf("JetStream cluster: the meta group has no leader, and the servers %q are too old for it: %s",
			namesOf(refused), upgradeAdvice)
		return
	}
	var missing []string
	for _, m := range members {
		present := slices.ContainsFunc(others, func(o *Peer) bool { return o.Server == m.Server })
		disk, known := node.driver.host.DiskIDOf(m.Server)
		hasOtherDisk := known && disk != m.Disk
		if m.Server != node.opt.Server && (!present || hasOtherDisk) {
			missing = append(missing, m.Server)
		}
	}
	if len(missing) == 0 && !node.self.MetaUsable {
		// The group lost a race between bootstrap servers, and this server is about to leave it.
		return
	}
	if node.group != nil && !node.group.LacksMajority() {
		node.opt.Log.Warnf("JetStream cluster: the meta group %s", DescribeUnreachableLeader(missing))
		return
	}
	node.opt.Log.Warnf("JetStream cluster: the meta group has no leader: %d of its %d servers are offline or have lost their disks: "+
		"%q: start them with their disks or, if those are lost for good, run midge js rescue", len(missing), len(members), missing)
}

// DescribeUnreachableLeader ends a warning about a group that has a majority, but no leader that this server knows. The
// missing servers may be running and may include the leader, so the advice gives up no data.
func DescribeUnreachableLeader(missing []string) string {
	const state = "has no leader that this server can reach, although a majority of its servers is online: "
	if len(missing) == 0 {
		return state + "check the links between them, their logs and /healthz"
	}
	return state + fmt.Sprintf("check the links from this server to %q, and the logs and /healthz of the others", missing)
}

// warnNotAddedToMeta warns that this server cannot join the meta group, because the group has no leader to add it. The
// warning is logged after leaderlessTimeoutSeconds.
func (node *Node) warnNotAddedToMeta(others []*Peer) {
	var members []string
	for _, o := range others {
		if o.MetaUsable && o.Leaderless {
			members = append(members, o.Server)
		}
	}
	if len(members) == 0 {
		node.joinWaitSeconds = 0
	} else if node.isNewSecond {
		node.joinWaitSeconds++
		if node.joinWaitSeconds == leaderlessTimeoutSeconds {
			node.opt.Log.Warnf("JetStream cluster: this server is new or has lost its disk, and cannot join the meta group of %q, "+
				"which has no leader: start its missing servers with their disks or, if those are lost for good, run midge js rescue", members)
		}
	}
}

var (
	errAbandoned        = errors.New("the meta group never came into use")
	errMembersMovedAway = errors.New(
		"most of its servers are in another meta group, and may have lost their disks: streams that they had replicas of may need midge js rescue")
	errLargerMetaExists = errors.New("there is a larger meta group, which adopts its streams")
)

// leaveMeta makes this server leave its meta group.
func (node *Node) leaveMeta(why error) {
	name := node.self.MetaGroup
	node.opt.Log.Warnf("JetStream cluster: leave %s: %v", name, why)
	// Host.RemoveGroupLog stops the group on this server. The group's state machine then calls handleMetaEnded.
	node.driver.host.RemoveGroupLog(name)
}

// handleMetaEnded is called when the meta group has stopped running on this server.
func (node *Node) handleMetaEnded(sm *metaStateMachine, err error) {
	if node.meta != sm {
		return
	}
	if !errors.Is(err, raft.ErrRemoved) {
		node.opt.Log.Errorf("JetStream cluster: this server's replica of the meta group has stopped: %v", err)
	}
	node.completeMetaChangesThrough(^uint64(0), ErrNoLeader)
	name := node.self.MetaGroup
	node.meta = nil
	node.group = nil
	node.self.MetaGroup = ""
	node.self.MetaUsable = false
	node.self.NumVoters = 0
	if node.opt.OnLeftMeta != nil {
		node.opt.OnLeftMeta()
	}
	node.closingOldMeta = true
	node.driver.workers.Go("close meta store", func() {
		defer node.driver.events.Push(func() { node.closingOldMeta = false })
		if failed := sm.Close(); failed != nil {
			node.opt.Log.Warnf("JetStream cluster: close the meta store: %v", failed)
		}
		switch {
		case errors.Is(err, raft.ErrDroppedByRescue):
			node.quarantineMeta(name)
		case errors.Is(err, raft.ErrJournalReverted):
			node.handleOutdatedJournal()
		}
	})
}

// ScheduleMetaStoreSync makes the next periodic sync of the meta store start within a second.
func (node *Node) ScheduleMetaStoreSync() error {
	return node.driver.call(func() { node.secondsSinceSync = syncIntervalSeconds })
}

// syncMetaStore syncs the meta store on a background goroutine, so that the Raft log can be compacted.
func (node *Node) syncMetaStore() {
	sm := node.meta
	g := node.group
	at := node.MetaAppliedIndex()
	node.driver.workers.Go("sync meta store", func() {
		if _, err := sm.Sync(); err != nil {
			// The error can be ignored, because the next periodic sync tries again.
			return
		}
		node.driver.events.Push(func() {
			if node.meta == sm {
				// The error can be ignored: it means that the group has stopped on this server.
				_ = g.CompactLog(at)
			}
		})
		// The error can be ignored, because the next periodic sync calls Maintain again.
		_ = sm.Maintain()
	})
}
