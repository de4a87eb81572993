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

// passedRequest is a request that a former leader passes to its successor.
type passedRequest struct {
	forwardedRequest
	Term uint64 `json:"term"` // the only term whose leader may execute the request
}

// passOnIfFormerLeader passes a request to the successor of this server, if this server has just lost the leadership of
// the request's stream and has not executed the request. It reports whether the request must be refused instead: it arrived
// while this server was the leader, so no other server has kept it, and it is part of a backlog that is too long to pass on.
func (r *request) passOnIfFormerLeader(ce *clusterEngine, leadership *replica.Leadership) (mustRefuse bool) {
	if leadership == nil || leadership.Leads {
		return false
	}
	term, wasQueued := leadership.LastTerm, !r.arrived.IsZero()
	arrivedInTerm, isLate := wasQueued && r.arrived.Before(term.Ended), time.Since(term.Ended) > passWindow
	// A request that has been queued since before this server's term is up to the leader before it, which may have executed it.
	predatesTerm := wasQueued && r.arrived.Before(term.Began)
	if (isLate && !arrivedInTerm) || predatesTerm || !r.canBePassed() || ce.broadcast.dedupe.IsAdmitted(r.keyForDedupe(r.existingStreamName())) {
		return false
	}
	// If the successor does not take a repeatable request, the client's server retries it.
	passed := !isLate && r.passToSuccessor(ce, term, passDelay, arrivedInTerm && !r.isRepeatable())
	return arrivedInTerm && !passed
}

// canBePassed reports whether a successor could recognize the request as one that it has executed. That needs a reply subject
// that a service import has generated.
func (r *request) canBePassed() bool {
	return r.clientAccount != r.engine.system && strings.Contains(r.reply, protocol.ServiceReplyPrefix)
}

// passToSuccessor starts to pass a request to the leader of the term that follows ended, after a delay, and reports whether it
// did. If owesResponse is true and the successor does not take the request, the client gets an error.
func (r *request) passToSuccessor(ce *clusterEngine, ended replica.Term, delay time.Duration, owesResponse bool) bool {
	a := r.account.assignment(r.existingStreamName())
	if !a.IsReplicated() || !r.canBePassed() {
		return false
	}
	if ce.broadcast.numPassedRequests.Add(1) > maxHeldRequests {
		ce.broadcast.numPassedRequests.Add(-1)
		return false
	}
	passed := *r // the caller still uses r
	passed.forwardingInfo = forwardingInfo{StreamName: a.StreamConfig.Name, MayBeDuplicate: true, HeldForStreamID: a.ID}
	ce.engine.workers.Go("jetstream passed request", func() {
		defer ce.broadcast.numPassedRequests.Add(-1)
		if delay > 0 && !passed.account.sleep(delay) {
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
// request has been taken care of.
func (r *request) offerToSuccessor(ce *clusterEngine, ended replica.Term) (taken bool) {
	q := &passedRequest{*r.toForwarded(r.forwardingInfo), ended.Number + 1}
	stopping := func() bool { return !ce.engine.isStarted() }
	for deadline := time.Now().Add(cluster.ElectionTimeout); !r.hasResponseFromOtherServer(); {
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
	if r == nil {
		return false, api.ErrClusterNotAvail
	}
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
