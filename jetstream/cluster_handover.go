package jetstream

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// A server that is about to stop hands what it leads to other servers. [JC-92] [JC-93] [JC-127]

const (
	// handOverTimeout is how long Stop waits for the leadership transfers.
	handOverTimeout = 2 * time.Second
	// handOverRounds is how often HandOver starts transfers. One may fail, or this server may win an election
	// meanwhile.
	handOverRounds = 3
	// metaHandOverTimeout is how long HandOver waits for the next meta leader.
	metaHandOverTimeout = time.Second
	// promotionTimeout is how long HandOver waits for new replicas to become voters. One that has much to copy takes
	// far longer.
	promotionTimeout = 5 * time.Second
)

// HandOver transfers the leadership of all Raft groups that this server leads to other servers, and keeps this server
// from being chosen again. It returns when the successors have all that was under way, or at the deadline. It does not
// wait for a group without a successor. Until it stops, the server keeps its replicas and serves its unreplicated
// streams.
//
// HandOver also waits for a group that needs this server's vote only until a new replica has caught up. [JC-151]
func (e *Engine) HandOver(deadline time.Time) {
	ce := e.cluster.Load()
	if ce == nil {
		return
	}
	ce.handOver(deadline)
	if ce.awaitPromotions(min(time.Until(deadline), promotionTimeout)) {
		ce.handOver(deadline) // a group may have had no successor before
	}
}

// awaitPromotions waits for the groups that need this server until they have more voters. It reports whether there were
// any, and their wait has ended in time.
func (ce *clusterEngine) awaitPromotions(timeout time.Duration) (hasWaited bool) {
	const pollInterval = 20 * time.Millisecond
	for began := time.Now(); ce.replicas.IsNeededUntilPromotion(ce.node.State().IsOnline); hasWaited = true {
		if time.Since(began)+pollInterval > timeout {
			return false
		}
		select {
		case <-time.After(pollInterval):
		case <-ce.stop:
			return false
		}
	}
	return hasWaited
}

func (ce *clusterEngine) handOver(deadline time.Time) {
	if !ce.draining.Swap(true) {
		ce.node.Announce()
	}
	stepsDown := ce.stepDownIfMetaLeader()
	for range handOverRounds {
		hasBegun := ce.beginStreamTransfers(isAnyServer)
		isBusy := ce.replicas.IsTransferring()
		if !ce.awaitTransfers(deadline) {
			ce.node.DisableLeadershipTransfer() // so that Stop does not wait again
			return
		}
		if !hasBegun && !isBusy {
			break
		}
	}
	if stepsDown {
		ce.node.AwaitSuccessor(min(time.Until(deadline), metaHandOverTimeout), ce.stop)
	}
}

// awaitTransfers waits for the transfers that have begun, and reports whether they have ended. It gives up at the
// deadline, or when all other servers turn out to be stopping too.
func (ce *clusterEngine) awaitTransfers(deadline time.Time) bool {
	const pollInterval = 50 * time.Millisecond
	for !ce.replicas.AwaitTransfers(time.Now().Add(min(time.Until(deadline), pollInterval))) {
		if !ce.node.State().IsAnyOtherOnline(ce.engine.opts.ServerName) || !time.Now().Before(deadline) {
			return false
		}
	}
	return true
}

// stepDownIfMetaLeader begins to transfer the meta leadership, and reports whether it has.
func (ce *clusterEngine) stepDownIfMetaLeader() bool {
	return ce.node.State().Leads && ce.node.StepDown(new(api.StepDownRequest)) == nil
}

// yieldToBetterConnected begins to transfer what this server leads to servers that more servers reach. [JC-163]
func (ce *clusterEngine) yieldToBetterConnected() {
	st := ce.node.State()
	if len(st.BetterConnected) == 0 {
		return
	}
	if ce.beginStreamTransfers(func(server string) bool { return slices.Contains(st.BetterConnected, server) }) {
		ce.engine.log.Warnf("JetStream cluster: a link of this server has failed, so its streams get their leaders on %q", st.BetterConnected)
	}
	for _, server := range st.BetterConnected {
		q := new(api.StepDownRequest)
		q.Placement.Preferred = server
		if !st.Leads || ce.node.StepDown(q) == nil {
			return
		}
	}
}

func isAnyServer(string) bool { return true }

// beginStreamTransfers begins to transfer each stream that this server leads and that another server can lead, for
// which mayLead returns true. It reports whether there is such a stream.
func (ce *clusterEngine) beginStreamTransfers(mayLead func(server string) bool) (hasBegun bool) {
	for _, rep := range ce.replicas.All() {
		if !rep.Leadership().Leads {
			continue
		}
		// The order decides between equal replicas, and no server should get all streams.
		list := slices.DeleteFunc(rep.ListReplicas(), func(p raft.Progress) bool { return !mayLead(p.Server) })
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
		ce.handOver(time.Now().Add(handOverTimeout))
	}
	ce.replicas.PrepareShutdown()
}
