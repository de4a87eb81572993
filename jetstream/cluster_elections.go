package jetstream

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// stepDown handles STREAM.LEADER.STEPDOWN and CONSUMER.LEADER.STEPDOWN. A stream and its consumers always have the
// same leader. For a stream or consumer with only one replica, the request has no effect, whatever its body says.
// [JC-40] [JC-42]
func stepDown(r *request, resp *api.SuccessResponse) *api.Error {
	if !r.engine.clustered() {
		return api.ErrClusterRequired
	}
	s, err := r.findStream(3)
	rep := r.account.replica(s)
	if err == nil && len(r.tokens) > 4 {
		config, err := findLedConsumerConfig(s, r.tokens[4])
		if err != nil {
			return err
		}
		if config.Copies(s.Config()) <= 1 {
			rep = nil
		}
	}
	q := new(api.StepDownRequest)
	if err == nil && rep != nil {
		err = api.DecodeOptional(r.payload, q, true)
		if err == nil {
			err = r.transferLeadershipOnce(rep, q)
		}
	}
	resp.Success = err == nil
	return err
}

// findLedConsumerConfig returns the configuration of a consumer, or errNotExecuted if this server does not lead its
// stream.
func findLedConsumerConfig(s *stream.Stream, name string) (config *api.ConsumerConfig, _ *api.Error) {
	leads := true
	failed := s.Inspect(func() {
		leads = s.IsLeader()
		if c := s.Consumer(name); c != nil {
			config = c.Config()
		}
	})
	switch {
	case !leads:
		return nil, errNotExecuted
	case failed != nil || config == nil:
		return nil, api.ErrConsumerNotFound
	}
	return config, nil
}

// transferLeadershipOnce records the request in the stream's log, and then transfers the leadership. Without the
// record, the successor might step down in turn. A leader that cannot commit steps down anyway. [JC-23]
func (r *request) transferLeadershipOnce(rep *replica.Replica, q *api.StepDownRequest) (err *api.Error) {
	s := rep.Stream
	r.awaitSuccessor(rep, q)
	// If the stream has closed, the transfer reports that.
	_ = s.Inspect(func() {
		err = errNotExecuted
		if s.IsLeader() {
			err = r.runOnce(s, func() (uint64, *api.Error) { return 0, nil })
		}
	})
	if err != nil || r.responded {
		return err
	}
	return r.engine.cluster.Load().transferLeadership(rep, q)
}

// successorTimeout is how long a step-down waits for the first message of a replica whose server is online. It covers a
// round trip after an election or a restart.
const successorTimeout = 500 * time.Millisecond

// awaitSuccessor waits while the only replicas that the step-down request q allows are not ready to lead. [JC-41]
func (r *request) awaitSuccessor(rep *replica.Replica, q *api.StepDownRequest) {
	node := r.engine.cluster.Load().node
	for began := time.Now(); time.Since(began) < successorTimeout; {
		st, replicas := node.State(), rep.ListReplicas()
		if st.ChooseNextLeader(replicas, q) != "" {
			return
		}
		for i := range replicas {
			replicas[i].IsUnready = false
		}
		if st.ChooseNextLeader(replicas, q) == "" || !r.account.sleep(raft.TickInterval/10) {
			return
		}
	}
}

// transferLeadership transfers a stream's leadership to a server that satisfies the step-down request q. [JC-41]
func (ce *clusterEngine) transferLeadership(rep *replica.Replica, q *api.StepDownRequest) *api.Error {
	return ce.node.State().TransferStreamLeadership(ce.engine.opts.ServerName, rep.ListSuccessors(), q, rep.TransferLeadership)
}

// publishStreamElected publishes the LEADER_ELECTED advisories for a stream and its consumers after this server has
// become their leader. It runs on the stream's goroutine.
func (acc *account) publishStreamElected(s *stream.Stream, rep *replica.Replica) {
	ev := events.ElectionAdvisory{Stream: s.Name, Leader: acc.engine.opts.ServerName, Replicas: acc.describeReplicas(rep, true)}
	acc.publishElectionAdvisory("LEADER_ELECTED", &ev)
	s.Env.Account.Broker().FlowCollector().Mark(flows.Mark{Kind: flows.MarkLeader, Account: acc.name, Name: s.Name})
	for _, c := range s.VisibleConsumers() {
		acc.publishConsumerElected(s, c)
	}
}

// publishConsumerElected publishes the LEADER_ELECTED advisory for a consumer that this server leads. It does nothing
// for a consumer with only one replica. [JC-70]
func (acc *account) publishConsumerElected(s *stream.Stream, c *consumer.Consumer) {
	rep, replicas := acc.replica(s), c.Config().Copies(s.Config())
	if rep == nil || replicas <= 1 {
		return
	}
	all := acc.describeReplicas(rep, true)
	ev := events.ElectionAdvisory{Stream: s.Name, Consumer: c.Name(), Leader: acc.engine.opts.ServerName, Replicas: all[:min(replicas, len(all))]}
	acc.publishElectionAdvisory("LEADER_ELECTED", &ev)
}

// publishMetaElected publishes the advisory that this server is the meta leader. [JC-72]
func (e *Engine) publishMetaElected(st *cluster.State) {
	p, g := e.broker.NewPublisher(core.KindJetStream), st.DescribeMetaGroup(e.opts.ServerName, e.opts.ClusterName)
	e.publishAdvisory(p, e.system, events.AdvisoryPrefix+"DOMAIN.LEADER_ELECTED", "advisory.v1.domain_leader_elected", func(ev events.Advisory) any {
		all := append(g.Replicas, &api.Replica{Name: g.Leader, Current: true, Peer: g.Peer})
		return &events.MetaLeaderAdvisory{Advisory: ev, Leader: g.Peer, Replicas: all, Cluster: g.Name}
	})
	p.EndBatch()
}

// publishElectionAdvisory publishes an advisory about a stream, or about a consumer if ev names one. The kind is
// "LEADER_ELECTED" or "QUORUM_LOST".
func (acc *account) publishElectionAdvisory(kind string, ev *events.ElectionAdvisory) {
	e := acc.engine
	if err := ev.Publish(e.broker.NewPublisher(core.KindJetStream), acc.core, e.system, e.opts.Domain, kind); err != nil {
		e.log.Errorf("JetStream event %s of stream %s: %v", kind, ev.Stream, err)
	}
}

// publishQuorumLost publishes the QUORUM_LOST advisories of a stream and its consumers.
func (acc *account) publishQuorumLost(rep *replica.Replica) {
	ev := events.ElectionAdvisory{Stream: rep.Stream.Name, Replicas: acc.describeReplicas(rep, true)}
	acc.warnQuorumLost(rep)
	acc.publishElectionAdvisory("QUORUM_LOST", &ev)
	err := rep.Stream.EachStoredConsumer(func(n layout.ConsumerRecord) {
		ev.Consumer = n.Name
		acc.publishElectionAdvisory("QUORUM_LOST", &ev)
	})
	if err != nil {
		acc.engine.log.Debugf("JetStream stream '%s > %s': %v", acc.name, rep.Stream.Name, err)
	}
}

// warnQuorumLost logs a warning that explains how to recover a stream without a leader. It logs once per loss of
// quorum. A replica that has failed knows nothing of its group, so it leaves that to its successor.
func (acc *account) warnQuorumLost(rep *replica.Replica) {
	ce, name := acc.engine.cluster.Load(), rep.Stream.Name
	a, st := ce.assignments.GetLive(acc.name, name), ce.node.State()
	if a == nil || rep.FailedAt() != nil || !rep.IsNewlyLeaderless() {
		return
	}
	missing := slices.DeleteFunc(slices.Clone(a.Members), st.IsPresent)
	for _, c := range rep.Progress() {
		if c.Unreachable || !st.IsPresent(c.Server) {
			missing = append(missing, c.Server)
		}
	}
	slices.Sort(missing)
	missing = slices.Compact(missing)

	_, hasMetaLeader := ce.registrar.Leader() // updating the stream needs a meta leader
	assigned := slices.Contains(a.Members, acc.engine.opts.ServerName)
	cause := fmt.Sprintf("these of its servers are offline or have lost their disks: %q", missing)
	ways := "bring its servers back with their disks, or "
	switch {
	case rep.IsNotYetVoter():
		cause = fmt.Sprintf("this server has no replica of it yet; it is assigned to %q", a.Members)
		ways += "follow the log of one that has the data"
		if len(missing) == 0 {
			ways += "; if all have lost their disks for good, delete the stream"
		}
	case !rep.LacksMajority() && len(missing) > 0 && a.StreamConfig.Storage == api.MemoryStorage:
		acc.engine.log.Warnf("JetStream stream '%s > %s' %s. If most of its servers have restarted, "+
			"it waits about two minutes for the missing ones, which may still have its messages", acc.name, name, cluster.DescribeUnreachableLeader(missing))
		return
	case !rep.LacksMajority():
		acc.engine.log.Warnf("JetStream stream '%s > %s' %s", acc.name, name, cluster.DescribeUnreachableLeader(missing))
		return
	case len(missing) == 0:
		cause, ways = fmt.Sprintf("all its servers are online: %q", a.Members), "see their logs and /healthz"
		ways += "; if most have lost their replicas, continue without those (midge js rescue " + name + " --account " + acc.name + ")"
	case hasMetaLeader && assigned && a.StreamConfig.Replicas <= 2 && rep.OtherReplicaIfLost() != "":
		ways += "continue with one replica, which loses nothing (nats stream edit " + name + " --replicas 1)"
	default:
		ways += "continue without them (midge js rescue " + name + " --account " + acc.name + ")"
	}
	acc.engine.log.Warnf("JetStream stream '%s > %s' has no leader, and %s: %s", acc.name, name, cause, ways)
}
