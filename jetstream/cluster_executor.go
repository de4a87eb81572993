package jetstream

import (
	"errors"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
	"github.com/midge-nats/midge/jetstream/internal/replica"
)

// A server executes a proxy's attempt only if it is the right one, and refuses otherwise. [JC-21]
//
//	The request is about      Its executor                           Who stands in for it
//	a replicated stream       the stream's leader                    a replica, once the election is overdue
//	an unreplicated stream    the stream's server                    the meta leader, only to delete the stream
//	a new stream              the server that the meta leader chose
//	anything else             the meta leader

// standInDelay is the minimum time that a request waits before it gets a response in place of a missing leader or
// server. That server may be running, and merely slow to be found. [JC-21]
const standInDelay = 500 * time.Millisecond

// execution is the state of a request that a proxy has sent to this server, or has given up.
type execution struct {
	attempt *proxy.Attempt
	givenUp *proxy.GivenUp

	rank       proxy.Rank // with which this server has admitted the attempt
	admittedAt time.Time
	metaIndex  uint64 // that awaitMetaCatchUp has waited for, or 0
	streamID   string // of the only stream that the handler may use; "" if the stream does not exist
	isFenced   bool   // the earlier attempts are void
	isResumed  bool   // an earlier attempt has begun, and may have taken effect without a record
	isRepeated bool   // an earlier attempt has taken effect, so the handler does not run
	result     uint64 // what the callback of withConsumer leaves for proxy.Record.Result
	isRecorded bool   // the handler has recorded the request as done
}

// errNotExecuted is the result of a handler that found this server to be the wrong one, and left the stream unchanged.
// It is recognized by its address. To a client it is api.ErrClusterNotAvail.
var errNotExecuted = new(*api.ErrClusterNotAvail)

// receiveAttempt queues an attempt or a query. It does not block.
func (ce *clusterEngine) receiveAttempt(p *core.Publisher, a *proxy.Attempt) {
	if a.Try == 0 {
		select {
		case ce.queries <- a:
		default:
		}
		return
	}
	if !ce.executor.Accept(p, a) {
		return
	}
	if r := ce.newAttemptedRequest(a); r == nil || !ce.engine.enqueueRequest(p, a.Caller, r) {
		ce.executor.Finish(p, a, &proxy.Result{Outcome: proxy.Refused})
	}
}

// newAttemptedRequest returns the request of an attempt, or nil if this server does not serve it.
func (ce *clusterEngine) newAttemptedRequest(a *proxy.Attempt) *request {
	r := ce.newRequest(a.Subject)
	if r == nil {
		return nil
	}
	r.accountName = a.Account
	r.reply = a.Reply
	r.header = a.Header
	r.payload = a.Payload
	r.clientInfo = a.ClientInfo
	r.execution.attempt = a
	if !r.isServed() {
		return nil
	}
	return r
}

// replyToQueries tells proxies whether this server would execute their requests. It has a goroutine of its own, because
// the workers may all be waiting for other servers.
func (ce *clusterEngine) replyToQueries() {
	for {
		select {
		case a := <-ce.queries:
			if r := ce.newAttemptedRequest(a); r != nil && ce.engine.isStarted() {
				ce.executor.Reply(nil, a, &proxy.Result{Outcome: proxy.Refused, Rank: r.rankAsExecutor(ce), View: ce.viewOf(r.streamKey())})
			}
		case <-ce.stop:
			return
		}
	}
}

// rankAsExecutor returns how well this server is suited to execute the attempt.
func (r *request) rankAsExecutor(ce *clusterEngine) proxy.Rank {
	a := r.execution.attempt
	k := r.streamKey()
	own := r.engine.opts.ServerName
	v, st := ce.viewOf(k), ce.node.State()
	if v.MetaIndex < a.View.MetaIndex && (a.View.IsPlaced() || ce.isOpen(k, &a.View)) {
		v = a.View // this server is behind, but has what the request needs
	}
	switch {
	case !v.HasSameStream(&a.View) || v.Group != a.View.Group:
		return proxy.Unfit
	case a.View.IsPlaced():
		return rankIf(a.View.Servers[0] == own, proxy.Responsible)
	case r.isAboutUnassignedLocalStream(&v):
		return proxy.Responsible + 1 // above the meta leader, which does not know the stream
	case !v.IsLive:
		return rankIf(st.Leads, proxy.Responsible)
	case !slices.ContainsFunc(v.Servers, st.IsPresent) && st.Leads && r.endpoint.effect == deletesStream:
		return proxy.StandIn // [JC-49]
	case v.Group != "":
		return r.rankAsReplica(ce, &v)
	case v.Servers[0] != own:
		return proxy.Unfit
	case ce.isStarting(): // this server does not know yet whether the stream was deleted
		return rankIf(a.Waited >= cluster.ElectionTimeout, proxy.StandIn)
	}
	return proxy.Responsible
}

func rankIf(isFit bool, rank proxy.Rank) proxy.Rank {
	if isFit {
		return rank
	}
	return proxy.Unfit
}

// rankAsReplica is rankAsExecutor for a replicated stream. The less a server has of the stream, the later it stands in.
func (r *request) rankAsReplica(ce *clusterEngine, v *proxy.View) proxy.Rank {
	rep, waited := ce.findReplica(r.streamKey(), v), r.execution.attempt.Waited
	isMember := slices.Contains(v.Servers, r.engine.opts.ServerName)
	if rep == nil {
		return rankIf(isMember && waited >= cluster.ElectionTimeout+standInDelay && r.mayStandInWithoutData(ce), proxy.StandIn)
	}
	switch l := rep.Leadership(); {
	case l.Leads && rep.IsCutOff():
		return proxy.Unfit // it may have been replaced
	case l.Leads:
		return proxy.Responsible + proxy.Rank(l.LastTerm.Number)
	case !isMember, l.Leader != "", waited < standInDelay, time.Since(l.Since) < cluster.ElectionTimeout:
		return proxy.Unfit
	case rep.IsNotYetVoter():
		isOverdue := waited >= 2*standInDelay && time.Since(l.Since) >= cluster.ElectionTimeout+standInDelay
		return rankIf(isOverdue && r.mayStandInWithoutData(ce), proxy.StandIn)
	}
	return proxy.StandIn
}

// mayStandInWithoutData reports whether a server that has nothing of the stream may respond. It can only delete the
// stream, or call it offline. That would be wrong while the bootstrap server has the data, and is merely slow to lead.
func (r *request) mayStandInWithoutData(ce *clusterEngine) bool {
	k, st := r.streamKey(), ce.node.State()
	a := ce.assignments.GetLive(k.Account, k.Stream)
	if a == nil || r.endpoint.effect == deletesStream {
		return true
	}
	return !a.HasMember(a.BootstrapServer) || st.MissingReplicaReason(a.BootstrapServer, k) != ""
}

// isOpen reports whether the live stream of a view is open on this server.
func (ce *clusterEngine) isOpen(k meta.Key, v *proxy.View) bool {
	acc := ce.engine.account(k.Account)
	if acc == nil || !v.IsLive || len(v.Servers) == 0 {
		return false
	}
	s := acc.stream(k.Stream)
	return s != nil && s.ID == v.StreamID
}

// findReplica returns this server's replica in the Raft group of a view, or nil.
func (ce *clusterEngine) findReplica(k meta.Key, v *proxy.View) *replica.Replica {
	acc := ce.engine.account(k.Account)
	if acc == nil {
		return nil
	}
	if rep := acc.replica(acc.stream(k.Stream)); rep != nil && rep.Group() == v.Group {
		return rep
	}
	return nil
}

// isAboutUnassignedLocalStream reports whether this server serves the request's stream, or has it offline, although the
// meta group does not know that stream.
func (r *request) isAboutUnassignedLocalStream(v *proxy.View) bool {
	k := r.streamKey()
	if v.IsLive || k.Stream == "" || r.endpoint.effect == createsStream {
		return false
	}
	acc := r.engine.account(k.Account)
	if acc == nil {
		return false
	}
	if s := acc.stream(k.Stream); s != nil {
		id := s.ID
		return id != v.StreamID && id != v.PreviousID && acc.isStreamLeader(s)
	}
	return acc.offlineReason(k.Stream) != "" && !acc.catalog.MayBeServedElsewhere(k.Stream)
}

// admitAttempt is request.admit for a proxy's attempt.
func (r *request) admitAttempt(ce *clusterEngine, resp response) *api.Error {
	x := &r.execution
	x.admittedAt = time.Now()
	if ce.executor.IsDue(x.attempt) && !ce.node.HasPassed(r.deadline()) {
		x.rank = r.rankAsExecutor(ce)
	}
	if x.rank == proxy.Unfit {
		return errNotExecuted
	}
	if err := r.checkPreconditions(); err != nil {
		return err
	}
	if err := r.checkStreamAvailable(ce); err != nil {
		return err
	}
	return r.fenceEarlierAttempts(ce, resp)
}

// deadline returns the time after which the request must not take effect, or 0 if there is none. A client that has
// given up on a removal goes on, and relies on what it stores afterwards. [JC-24]
func (r *request) deadline() cluster.Deadline {
	if a := r.execution.attempt; a != nil && r.endpoint.expires {
		return cluster.Deadline(a.Deadline)
	}
	return 0
}

// checkStreamAvailable notes which stream the handler may use. It returns an error if that stream cannot serve the
// request.
func (r *request) checkStreamAvailable(ce *clusterEngine) *api.Error {
	x, k := &r.execution, r.streamKey()
	v := &x.attempt.View
	if v.IsLive {
		x.streamID = v.StreamID
	}
	switch {
	case k.Stream == "", !v.IsLive && r.endpoint.effect == createsStream:
		return nil
	case !v.IsLive:
		return r.checkUnassignedStream(ce, k)
	case x.rank == proxy.StandIn:
		return r.checkStandIn(ce, k, v)
	case v.Group != "", r.account.stream(k.Stream) != nil:
		return nil
	case r.endpoint.effect == createsStream, r.endpoint.effect == deletesStream:
		return nil // a stream whose files are gone can be deleted, to free its name
	}
	return r.explainMissingStream(ce, k)
}

// checkUnassignedStream is checkStreamAvailable for a stream that the meta group does not have.
func (r *request) checkUnassignedStream(ce *clusterEngine, k meta.Key) *api.Error {
	x := &r.execution
	if x.rank > proxy.Responsible {
		if s := r.account.stream(k.Stream); s != nil {
			x.streamID = s.ID
		}
		return nil
	}
	if why := ce.regrouper.BootstrapWaitReason(k); why != "" {
		return api.ErrStreamOfflineReason.With(why)
	}
	// A meta leader that has been replaced without knowing it could deny a stream that exists.
	if ce.node.ReadIndex() != nil || r.rankAsExecutor(ce) != x.rank {
		return errNotExecuted
	}
	return nil
}

// checkStandIn returns the error for a request whose stream has no leader or server, or nil if the request needs
// neither.
func (r *request) checkStandIn(ce *clusterEngine, k meta.Key, v *proxy.View) *api.Error {
	c := r.endpoint
	rep := ce.findReplica(k, v)
	a := ce.assignments.GetLive(k.Account, k.Stream)
	switch {
	case v.Group == "" && v.Servers[0] == r.engine.opts.ServerName:
		return api.ErrStreamOffline // this server is starting
	case c.effect == deletesStream && ce.lacksMetaLeader():
		return api.ErrClusterNotAvail // the client would time out while this server waits for a meta leader
	case c.effect == deletesStream:
		return nil // deleting a stream needs only the meta group
	case a == nil || a.Forming:
		return api.ErrClusterNotAvail // hide the stream from clients, because its creation may yet be undone
	case rep == nil:
		return api.ErrStreamOffline
	case c.servedByFollower && rep.IsNotYetVoter():
		return api.ErrStreamOffline // this replica has not caught up, so its info would show an empty stream
	case c.servedByFollower && !ce.rulesOutLeader(rep):
		return api.ErrClusterNotAvail
	case c.servedByFollower, c.mayScaleDown && r.isScaleDownToSurvivingReplica(rep, a):
		return nil
	}
	return api.ErrClusterNotAvail
}

var errNotOnDisk = api.ErrStreamOfflineReason.With("it is not on the disk of the server that has it")

// explainMissingStream returns the error for an unreplicated stream that is assigned to this server, but was not open a
// moment ago. It returns nil if the stream is open after all, or offline.
func (r *request) explainMissingStream(ce *clusterEngine, k meta.Key) *api.Error {
	a, s, mayOpenLater := ce.awaitLocalStream(r.account, k.Stream)
	switch {
	case s != nil, r.account.offlineReason(k.Stream) != "" && !r.account.catalog.MayBeServedElsewhere(k.Stream):
		return nil
	case !a.IsLive() || r.rankAsExecutor(ce) != r.execution.rank:
		return errNotExecuted
	case mayOpenLater, a.StreamConfig.Storage == api.MemoryStorage: // a lost memory stream will be recreated
		return api.ErrStreamOffline
	}
	return errNotOnDisk
}

// checkIsIntended returns an error if the stream with the given ID is not the one that the request's proxy has named.
func (r *request) checkIsIntended(id string) *api.Error {
	switch x := &r.execution; {
	case x.attempt == nil, x.streamID == id:
		return nil
	case x.streamID == "":
		return api.ErrStreamNotFound
	}
	return errNotExecuted
}

// leaveToProxy reports whether the proxy must try again after an attempt has failed with err, and tells it so.
func (r *request) leaveToProxy(err *api.Error) bool {
	x := &r.execution
	if x.attempt == nil || err == nil {
		return false
	}
	isTemporary := errors.Is(err, api.ErrClusterNotAvail)
	mayBeDueToLeaderChange := isTemporary || (x.attempt.Kind == proxy.Change && !errors.Is(err, api.ErrStreamNotFound))
	switch {
	case err == errNotExecuted:
		r.endAttempt(proxy.Refused, nil)
		return true
	case err == errResponseLost, x.rank == proxy.StandIn, !mayBeDueToLeaderChange:
		return false
	}
	isOverdue := x.attempt.Waited+time.Since(x.admittedAt) >= cluster.ElectionTimeout
	if (!isTemporary || isOverdue) && r.rankAsExecutor(r.engine.cluster.Load()) == x.rank {
		return false
	}
	if r.endpoint.effect == changesInTurn && r.target == nil {
		r.endAttempt(proxy.Refused, nil)
	} else {
		r.endAttempt(proxy.Interrupted, nil)
	}
	return true
}

// endAttempt ends an attempt without ending its request. placement lists the servers for a new stream, or is nil.
func (r *request) endAttempt(outcome proxy.Outcome, placement []string) {
	ce, a := r.engine.cluster.Load(), r.execution.attempt
	result := &proxy.Result{Outcome: outcome, View: ce.viewOf(r.streamKey())}
	if placement != nil && result.View.HasSameStream(&a.View) {
		result.View.Servers = placement
	}
	r.responded = true
	ce.executor.Finish(r.publisher, a, result)
}

// respondToProxy ends an attempt and its request with a response.
func (r *request) respondToProxy(err *api.Error, header, body []byte) {
	x := &r.execution
	result := &proxy.Result{Rank: x.rank, Position: r.writePosition}
	if r.reply != "" {
		result.Header, result.Body = header, body
	}
	switch {
	case err == nil:
		result.Outcome = proxy.Succeeded
	case x.isFenced || !x.attempt.MayRepeat:
		result.Outcome = proxy.Failed
	default:
		result.Outcome = proxy.Unavailable
	}
	r.engine.cluster.Load().executor.Finish(r.publisher, x.attempt, result)
}

// drop ends a request without a response. p is the calling goroutine's publisher, or nil.
func (r *request) drop(p *core.Publisher) {
	r.responded = true
	if r.execution.attempt != nil {
		r.engine.cluster.Load().executor.Finish(p, r.execution.attempt, &proxy.Result{Outcome: proxy.Unavailable})
	}
}
