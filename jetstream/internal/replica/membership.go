package replica

import (
	"time"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// This file contains the methods by which a replica joins and leaves its Raft group.

// Bootstrap creates the group, with this replica as its only member.
func (rep *Replica) Bootstrap() error {
	return rep.runOnRaftGoroutine(func() (err error) {
		rep.group, err = rep.opt.Groups.Host().Bootstrap(rep.opt.Group, rep)
		rep.applyDesiredServers()
		return err
	})
}

// AwaitBootstrapped waits up to timeout for this replica to be elected after Bootstrap, and reports whether it was
// elected. After the election the group is on disk. Unlike AwaitLeadership, it does not wait for other servers to join.
func (rep *Replica) AwaitBootstrapped(timeout time.Duration) bool {
	select {
	case <-rep.elected:
		return true
	case <-time.After(timeout):
		return false
	}
}

// RestartGroup reopens the group if this server is already a member, and reports whether it is. If it is not, the
// group's leader has to add this server.
func (rep *Replica) RestartGroup() (found bool, err error) {
	err = rep.runOnRaftGoroutine(func() (err error) {
		h := rep.opt.Groups.Host()
		// The group may be open already, if its leader has added this replica in the meantime.
		rep.group = h.Group(rep.opt.Group)
		found = rep.group != nil || h.HasSavedGroup(rep.opt.Group)
		if found && rep.group == nil {
			rep.group, err = h.RestartGroup(rep.opt.Group, rep)
		}
		// The server may have stopped after the group removed this replica, and before its files were deleted.
		if !found && !rep.NeverHadMessages() && h.WasRemovedFrom(rep.opt.Group) {
			rep.removed.Store(true)
		}
		rep.applyDesiredServers()
		return err
	})
	return found, err
}

// JoinGroupIfAdded makes a new replica join without waiting for a heartbeat, if the leader has already added this
// server.
func (rep *Replica) JoinGroupIfAdded() {
	rep.opt.Groups.Enqueue(func() { rep.opt.Groups.Host().RetryJoin(rep.opt.Group) })
}

// attachGroup sets rep.group after the group has added this replica as a member. It must be called on the groups'
// goroutine.
func (rep *Replica) attachGroup() {
	if rep.group == nil {
		rep.group = rep.opt.Groups.Host().Group(rep.opt.Group)
		// Clear the removed flag if the group exists: this server may have been removed earlier and added again.
		rep.removed.Store(rep.removed.Load() && rep.group == nil)
		rep.applyDesiredServers()
	}
}

// HasGroup reports whether the replica has bootstrapped or joined its group.
func (rep *Replica) HasGroup() (yes bool) {
	_ = rep.opt.Groups.Call(func() { yes = rep.group != nil })
	return yes
}

// IsNotYetVoter reports whether the replica has not joined its group yet or is still catching up. The contents of such
// a replica say nothing about the stream.
func (rep *Replica) IsNotYetVoter() (yes bool) {
	_ = rep.opt.Groups.Call(func() { yes = rep.group == nil || !rep.group.IsVoter() })
	return yes
}

// SetDesiredServers sets which servers should have a replica.
func (rep *Replica) SetDesiredServers(servers []string) {
	rep.lastDesired.Store(&servers)
	rep.opt.Groups.Enqueue(func() {
		rep.desiredServers = servers
		rep.applyDesiredServers()
	})
}

// DesiredServers returns the servers that were passed to the last call of SetDesiredServers.
func (rep *Replica) DesiredServers() []string {
	if servers := rep.lastDesired.Load(); servers != nil {
		return *servers
	}
	return nil
}

func (rep *Replica) applyDesiredServers() {
	if rep.group != nil && len(rep.desiredServers) > 0 {
		rep.group.SetDesiredServers(rep.desiredServers)
	}
}

// Progress returns the replication progress of the other members of the group.
func (rep *Replica) Progress() (list []raft.Progress) {
	_ = rep.runOnRaftGoroutine(func() error {
		if rep.group != nil {
			list = rep.group.Progress()
		}
		return nil
	})
	return list
}

// AwaitMembers waits until isDone returns true, which it calls after each change of the group's members. It gives up
// after the timeout, or when stop is closed.
func (rep *Replica) AwaitMembers(timeout time.Duration, stop <-chan struct{}, isDone func() bool) {
	rep.changed.Await(timeout, stop, isDone)
}

// TimeAsOnlyMember returns how long this replica has been the only member of its group. The others argument must be the
// result of Progress. The time is measured from the first call with an empty list.
func (rep *Replica) TimeAsOnlyMember(others []raft.Progress) time.Duration {
	since := rep.aloneSince.Load()
	switch {
	case len(others) > 0:
		rep.aloneSince.Store(nil)
	case since == nil:
		rep.aloneSince.Store(new(time.Now()))
	default:
		return time.Since(*since)
	}
	return 0
}

// IsRemoved reports whether this server is no longer a member of the group.
func (rep *Replica) IsRemoved() bool { return rep.removed.Load() }

// DroppedByRescue reports whether another member has rescued the group and continued without this replica. This
// replica's data may differ from the group's, so it must be kept but not used.
func (rep *Replica) DroppedByRescue() bool { return rep.droppedByRescue.Load() }

// AbandonMembership gives up this server's former membership, so that the group can add the server again with a new,
// empty replica.
func (rep *Replica) AbandonMembership() error {
	return rep.runOnRaftGoroutine(func() error { return rep.opt.Groups.Host().AbandonMembership(rep.opt.Group) })
}

// LeaveGroup rolls back uncommitted changes, and closes the group on this server. If forget is true, LeaveGroup also
// removes the group's log from the journal. Pass true if the group was deleted on all servers.
func (rep *Replica) LeaveGroup(forget bool) error {
	return rep.runOnRaftGoroutine(func() error {
		rep.opt.OnRemoved, rep.hasLeft = func() {}, true
		h := rep.opt.Groups.Host()
		if forget {
			h.RemoveGroupLog(rep.opt.Group)
		} else {
			h.CloseGroup(rep.opt.Group)
		}
		return nil
	})
}
