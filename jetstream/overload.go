package jetstream

import (
	"slices"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// When ten thousand calls wait, their callers have timed out long ago. Answering the
// oldest first would help nobody, and the next ones would wait as long: so all waiting
// calls are dropped together, and the server answers in time again. [J-128]

// enqueue hands a call to the workers, or drops it and others with it.
func (e *Engine) enqueue(p *core.Publisher, who rpc.Caller, r *request) bool {
	started, dropped := e.admit(who, r)
	if dropped > 0 {
		e.system.Drop(drops.TooManyRequests, int64(dropped), func() drops.Example { return drops.Example{Subject: r.subject, Messages: int64(dropped)} })
		e.log.Warnf("JetStream API queue limit reached: %d requests are dropped", dropped)
		e.advise(p, e.system, events.AdvisoryPrefix+"API.LIMIT_REACHED", "advisory.v1.api_limit_reached", func(ev events.Advisory) any {
			return &events.LimitAdvisory{Advisory: ev, Server: e.opts.ServerName, Dropped: dropped}
		})
	}
	return started
}

// admit queues a call, or returns how many calls it dropped because the queue is full. Read-only
// calls have their own limit; exceeding it drops only read-only calls.
func (e *Engine) admit(who rpc.Caller, r *request) (started bool, dropped int) {
	e.mu.RLock()
	defer e.mu.RUnlock()
	if !e.started {
		return false, 0
	}
	unwanted := func(*request) bool { return true }
	if r.isReadOnly() && e.infoRequests.Add(1) > int64(e.opts.MaxInfoRequests) {
		unwanted = (*request).isReadOnly
	} else if e.requests.Push(who, r) {
		return true, 0
	}
	r.finish()
	return true, 1 + e.requests.Drop(func(r *request) bool {
		if !unwanted(r) {
			return false
		}
		r.finish()
		return true
	})
}

// isReadOnly reports whether the call changes nothing. [jetstream-api.md 2]
func (r *request) isReadOnly() bool {
	return slices.Contains([]string{"INFO", "NAMES", "LIST"}, r.tokens[min(1, len(r.tokens)-1)])
}

// finish undoes admit's count of read-only calls.
func (r *request) finish() {
	if r.isReadOnly() {
		r.engine.infoRequests.Add(-1)
	}
}
