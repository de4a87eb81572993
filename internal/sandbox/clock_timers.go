package sandbox

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream"
)

// Limits on the total real time that one call to Clock.Advance spends waiting.
const (
	maxElectionWait = 10 * time.Second       // for streams to elect a leader
	maxAckWait      = 500 * time.Millisecond // for acknowledgements from receivers that workers cannot follow
	maxFollowerWait = 2 * time.Second        // for followers to apply their leaders' changes
)

// timerRunner runs the timers of all streams during one call to Clock.Advance.
type timerRunner struct {
	sandbox          *Sandbox
	leadersConfirmed bool
	responses        int // the clients' responses that the streams have seen; -1 at first
	// The remaining parts of maxElectionWait and maxAckWait.
	electionWait, ackWait time.Duration
}

func newTimerRunner(sb *Sandbox) *timerRunner {
	return &timerRunner{sandbox: sb, responses: -1, electionWait: maxElectionWait, ackWait: maxAckWait}
}

// streamReplicas holds the states of the replicas of one stream on the running servers.
type streamReplicas struct {
	leader    *jetstream.ReplicaTimers // nil if there is none
	followers []*jetstream.ReplicaTimers
}

// isElecting reports whether the stream has no leader, but enough running replicas to elect one.
func (s streamReplicas) isElecting() bool {
	return s.leader == nil && len(s.followers) > s.followers[0].Replicas/2
}

// pollStreams makes each stream run its due timers, and returns the streams' states by ReplicaTimers.StreamID.
func (r *timerRunner) pollStreams(ctx context.Context) map[string]streamReplicas {
	streams := make(map[string]streamReplicas)
	for _, server := range r.sandbox.listServers() {
		engine := server.JetStream()
		if engine == nil || server.hasStopped() {
			continue
		}
		for _, replica := range engine.RunDueTimers(ctx, !r.leadersConfirmed) {
			s := streams[replica.StreamID]
			if replica.Leader {
				s.leader = replica
			} else {
				s.followers = append(s.followers, replica)
			}
			streams[replica.StreamID] = s
		}
	}
	r.leadersConfirmed = true
	return streams
}

// runDueTimers returns when all streams have done the work that is due. The result is the earliest remaining deadline,
// or zero if there is none.
//
// Only a leader has timers, so runDueTimers waits for elections. If the clock is to move on, it also waits for the
// consumers' clients: the next step would otherwise end the ack wait of a message that a healthy worker is handling.
func (r *timerRunner) runDueTimers(ctx context.Context, movesOn bool) (time.Time, error) {
	var status workerStatus
	for {
		began := time.Now()
		r.awaitReceivedMessages(ctx)
		leaders, electing, next := summarizeStreams(r.pollStreams(ctx))
		switch {
		case ctx.Err() != nil && status.awaited != "":
			return next, fmt.Errorf("%w; it was waiting for %s", context.Cause(ctx), status.awaited)
		case ctx.Err() != nil:
			return next, context.Cause(ctx)
		case movesOn:
			var err error
			status, err = r.checkWorkers(ctx, leaders)
			if err != nil {
				return next, err
			}
		}
		switch {
		case electing != "" && r.electionWait > 0:
			awaitNextPoll(ctx)
			r.electionWait -= time.Since(began)
		case status.awaited != "":
			awaitNextPoll(ctx)
		case movesOn && r.responses != r.sandbox.workers.countResponses(): // the streams may not have seen the last one
		case status.hasUntracked && r.ackWait > 0:
			awaitNextPoll(ctx)
			r.ackWait -= time.Since(began)
		case electing != "":
			r.sandbox.workers.warn(fmt.Sprintf("the clock went on while stream %q had no leader", electing))
			return next, nil
		default:
			return next, nil
		}
	}
}

// awaitReceivedMessages lets the servers finish the publishes and acknowledgements that they have already received.
// After the first call, it does so only if a client has responded to a delivery.
func (r *timerRunner) awaitReceivedMessages(ctx context.Context) {
	if n := r.sandbox.workers.countResponses(); n != r.responses {
		r.responses = n
		r.sandbox.Record.awaitOutcomes(ctx, r.sandbox.Record.find((*messageEntry).isInFlight))
	}
}

// checkWorkers is like workers.check, but first lets the deliveries that are still on a link reach their clients'
// servers.
func (r *timerRunner) checkWorkers(ctx context.Context, leaders []*jetstream.ReplicaTimers) (workerStatus, error) {
	hasUnacked := func(leader *jetstream.ReplicaTimers) bool {
		return slices.ContainsFunc(leader.Consumers, func(o jetstream.Outstanding) bool { return len(o.Unacked) > 0 })
	}
	if slices.ContainsFunc(leaders, hasUnacked) {
		ctx, cancel := context.WithTimeout(ctx, maxLinkWait)
		defer cancel()
		r.sandbox.flushAllLinks(ctx)
	}
	return r.sandbox.workers.check(leaders)
}

// summarizeStreams returns the leaders, the name of a stream that is electing one, and the earliest deadline.
func summarizeStreams(streams map[string]streamReplicas) (leaders []*jetstream.ReplicaTimers, electing string, next time.Time) {
	for _, s := range streams {
		if s.isElecting() {
			electing = s.followers[0].Stream
		}
		if s.leader == nil {
			continue
		}
		leaders = append(leaders, s.leader)
		if at := s.leader.Next; next.IsZero() || (!at.IsZero() && at.Before(next)) {
			next = at
		}
	}
	return leaders, electing, next
}

// awaitFollowers waits until the followers have applied the changes that their leaders have made so far, because
// followers serve direct gets. It does not wait for a follower that has lost its leader.
func (r *timerRunner) awaitFollowers(ctx context.Context) {
	goals := r.pollStreams(ctx)
	streams := goals
	for deadline := time.Now().Add(maxFollowerWait); hasLaggingFollower(streams, goals) && time.Now().Before(deadline) && awaitNextPoll(ctx); {
		streams = r.pollStreams(ctx)
	}
}

// hasLaggingFollower reports whether any follower in streams has not yet caught up with its leader. The goals map holds
// the leaders' states to compare with.
func hasLaggingFollower(streams, goals map[string]streamReplicas) bool {
	for id, s := range streams {
		for _, f := range s.followers {
			if goal := goals[id].leader; goal != nil && f.KnowsLeader && f.Applied < goal.Applied {
				return true
			}
		}
	}
	return false
}
