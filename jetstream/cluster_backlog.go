package jetstream

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A route carries the messages of many streams, so it cannot be blocked to slow down the publishers of one stream.
// Instead, the publisher's server requests the stream's backlog from the stream's leader, and throttles the publisher
// itself (see jetstream/internal/stream). [J-30]

// backlogMethod requests the stream.InboxBacklog of a stream. The body is a meta.Key.
const backlogMethod = "backlog"

// routeTimeout is the longest that a backlog request waits before it is sent. The request waits so that it does not
// overtake the messages already forwarded to the stream's leader.
const routeTimeout = time.Second

// indexStreamSubjects updates the index of subjects after a stream has changed in the meta group.
func (ce *clusterEngine) indexStreamSubjects(k meta.Key) {
	if a := ce.assignments.GetLive(k.Account, k.Stream); a != nil {
		ce.subjects.Set(k.Account, k.Stream, a.StreamConfig.Subjects, func() bool { return ce.lacksLeader(k.Account, k.Stream) })
	} else {
		ce.subjects.Remove(k.Account, k.Stream)
	}
}

// lacksLeader reports whether a stream has no leader. If this server has a replica of the stream, that replica's view
// decides. Otherwise the stream counts as leaderless unless a majority of its servers is online. lacksLeader runs on
// the goroutines of publishers.
func (ce *clusterEngine) lacksLeader(account, name string) bool {
	a := ce.assignments.GetLive(account, name)
	if a == nil {
		return false
	}
	if rep := ce.replicas.FindByGroup(a.Group); rep != nil {
		return rep.Leadership().Leader == ""
	}
	return ce.lacksMajority(a.Members)
}

// mayBeLedBy reports whether the given server might be the stream's leader. This server may not have heard of the
// latest election yet, so the result is always true while the stream is able to elect a leader. It implements
// core.StreamInfo.MayBeLedBy.
func (ce *clusterEngine) mayBeLedBy(account, name, server string) bool {
	a := ce.assignments.GetLive(account, name)
	if a == nil || !ce.lacksMajority(a.Members) || !ce.lacksLeader(account, name) {
		return true
	}
	if server == "" {
		// An empty name stands for a server in another cluster. All replicas of a stream are in one cluster, so such a
		// server cannot be the leader if this server has a replica.
		return !slices.Contains(a.Members, ce.engine.opts.ServerName)
	}
	// A member that seems to be offline may only be slow. It could still be the leader, and store a forwarded message
	// later.
	return slices.Contains(a.Members, server) && !ce.node.State().IsPresent(server)
}

// lacksMajority reports whether at most half of the given servers are online.
func (ce *clusterEngine) lacksMajority(servers []string) bool {
	online, st := 0, ce.node.State()
	for _, server := range servers {
		if st.IsPresent(server) {
			online++
		}
	}
	return 2*online <= len(servers)
}

// newPublishThrottle returns the throttle for the messages that this server forwards to a stream.
func (ce *clusterEngine) newPublishThrottle(account, name string) *stream.PublishThrottle {
	// leader is the stream's leader according to the latest backlog response. It needs no lock, because only one
	// goroutine at a time uses it.
	leader := ""
	return stream.NewPublishThrottle(ce.engine.broker, ce.engine.opts.MaxBufferedBytes, func() (stream.InboxBacklog, error) {
		b, err := ce.findLeaderInboxBacklog(meta.Key{Account: account, Stream: name}, leader)
		leader = b.Server
		return b, err
	})
}

// findLeaderInboxBacklog gets a stream's backlog from the stream's leader. The leader argument names the server to ask.
// If it is "", all of the stream's servers are asked.
func (ce *clusterEngine) findLeaderInboxBacklog(k meta.Key, leader string) (stream.InboxBacklog, error) {
	a := ce.assignments.GetLive(k.Account, k.Stream)
	if a == nil || ce.hasLeftCluster() {
		return stream.InboxBacklog{}, stream.ErrNoBacklog
	}
	if b, err := ce.reportInboxBacklog(&k); err == nil {
		return *b.(*stream.InboxBacklog), nil
	}
	if leader != "" {
		// The request travels on a different connection than the messages, and must not overtake them.
		ce.engine.broker.PingServerAndWait(leader, routeTimeout)
		return ce.requestInboxBacklog(k, []string{leader})
	}
	return ce.requestInboxBacklog(k, slices.DeleteFunc(listPossibleLeaders(a), func(s string) bool { return s == ce.engine.opts.ServerName }))
}

// requestInboxBacklog asks the given servers concurrently for a stream's backlog, and returns the response of the
// stream's leader.
func (ce *clusterEngine) requestInboxBacklog(k meta.Key, servers []string) (stream.InboxBacklog, error) {
	var found atomic.Pointer[stream.InboxBacklog]
	var wg sync.WaitGroup
	for _, server := range servers {
		wg.Go(func() {
			b := new(stream.InboxBacklog)
			err := ce.rpc.Call(server, backlogMethod, &k, b, func() bool {
				return found.Load() != nil || ce.hasLeftCluster() || !ce.node.State().IsPresent(server)
			})
			if err == nil {
				found.Store(b)
			}
		})
	}
	wg.Wait()
	if b := found.Load(); b != nil {
		return *b, nil
	}
	return stream.InboxBacklog{}, api.ErrClusterNotAvail
}

// reportInboxBacklog handles backlogMethod. It returns an error if this server is not the stream's leader.
func (ce *clusterEngine) reportInboxBacklog(k *meta.Key) (any, *api.Error) {
	acc := ce.engine.account(k.Account)
	if acc == nil {
		return nil, api.ErrStreamNotFound
	}
	s := acc.stream(k.Stream)
	if s == nil {
		return nil, api.ErrStreamNotFound
	}
	b, err := s.InboxBacklog()
	if rep := acc.replica(s); err != nil || (rep != nil && !rep.Leadership().Leads) {
		return nil, api.ErrClusterNotAvail
	}
	b.Server = ce.engine.opts.ServerName
	return &b, nil
}

// hasLeftCluster reports whether this server has left the cluster.
func (ce *clusterEngine) hasLeftCluster() bool {
	select {
	case <-ce.stop:
		return true
	default:
		return false
	}
}
