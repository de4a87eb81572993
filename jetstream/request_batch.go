package jetstream

import (
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A client's requests are executed and responded to in order. Consecutive requests about one stream need not wait for
// each other, though: they run in one turn of the stream, and share its commit, the wait for the routes and the socket
// write.

// maxBatchedRequests limits how many requests share a turn. Each may sync a consumer's file, which delays all
// responses.
const maxBatchedRequests = 32

// streamCall is the part of a handler that runs in a turn of the request's stream.
type streamCall struct {
	// run is called on the stream's goroutine.
	run func()
	// finish returns the request's result. failed is the error of the turn's commit, or stream.ErrStreamGone.
	finish func(failed error) *api.Error
	// precedesDeliveries is set if the response must be sent before the stream delivers another message. finish is then
	// called on the stream's goroutine, unless the turn has failed.
	precedesDeliveries bool
	// deletedConsumer is the name of the consumer that run deletes, if it deletes one.
	deletedConsumer string

	response response
	hasRun   bool
	failed   error
	result   *api.Error
}

// requestBatch collects consecutive requests of one caller about one stream. Only one goroutine uses it.
type requestBatch struct {
	publisher *core.Publisher
	requests  []*request
}

// prepareFor runs the collected requests, unless r can join them.
func (b *requestBatch) prepareFor(r *request) {
	if len(b.requests) > 0 && (!r.endpoint.batches || r.streamName() != b.requests[0].target.Name) {
		b.run()
	}
}

// add adds a request whose handler has set request.call.
func (b *requestBatch) add(r *request) {
	if n := len(b.requests); n > 0 {
		last := b.requests[n-1]
		overtakes := r.call.precedesDeliveries && !last.call.precedesDeliveries
		if overtakes || n == maxBatchedRequests || last.target != r.target {
			b.run()
		}
	}
	b.requests = append(b.requests, r)
}

// run executes the collected requests, and responds to them.
func (b *requestBatch) run() {
	requests := b.requests
	if len(requests) == 0 {
		return
	}
	b.requests = nil
	for rest := requests; len(rest) > 0; {
		rest = runInOneTurn(rest)
	}
	requests = slices.DeleteFunc(requests, func(r *request) bool { return r.responded })
	for _, r := range requests {
		r.runWithRecovery(func() { r.call.result = r.finishCall(r.call) })
	}
	if i := slices.IndexFunc(requests, func(r *request) bool { return r.mustAwaitInterest(r.call.result) }); i >= 0 {
		b.publisher.EndBatch()
		// One wait serves all requests, provided that it includes the gateways if any request needs that.
		requests[max(i,
			slices.IndexFunc(requests, func(r *request) bool { return r.mustAwaitInterest(r.call.result) && r.isFromOtherCluster() }))].awaitInterest()
	}
	for _, r := range requests {
		r.runWithRecovery(func() { r.respondOnce(r.call.response, r.call.result) })
	}
	b.publisher.EndBatch()
}

// runInOneTurn runs the calls of requests on their stream, and waits for the commit. It returns the requests behind one
// that has started a long removal. Finishing that for them would put all of it into one Raft entry. [JC-191]
func runInOneTurn(requests []*request) (rest []*request) {
	s := requests[0].target
	for _, r := range requests {
		r.call.failed = stream.ErrStreamGone
	}
	// The error can be ignored, because each call gets its own. They may differ, since a call can commit early.
	_ = s.Inspect(func() {
		s.RemoveConsumerFiles(listDeletedConsumers(requests))
		for i, r := range requests {
			if i > 0 && s.IsRemoving() {
				rest = requests[i:]
				return
			}
			c := r.call
			c.hasRun = true
			c.run()
			s.AfterTurn(func(failed error) {
				// On a follower the call has failed, and requestBatch.run leaves the request to its proxy.
				c.failed = failed
				if failed == nil && c.precedesDeliveries && s.IsLeader() {
					r.respondOnce(c.response, c.finish(nil))
				}
			})
		}
	})
	return rest
}

// listDeletedConsumers returns the consumers that the calls of requests will delete. Call it on their stream's
// goroutine.
func listDeletedConsumers(requests []*request) (names []string) {
	for _, r := range requests {
		if r.call.deletedConsumer != "" && r.target.IsLeader() && r.mayExecute(r.target) {
			names = append(names, r.call.deletedConsumer)
		}
	}
	return names
}

// runCallNow runs r.call outside any batch, for a handler that needs its result.
func (r *request) runCallNow() *api.Error {
	runInOneTurn([]*request{r})
	c := r.call
	r.call = nil
	return r.finishCall(c)
}

// finishCall returns the result of a call. If the stream was closed for a moment and has refused the call, the proxy
// tries again.
func (r *request) finishCall(c *streamCall) *api.Error {
	if !c.hasRun && r.wasStreamClosedMidRequest() {
		return errNotExecuted
	}
	return c.finish(c.failed)
}
