package jetstream

import (
	"encoding/json"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// By the time the queue is full (10,000 requests by default), the clients that sent the requests have probably timed
// out. Serving the oldest request first would help nobody, and later requests would wait just as long. So all queued
// requests are dropped together with an error, which lets the server respond to new requests in time. [J-128]

// errTooManyRequests has the code on which clients try again.
var errTooManyRequests = withDetail(api.ErrClusterNotAvail, "too many API requests are waiting")

// enqueueRequest queues a request for the workers, and reports whether the engine is running. If the queue is full, it
// drops the request along with the requests that are already queued. p may be nil.
func (e *Engine) enqueueRequest(p *core.Publisher, who rpc.Caller, r *request) bool {
	started, dropped := e.pushOrDropRequests(who, r)
	if len(dropped) > 0 {
		e.reportDroppedRequests(r.subject, len(dropped))
	}
	for _, r := range dropped {
		r.refuseForOverload(p)
	}
	if p != nil && p.MayWait() && e.requests.IsCrowded() {
		p.Throttle(e.requests)
	}
	return started
}

// refuseForOverload responds to a request that will not run. To be cheap, it loads no account and publishes no audit
// advisory. p is the calling goroutine's publisher, or nil.
func (r *request) refuseForOverload(p *core.Publisher) {
	e := r.engine
	body, err := json.Marshal(api.Response{Type: api.TypeOf(r.endpoint.typ), Error: errTooManyRequests})
	if err != nil || r.reply == "" {
		r.drop(p)
		return
	}
	if a := r.execution.attempt; a != nil {
		e.cluster.Load().executor.Finish(p, a, &proxy.Result{Outcome: proxy.Unavailable, Body: body})
		return
	}
	own := e.broker.BorrowPublisher()
	defer e.broker.ReturnPublisher(own)
	own.DelegateFlush(p)
	r.publishResponse(own, core.StreamPosition{}, nil, body)
}

// reportDroppedRequests reports that n requests were dropped when one with the given subject arrived.
func (e *Engine) reportDroppedRequests(subject string, n int) {
	e.system.RecordDropsOn(nil, drops.TooManyRequests, int64(n), func() drops.Record { return drops.Record{Subject: subject, Messages: int64(n)} })
	e.log.Warnf("JetStream API queue limit reached: %d requests are dropped", n)
	p := e.broker.BorrowPublisher()
	defer e.broker.ReturnPublisher(p)
	e.publishAdvisory(p, e.system, events.AdvisoryPrefix+"API.LIMIT_REACHED", "advisory.v1.api_limit_reached", func(ev events.Advisory) any {
		return &events.APILimitAdvisory{Advisory: ev, Server: e.opts.ServerName, Dropped: n}
	})
}

// pushOrDropRequests queues a request, or returns the requests that it dropped because the queue is full. Info requests
// have their own limit; exceeding it drops only info requests.
func (e *Engine) pushOrDropRequests(who rpc.Caller, r *request) (started bool, dropped []*request) {
	e.mu.RLock()
	defer e.mu.RUnlock()
	if !e.started {
		return false, nil
	}
	dropsOnlyInfo := r.endpoint.isInfo && e.numInfoRequests.Add(1) > int64(e.opts.MaxInfoRequests)
	if !dropsOnlyInfo && e.requests.Push(who, r) {
		return true, nil
	}
	dropped = append(dropped, r)
	e.requests.Drop(func(r *request) bool {
		if dropsOnlyInfo && !r.endpoint.isInfo {
			return false
		}
		dropped = append(dropped, r)
		return true
	})
	for _, r := range dropped {
		r.releaseInfoSlot()
	}
	return true, dropped
}

// releaseInfoSlot removes an info request from Engine.numInfoRequests, where it was counted when it was queued.
func (r *request) releaseInfoSlot() {
	if r.endpoint.isInfo {
		r.engine.numInfoRequests.Add(-1)
	}
}
