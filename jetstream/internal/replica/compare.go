package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Replicas that have applied the same entries have the same content. If a bug or a memory fault changed one of
// them, nobody would notice until it led. So a leader writes its totals into the log, when it begins to lead
// and then each minute, and each replica compares them with its own at that entry. The majority is right: a
// replica that differs from it is quarantined and replaced by a new one.

// difference describes how this replica differs from the leader at a comparison.
type difference struct {
	stream.TotalsMismatch
	leader  string    // the server
	until   time.Time // when others have had time to compare
	settled bool      // the verdict is final and logged
}

// compareTimeout is how long the other replicas get to reach the same entry.
const compareTimeout = 5 * time.Second

// noteDifference records err if it is a stream.TotalsMismatch, and returns any other error.
func (rep *Replica) noteDifference(err error) error {
	var d *stream.TotalsMismatch
	if !errors.As(err, &d) {
		return err
	}
	leader := rep.Leadership().Leader
	rep.differs.Store(&difference{TotalsMismatch: *d, leader: leader, until: time.Now().Add(compareTimeout)})
	rep.warn("the local replica differs from that of the leader %s: it has %v, and the other %v", leader, d.Own, d.Leader)
	return nil
}

// serveComparison responds with this replica's result of a comparison with its leader.
func (rep *Replica) serveComparison(q *catchup.Request) *catchup.Response {
	if q.Wrong {
		rep.wrong.Store(true)
		return &catchup.Response{}
	}
	if d := rep.differs.Load(); d != nil && d.Index == q.Compared {
		return &catchup.Response{Compared: true, Differs: &d.Own}
	}
	return &catchup.Response{Compared: rep.Stream.Messages.State().Applied >= q.Compared}
}

// HasDiverged reports whether this replica differs from the majority. The server stays a member of the group,
// whose log is not at fault.
func (rep *Replica) HasDiverged() bool { return rep.wrong.Load() }

// settleDifference arranges for a replica that differs from the majority to be replaced. One goroutine calls
// it periodically.
func (rep *Replica) settleDifference() {
	if d := rep.differs.Load(); d != nil && !d.settled && time.Now().After(d.until) {
		rep.judgeDifference(d)
	}
	switch {
	case !rep.wrong.Load() || rep.leftOut.Load():
	case rep.Leadership().Leads:
		rep.PrepareTransfer()
	default:
		rep.leftOut.Store(true)
		rep.ended.Store(true)
		rep.opt.Ended()
	}
}

// judgeDifference asks the other voters to find out which is wrong, this replica or its leader's.
func (rep *Replica) judgeDifference(d *difference) {
	voters, asLeader, asThis, silent := 2, 1, 1, 0 // counting the leader and this replica
	for _, c := range rep.Progress() {
		if c.Role&raft.Voter == 0 || c.Server == d.leader {
			continue
		}
		voters++
		var a catchup.Response
		switch err := rep.opt.Ask(c.Server, &catchup.Request{Group: rep.opt.Group, Compared: d.Index}, &a); {
		case err != nil || !a.Compared:
			silent++
		case a.Differs == nil:
			asLeader++
		case *a.Differs == d.Own:
			asThis++
		}
	}
	switch {
	case 2*asLeader > voters:
		rep.warn("most replicas match that of %s: the local one is replaced", d.leader)
		rep.wrong.Store(true)
	case 2*asThis > voters:
		rep.warn("most replicas match the local one: that of %s is replaced", d.leader)
		if rep.opt.Ask(d.leader, &catchup.Request{Group: rep.opt.Group, Wrong: true}, new(catchup.Response)) != nil {
			return // retried by the next call
		}
	case silent > 0:
		return
	default:
		rep.warn("no replica matches a majority, and all are kept: that of %s serves", d.leader)
	}
	d.settled = true
}

func (rep *Replica) warn(format string, v ...any) {
	s := rep.Stream
	s.Env.Log.Warnf("JetStream stream '%s > %s': %s", s.Env.Account.Name(), s.Name, fmt.Sprintf(format, v...))
}
