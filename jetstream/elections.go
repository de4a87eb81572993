package jetstream

import (
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// stepDown answers the LEADER.STEPDOWN calls. A stream and its consumers always share a leader;
// for a stream or consumer with one replica nothing happens, whatever is asked. [JC-40] [JC-42]
func stepDown(r *request, a *api.SuccessResponse) *api.Error {
	if r.engine.shared.Load() == nil {
		return api.ErrClusterRequired
	}
	s, err := r.stream(3)
	m := r.tenant.member(s)
	if err == nil && len(r.tokens) > 4 {
		copies := 0
		failed := s.Inspect(func() {
			if c := s.Consumer(r.tokens[4]); c != nil {
				copies = max(c.Config().Copies(s.Config()), 1)
			}
		})
		if failed != nil || copies == 0 {
			return api.ErrConsumerNotFound
		} else if copies == 1 {
			m = nil
		}
	}
	if q := new(api.StepDownRequest); err == nil && m != nil {
		if err = api.DecodeOptional(r.payload, q, true); err == nil {
			err = r.engine.shared.Load().handOverTo(m, q)
		}
	}
	a.Success = err == nil
	return err
}

// handOverTo transfers a stream's leadership to a server that the request allows. [JC-41]
func (sh *sharing) handOverTo(m *replica.Member, q *api.StepDownRequest) *api.Error {
	return sh.site.State().HandOverStream(sh.engine.opts.ServerName, m.Copies(), q, m.HandOver)
}

// publishElected reports that this server leads a stream and its consumers, on the stream's
// goroutine.
func (t *tenant) publishElected(s *stream.Stream, m *replica.Member) {
	ev := events.ElectionAdvisory{Stream: s.Name, Leader: t.engine.opts.ServerName, Replicas: t.replicas(m, true)}
	t.publishElection("LEADER_ELECTED", &ev)
	for _, c := range s.VisibleConsumers() {
		t.publishConsumerElected(s, c)
	}
}

// publishConsumerElected reports that this server leads a consumer, if that has several copies. [JC-70]
func (t *tenant) publishConsumerElected(s *stream.Stream, c *consumer.Consumer) {
	m, copies := t.member(s), c.Config().Copies(s.Config())
	if m == nil || copies <= 1 {
		return
	}
	all := t.replicas(m, true)
	ev := events.ElectionAdvisory{Stream: s.Name, Consumer: c.Name(), Leader: t.engine.opts.ServerName, Replicas: all[:min(copies, len(all))]}
	t.publishElection("LEADER_ELECTED", &ev)
}

// publishListElected reports that this server leads the list of streams. [JC-72]
func (e *Engine) publishListElected(st *cluster.State) {
	p, g := e.broker.NewPublisher(core.KindJetStream), st.MetaGroup(e.opts.ServerName, e.opts.ClusterName)
	e.advise(p, e.system, events.AdvisoryPrefix+"DOMAIN.LEADER_ELECTED", "advisory.v1.domain_leader_elected", func(ev events.Advisory) any {
		all := append(g.Replicas, &api.Replica{Name: g.Leader, Current: true, Peer: g.Peer})
		return &events.DomainAdvisory{Advisory: ev, Leader: g.Peer, Replicas: all, Cluster: g.Name}
	})
	p.EndBatch()
}

// publishElection publishes an event of a stream, or of a consumer if it names one.
func (t *tenant) publishElection(what string, ev *events.ElectionAdvisory) {
	e := t.engine
	if err := ev.Publish(e.broker.NewPublisher(core.KindJetStream), t.account, e.system, e.opts.Domain, what); err != nil {
		e.log.Errorf("JetStream event %s of stream %s: %v", what, ev.Stream, err)
	}
}

// publishLost reports a stream that has had no leader for long.
func (t *tenant) publishLost(m *replica.Member) {
	ev := events.ElectionAdvisory{Stream: m.Stream.Name, Replicas: t.replicas(m, true)}
	t.warnLost(m, ev.Replicas)
	t.publishElection("QUORUM_LOST", &ev)
	err := layout.EachConsumer(t.engine.opts.FS, m.Stream.Dir, func(n layout.ConsumerNote) {
		ev.Consumer = n.Name
		t.publishElection("QUORUM_LOST", &ev)
	})
	if err != nil {
		t.engine.log.Debugf("JetStream stream '%s > %s': %v", t.name, m.Stream.Name, err)
	}
}

// warnLost logs the ways out for a stream without a leader, once for each time that it loses one.
func (t *tenant) warnLost(m *replica.Member, replicas []*api.Replica) {
	sh, name := t.engine.shared.Load(), m.Stream.Name
	l, st := sh.streams.Live(t.name, name), sh.site.State()
	if l == nil || !m.IsNewlyLost() {
		return
	}
	var missing []string
	for _, r := range st.AddLost(replicas, l) {
		if r.Offline {
			missing = append(missing, r.Name)
		}
	}
	way := "go on without them (midge js rescue " + name + " --account " + t.name + ")"
	if l.Settings.Replicas <= 2 && m.LostPartner() != "" {
		way = "go on with one replica, which loses nothing (nats stream edit " + name + " --replicas 1)"
	}
	t.engine.log.Warnf("JetStream stream '%s > %s' has no leader, and these of its servers are offline: %q: bring its servers back with their disks, or %s, or delete the stream", t.name, name, missing, way)
}

// LameDuck has other servers lead what this one does. It keeps its copies, and serves streams that nobody
// else has, until it stops. [JC-92]
func (e *Engine) LameDuck() {
	if sh := e.shared.Load(); sh != nil {
		sh.draining.Store(true)
		sh.handOverAll()
	}
}

// handOverAll has other servers lead the streams and the list, where there are any that can.
func (sh *sharing) handOverAll() {
	for _, m := range sh.copies.All() {
		if m.Leadership().Leads {
			_ = sh.handOverTo(m, new(api.StepDownRequest))
		}
	}
	if sh.site.State().Leads {
		_ = sh.site.StepDown(new(api.StepDownRequest))
	}
}
