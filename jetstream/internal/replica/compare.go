package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Replicas that have applied the same entries should have the same content. If a bug or a memory fault changed a
// follower, nobody would notice until it became the leader. So a leader writes a summary of its content
// (catchup.ReplicaTotals) into the log when it begins to lead, and then once a minute. Each follower compares those
// totals with its own when it applies that entry. The majority is taken to be right: a replica that differs from the
// majority is quarantined and replaced by a new one.

// totalsMismatch records a mismatch between this replica's totals and the leader's.
type totalsMismatch struct {
	stream.TotalsMismatch
	leader   string    // the leader's server
	deadline time.Time // when the other replicas should have finished their comparison
	resolved bool      // compareTotalsWithVoters has decided which replica to replace, if any
}

// compareTimeout is how long a replica that found a mismatch waits for the other replicas to apply the same entry and
// compare.
const compareTimeout = 5 * time.Second

// recordTotalsMismatch checks whether err is a stream.TotalsMismatch. If so, it records the mismatch and returns nil.
// It returns any other error unchanged.
func (rep *Replica) recordTotalsMismatch(err error) error {
	d, ok := errors.AsType[*stream.TotalsMismatch](err)
	if !ok {
		return err
	}
	leader := rep.Leadership().Leader
	rep.mismatch.Store(&totalsMismatch{TotalsMismatch: *d, leader: leader, deadline: time.Now().Add(compareTimeout)})
	rep.warn("the local replica differs from that of the leader %s: it has %v, and the other %v", leader, d.Own, d.Leader)
	return nil
}

// serveTotalsComparison handles a request from a replica that has found a mismatch with the leader. The request is one
// of two kinds. It asks whether this replica's totals matched the leader's. Or it tells this replica that it differs
// from the majority and must be replaced.
func (rep *Replica) serveTotalsComparison(q *catchup.Request) *catchup.Response {
	if q.Diverged {
		rep.diverged.Store(true)
		return &catchup.Response{}
	}
	if d := rep.mismatch.Load(); d != nil && d.Index == q.ComparedAtIndex {
		return &catchup.Response{Compared: true, DifferingTotals: &d.Own}
	}
	return &catchup.Response{Compared: rep.Stream.Messages.State().Applied >= q.ComparedAtIndex}
}

// HasDiverged reports whether this replica differs from the majority. The server stays a member of the group, because
// only the stream's data is wrong, not the Raft log.
func (rep *Replica) HasDiverged() bool { return rep.diverged.Load() }

// resolveTotalsMismatch arranges for a replica that differs from the majority to be replaced. It is called
// periodically, always from the same goroutine.
func (rep *Replica) resolveTotalsMismatch() {
	if d := rep.mismatch.Load(); d != nil && !d.resolved && time.Now().After(d.deadline) {
		rep.compareTotalsWithVoters(d)
	}
	if !rep.diverged.Load() || rep.droppedByRescue.Load() {
		return
	}
	if rep.Leadership().Leads {
		rep.PrepareTransfer()
		return
	}
	rep.droppedByRescue.Store(true)
	rep.removed.Store(true)
	rep.opt.OnRemoved()
}

// compareTotalsWithVoters asks the other voters for their totals, to decide whether this replica or the leader differs
// from the majority.
func (rep *Replica) compareTotalsWithVoters(d *totalsMismatch) {
	// Count the voters whose totals equal the leader's (asLeader) or this replica's (asThis). The leader and this
	// replica are counted from the start.
	voters := 2
	asLeader := 1
	asThis := 1
	silent := 0
	for _, c := range rep.Progress() {
		if c.Role&raft.Voter == 0 || c.Server == d.leader {
			continue
		}
		voters++
		var a catchup.Response
		switch err := rep.opt.SendRequest(c.Server, &catchup.Request{Group: rep.opt.Group, ComparedAtIndex: d.Index}, &a); {
		case err != nil || !a.Compared:
			silent++
		case a.DifferingTotals == nil:
			asLeader++
		case *a.DifferingTotals == d.Own:
			asThis++
		}
	}
	switch {
	case 2*asLeader > voters:
		rep.warn("most replicas match that of %s: the local one is replaced", d.leader)
		rep.diverged.Store(true)
	case 2*asThis > voters:
		rep.warn("most replicas match the local one: that of %s is replaced", d.leader)
		if rep.opt.SendRequest(d.leader, &catchup.Request{Group: rep.opt.Group, Diverged: true}, new(catchup.Response)) != nil {
			// The leader was not informed. Leave the difference unresolved, so that the next call retries.
			return
		}
	case silent > 0:
		return
	default:
		rep.warn("no replica matches a majority, and all are kept: that of %s serves", d.leader)
	}
	d.resolved = true
}

func (rep *Replica) warn(format string, v ...any) {
	s := rep.Stream
	s.Env.Log.Warnf("JetStream stream '%s > %s': %s", s.Env.Account.Name(), s.Name, fmt.Sprintf(format, v...))
}

// CompareTotalsWithFollowers makes the followers compare their totals (catchup.ReplicaTotals) with those of this
// replica, to detect a replica that has diverged. It does nothing unless this replica leads.
func (rep *Replica) CompareTotalsWithFollowers() {
	if rep.Leadership().Leads {
		rep.Stream.RunBetweenTurns(false, rep.stateMachine.ProposeTotalsComparison)
	}
}
