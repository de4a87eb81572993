package jetstream

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/replica"
)

// This file handles full disks in a cluster. [J-70]

// journalStallTimeout is how long the journal may wait for disk space before the server reports itself as unhealthy. It
// is shorter than the time that clients wait for a response.
const journalStallTimeout = leaderTimeout / 2

// isJournalStalledOnFullDisk reports whether the journal has waited for space for longer than journalStallTimeout.
func (e *Engine) isJournalStalledOnFullDisk() bool {
	ce := e.cluster.Load()
	return ce != nil && ce.node.JournalStallDuration() > journalStallTimeout
}

// broadcastNodeState sends this server's state to the others without waiting for the next periodic announcement.
func (e *Engine) broadcastNodeState() {
	if ce := e.cluster.Load(); ce != nil {
		ce.node.AnnounceSelfNow()
	}
}

// replicasLackSpace reports whether so many of a replicated stream's servers have full disks that the rest are not a
// majority.
func (acc *account) replicasLackSpace(c *api.StreamConfig) bool {
	ce := acc.engine.cluster.Load()
	if ce == nil || c.Replicas <= 1 || !ce.node.State().HasFullDisk() {
		return false
	}
	a := ce.assignments.GetLive(acc.name, c.Name)
	return a != nil && ce.node.State().LacksSpace(a.Members)
}

// handleFullReplicaDisks keeps a replicated stream working while some disks are full. It acts on the stream's leader.
//
// If a majority of the stream's servers has space, a leader with a full disk transfers the leadership to one of them.
// Otherwise the leader may be unable to commit its entries. It then gives up the leadership, because the uncommitted
// entries would block a purge.
func (ce *clusterEngine) handleFullReplicaDisks(rep *replica.Replica) {
	st := ce.node.State()
	if !st.HasFullDisk() || rep.IsVolatile() {
		return
	}
	switch {
	case st.LacksSpace(rep.DesiredServers()):
		rep.CloseIfStalled()
	case rep.Leadership().Leads && ce.engine.reserve.isFull():
		able := slices.DeleteFunc(rep.ListReplicas(), func(c raft.Progress) bool { return st.IsDiskFull(c.Server) })
		if server := st.ChooseNextLeader(able, new(api.StepDownRequest)); server != "" {
			rep.PrepareTransferTo(server)
		}
	}
}
