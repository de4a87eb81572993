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

// Calls about a replicated stream are answered by its leader. While there is none, the first server
// with a copy answers for the stream: it holds the call for a moment, and then reports that the
// stream is not available. [JC-21] [JC-23]

// isOursAsCopy is isOurs for such a stream.
func (r *request) isOursAsCopy(l *meta.Listing) (bool, *api.Error) {
	sh := r.engine.shared.Load()
	m := sh.copies.OfStream(r.tenant.stream(l.Settings.Name))
	if m != nil && m.Leadership().Leads {
		return true, nil
	}
	if m != nil && m.Leadership().Leader != "" || !sh.site.State().AnswersFor(sh.engine.opts.ServerName, l.Members) {
		return false, nil
	}
	r.About, r.HeldFor = l.Settings.Name, l.ID
	since := time.Now()
	if m != nil {
		since = m.Leadership().Since
	}
	find := func() (string, bool) {
		if m := sh.copies.OfStream(r.tenant.stream(l.Settings.Name)); m != nil {
			return m.Leadership().Leader, m.Leadership().Leader != ""
		}
		return "", false // it is about to get its copies
	}
	if r.reply == "" || slices.Contains(l.Members, r.engine.opts.ServerName) && sh.holdCall(r, since, find) {
		return false, nil
	}
	switch {
	case m != nil && r.call.typ == "stream_info":
		return true, nil // as this copy has it
	case m != nil && r.call.typ == "stream_update" && r.shrinksToSurvivor(m, l):
		return true, nil
	case r.call.typ == "stream_delete" && sh.lacksMetaLeader():
		return true, api.ErrClusterNotAvail // at once: the caller would time out while this server waits for one
	case r.call.typ == "stream_delete":
		return true, nil // that takes only the meta group
	case m == nil:
		return true, api.ErrStreamOffline
	}
	return true, api.ErrClusterNotAvail
}

// lacksMetaLeader reports whether the meta group has had no leader for longer than an election takes.
func (sh *sharing) lacksMetaLeader() bool {
	_, known := sh.list.Leader()
	return !known && time.Since(time.Unix(0, sh.leaderSeen.Load())) > cluster.ElectionTimeout
}

// answersFor reports whether this server answers questions about a stream that it has.
func (sh *sharing) answersFor(t *tenant, s *stream.Stream) bool {
	m := sh.copies.OfStream(s)
	if m == nil || m.Leadership().Leads {
		return true
	}
	l := sh.streams.Live(t.name, s.Name)
	return m.Leadership().Leader == "" && l != nil && sh.site.State().AnswersFor(sh.engine.opts.ServerName, l.Members)
}

// askCopies forwards a call about a replicated stream, which its subject does not name, to the
// servers with a copy, of which the leader answers. It returns false if this server is that leader.
func (r *request) askCopies(l *meta.Listing) (bool, *api.Error) {
	sh := r.engine.shared.Load()
	if m := sh.copies.OfStream(r.tenant.stream(l.Settings.Name)); m != nil && m.Leadership().Leads {
		return false, nil
	}
	there := false
	for _, server := range l.Members {
		if server == r.engine.opts.ServerName || !sh.site.State().IsPresent(server) {
			continue
		}
		if err := r.forward(server, handover{About: l.Settings.Name}); err != nil {
			return true, err
		}
		there = true
	}
	if slices.Contains(l.Members, r.engine.opts.ServerName) {
		r.About, r.responded = l.Settings.Name, true
		again := *r
		again.responded = false
		sh.work(&again)
		return true, nil
	}
	if !there {
		return true, api.ErrStreamOffline
	}
	return true, nil
}

// clusterInfo describes the servers of a stream. Only servers that share streams name their
// cluster. [JC-10] [JC-11]
func (t *tenant) clusterInfo(s *stream.Stream) *api.ClusterInfo {
	e := t.engine
	sh := e.shared.Load()
	if sh == nil {
		return &api.ClusterInfo{Leader: e.opts.ServerName}
	}
	c := &api.ClusterInfo{Name: e.opts.ClusterName, Leader: e.opts.ServerName}
	m, l := sh.copies.OfStream(s), sh.streams.Live(t.name, s.Name)
	if m == nil {
		if l != nil && l.Group != "" {
			c.Desired = sh.placer.Desired(sh.site.State(), l, "meta", "expanding assignment with desired peers")
		}
		return c
	}
	who := m.Leadership()
	c.Group, c.SystemAccount, c.TrafficAccount, c.Leader = api.GroupName("S", s.Config(), s.Config().Replicas, identity(s)), true, e.system.Name(), who.Leader
	if who.Leads {
		c.Since = &who.Since
	}
	c.Replicas = sh.site.State().AddLost(t.replicas(m, who.Leader == ""), l)
	switch learns := func(r *api.Replica) bool { return r.Pending }; {
	case !who.Leads && !m.IsHeld() || l == nil || !t.isMoving(s, l):
		return c
	case slices.ContainsFunc(c.Replicas, learns):
		c.Desired = sh.placer.Desired(sh.site.State(), l, "catchup", "waiting for peer to catch up before adding it")
	default:
		c.Desired = sh.placer.Desired(sh.site.State(), l, "membership", "waiting for peer set to settle")
	}
	c.Desired.Status.Detail = sh.describeDifference(meta.Key{Account: t.name, Stream: s.Name}, l, m.Copies())
	return c
}

// leads reports whether this server serves a stream, of which others may have copies.
func (t *tenant) leads(s *stream.Stream) bool {
	m := t.member(s)
	return m == nil || m.Leadership().Leads
}

// countLed returns how many streams this server serves.
func (e *Engine) countLed() (n int) {
	for _, t := range e.tenantList() {
		for _, s := range t.list() {
			if t.leads(s) {
				n++
			}
		}
	}
	return n
}

// replicas returns the servers that have a copy: the others, or all.
func (t *tenant) replicas(m *replica.Member, all bool) []*api.Replica {
	return t.engine.shared.Load().site.State().Replicas(t.engine.opts.ServerName, m.Copies(), m.Leadership().Leader, all)
}

// addCluster adds the cluster information to a consumer's: it has its stream's leader, and shows as
// many copies as it asked for. [JC-50]
func (t *tenant) addCluster(s *stream.Stream, i *api.ConsumerInfo) {
	if t.engine.shared.Load() != nil && i != nil {
		i.Cluster = t.clusterInfo(s).OfConsumer(s.Config(), i.Config, identity(s))
	}
}
