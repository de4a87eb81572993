package raft

import (
	"slices"

	etcdraft "go.etcd.io/raft/v3"
)

// A server that can be reached says nothing about its members: it may not have opened a replica yet, or may be unable
// to. This file tracks what the members of one group have shown themselves.

// noteMemberOpen records that a member has sent a Raft message.
func (g *Group) noteMemberOpen(id uint64) {
	if !slices.Contains(g.openMembers, id) {
		g.openMembers = slices.DeleteFunc(g.openMembers, func(old uint64) bool { return g.members.find(old) == nil })
		g.openMembers = append(g.openMembers, id)
	}
}

// forgetOpenMembers forgets the messages of the members on a server that has become unreachable or has restarted.
func (g *Group) forgetOpenMembers(server string) {
	g.openMembers = slices.DeleteFunc(g.openMembers, func(id uint64) bool {
		m := g.members.find(id)
		return m == nil || m.Server == server
	})
}

// HearsFromLeader reports whether another member is known to lead. Leader may be "" all the same:
// a new member does not know the names of the others until it has caught up.
func (g *Group) HearsFromLeader() bool {
	leader := g.node.BasicStatus().Lead
	return leader != etcdraft.None && leader != g.id
}
