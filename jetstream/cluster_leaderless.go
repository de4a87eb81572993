package jetstream

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/replica"
)

// reportIfLeaderless publishes and logs that a replica's stream has no leader, if that is due. It does not block on
// other servers. [JC-71]
func (ce *clusterEngine) reportIfLeaderless(rep *replica.Replica) {
	if !rep.ClaimLeaderlessReport() {
		return
	}
	acc := ce.engine.account(rep.Stream.Env.Account.Name())
	if acc == nil {
		return
	}
	if !rep.IsNotYetVoter() {
		acc.publishQuorumLost(rep)
		return
	}
	// A replica that the group has not added yet hears from no leader, even if there is one.
	ce.engine.broker.Go("jetstream leader query", func() {
		k := meta.Key{Account: acc.name, Stream: rep.Stream.Name}
		if a := ce.assignments.GetLive(k.Account, k.Stream); a != nil && ce.askLeader(k, a) != nil {
			rep.NoteLeaderExists()
		} else if !ce.hasLeftCluster() {
			acc.publishQuorumLost(rep)
		}
	})
}

// askLeader asks the servers in a stream's assignment for its leader and replicas. It returns nil unless one of them
// leads.
func (ce *clusterEngine) askLeader(k meta.Key, a *meta.Assignment) *api.ClusterInfo {
	for _, server := range a.Members {
		if server == ce.engine.opts.ServerName || !ce.node.State().IsPresent(server) {
			continue
		}
		var infos []*api.StreamInfo
		err := ce.rpc.Call(server, describeMethod, &describeStreamsRequest{k.Account, []string{k.Stream}}, &infos, ce.hasLeftCluster)
		if err != nil || len(infos) != 1 {
			continue
		}
		if c := infos[0].Cluster; c != nil && c.Leader == server {
			return c
		}
	}
	return nil
}

// isStableOnAssignedServers reports whether a stream has a leader on another server, and has finished changing its
// replicas.
func (ce *clusterEngine) isStableOnAssignedServers(k meta.Key, want *meta.Assignment) bool {
	info := ce.askLeader(k, want)
	isLocal := func(r *api.Replica) bool { return r.Name == ce.engine.opts.ServerName }
	return info != nil && info.Desired == nil && !slices.ContainsFunc(info.Replicas, isLocal)
}
