package jetstream

import (
	"slices"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// By the time the queue is full (10,000 requests by default), the clients that sent the requests have long timed out.
// Serving the oldest request first would help nobody, and later requests would wait just as long. So all queued
// requests are dropped together, which lets the server respond to new requests in time. [J-128]

// enqueueRequest queues a request for the workers. If the queue is full, it drops the request along with the requests that
// are already queued.
func (e *Engine) enqueueRequest(p *core.Publisher, who rpc.Caller, r *request) bool {
	started, dropped := e.pushOrDropRequests(who, r)
	if dropped > 0 {
		e.system.RecordDrops(drops.TooManyRequests, int64(dropped), func() drops.Example { return drops.Example{Subject: r.subject, Messages: int64(dropped)} })
		e.log.Warnf("JetStream API queue limit reached: %d requests are dropped", dropped)
		e.publishAdvisory(p, e.system, events.AdvisoryPrefix+"API.LIMIT_REACHED", "advisory.v1.api_limit_reached", func(ev events.Advisory) any {
			return &events.APILimitAdvisory{Advisory: ev, Server: e.opts.ServerName, Dropped: dropped}
		})
	}
	return started
}

// pushOrDropRequests queues a request, or returns how many requests it dropped because the queue is full. Read-only
// requests have their own limit; exceeding it drops only read-only requests.
func (e *Engine) pushOrDropRequests(who rpc.Caller, r *request) (started bool, dropped int) {
	e.mu.RLock()
	defer e.mu.RUnlock()
	if !e.started {
		return false, 0
	}
	unwanted := func(*request) bool { return true }
	if r.isReadOnly() && e.numInfoRequests.Add(1) > int64(e.opts.MaxInfoRequests) {
		unwanted = (*request).isReadOnly
	} else if e.requests.Push(who, r) {
		return true, 0
	}
	r.releaseReadOnlySlot()
	return true, 1 + e.requests.Drop(func(r *request) bool {
		if !unwanted(r) {
			return false
		}
		r.releaseReadOnlySlot()
		return true
	})
}

// isReadOnly reports whether the request changes nothing. [jetstream-api.md 2]
func (r *request) isReadOnly() bool {
	return slices.Contains([]string{"INFO", "NAMES", "LIST"}, r.tokens[min(1, len(r.tokens)-1)])
}

// releaseReadOnlySlot removes a read-only request from Engine.numInfoRequests, where it was counted when it was queued.
func (r *request) releaseReadOnlySlot() {
	if r.isReadOnly() {
		r.engine.numInfoRequests.Add(-1)
	}
}
