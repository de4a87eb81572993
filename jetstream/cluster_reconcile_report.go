package jetstream

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
)

// This file reports the streams that do not match their assignments, both to operators and to other servers.

// assignmentHealthProblems returns a health problem for each stream on this server that does not match its assignment.
// A non-empty account or stream argument restricts the result to that account or stream.
//
// Only a step that keeps failing on this server makes the server unhealthy. A stream that is waiting for a deleted
// account or for another server yields only a notice, because restarting this server would not help.
func (e *Engine) assignmentHealthProblems(account, stream string) (list []api.HealthProblem) {
	ce := e.cluster.Load()
	if ce == nil {
		return nil
	}
	for _, s := range ce.engine.catalogs.Reconciler.OutOfSync() {
		if (account != "" && s.Account != account) || (stream != "" && s.Stream != stream) {
			continue
		}
		list = append(list, api.HealthProblem{
			Type: "STREAM", Account: s.Account, Stream: s.Stream,
			Text:   fmt.Sprintf("JetStream stream '%s > %s' does not match its assignment: %s", s.Account, s.Stream, s.Reason),
			Notice: s.State != reconcile.Failed || time.Since(s.Since) < ce.healthTimeout(),
		})
	}
	return list
}

// These constants limit the obstacles (reasons why an assigned replica is not open) that a server announces to the
// other servers every second: at most maxObstacles, each with at most maxObstacleBytes of text.
const (
	maxObstacles     = 32
	maxObstacleBytes = 256
)

// listMissingReplicaReasons returns the reasons why replicas that are assigned to this server are not open here.
func (ce *clusterEngine) listMissingReplicaReasons() (list []cluster.MissingReplicaReason) {
	for _, s := range ce.engine.catalogs.Reconciler.OutOfSync() {
		o := cluster.MissingReplicaReason{Account: s.Account, Stream: s.Stream, Why: s.Reason[:min(len(s.Reason), maxObstacleBytes)]}
		if s.NoAccount {
			o.Stream = ""
		}
		if s.Missing && len(list) < maxObstacles && !slices.Contains(list, o) {
			list = append(list, o)
		}
	}
	return list
}
