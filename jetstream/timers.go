package jetstream

import (
	"context"
	"path"

	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Outstanding is what a consumer expects from its clients.
type Outstanding = consumer.Outstanding

// ReplicaTimers is the state of this server's replica of a stream, after the replica has run its due timers.
type ReplicaTimers struct {
	stream.TimerState
	Account, Stream string
	// StreamID is the same for all replicas of a stream, and differs between streams.
	StreamID string
	// Replicas is the configured number of replicas.
	Replicas int
	// KnowsLeader is set if the replica belongs to a Raft group and knows the group's leader.
	KnowsLeader bool
}

// RunDueTimers makes every stream do the work that is due, and waits until that work is committed or ctx ends. Call it
// after the result of Options.ClockOffset has grown. If confirmLeaders is set, a replica counts as the leader only
// after a majority of its group has confirmed that.
func (e *Engine) RunDueTimers(ctx context.Context, confirmLeaders bool) (list []*ReplicaTimers) {
	for _, acc := range e.accountsInUse() {
		for _, s := range acc.catalog.Streams() {
			// A new leader sets its timers before it announces its leadership, so read the leadership first.
			leads := acc.isStreamLeader(s)
			state, ok := s.RunDueTimers(ctx, confirmLeaders)
			if !ok {
				continue
			}
			state.Leader = state.Leader && leads
			r := &ReplicaTimers{TimerState: state, Account: acc.name, Stream: s.Name, Replicas: s.Config().Replicas}
			owner := e.opts.ServerName
			if rep := acc.replica(s); rep != nil {
				owner, r.KnowsLeader = rep.Group(), rep.Leadership().Leader != ""
			}
			r.StreamID = path.Join(e.opts.Domain, acc.name, s.Name, owner)
			list = append(list, r)
		}
	}
	return list
}
