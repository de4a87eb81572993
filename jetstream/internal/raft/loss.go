package raft

import etcdraft "go.etcd.io/raft/v3"

// Members that have lost entries may elect a leader that lacks committed ones (recovery.go, volatile.go). A state
// machine must know that, because it has told others of those entries. A voter knows it from the log ends that it has
// heard, and marks its vote with the term in which it failed. [JC-59]

// LossObserver is a state machine that wants to know if committed entries may have been lost.
type LossObserver interface {
	// NoteEntriesMayBeLost is called on the members that take part in such an election. On the winner it is called
	// again before Lead, when all its entries are applied.
	NoteEntriesMayBeLost()
}

// mayHaveLostCommitted reports whether a recovering member cannot rule out that all members with some committed entry
// have lost it.
func (g *Group) mayHaveLostCommitted() bool {
	voters, intact := 0, 0
	for i := range g.members.list {
		m := &g.members.list[i]
		if m.Role == Learner {
			continue
		}
		voters++
		end, isKnown := g.recovery.findLogEnd(m.ID)
		if isKnown && end.isComplete {
			return false
		}
		if isKnown && end.last.Term > 0 && !g.isMemberRecovering(m.ID) {
			intact++
		}
	}
	return 2*(voters-intact) > voters
}

// noteLossIfPossible is called when a recovering member votes or wins an election.
func (g *Group) noteLossIfPossible() {
	if !g.suspectsLoss && g.mayHaveLostCommitted() {
		g.noteLoss()
	}
}

func (g *Group) noteLoss() {
	g.suspectsLoss = true
	if o, ok := g.stateMachine.(LossObserver); ok {
		o.NoteEntriesMayBeLost()
	}
}

// termAtFailure returns the latest term of which this member may have lost entries. It is never 0.
func (g *Group) termAtFailure() uint64 {
	if g.recovery == nil {
		return initialPosition.Term
	}
	return max(g.recovery.termAtFailure, initialPosition.Term)
}

// dropIfReplaced is called with a vote that is marked with voterTerm. The leader of such a term may have replaced the
// candidate's uncommitted entries, and committed others at their indexes. Raft would reject that candidate, but the
// voters have lost those entries. So the candidate drops its own, and recovers as if it had lost them too.
// dropIfReplaced reports whether it does.
func (g *Group) dropIfReplaced(voterTerm uint64) bool {
	if !g.mayAckBeforeSync(nil) { // the voters have lost nothing of this group
		return false
	}
	g.processReady()
	last := g.log.LastPosition()
	mayBeReplaced := last.Index > g.applied && last.Term < max(voterTerm, g.termAtFailure())
	if !mayBeReplaced || g.err != nil || g.readyState.RaftState != etcdraft.StateCandidate {
		return false
	}
	g.saved.recovering = true
	g.recovery = &logRecovery{}
	g.reopenAfter(g.log.TruncateAfter(g.applied, appendPersistentState(nil, &g.saved)))
	return true
}
