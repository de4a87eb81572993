package sandbox

import (
	"context"
	"time"

	"github.com/midge-nats/midge/jetstream"
)

// Limits on the total real time that one call to Clock.UpdateTimelines spends waiting.
const (
	maxElectionWait = 10 * time.Second       // for streams to elect a leader
	maxAckWait      = 500 * time.Millisecond // for clients to acknowledge recent deliveries
	maxFollowerWait = 2 * time.Second        // for followers to apply their leaders' changes
)

// timerRunner runs the timers of all streams during one call to Clock.UpdateTimelines.
type timerRunner struct {
	sandbox          *Sandbox
	leadersConfirmed bool
	// The remaining parts of maxElectionWait and maxAckWait.
	electionWait, ackWait time.Duration
}

func newTimerRunner(sb *Sandbox) *timerRunner {
	return &timerRunner{sandbox: sb, electionWait: maxElectionWait, ackWait: maxAckWait}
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
// or zero if there is none. end is the time at which the advance will end.
//
// Only a leader has timers, so runDueTimers waits for elections. It also gives clients a moment to acknowledge recent
// deliveries: otherwise the next step would end the ack wait of a message that a healthy worker has only just received.
func (r *timerRunner) runDueTimers(ctx context.Context, end time.Time) time.Time {
	for {
		var next time.Time
		began, electing, awaitsAck := time.Now(), false, false
		for _, s := range r.pollStreams(ctx) {
			electing = electing || s.isElecting()
			if s.leader == nil || s.leader.Next.IsZero() {
				continue
			}
			awaitsAck = awaitsAck || s.leader.AwaitsAck && s.leader.Next.Before(end)
			if next.IsZero() || s.leader.Next.Before(next) {
				next = s.leader.Next
			}
		}
		switch {
		case electing && r.electionWait > 0 && awaitNextPoll(ctx):
			r.electionWait -= time.Since(began)
		case awaitsAck && r.ackWait > 0 && awaitNextPoll(ctx):
			r.ackWait -= time.Since(began)
		default:
			return next
		}
	}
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
