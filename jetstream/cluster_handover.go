package jetstream

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
)

// A server that is about to stop hands what it leads to other servers. [JC-92] [JC-93] [JC-127]

const (
	// handOverTimeout is how long Stop waits for the leadership transfers.
	handOverTimeout = 2 * time.Second
	// handOverRounds is how often HandOver starts transfers. One may fail, or this server may win an election meanwhile.
	handOverRounds = 3
	// metaHandOverTimeout is how long HandOver waits for the next meta leader.
	metaHandOverTimeout = time.Second
)

// HandOver transfers the leadership of all Raft groups that this server leads to other servers, and keeps this server from being
// chosen again. It returns when the successors have all that was under way, or at the deadline. It does not wait for a group without
// a successor. Until it stops, the server keeps its replicas and serves its unreplicated streams.
func (e *Engine) HandOver(deadline time.Time) {
	ce := e.cluster.Load()
	if ce == nil {
		return
	}
	if !ce.draining.Swap(true) {
		ce.node.Announce()
	}
	stepsDown := ce.stepDownIfMetaLeader()
	for range handOverRounds {
		hasBegun := ce.beginStreamTransfers()
		isBusy := ce.replicas.IsTransferring()
		if !ce.replicas.AwaitTransfers(deadline) {
			ce.node.DisableLeadershipTransfer() // so that Stop does not wait again
			return
		}
		if !hasBegun && !isBusy {
			break
		}
	}
	if stepsDown {
		ce.node.AwaitState(min(time.Until(deadline), metaHandOverTimeout), ce.stop, func(st *cluster.State) bool { return !st.Leads })
	}
}

// stepDownIfMetaLeader begins to transfer the meta leadership, and reports whether it has.
func (ce *clusterEngine) stepDownIfMetaLeader() bool {
	return ce.node.State().Leads && ce.node.StepDown(new(api.StepDownRequest)) == nil
}

// beginStreamTransfers begins to transfer each stream that this server leads and that another server can lead. It reports whether
// there is such a stream.
func (ce *clusterEngine) beginStreamTransfers() (hasBegun bool) {
	for _, rep := range ce.replicas.All() {
		if !rep.Leadership().Leads {
			continue
		}
		// The order decides between equal replicas, and no server should get all streams.
		list := rep.ListReplicas()
		rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		if server := ce.node.State().ChooseNextLeader(list, new(api.StepDownRequest)); server != "" {
			rep.PrepareTransferTo(server)
			hasBegun = true
		}
	}
	return hasBegun
}

// prepareReplicasForStop hands the streams over, unless that is hopeless, and removes erased messages from the journal.
func (e *Engine) prepareReplicasForStop() {
	ce := e.cluster.Load()
	if ce == nil {
		return
	}
	if !ce.node.IsLeadershipTransferDisabled() {
		e.HandOver(time.Now().Add(handOverTimeout))
	}
	ce.replicas.PrepareShutdown()
}
