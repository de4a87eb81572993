package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// Every JetStream server that is online becomes a voter of the meta group, unless an operator has removed it. A removed
// server that is still running follows the group without a vote. It has to learn which replicas to give up, and it
// still serves any stream that has no other replica. [JC-37]

// Memberships contains the meta group's record of each server, by server name. The map must not be modified.
type Memberships map[string]meta.Membership

// CurrentName returns the name that a server was renamed to, or the given name if it was not renamed.
func (ms Memberships) CurrentName(server string) string { return cmp.Or(ms[server].RenamedTo, server) }

// CurrentNames returns the current names of servers, in the same order and without duplicates.
func (ms Memberships) CurrentNames(servers []string) (names []string) {
	for _, server := range servers {
		if name := ms.CurrentName(server); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// Errors of removing and readmitting a server.
var (
	ErrNotMember  = errors.New("the server is not a member of the meta group")
	ErrNoMajority = errors.New("the remaining servers that are online would be no majority of the meta group")
)

// handleCommittedRecord handles a committed entry of the meta group.
func (node *Node) handleCommittedRecord(k meta.Key, st *meta.Record) {
	if st.Requests != nil {
		return
	}
	if st.Membership == nil {
		node.opt.OnCommitted(k, st)
		return
	}
	next := make(Memberships, len(node.memberships)+1)
	maps.Copy(next, node.memberships)
	next[st.Membership.Server] = *st.Membership
	node.memberships, node.stateIsStale = next, true
	// Tell the Raft groups the current server name for this disk. Skip removed servers, because their records may have
	// a placeholder name (see findRecordsToUpdate).
	if m := st.Membership; !m.Removed {
		node.driver.host.SetServerNameForDisk(m.Disk, next.CurrentName(m.Server))
	}
}

// RemoveServer records in the meta group that a server is removed. This server must be the meta leader. The removed
// server loses its vote soon after. Renaming the server does not undo the removal; only readmission or a new disk does.
func (node *Node) RemoveServer(server string) error {
	return node.CommitMetaChange(func(sm *meta.StateMachine) error {
		record, known := node.memberships[server]
		voters, online := 0, 0
		for _, m := range node.group.Members() {
			if m.Server == server {
				record.Disk, known = m.Disk, true
			} else if m.Role&raft.Voter != 0 && !node.memberships[m.Server].Removed {
				voters++
				if disk, ok := node.driver.host.DiskIDOf(m.Server); ok && disk == m.Disk {
					online++
				}
			}
		}
		if !known || record.Removed {
			return ErrNotMember
		}
		if online < majority(voters) {
			return ErrNoMajority
		}
		if disk, ok := node.driver.host.DiskIDOf(server); ok {
			record.Disk = disk
		}
		return sm.PutMembership(meta.Membership{Server: server, Disk: record.Disk, Removed: true, Place: record.Place})
	})
}

// ReadmitServer undoes the removal of a server. This server must lead the meta group.
func (node *Node) ReadmitServer(server string) error {
	return node.CommitMetaChange(func(sm *meta.StateMachine) error {
		record, known := node.memberships[node.memberships.CurrentName(server)]
		if !known {
			return ErrNotMember
		}
		record.Removed = false
		return sm.PutMembership(record)
	})
}

// updateDesiredMetaMembers sets the voters and non-voting observers that the meta group should have, if this server is
// the meta leader.
func (node *Node) updateDesiredMetaMembers() {
	if node.group == nil {
		return
	}
	var voters, observers []string
	// Only the leader computes the voters and observers. On a follower they stay empty, because they would be outdated
	// by the time the follower became the leader.
	if node.group.IsLeader() {
		present := node.onlineServerMemberships()
		voters, observers = node.memberships.chooseMembers(node.group.Members(), present)
		node.recordMembers(present)
	}
	node.group.SetDesiredServers(voters)
	node.group.SetDesiredObservers(observers)
}

// onlineServerMemberships returns a membership record for this server and for each other server that is online. It
// skips servers that belong to another meta group. A record's Disk is 0 if the server's disk ID is not known yet.
func (node *Node) onlineServerMemberships() Memberships {
	present := make(Memberships)
	for _, o := range append(node.otherServers.present(time.Now()), &node.self) {
		if o.MetaGroup != "" && o.MetaGroup != node.self.MetaGroup {
			continue
		}
		m := meta.Membership{Server: o.Server, Place: encodePlacementInfo(node.memberships[o.Server].Place, o.Place)}
		if disk, ok := node.driver.host.DiskIDOf(o.Server); ok {
			m.Disk = disk
		}
		present[o.Server] = m
	}
	return present
}

// chooseMembers returns the servers that should vote in the meta group, and the observers, which receive its log
// without voting.
func (ms Memberships) chooseMembers(members []raft.Member, present Memberships) (voters, observers []string) {
	var servers []string
	removals := slices.ContainsFunc(slices.Collect(maps.Values(ms)), func(r meta.Membership) bool { return r.Removed })
	for server, m := range present {
		// If any server was removed, skip servers whose disk ID is still unknown: one of them may be the removed
		// server under a new name.
		if m.Disk != 0 || !removals {
			servers = append(servers, server)
		}
	}
	for _, m := range members {
		servers = append(servers, m.Server)
	}
	slices.Sort(servers)
	for _, server := range slices.Compact(servers) {
		if ms[server].Removed || ms.findByDiskID(present[server].Disk).Removed {
			observers = append(observers, server)
		} else {
			voters = append(voters, server)
		}
	}
	return voters, observers
}

// recordMembers proposes a new membership record for each present server whose record is out of date. It does not wait
// for the result: a record that is not committed is proposed again.
func (node *Node) recordMembers(present Memberships) {
	// Wait while other changes are pending, because one of them may modify the same record.
	if !node.self.MetaUsable || len(node.pendingChanges) > 0 {
		return
	}
	records := node.memberships.findRecordsToUpdate(present)
	if len(records) == 0 {
		return
	}
	node.pendingChanges = append(node.pendingChanges, &pendingMetaChange{result: make(chan error, 1), do: func(sm *meta.StateMachine) error {
		for _, r := range records {
			if r.RenamedTo != "" {
				node.opt.Log.Noticef("JetStream cluster: server %q has the store of %q, and takes its place", r.RenamedTo, r.Server)
			}
			if err := sm.PutMembership(r); err != nil {
				// Log the error instead of returning it. The other records are already part of this change, and must
				// still be proposed.
				node.opt.Log.Warnf("JetStream cluster: %v", err)
			}
		}
		return nil
	}})
	node.proposePendingChanges()
}

// listMembers returns the members of the meta group, except for removed servers that have already lost their vote.
func (node *Node) listMembers() []raft.Member {
	return slices.DeleteFunc(node.group.Members(), func(m raft.Member) bool {
		return m.Role == raft.Learner && node.memberships[m.Server].Removed
	})
}

// listAdmittedServers returns the other servers that are present and have not been removed.
func (node *Node) listAdmittedServers() []*Peer {
	return slices.DeleteFunc(node.otherServers.present(time.Now()), func(o *Peer) bool { return node.memberships[o.Server].Removed })
}

// isRemoved reports whether an operator has removed this server. It looks up the disk ID, so the removal of an
// earlier server with the same name does not count.
func (node *Node) isRemoved() bool {
	disk, _ := node.driver.host.DiskIDOf(node.opt.Server)
	return node.memberships.findByDiskID(disk).Removed
}

// AdviceForRemovedServer returns the advice for the operator of a removed server.
func AdviceForRemovedServer(server string) string {
	// Marshaling a string cannot fail.
	text, _ := json.Marshal(server)
	return fmt.Sprintf(`this server was removed from the cluster: stop it, or admit it again with a request of the system `+
		`account to $JS.API.SERVER.ADMIT with {"peer":%s}`, text)
}

// ExpectedServers returns how many JetStream servers the system should have: the number of members of the meta group,
// or the largest cluster size that a present server announces, whichever is higher.
func (s *State) ExpectedServers() int {
	n := len(s.Members)
	for i := range s.Present {
		n = max(n, s.Present[i].ClusterSize)
	}
	return n
}
