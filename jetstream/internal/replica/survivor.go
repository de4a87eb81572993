package replica

import (
	"errors"
	"slices"
)

// LostPartner returns the server of the other replica if this is one of two and that one is lost, or else "".
func (rep *Replica) LostPartner() (server string) {
	_ = rep.runOnGroups(func() error {
		if rep.group != nil {
			server = rep.group.LostPartner()
		}
		return nil
	})
	return server
}

// ContinueAlone makes a replica that has a LostPartner the only member of its group.
func (rep *Replica) ContinueAlone() error {
	return rep.runOnGroups(func() error {
		if rep.group == nil || rep.group.LostPartner() == "" {
			return errors.New("the replica is not the survivor of two")
		}
		rep.survived = !rep.group.WasRescued()
		return rep.opt.Groups.Host().Rescue(rep.opt.Group)
	})
}

// HasAllAcknowledged reports whether no former member can have an acknowledged message that the group
// lacks, as one may after a rescue.
func (rep *Replica) HasAllAcknowledged() (yes bool) {
	_ = rep.opt.Groups.Call(func() { yes = rep.group != nil && (rep.survived || !rep.group.WasRescued()) })
	return yes
}

// askIfRemoved lets a replica that is assigned elsewhere learn of its removal, even if none of the
// members that it knows is left.
func (rep *Replica) askIfRemoved() {
	if servers := rep.Wanted(); len(servers) == 0 || slices.Contains(servers, rep.opt.Server) || rep.Leadership().Leader != "" {
		return
	}
	rep.opt.Groups.Enqueue(func() {
		if rep.group != nil {
			rep.group.AskIfRemoved(rep.wanted)
		}
	})
}
