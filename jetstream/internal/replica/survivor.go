package replica

import (
	"errors"
	"slices"
)

// OtherReplicaIfLost returns the name of the other replica's server if the stream has exactly two replicas and the
// other replica is lost. Otherwise it returns "".
func (rep *Replica) OtherReplicaIfLost() (server string) {
	_ = rep.runOnRaftGoroutine(func() error {
		if rep.group != nil {
			server = rep.group.OtherVoterIfLost()
		}
		return nil
	})
	return server
}

// BecomeOnlyMember makes this replica the only member of its group. It fails unless the group has two replicas and the
// other one is lost (see OtherReplicaIfLost).
func (rep *Replica) BecomeOnlyMember() error {
	return rep.runOnRaftGoroutine(func() error {
		if rep.group == nil || rep.group.OtherVoterIfLost() == "" {
			return errors.New("the replica is not the survivor of two")
		}
		rep.continuedAlone = !rep.group.WasRescued()
		return rep.opt.Groups.Host().Rescue(rep.opt.Group)
	})
}

// HasAllAckedMessages reports whether the group is certain to have every message that was acknowledged to a publisher.
// A group that was rescued (forced to continue without its majority) may lack some of those messages.
func (rep *Replica) HasAllAckedMessages() (yes bool) {
	_ = rep.opt.Groups.Call(func() { yes = rep.group != nil && (rep.continuedAlone || !rep.group.WasRescued()) })
	return yes
}

// askIfRemoved asks the stream's assigned servers whether this replica was removed from the group. It asks only if the
// replica has no leader and the stream is no longer assigned to this server. The group's members cannot be asked
// instead, because all members known to this replica may have left.
func (rep *Replica) askIfRemoved() {
	if servers := rep.DesiredServers(); len(servers) == 0 || slices.Contains(servers, rep.opt.Server) || rep.Leadership().Leader != "" {
		return
	}
	rep.opt.Groups.Enqueue(func() {
		if rep.group != nil {
			rep.group.AskIfRemoved(rep.desiredServers)
		}
	})
}
