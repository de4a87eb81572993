package jetstream

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// In a cluster, an API request reaches one JetStream server, its proxy. This file has the proxy's side of the request,
// and cluster_executor.go has the executor's. Package proxy connects the two. [JC-20] [JC-21]

// maxQueuedQueries limits the queries that wait for a reply. A proxy repeats its query, so more can be dropped.
const maxQueuedQueries = 1024

// initProxy creates this server's proxy and executor.
func (ce *clusterEngine) initProxy() {
	e := ce.engine
	run := max(rand.Uint64(), 1)
	ce.queries = make(chan *proxy.Attempt, maxQueuedQueries)
	ce.executor = &proxy.Executor{Server: e.opts.ServerName, Run: run, Send: ce.sendResult}
	ce.proxy = proxy.New(proxy.Options{
		Server: e.opts.ServerName, Run: run, Limit: e.opts.MaxRequests, Send: ce.sendAttempt, Servers: ce.listKnownServers,
		IsPresent:   func(server string) bool { return server == e.opts.ServerName || ce.node.State().IsPresent(server) },
		IsCongested: e.broker.IsServerCongested,
		DeadlineFor: func(server string, timeout time.Duration) int64 { return int64(ce.node.DeadlineFor(server, timeout)) },
	})
	ce.newRequest = e.newRequest
}

// startProxy begins to take API requests, from clients and from other proxies.
func (ce *clusterEngine) startProxy() error {
	ce.workers.Go("jetstream api queries", ce.replyToQueries)
	err := ce.rpc.Listen(rpc.Results, func(p *core.Publisher, message []byte) error {
		result, err := proxy.ParseResult(message)
		if err == nil {
			ce.proxy.HandleResult(p, result)
		}
		return err
	})
	if err != nil {
		return err
	}
	err = ce.rpc.Listen(rpc.Attempts, func(p *core.Publisher, message []byte) error {
		a, err := proxy.ParseAttempt(message)
		if err == nil {
			a.Conn = p.Conn()
			ce.receiveAttempt(p, a)
		}
		return err
	})
	if err != nil {
		return err
	}
	// The proxies are a queue group, and each prefers its own member.
	return ce.engine.subscribeToAPI(core.APIQueueGroup, func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		r := ce.engine.parseRequest(p, m)
		if r == nil {
			return ce.engine.refuseUnserved(p, m)
		}
		ce.submit(p, rpc.CallerOfPublisher(p), r)
		return true
	}, core.WithLocalPreference)
}

// HasOpenRequests reports whether this server is the proxy of a request that has no response yet, or holds messages for
// a stream without a leader or without a current replica.
func (e *Engine) HasOpenRequests() bool {
	ce := e.cluster.Load()
	return ce != nil && (ce.proxy.HasOpenRequests() || ce.failover.IsHolding() || !ce.heldReads.isEmpty())
}

// submit makes this server the proxy of a request.
func (ce *clusterEngine) submit(p *core.Publisher, caller rpc.Caller, r *request) {
	k := r.streamKey()
	q := proxy.Request{
		Kind: r.endpoint.effect.proxyKind(), Account: r.accountName, Owner: k.Account, Stream: k.Stream, Caller: caller, Conn: r.conn,
		Subject: r.subject, Reply: r.reply, Header: r.header, Payload: r.payload, ClientInfo: r.clientInfo,
	}
	if dropped := ce.proxy.Submit(p, &q, proxiedRequest{r, ce}); dropped > 0 {
		ce.engine.reportDroppedRequests(r.subject, dropped)
	}
}

// submitForAccount sends an API request in the name of an account, and expects no response.
func (ce *clusterEngine) submitForAccount(p *core.Publisher, k meta.Key, subject string, payload []byte) {
	r := ce.newRequest(subject)
	r.accountName, r.payload = k.Account, payload
	ce.submit(p, rpc.CallerNamed(k.Account+" "+k.Stream), r)
}

func (ce *clusterEngine) sendAttempt(p *core.Publisher, server string, a *proxy.Attempt) bool {
	if server != ce.engine.opts.ServerName {
		return ce.rpc.SendOn(p, server, rpc.Attempts, a.Encode())
	}
	ce.receiveAttempt(p, a)
	return true
}

func (ce *clusterEngine) sendResult(p *core.Publisher, server string, result *proxy.Result) {
	if server == ce.engine.opts.ServerName {
		ce.proxy.HandleResult(p, result)
	} else {
		ce.rpc.SendOn(p, server, rpc.Results, result.Encode())
	}
}

// listKnownServers returns this server, the members of the meta group, and all other JetStream servers that are online.
func (ce *clusterEngine) listKnownServers() []string {
	st, own := ce.node.State(), ce.engine.opts.ServerName
	servers := slices.Concat(st.Members, st.OtherServers(own), []string{own})
	slices.Sort(servers)
	return slices.Compact(servers)
}

// viewOf returns what this server knows about a stream name.
func (ce *clusterEngine) viewOf(k meta.Key) proxy.View {
	v := proxy.View{MetaIndex: ce.node.MetaAppliedIndex()} // first, so that the assignment is no older than the index
	a := ce.assignments.Get(k.Account, k.Stream)
	if a == nil {
		return v
	}
	v.StreamID = a.ID
	v.IsLive = a.IsLive()
	v.IsWithdrawn = a.Withdrawn
	v.DeletedBy = a.DeletedBy
	if n := len(a.DeletedIDs); n > 0 {
		v.PreviousID = a.DeletedIDs[n-1]
	}
	if v.IsLive {
		v.Group, v.Servers = a.Group, a.Members
	}
	return v
}

// proxiedRequest is a request on its proxy. It implements proxy.Client.
type proxiedRequest struct {
	*request
	cluster *clusterEngine
}

// View implements proxy.Client.
func (r proxiedRequest) View() proxy.View { return r.cluster.viewOf(r.streamKey()) }

// GuessExecutor implements proxy.Client.
func (r proxiedRequest) GuessExecutor(v *proxy.View) string {
	ce := r.cluster
	switch {
	case v.Group != "":
		if rep := ce.findReplica(r.streamKey(), v); rep != nil {
			return rep.Leadership().Leader
		}
		return ""
	case len(v.Servers) > 0:
		return v.Servers[0]
	case r.isAboutUnassignedLocalStream(v):
		return r.engine.opts.ServerName
	}
	leader, _ := ce.registrar.Leader()
	return leader
}

// IsHopeless implements proxy.Client. [JC-47] [JC-49]
func (r proxiedRequest) IsHopeless(v *proxy.View, waited time.Duration) bool {
	st := r.cluster.node.State()
	switch {
	case (r.explainsStream() || r.investigatesMessages()) && lacksMajority(len(v.Servers), len(r.cluster.listMissing(v.Servers))):
		return waited >= standInDelay // this server can say which are missing [I-10]
	case slices.ContainsFunc(v.Servers, st.IsPresent):
		return false
	case v.IsLive && r.endpoint.effect != deletesStream:
		return waited >= standInDelay
	case !r.cluster.lacksMetaLeader():
		return false
	case st.Usable && 2*len(st.Present) > len(st.Members):
		return waited >= cluster.ElectionTimeout
	}
	return len(st.Present) <= 1 || waited >= standInDelay
}

// Respond implements proxy.Client.
func (r proxiedRequest) Respond(p *core.Publisher, result *proxy.Result) {
	own := r.engine.broker.BorrowPublisher()
	defer r.engine.broker.ReturnPublisher(own)
	own.DelegateFlush(p)
	r.publishResponse(own, result.Position, result.Header, result.Body)
}

// GiveUp implements proxy.Client. A worker sends the response, because its account may have to be loaded for the
// advisory.
func (r proxiedRequest) GiveUp(p *core.Publisher, g *proxy.GivenUp) {
	r.execution.givenUp = g
	r.engine.enqueueRequest(p, rpc.CallerNamed("given up"), r.request)
}

// Refuse implements proxy.Client.
func (r proxiedRequest) Refuse(p *core.Publisher) { r.refuseForOverload(p) }

// explainGivenUp returns the error for a request without an executor, unless the meta group shows that it has
// succeeded.
func (r *request) explainGivenUp(ce *clusterEngine, resp response) *api.Error {
	g := r.execution.givenUp
	v := &g.View
	isOffline := v.IsLive && !slices.ContainsFunc(v.Servers, ce.node.State().IsPresent)
	switch {
	case r.endpoint.effect == deletesStream && v.DeletedBy == g.ID.String() && r.account != nil:
		if a := r.account.assignment(r.streamName()); a.IsDeleted() {
			r.attachDeletionPosition(r.streamName(), a.Created)
		}
		r.execution.isRepeated = true
		return repeatSuccess(r, resp, 0)
	case !isOffline, r.endpoint.effect == deletesStream:
		return api.ErrClusterNotAvail
	case r.endpoint.effect == createsStream && g.MayHaveRun:
		return api.ErrClusterNotAvail // the stream may be this request's own, whose server withdraws it [JC-30]
	case v.Group == "":
		return cmp.Or(r.endpoint.offlineError, api.ErrStreamOffline)
	}
	return api.ErrStreamOffline
}

// lacksMetaLeader reports whether the meta group has had no leader for longer than an election takes.
func (ce *clusterEngine) lacksMetaLeader() bool {
	_, known := ce.registrar.Leader()
	return !known && mono.Since(ce.metaLeaderSeenAt.Load()) > cluster.ElectionTimeout
}
