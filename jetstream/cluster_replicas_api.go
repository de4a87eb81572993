package jetstream

import (
	"slices"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/base/wall"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// isResponderFor reports whether this server responds to requests about a stream that is open here.
func (ce *clusterEngine) isResponderFor(acc *account, s *stream.Stream) bool {
	rep := ce.replicas.FindByStream(s)
	if rep == nil || rep.Leadership().Leads {
		return !rep.IsCutOff()
	}
	a := ce.assignments.GetLive(acc.name, s.Name)
	return rep.Leadership().Leader == "" && a != nil &&
		ce.node.State().RespondsForLeaderlessStream(ce.engine.opts.ServerName, a.Members) && !rep.IsNotYetVoter() && ce.rulesOutLeader(rep)
}

// rulesOutLeader reports whether a replica without a leader may describe its stream, because no other server can be
// leading it. Without a meta leader, it may be this server that is cut off. [JC-46]
func (ce *clusterEngine) rulesOutLeader(rep *replica.Replica) bool {
	return !ce.lacksMetaLeader() && rep.LacksMajority()
}

// clusterInfo describes the leader and the replicas of a stream. On a standalone server the result has no cluster
// name. [JC-10] [JC-11]
func (acc *account) clusterInfo(s *stream.Stream) *api.ClusterInfo {
	e := acc.engine
	ce := e.cluster.Load()
	if ce == nil {
		return &api.ClusterInfo{Leader: e.opts.ServerName}
	}
	c := &api.ClusterInfo{Name: e.opts.ClusterName, Leader: e.opts.ServerName}
	rep, a := ce.replicas.FindByStream(s), ce.assignments.GetLive(acc.name, s.Name)
	if rep == nil {
		if a.IsReplicated() {
			c.Desired = ce.placer.DescribeMove(ce.node.State(), a, "meta", "expanding assignment with desired peers")
		}
		return c
	}
	who := rep.Leadership()
	c.Group = api.GroupName("S", s.Config(), s.Config().Replicas, s.ID)
	c.SystemAccount = true
	c.TrafficAccount = e.system.Name()
	c.Leader = who.Leader
	if who.Leads {
		c.Since = new(wall.Correct(who.Since).UTC())
	}
	c.Replicas = ce.node.State().AppendLostReplicas(acc.describeReplicas(rep, who.Leader == ""), a)
	if who.Leader == "" {
		c.Replicas[0].Current = false // the local replica cannot know
	}
	isElected := who.Leads || rep.IsServingDeferred()
	if !isElected || a == nil || !acc.isMoving(s, a) {
		return c
	}
	switch learns := func(r *api.Replica) bool { return r.Pending }; {
	case slices.ContainsFunc(c.Replicas, learns):
		c.Desired = ce.placer.DescribeMove(ce.node.State(), a, "catchup", "waiting for peer to catch up before adding it")
	default:
		c.Desired = ce.placer.DescribeMove(ce.node.State(), a, "membership", "waiting for peer set to settle")
	}
	c.Desired.Status.Detail = acc.catalog.DescribeMembershipDiff(a, rep.Progress())
	return c
}

// isStreamLeader reports whether this server serves a stream: either the stream is unreplicated, or the local replica
// is its leader.
func (acc *account) isStreamLeader(s *stream.Stream) bool {
	rep := acc.replica(s)
	return rep == nil || rep.Leadership().Leads
}

// countLedStreams returns how many streams this server leads. Its unreplicated streams count too.
func (e *Engine) countLedStreams() (n int) {
	for _, acc := range e.accountsInUse() {
		for _, s := range acc.sortedStreams() {
			if acc.isStreamLeader(s) {
				n++
			}
		}
	}
	return n
}

// describeReplicas describes the replicas of a stream on other servers. If includeLocal is true, it also describes
// the replica on this server.
func (acc *account) describeReplicas(rep *replica.Replica, includeLocal bool) []*api.Replica {
	return acc.engine.cluster.Load().node.State().DescribeReplicas(acc.engine.opts.ServerName, rep.ListReplicas(), rep.Leadership().Leader, includeLocal)
}

// addClusterInfo adds the cluster information to a consumer's info. A consumer has the same leader as its stream, and
// lists as many replicas as its configuration specifies. [JC-50]
func (acc *account) addClusterInfo(s *stream.Stream, i *api.ConsumerInfo) {
	if acc.engine.clustered() && i != nil {
		i.Cluster = acc.clusterInfo(s).OfConsumer(s.Config(), i.Config, consumerID(s, i.Name))
	}
}

// consumerID returns the end of a consumer's group name. Every server derives the same ID, so it is neither stored nor
// sent.
func consumerID(s *stream.Stream, name string) string { return token.HashName(s.ID+" "+name, 8) }
