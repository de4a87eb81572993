package raft

import (
	"encoding/binary"

	etcdraft "go.etcd.io/raft/v3"
)

// A leader that was partitioned or paused learns only later that it has been replaced, and meanwhile reads from its
// state machine may be stale. Committing an entry proves that it was still the leader. When it has nothing to
// propose, it gets the same proof from a round of heartbeats, without touching the disk (Raft's read index).

// ReadIndex asks the other members to confirm that this member is still the leader, and returns the number of the
// request. If a majority confirms it, ReadIndexConfirmed is called on the state machine, which must be a ReadIndexer;
// otherwise Follow is called.
func (g *Group) ReadIndex() (request uint64, err error) {
	g.processReady()
	if !g.leads {
		return 0, ErrNotLeader
	}
	g.unquiesce()
	g.lastReadRequested++
	g.submitReadIndex()
	return g.lastReadRequested, g.err
}

// submitReadIndex passes the latest read index request to etcd/raft.
func (g *Group) submitReadIndex() {
	g.callRaftRecoveringPanic(func() error {
		g.node.ReadIndex(binary.LittleEndian.AppendUint64(nil, g.lastReadRequested))
		return nil
	})
	g.queueForProcessing()
}

// retryReadIndexIfOnlyVoter repeats a pending read index request once the leader has become the only voter. etcd/raft
// confirms a pending request only on a heartbeat response, and no member is left to send one.
func (g *Group) retryReadIndexIfOnlyVoter() {
	if g.lastReadConfirmed < g.lastReadRequested && g.members.countVoters() == 1 && !g.members.isJoint() {
		g.submitReadIndex()
	}
}

// reportReadIndex notifies the state machine of the latest read index request that a majority has confirmed.
func (g *Group) reportReadIndex(states []etcdraft.ReadState) {
	if len(states) == 0 || !g.leads {
		return
	}
	// Keep the highest request number, because confirmations can arrive out of order. If retryReadIndexIfOnlyVoter has
	// repeated a request, the first attempt may still be confirmed later, when the group has gained voters again.
	for _, s := range states {
		g.lastReadConfirmed = max(g.lastReadConfirmed, binary.LittleEndian.Uint64(s.RequestCtx))
	}
	if c, ok := g.stateMachine.(ReadIndexer); ok {
		c.ReadIndexConfirmed(g.lastReadConfirmed)
	}
}
