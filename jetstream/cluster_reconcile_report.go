package jetstream

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
)

// This file reports to operators and other servers which streams do not agree with their assignments.

// reconcileProblems returns the streams that do not agree on this server, filtered by account and stream
// unless those are "". Only a step that keeps failing here makes the server unhealthy: restarting it would
// bring back neither a deleted account nor another server.
func (e *Engine) reconcileProblems(account, stream string) (list []api.HealthProblem) {
	ce := e.cluster.Load()
	if ce == nil {
		return nil
	}
	for _, s := range ce.reconciler.Pending() {
		if account != "" && s.Account != account || stream != "" && s.Stream != stream {
			continue
		}
		list = append(list, api.HealthProblem{
			Type: "STREAM", Account: s.Account, Stream: s.Stream,
			Text:   fmt.Sprintf("JetStream stream '%s > %s' does not match its assignment: %s", s.Account, s.Stream, s.Why),
			Notice: s.State != reconcile.Failed || time.Since(s.Since) < ce.healthTimeout(),
		})
	}
	return list
}

// A server announces at most maxObstacles each second, with maxObstacleBytes of text each.
const (
	maxObstacles     = 32
	maxObstacleBytes = 256
)

// listObstacles returns why this server lacks replicas that are assigned to it.
func (ce *clusterEngine) listObstacles() (list []cluster.Obstacle) {
	for _, s := range ce.reconciler.Pending() {
		o := cluster.Obstacle{Account: s.Account, Stream: s.Stream, Why: s.Why[:min(len(s.Why), maxObstacleBytes)]}
		if s.NoAccount {
			o.Stream = ""
		}
		if s.Missing && len(list) < maxObstacles && !slices.Contains(list, o) {
			list = append(list, o)
		}
	}
	return list
}

// describeDifference returns how a group differs from its assignment, "" if it does not. others are its
// members other than this server.
func (ce *clusterEngine) describeDifference(k meta.Key, want *meta.Assignment, others []raft.Progress) string {
	members := []reconcile.Member{{Server: ce.engine.opts.ServerName}}
	for i := range others {
		members = append(members, reconcile.Member{Server: others[i].Server, Learner: others[i].IsLearner()})
	}
	st := ce.node.State()
	return reconcile.Difference(want.Members, members, func(server string) string { return st.Obstacle(server, k) })
}
