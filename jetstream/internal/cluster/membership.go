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

// Every server with JetStream that is present becomes a voter of the meta group, unless an operator has
// removed it. A removed server that still runs follows the group without a vote: it has to learn which
// replicas to give up, and it serves the streams that only it has. [JC-37]

// Memberships are the meta group's records of servers, by name. They are immutable.
type Memberships map[string]meta.Membership

// CurrentName returns the name that a server has now.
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

// Errors of Remove and Admit.
var (
	ErrNotMember  = errors.New("the server is not a member of the meta group")
	ErrNoMajority = errors.New("the remaining servers that are online would be no majority of the meta group")
)

// noteCommitted handles a committed entry of the meta group.
func (node *Node) noteCommitted(k meta.Key, st *meta.Record) {
	if st.Membership == nil {
		node.opt.Committed(k, st)
		return
	}
	next := make(Memberships, len(node.memberships)+1)
	maps.Copy(next, node.memberships)
	next[st.Membership.Server] = *st.Membership
	node.memberships, node.stale = next, true
	if m := st.Membership; !m.Removed { // a removal may be recorded under a name that no server has
		node.driver.host.NoteName(m.Disk, next.CurrentName(m.Server))
	}
}

// Remove records that a server is removed. This server must lead the meta group. The server loses its
// vote soon after, and stays removed until Admit is called or it has a new disk, under whatever name.
func (node *Node) Remove(server string) error {
	return node.Change(func(sm *meta.StateMachine) error {
		record, known := node.memberships[server]
		voters, online := 0, 0
		for _, m := range node.group.Members() {
			if m.Server == server {
				record.Disk, known = m.Disk, true
			} else if m.Role&raft.Voter != 0 && !node.memberships[m.Server].Removed {
				voters++
				if disk, ok := node.driver.host.DiskOf(m.Server); ok && disk == m.Disk {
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
		if disk, ok := node.driver.host.DiskOf(server); ok {
			record.Disk = disk
		}
		return sm.PutMembership(meta.Membership{Server: server, Disk: record.Disk, Removed: true, Place: record.Place})
	})
}

// Admit undoes the removal of a server. This server must lead the meta group.
func (node *Node) Admit(server string) error {
	return node.Change(func(sm *meta.StateMachine) error {
		record, known := node.memberships[node.memberships.CurrentName(server)]
		if !known {
			return ErrNotMember
		}
		record.Removed = false
		return sm.PutMembership(record)
	})
}

// manageMembers tells the meta group which members it should have, if this server leads it.
func (node *Node) manageMembers() {
	if node.group == nil {
		return
	}
	var voters, observers []string
	if node.group.Leads() { // a follower wants nothing: its choice would be outdated by the time it leads
		present := node.describePresent()
		voters, observers = node.memberships.chooseMembers(node.group.Members(), present)
		node.recordMembers(present)
	}
	node.group.Want(voters)
	node.group.WantObservers(observers)
}

// describePresent returns the servers that may belong to this meta group, this one too. Disk is 0 where
// it is not known yet.
func (node *Node) describePresent() Memberships {
	present := make(Memberships)
	for _, o := range append(node.others.present(time.Now()), &node.self) {
		if o.MetaGroup != "" && o.MetaGroup != node.self.MetaGroup {
			continue
		}
		m := meta.Membership{Server: o.Server, Place: encodePlace(node.memberships[o.Server].Place, o.Place)}
		if disk, ok := node.driver.host.DiskOf(o.Server); ok {
			m.Disk = disk
		}
		present[o.Server] = m
	}
	return present
}

// chooseMembers returns the servers that should vote in the meta group, and those that only follow it.
func (ms Memberships) chooseMembers(members []raft.Member, present Memberships) (voters, observers []string) {
	var servers []string
	removals := slices.ContainsFunc(slices.Collect(maps.Values(ms)), func(r meta.Membership) bool { return r.Removed })
	for server, m := range present {
		if m.Disk != 0 || !removals { // otherwise it may be a removed server under a new name
			servers = append(servers, server)
		}
	}
	for _, m := range members {
		servers = append(servers, m.Server)
	}
	slices.Sort(servers)
	for _, server := range slices.Compact(servers) {
		if ms[server].Removed || ms.findDisk(present[server].Disk).Removed {
			observers = append(observers, server)
		} else {
			voters = append(voters, server)
		}
	}
	return voters, observers
}

// recordMembers proposes the membership records of the present servers that have changed. It does not wait for
// the result: a record that is not committed is proposed again.
func (node *Node) recordMembers(present Memberships) {
	if !node.self.Usable || len(node.waiting) > 0 { // a pending change may be to the same record
		return
	}
	records := node.memberships.findChanges(present)
	if len(records) == 0 {
		return
	}
	node.waiting = append(node.waiting, &change{result: make(chan error, 1), do: func(sm *meta.StateMachine) error {
		for _, r := range records {
			if r.RenamedTo != "" {
				node.opt.Log.Noticef("JetStream cluster: server %q has the store of %q, and takes its place", r.RenamedTo, r.Server)
			}
			if err := sm.PutMembership(r); err != nil {
				node.opt.Log.Warnf("JetStream cluster: %v", err) // the others are staged, and have to be proposed
			}
		}
		return nil
	}})
	node.proposeWaiting()
}

// listMembers returns the members of the meta group, without removed servers that only follow it.
func (node *Node) listMembers() []raft.Member {
	return slices.DeleteFunc(node.group.Members(), func(m raft.Member) bool {
		return m.Role == raft.Learner && node.memberships[m.Server].Removed
	})
}

// listAdmitted returns the other servers that are present and have not been removed.
func (node *Node) listAdmitted() []*Peer {
	return slices.DeleteFunc(node.others.present(time.Now()), func(o *Peer) bool { return node.memberships[o.Server].Removed })
}

// isRemoved reports whether this server was removed, rather than a predecessor of the same name.
func (node *Node) isRemoved() bool {
	disk, _ := node.driver.host.DiskOf(node.opt.Server)
	return node.memberships.findDisk(disk).Removed
}

// excludeRemoved marks a removed server as one that gets no new replicas.
func (ms Memberships) excludeRemoved(peer Peer) Peer {
	if ms[peer.Server].Removed {
		peer.Place.Tags = append(slices.Clip(peer.Place.Tags), meta.NoNewReplicas)
	}
	return peer
}

// RemovedText returns the advice for the operator of a removed server.
func RemovedText(server string) string {
	text, _ := json.Marshal(server) // a string always has a JSON form
	return fmt.Sprintf(`this server was removed from the cluster: stop it, or admit it again with a request of the system account to $JS.API.SERVER.ADMIT with {"peer":%s}`, text)
}

// ExpectedServers returns how many servers with JetStream the system should have, by the configuration
// or the members of the meta group.
func (s *State) ExpectedServers() int {
	n := len(s.Members)
	for i := range s.Present {
		n = max(n, s.Present[i].Size)
	}
	return n
}
