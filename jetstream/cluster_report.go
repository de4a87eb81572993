package jetstream

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// leaderTimeout is how long the meta group may be without a leader, or a replica may lag, before /healthz reports a
// problem.
const leaderTimeout = 5 * time.Second

// Node returns this server's cluster node, or nil on a standalone server.
func (e *Engine) Node() *cluster.Node {
	if ce := e.cluster.Load(); ce != nil {
		return ce.node
	}
	return nil
}

// describeMetaGroup describes the meta group, or returns nil on a standalone server. [JC-100]
func (e *Engine) describeMetaGroup() *api.MetaGroup {
	ce := e.cluster.Load()
	if ce == nil {
		return nil
	}
	g := ce.node.State().DescribeMetaGroup(e.opts.ServerName, e.opts.ClusterName)
	g.Pending = e.requests.Len()
	g.Infos = min(int(e.numInfoRequests.Load()), g.Pending)
	g.Requests = g.Pending - g.Infos
	return g
}

// countGroups returns the number of Raft groups on this server, including the meta group.
func (e *Engine) countGroups() int {
	if ce := e.cluster.Load(); ce != nil {
		return ce.replicas.Count() + 1
	}
	return 0
}

// metaHealthProblems returns the health problems of the meta group. Just after startup, it also reports a problem until
// the assigned replicas are open. A replica cannot report its own problems before it is open. [JC-96] [JC-102]
func (e *Engine) metaHealthProblems() []api.HealthProblem {
	ce := e.cluster.Load()
	if ce == nil {
		return nil
	}
	st := ce.node.State()
	if st.JournalFailure != nil {
		return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream: " + st.JournalFailure.Error()}}
	}
	if st.Usable && st.Leader != "" {
		ce.metaLeaderSeenAt.Store(mono.Now())
		if st.Removed {
			return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream: " + cluster.AdviceForRemovedServer(e.opts.ServerName)}}
		}
		if st.NameConflict != nil {
			return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream: " + st.NameConflict.Error()}}
		}
		isOpen := func(k meta.Key) bool {
			if acc := e.account(k.Account); acc != nil {
				return acc.stream(k.Stream) != nil
			}
			// The account is not loaded, and may never be. Count a replica that waits for it as open, or the health
			// check could fail forever.
			return ce.engine.catalogs.Reconciler.Status(k).State == reconcile.Waiting
		}
		isRecovering := ce.isStarting()
		if !isRecovering && !ce.caughtUp.Load() {
			isRecovering = !st.CaughtUp || ce.assignments.IsServerMissingReplica(e.opts.ServerName, isOpen)
		}
		if isRecovering {
			return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream is still recovering meta layer"}}
		}
		return nil
	}
	if mono.Since(ce.metaLeaderSeenAt.Load()) < ce.healthTimeout() {
		return nil
	}
	return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream has not established contact with a meta leader"}}
}

// healthTimeout returns how long a problem may last before /healthz reports it. The timeout is zero from startup until
// the meta group and all replicas have caught up. A rolling upgrade relies on this: it waits for /healthz to pass
// before it restarts the next server. [JC-96]
func (ce *clusterEngine) healthTimeout() time.Duration {
	if !ce.caughtUp.Load() {
		return 0
	}
	return leaderTimeout
}

// streamProblems returns the health problems of a stream and of this server's replica of it. [JC-102]
func (acc *account) streamProblems(s *stream.Stream) []api.HealthProblem {
	list := s.HealthProblems()
	if rep := acc.replica(s); rep != nil && rep.IsBehind(acc.engine.cluster.Load().healthTimeout()) {
		text := fmt.Sprintf("JetStream stream '%s > %s' is not current: group node unhealthy", acc.name, s.Name)
		list = append(list, api.HealthProblem{Type: "STREAM", Account: acc.name, Stream: s.Name, Text: text})
	}
	return list
}
