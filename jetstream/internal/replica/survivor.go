package replica

import (
	"errors"
	"slices"
)

// LostPartner returns the server of the other replica if this is one of two and that one is lost, or else "".
func (m *Member) LostPartner() (server string) {
	_ = m.runOnGroups(func() error {
		if m.group != nil {
			server = m.group.LostPartner()
		}
		return nil
	})
	return server
}

// GoOnAlone makes a replica that has a LostPartner the only member of its group.
func (m *Member) GoOnAlone() error {
	return m.runOnGroups(func() error {
		if m.group == nil || m.group.LostPartner() == "" {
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
