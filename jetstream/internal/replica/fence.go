package replica

import "github.com/midge-nats/midge/internal/core"

// This file sets the fences with which a new leader ignores the publishes that an earlier one may have stored (see
// stream.Stream.Fence). Its functions, except raiseFences, run on the stream's goroutine. [JC-120]

// fenceState is owned by the stream's goroutine.
type fenceState struct {
	lastLeader string // the server of the latest leader that this replica knows of
	// fencedTerm is the term in which this replica expects to succeed a leader that has stopped storing publishes.
	fencedTerm uint64
}

// noteLeader fences the gateways if the previous leader may have been in another cluster. Within a cluster, a publish
// from a gateway stays valid through any number of leader changes, because the cluster gets only one copy.
func (rep *Replica) noteLeader(leader string) {
	previous := rep.fences.lastLeader
	if leader == "" || leader == previous {
		return
	}
	rep.fences.lastLeader = leader
	if !rep.isInCluster(previous) {
		rep.Stream.Fence(core.GatewayScope)
	}
}

// isInCluster reports whether a server is known to be in this cluster. The name "" stands for the time since the stream
// was opened, when it set both fences.
func (rep *Replica) isInCluster(server string) bool {
	return server == "" || server == rep.opt.Server || rep.Stream.Env.Broker.HasRouteTo(server)
}

// fenceForTerm is called before the replica subscribes to the stream's subjects in order to lead in the given term.
func (rep *Replica) fenceForTerm(term uint64) {
	if rep.fences.fencedTerm == term {
		return
	}
	rep.fences.fencedTerm = term
	rep.noteLeader(rep.opt.Server)
	if rep.stateMachine.IsResuming() {
		return
	}
	rep.Stream.Fence(core.ClusterScope)
	rep.stateMachine.DropQueuedPublishes()
}

// setFencesAfterTransfer sets the fences that all duplicates of the publishes forwarded by the given leader predate.
func (rep *Replica) setFencesAfterTransfer(leader string) []core.Fence {
	acc := rep.Stream.Env.Account
	fences := []core.Fence{acc.SetFence(core.ClusterScope)}
	if !rep.isInCluster(leader) {
		fences = append(fences, acc.SetFence(core.GatewayScope))
	}
	return fences
}

func (rep *Replica) raiseFences(fences []core.Fence) {
	for _, f := range fences {
		rep.Stream.RaiseFence(f)
	}
}
