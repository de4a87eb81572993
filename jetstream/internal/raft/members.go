package raft

import (
	"encoding/binary"
	"errors"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/jetstream/store"
)

const (
	maxServerNameBytes = 255
	maxMembers         = 32
)

// Member is one server's part in a Raft group.
type Member struct {
	// ID is never reused within the group: a server that has lost its disk rejoins as a new member with a new ID.
	ID     uint64
	Server string
	Disk   uint64 // the ID of the disk that stores the member's log
	Role   Role
}

// Role is a set of flags that determine in which majorities a member's vote counts. During a membership change a
// member may have two roles.
type Role uint8

// The roles.
const (
	Voter    Role = 1 << iota // votes in the current configuration
	Outgoing                  // votes in the outgoing half of a joint configuration
	Learner                   // receives entries, and has no vote
	Demoted                   // becomes a learner when the group leaves the joint configuration
	allRoles = Voter | Outgoing | Learner | Demoted
)

// members is the membership of a group at one log index.
type members struct {
	highestID uint64 // the highest ID that a member ever had
	// rescuedID is the ID of the member that the last Host.Rescue made the group's only member, or 0 if there was no
	// rescue. That rescue dropped all members with lower IDs.
	rescuedID uint64
	list      []Member
}

var errMalformedMembers = errors.New("list of members is malformed")

// rescuedFlag is a bit in the encoded member count. If it is set, the count is followed by members.rescuedID.
const rescuedFlag = 64

// appendMembers appends the encoding of m to b:
//
//	highest id | count | rescued id, if any | (id, server: length, bytes, disk: 8 bytes, role: 1 byte)...
func appendMembers(b []byte, m *members) []byte {
	u := binary.AppendUvarint
	b = u(b, m.highestID)
	if m.rescuedID > 0 {
		b = u(u(b, uint64(len(m.list))+rescuedFlag), m.rescuedID)
	} else {
		b = u(b, uint64(len(m.list)))
	}
	for i := range m.list {
		x := &m.list[i]
		b = append(u(u(b, x.ID), uint64(len(x.Server))), x.Server...)
		b = append(binary.LittleEndian.AppendUint64(b, x.Disk), byte(x.Role))
	}
	return b
}

// readMembers decodes a membership that was encoded by appendMembers.
func readMembers(v *store.Varints) (m members, err error) {
	m.highestID = v.Uint()
	n := v.Uint()
	if n >= rescuedFlag {
		n -= rescuedFlag
		m.rescuedID = v.Uint()
	}
	if v.Bad || n > maxMembers || m.rescuedID > m.highestID {
		return m, errMalformedMembers
	}
	for range n {
		x := Member{ID: v.Uint(), Server: string(v.Bytes(v.Count(1)))}
		if disk := v.Bytes(8); disk != nil {
			x.Disk = binary.LittleEndian.Uint64(disk)
		}
		x.Role = Role(v.Byte())
		validID := x.ID != 0 && x.ID <= m.highestID && m.find(x.ID) == nil
		validServer := x.Server != "" && len(x.Server) <= maxServerNameBytes
		if !validID || !validServer || x.Role&^allRoles != 0 {
			return m, errMalformedMembers
		}
		m.list = append(m.list, x)
	}
	if v.Bad {
		return m, errMalformedMembers
	}
	return m, nil
}

// find returns the member with the given ID, or nil if there is none.
func (m *members) find(id uint64) *Member {
	for i := range m.list {
		if m.list[i].ID == id {
			return &m.list[i]
		}
	}
	return nil
}

// findByServerAndDiskID returns the member with the given server name and disk ID, or nil if there is none.
func (m *members) findByServerAndDiskID(server string, disk uint64) *Member {
	for i := range m.list {
		if x := &m.list[i]; x.Server == server && x.Disk == disk {
			return x
		}
	}
	return nil
}

// countVoters returns the number of voters in the current configuration.
func (m *members) countVoters() (n int) {
	for i := range m.list {
		if m.list[i].Role&Voter != 0 {
			n++
		}
	}
	return n
}

// isJoint reports whether the members form a joint configuration, which means that a membership change is in progress.
func (m *members) isJoint() bool {
	return slices.ContainsFunc(m.list, func(x Member) bool { return x.Role&(Outgoing|Demoted) != 0 })
}

// confState returns the members in etcd/raft's form.
func (m *members) confState() *pb.ConfState {
	c := &pb.ConfState{}
	for _, x := range m.list {
		if x.Role&Voter != 0 {
			c.Voters = append(c.Voters, x.ID)
		}
		if x.Role&Outgoing != 0 {
			c.VotersOutgoing = append(c.VotersOutgoing, x.ID)
		}
		if x.Role&Learner != 0 {
			c.Learners = append(c.Learners, x.ID)
		}
		if x.Role&Demoted != 0 {
			c.LearnersNext = append(c.LearnersNext, x.ID)
		}
	}
	if len(c.VotersOutgoing) > 0 {
		// In this package, etcd/raft always exits a joint configuration automatically.
		c.AutoLeave = new(true)
	}
	return c
}

// withChange returns the membership after a change. The argument c gives the resulting roles, and the argument added
// gives the servers and disks of any new members.
func (m *members) withChange(c *pb.ConfState, added *members) (members, error) {
	n := members{highestID: max(m.highestID, added.highestID), rescuedID: max(m.rescuedID, added.rescuedID)}
	for _, set := range []struct {
		ids  []uint64
		role Role
	}{{c.Voters, Voter}, {c.VotersOutgoing, Outgoing}, {c.Learners, Learner}, {c.LearnersNext, Demoted}} {
		for _, id := range set.ids {
			x := n.find(id)
			if x == nil {
				from := m.find(id)
				if from == nil {
					from = added.find(id)
				}
				if from == nil {
					return n, errMalformedMembers
				}
				n.list = append(n.list, Member{ID: id, Server: from.Server, Disk: from.Disk})
				x = &n.list[len(n.list)-1]
			}
			x.Role |= set.role
		}
	}
	slices.SortFunc(n.list, func(a, b Member) int { return int(a.ID) - int(b.ID) })
	return n, nil
}
