package jetstream

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Calls about a replicated stream are answered by its leader. While there is none, the first server with a
// replica answers for the stream: it holds the request for a moment, and then reports that the stream is not
// available. [JC-21] [JC-23]

// isOursAsReplica is isOurs for such a stream.
func (r *request) isOursAsReplica(a *meta.Assignment) (bool, *api.Error) {
	ce := r.engine.cluster.Load()
	rep := ce.replicas.OfStream(r.account.stream(a.StreamConfig.Name))
	if rep != nil && rep.Leadership().Leads {
		return true, nil
	}
	if rep != nil && rep.Leadership().Leader != "" || !ce.node.State().RespondsFor(ce.engine.opts.ServerName, a.Members) {
		return false, nil
	}
	r.About, r.HeldFor = a.StreamConfig.Name, a.ID
	since := time.Now()
	if rep != nil {
		since = rep.Leadership().Since
	}
	find := func() (string, bool) {
		if rep := ce.replicas.OfStream(r.account.stream(a.StreamConfig.Name)); rep != nil {
			return rep.Leadership().Leader, rep.Leadership().Leader != ""
		}
		return "", false // it is about to get its replicas
	}
	if r.reply == "" || slices.Contains(a.Members, r.engine.opts.ServerName) && ce.holdRequest(r, since, find) {
		return false, nil
	}
	switch {
	case rep != nil && r.endpoint.typ == "stream_info":
		return true, nil // as this replica has it
	case rep != nil && r.endpoint.typ == "stream_update" && r.shrinksToSurvivor(rep, a):
		return true, nil
	case r.endpoint.typ == "stream_delete" && ce.lacksMetaLeader():
		return true, api.ErrClusterNotAvail // at once: the caller would time out while this server waits for one
	case r.endpoint.typ == "stream_delete":
		return true, nil // that takes only the meta group
	case rep == nil:
		return true, api.ErrStreamOffline
	}
	return true, api.ErrClusterNotAvail
}

// lacksMetaLeader reports whether the meta group has had no leader for longer than an election takes.
func (ce *clusterEngine) lacksMetaLeader() bool {
	_, known := ce.registrar.Leader()
	return !known && time.Since(time.Unix(0, ce.leaderSeen.Load())) > cluster.ElectionTimeout
}

// respondsFor reports whether this server responds to requests about a stream that is open here.
func (ce *clusterEngine) respondsFor(acc *account, s *stream.Stream) bool {
	rep := ce.replicas.OfStream(s)
	if rep == nil || rep.Leadership().Leads {
		return true
	}
	a := ce.assignments.Live(acc.name, s.Name)
	return rep.Leadership().Leader == "" && a != nil && ce.node.State().RespondsFor(ce.engine.opts.ServerName, a.Members)
}

// forwardToReplicas forwards a request about a replicated stream, which its subject does not name, to the servers
// with a replica, of which the leader responds. It returns false if this server is that leader.
func (r *request) forwardToReplicas(a *meta.Assignment) (bool, *api.Error) {
	ce := r.engine.cluster.Load()
	if rep := ce.replicas.OfStream(r.account.stream(a.StreamConfig.Name)); rep != nil && rep.Leadership().Leads {
		return false, nil
	}
	there := false
	for _, server := range a.Members {
		if server == r.engine.opts.ServerName || !ce.node.State().IsPresent(server) {
			continue
		}
		if err := r.forward(server, forwarding{About: a.StreamConfig.Name}); err != nil {
			return true, err
		}
		there = true
	}
	if slices.Contains(a.Members, r.engine.opts.ServerName) {
		r.About, r.responded = a.StreamConfig.Name, true
		again := *r
		again.responded = false
		ce.work(&again)
		return true, nil
	}
	if !there {
		return true, api.ErrStreamOffline
	}
	return true, nil
}

// clusterInfo describes the servers of a stream. Only clustered servers name their cluster. [JC-10] [JC-11]
func (acc *account) clusterInfo(s *stream.Stream) *api.ClusterInfo {
	e := acc.engine
	ce := e.cluster.Load()
	if ce == nil {
		return &api.ClusterInfo{Leader: e.opts.ServerName}
	}
	c := &api.ClusterInfo{Name: e.opts.ClusterName, Leader: e.opts.ServerName}
	rep, a := ce.replicas.OfStream(s), ce.assignments.Live(acc.name, s.Name)
	if rep == nil {
		if a != nil && a.Group != "" {
			c.Desired = ce.placer.Desired(ce.node.State(), a, "meta", "expanding assignment with desired peers")
		}
		return c
	}
	who := rep.Leadership()
	c.Group, c.SystemAccount, c.TrafficAccount, c.Leader = api.GroupName("S", s.Config(), s.Config().Replicas, identity(s)), true, e.system.Name(), who.Leader
	if who.Leads {
		c.Since = &who.Since
	}
	c.Replicas = ce.node.State().AddLost(acc.replicas(rep, who.Leader == ""), a)
	switch learns := func(r *api.Replica) bool { return r.Pending }; {
	case !who.Leads && !rep.IsHeld() || a == nil || !acc.isMoving(s, a):
		return c
	case slices.ContainsFunc(c.Replicas, learns):
		c.Desired = ce.placer.Desired(ce.node.State(), a, "catchup", "waiting for peer to catch up before adding it")
	default:
		c.Desired = ce.placer.Desired(ce.node.State(), a, "membership", "waiting for peer set to settle")
	}
	c.Desired.Status.Detail = ce.describeDifference(meta.Key{Account: acc.name, Stream: s.Name}, a, rep.Progress())
	return c
}

// leads reports whether this server serves a stream, of which others may have replicas.
func (acc *account) leads(s *stream.Stream) bool {
	rep := acc.replica(s)
	return rep == nil || rep.Leadership().Leads
}

// countLed returns how many streams this server serves.
func (e *Engine) countLed() (n int) {
	for _, acc := range e.accountList() {
		for _, s := range acc.list() {
			if acc.leads(s) {
				n++
			}
		}
	}
	return n
}

// replicas returns the servers that have a replica: the others, or all.
func (acc *account) replicas(rep *replica.Replica, all bool) []*api.Replica {
	return acc.engine.cluster.Load().node.State().Replicas(acc.engine.opts.ServerName, rep.Progress(), rep.Leadership().Leader, all)
}

// addClusterInfo adds the cluster information to a consumer's: it has its stream's leader, and shows as many
// replicas as it asked for. [JC-50]
func (acc *account) addClusterInfo(s *stream.Stream, i *api.ConsumerInfo) {
	if acc.engine.clustered() && i != nil {
		i.Cluster = acc.clusterInfo(s).OfConsumer(s.Config(), i.Config, identity(s))
	}
}
