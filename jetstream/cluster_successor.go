package jetstream

import (
	"strings"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/protocol"
)

// During a leader change, a request may reach the successor before it leads, and the former leader after it has stepped
// down. Neither executes it. The client's server cannot repeat the request, because a delete or a purge must not be
// executed twice. But each of the two servers knows what it has executed. So the former leader passes the requests that it
// has not executed to its successor, which executes those that are new to it. [JC-23] [JC-40]
//
// A passed request is valid only for the very next Raft term. In a later term, a leader in between may have executed it. A
// successor that has stepped down in turn passes the request on, for the term after its own.

const (
	// passWindow is how long after the end of its term a former leader passes on the requests that it receives.
	passWindow = cluster.ElectionTimeout
	// passDelay is how long a former leader waits before it passes on a request that it has merely seen. The successor has
	// usually received the request itself. The delay keeps the copy from overtaking earlier requests of the same client.
	passDelay = 50 * time.Millisecond
	// maxPassedTermAge is how long after the start of its term a successor accepts passed requests. It must still remember
	// all requests of that term, and rpc.RequestDeduplicator may forget a request after five seconds.
	maxPassedTermAge = 4 * time.Second
	// passRetryInterval is how often a former leader checks whether its successor has begun to serve the stream.
	passRetryInterval = 10 * time.Millisecond
)

// errNotExecuted is the result of a handler that found this server to be a follower, and left the stream unchanged. It is
// recognized by its address. To a client it is api.ErrClusterNotAvail.
var errNotExecuted = new(*api.ErrClusterNotAvail)

// passedRequest is a request that a former leader passes to its successor.
type passedRequest struct {
	forwardedRequest
	Term uint64 `json:"term"` // the only term whose leader may execute the request
}

// passOnIfFormerLeader passes a request to the successor of this server, if this server has just lost the leadership of
// the request's stream and has not executed the request.
func (r *request) passOnIfFormerLeader(ce *clusterEngine, leadership *replica.Leadership) {
	if leadership == nil || leadership.Leads || time.Since(leadership.LastTerm.Ended) > passWindow {
		return
	}
	// A request that has been queued since before this server's term is up to the leader before it, which may have executed it.
	predatesTerm := !r.arrived.IsZero() && r.arrived.Before(leadership.LastTerm.Began)
	if !predatesTerm && !ce.dedupe.IsAdmitted(r.keyForDedupe(r.streamName())) {
		r.passToSuccessor(ce, leadership.LastTerm, false)
	}
}

// passToSuccessor starts to pass a request to the leader of the term that follows ended, and reports whether it did. If
// owesResponse is true and the successor does not take the request, the client gets an error.
func (r *request) passToSuccessor(ce *clusterEngine, ended replica.Term, owesResponse bool) bool {
	a := r.account.assignment(r.streamName())
	// Only a reply subject that a service import has generated lets the successor recognize a request that it has executed.
	if !a.IsReplicated() || r.clientAccount == r.engine.system || !strings.Contains(r.reply, protocol.ServiceReplyPrefix) {
		return false
	}
	if ce.numPassedRequests.Add(1) > maxHeldRequests {
		ce.numPassedRequests.Add(-1)
		return false
	}
	passed := *r // the caller still uses r
	passed.forwardingInfo = forwardingInfo{StreamName: a.StreamConfig.Name, MayBeDuplicate: true, HeldForStreamID: a.ID}
	ce.engine.workers.Go("jetstream passed request", func() {
		defer ce.numPassedRequests.Add(-1)
		if !owesResponse && !passed.account.sleep(passDelay) {
			return
		}
		if !passed.offerToSuccessor(ce, ended) && owesResponse {
			passed.publisher = ce.engine.broker.NewPublisher(core.KindJetStream)
			passed.respond(nil, api.ErrClusterNotAvail)
			passed.publisher.EndBatch()
		}
	})
	return true
}

// offerToSuccessor waits for the leader of the term that follows ended, and sends it the request. It reports whether the
// request has been taken care of. An earlier version of midge refuses the request.
func (r *request) offerToSuccessor(ce *clusterEngine, ended replica.Term) (taken bool) {
	q := &passedRequest{*r.toForwarded(r.forwardingInfo), ended.Number + 1}
	stopping := func() bool { return !ce.engine.isStarted() }
	for deadline := time.Now().Add(cluster.ElectionTimeout); !r.wasAnsweredByOtherServer(); {
		if ended.Successor == "" {
			rep := r.account.replica(r.account.stream(r.StreamName))
			if rep == nil {
				return false
			}
			last := rep.Leadership().LastTerm
			if last.Number != ended.Number {
				return false
			}
			ended = last
		}
		if ended.Successor != "" {
			if err := ce.rpc.Call(ended.Successor, passMethod, q, &taken, stopping); err != nil || taken {
				return taken
			}
		}
		if time.Now().After(deadline) || !r.account.sleep(passRetryInterval) {
			return false
		}
	}
	return true
}

// servePassedRequest handles a request from the former leader of a stream. It returns false, and no error, if this server
// has not begun to serve the stream yet.
func (ce *clusterEngine) servePassedRequest(p *core.Publisher, q *passedRequest) (taken bool, err *api.Error) {
	acc := ce.engine.account(q.Account)
	if acc == nil {
		return false, api.ErrClusterNotAvail
	}
	rep := acc.replica(acc.stream(q.StreamName))
	if rep == nil {
		return false, api.ErrClusterNotAvail
	}
	switch last := rep.Leadership().LastTerm; {
	case last.Number < q.Term:
		return false, nil
	case last.Number > q.Term || time.Since(last.Began) > maxPassedTermAge:
		return false, api.ErrClusterNotAvail
	}
	r := ce.engine.newForwardedRequest(p, &q.forwardedRequest)
	r.term, r.wasPassed = q.Term, true
	r.serveWithPanicRecovery()
	return true, nil
}

// shouldRespondToPassed is shouldRespond for a request from a former leader.
func (r *request) shouldRespondToPassed(ce *clusterEngine, leadership *replica.Leadership) bool {
	if leadership == nil || leadership.LastTerm.Number != r.term {
		return false
	}
	r.passOnIfFormerLeader(ce, leadership)
	return leadership.Leads
}
