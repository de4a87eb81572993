package member

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/jetstream/quorum"
)

// Survives reports whether this is one of two replicas, and the other one is lost. assigned are the
// servers of the assignment: if one is not a member, this replica's view of the group is out of date.
func (m *Member) Survives(assigned []string) (yes bool) {
	_ = m.runOnGroups(func() error {
		yes = m.group != nil && m.group.Survives() && !slices.ContainsFunc(assigned, func(server string) bool {
			return !slices.ContainsFunc(m.group.Members(), func(x quorum.Member) bool { return x.Server == server })
		})
		return nil
	})
	return yes
}

// GoOnAlone makes a replica that Survives the only member of its group.
func (m *Member) GoOnAlone() error {
	return m.runOnGroups(func() error {
		if m.group == nil || !m.group.Survives() {
			return errors.New("the replica is not the survivor of two")
		}
		m.survived = !m.group.WasRescued()
		return m.opt.Groups.Host().Rescue(m.opt.Group)
	})
}

// HasAllAcknowledged reports whether no former member can have an acknowledged message that the group
// lacks, as one may after a rescue.
func (m *Member) HasAllAcknowledged() (yes bool) {
	_ = m.opt.Groups.Call(func() { yes = m.group != nil && (m.survived || !m.group.WasRescued()) })
	return yes
}

// askIfRemoved lets a replica that is assigned elsewhere learn of its removal, even if none of the
// members that it knows is left.
func (m *Member) askIfRemoved() {
	if servers := m.Wanted(); len(servers) == 0 || slices.Contains(servers, m.opt.Server) || m.Leadership().Leader != "" {
		return
	}
	m.opt.Groups.Enqueue(func() {
		if m.group != nil {
			m.group.AskIfRemoved(m.wanted)
		}
	})
}
