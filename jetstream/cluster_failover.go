package jetstream

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/failover"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// This file finds and confirms the leaders of streams for package failover. [JC-141]

// confirmLeaderMethod asks a stream's leader to confirm that it leads. The body is a failover.Question.
const confirmLeaderMethod = "confirm_leader"

const (
	// confirmTimeout is how long a leader takes at most to confirm.
	confirmTimeout = time.Second
	// askInterval is the time after which the servers of a stream are asked again.
	askInterval = 250 * time.Millisecond
	// settleDelay is the time that a leader's responses and subscriptions get to arrive, if there is no route to ping.
	settleDelay = 250 * time.Millisecond
)

func (ce *clusterEngine) handleSilentServer(server string) {
	ce.engine.broker.MarkServerSilent(server)
	ce.failover.ServerLost()
}

// linkWatcher is the broker's core.Failover. It also tells the streams that this server leads of a lost route.
type linkWatcher struct {
	*failover.Tracker
	cluster *clusterEngine
}

// LinkClosing implements core.Failover. [JC-145]
func (w linkWatcher) LinkClosing(c *core.Conn) {
	w.Tracker.LinkClosing(c)
	if !c.Kind().IsRoute() || c.IsPeerStopping() { // a server that stops loses no delivery
		return
	}
	for _, rep := range w.cluster.replicas.All() {
		if rep.Stream.NumVisibleConsumers() > 0 {
			rep.Stream.WatchRecentPulls()
		}
	}
}

// streamLeaders implements failover.Cluster.
type streamLeaders struct{ *clusterEngine }

// Describe implements failover.Cluster.
func (ce streamLeaders) Describe(account, name string) failover.Stream {
	a := ce.assignments.GetLive(account, name)
	if a == nil {
		return failover.Stream{}
	}
	hasMajority := !ce.lacksMajority(a.Members) || !ce.lacksMajority(listPossibleLeaders(a))
	return failover.Stream{
		ID: a.ID, CanElect: hasMajority && ce.engine.HasAccount(account), IsReplicated: a.Group != "",
		IsInCluster: slices.ContainsFunc(a.Members, ce.isDirect), NoAck: a.StreamConfig.NoAck, DuplicateWindow: a.StreamConfig.Duplicates,
		IsCongested: slices.ContainsFunc(a.Members, ce.engine.broker.IsServerCongested),
	}
}

// CountOnline implements failover.Cluster.
func (ce streamLeaders) CountOnline() int { return len(ce.node.State().Present) }

// isDirect reports whether a server is this one, or has a route to it.
func (ce *clusterEngine) isDirect(server string) bool {
	return server == ce.engine.opts.ServerName || ce.engine.broker.HasRouteTo(server)
}

// listPossibleLeaders returns a stream's servers. If the stream has been moved, its leader may still be on a previous
// one.
func listPossibleLeaders(a *meta.Assignment) []string {
	servers := slices.Clone(a.Members)
	if a.PlacementBeforeMove != nil {
		servers = append(servers, a.PlacementBeforeMove.Members...)
	}
	slices.Sort(servers)
	return slices.Compact(servers)
}

// ConfirmLeader implements failover.Cluster. It asks the leader that the local replica knows, or else all the stream's
// servers.
func (ce streamLeaders) ConfirmLeader(q *failover.Question, canceled func() bool) *failover.Confirmation {
	a := ce.assignments.GetLive(q.Account, q.Stream)
	if a == nil {
		return nil
	}
	servers := listPossibleLeaders(a)
	isAbandoned := canceled
	if rep := ce.replicas.FindByGroup(a.Group); rep != nil && rep.Leadership().Leader != "" {
		leader := rep.Leadership().Leader
		servers, isAbandoned = []string{leader}, func() bool { return canceled() || rep.Leadership().Leader != leader }
	}
	return ce.askUntilConfirmed(servers, q, isAbandoned)
}

// askUntilConfirmed returns the first confirmation, or nil once all servers have refused or failed. While some have
// not, it asks again at intervals: a server that has refused may have been elected since, and a request is lost if its
// gateway is down.
func (ce *clusterEngine) askUntilConfirmed(servers []string, q *failover.Question, canceled func() bool) *failover.Confirmation {
	type result struct {
		server       string
		confirmation *failover.Confirmation
	}
	results, done := make(chan result), make(chan struct{})
	defer close(done)
	var isDone atomic.Bool
	defer isDone.Store(true)
	pending := make(map[string]int)
	ask := func() {
		for _, server := range servers {
			if pending[server] > 0 && ce.isDirect(server) {
				continue
			}
			pending[server]++
			ce.engine.broker.Go("jetstream leader check", func() {
				c := ce.askIfLeader(server, q, func() bool { return isDone.Load() || canceled() })
				select {
				case results <- result{server, c}:
				case <-done:
				}
			})
		}
	}
	again := time.NewTicker(askInterval)
	defer again.Stop()
	for ask(); len(pending) > 0 && !canceled(); {
		select {
		case r := <-results:
			if r.confirmation != nil {
				return r.confirmation
			}
			pending[r.server]--
			maps.DeleteFunc(pending, func(_ string, n int) bool { return n == 0 })
		case <-again.C:
			ask()
		}
	}
	return nil
}

// askIfLeader returns a server's confirmation, or nil. Requests between servers travel on another connection than the
// account's messages. The first round trip on the routes therefore lets the server receive those, and the second brings
// its responses.
func (ce *clusterEngine) askIfLeader(server string, q *failover.Question, canceled func() bool) *failover.Confirmation {
	if server == ce.engine.opts.ServerName {
		c, _ := ce.confirmLeadership(q)
		if c != nil {
			c.IsDirect = true
		}
		return c
	}
	isGone := func() bool { return canceled() || !ce.node.State().IsPresent(server) }
	if isGone() || !ce.engine.broker.ProbeServer(server, isGone) {
		return nil
	}
	c := new(failover.Confirmation)
	err := ce.rpc.Call(server, confirmLeaderMethod, q, c, isGone)
	if err != nil || !ce.engine.broker.ProbeServer(server, isGone) {
		return nil
	}
	c.IsDirect = ce.isDirect(server)
	if q.MustSettle && !c.IsDirect {
		time.Sleep(settleDelay)
	}
	return c
}

// confirmLeadership handles confirmLeaderMethod. It responds after the stream has handled its queued input, and has
// sent the responses to that.
func (ce *clusterEngine) confirmLeadership(q *failover.Question) (*failover.Confirmation, *api.Error) {
	s := ce.localReplica(meta.Key{Account: q.Account, Stream: q.Stream})
	if s == nil {
		return nil, api.ErrStreamNotFound
	}
	rep := ce.replicas.FindByStream(s)
	isSettled := func() bool { return rep == nil || (rep.Leadership().Leads && !rep.IsInTransfer()) }
	if !isSettled() {
		return nil, api.ErrClusterNotAvail
	}
	c := &failover.Confirmation{Leader: ce.engine.opts.ServerName}
	finished := make(chan error, 1)
	ce.engine.broker.Go("jetstream leader check", func() {
		finished <- s.RunLinearizableRead(func() {
			c.Waiting = s.CountRequestedMessages(q.Inboxes)
			s.RecoverAcks(q.Acks)
		})
	})
	select {
	case err := <-finished:
		if err == nil && isSettled() {
			return c, nil
		}
	case <-time.After(confirmTimeout): // the workers for requests between servers are few
	}
	return nil, api.ErrClusterNotAvail
}
