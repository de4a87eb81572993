package raft

import (
	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// A leader that does not know where a follower's log ends probes for it. etcd/raft repeats its probe after each
// response to a heartbeat, each time with a full message of entries, which the follower may well refuse. This file
// limits the cost.

// maxProbesPerTick limits how often the responses of one follower make the leader repeat its probe.
const maxProbesPerTick = 4

// isProbing reports whether this member is a leader that looks for the end of a follower's log.
func (g *Group) isProbing(follower uint64) (isProbing bool) {
	g.node.WithProgress(func(id uint64, _ etcdraft.ProgressType, pr tracker.Progress) {
		if id == follower {
			isProbing = pr.State == tracker.StateProbe
		}
	})
	return isProbing
}

// admitHeartbeatResponse reports whether etcd/raft should get a follower's response to a heartbeat. A server that was
// frozen responds at once to all heartbeats that it has missed, and each read index request has caused one. To read a
// probe from the log for each of them would hold up all groups of the leader's server for seconds.
func (g *Group) admitHeartbeatResponse(follower uint64) bool {
	if !g.leads || !g.isProbing(follower) {
		return true
	}
	if g.probesThisTick == nil {
		g.probesThisTick = make(map[uint64]int)
	}
	g.probesThisTick[follower]++
	return g.probesThisTick[follower] <= maxProbesPerTick
}

// shrinkProbe removes the entries from the MsgApp x if they are large and x is a probe.
//
// A follower that is short of space gets the entries all the same. It would accept an empty probe, and then be sent
// several messages that it must refuse.
func (g *Group) shrinkProbe(x *framePart) {
	if x.bulkBytes() <= smallPartBytes || !g.isProbing(x.to) {
		return
	}
	if to := g.members.find(x.to); to != nil && !g.isMemberDiskFull(to) {
		x.message = withoutEntries(x.message)
	}
}
