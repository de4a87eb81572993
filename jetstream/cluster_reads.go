package jetstream

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A direct get carries the position of the last write made on its connection (internal/core/position.go). A replica
// that has not reached that position holds the get, and asks the other servers which of them has reached it. The
// replica then serves the get itself if it has caught up meanwhile, and forwards the get otherwise. Asking first costs
// a round trip, but it ensures that no get is forwarded to a server that is down, and that no get receives two
// responses. [JC-83]

const (
	positionReachedMethod = "reached" // asks whether a server has reached a position; the body is a replicaPositionRequest
	creationTimeMethod    = "created" // asks the meta leader when a stream was created; the body is a meta.Key
	readMethod            = "read"    // forwards a direct get; the body is a forwardedDirectGet
)

const (
	// maxHeldReads is the maximum number of direct gets on one server that may be waiting for an up-to-date replica.
	maxHeldReads = 10_000
	// heldReadTimeout bounds the search for an up-to-date replica. It is longer than an election takes, but shorter
	// than the five seconds after which clients give up.
	heldReadTimeout = 4 * time.Second
	// readRetryInterval is the delay before a request is sent again to a server that has refused it.
	readRetryInterval = 20 * time.Millisecond
	// unassignedServerDelay is how long the search for an up-to-date replica waits before it also asks the servers that
	// are not in the stream's assignment.
	unassignedServerDelay = 200 * time.Millisecond
	// interestTimeout is how long a forwarded direct get waits for the subscription to its reply subject to reach this
	// server.
	interestTimeout = 500 * time.Millisecond
)

// delayedDirectGets contains the direct gets that are waiting for an up-to-date replica. Each queue has one goroutine,
// which searches for a replica on behalf of all gets in the queue.
type delayedDirectGets struct {
	mu     sync.Mutex // guards the fields below
	queues map[directGetQueueKey][]*stream.DirectGet
	count  int // number of held gets, including those that are popped but not finished
}

// directGetQueueKey identifies a queue in delayedDirectGets. Gets that require a request to the meta leader have a
// queue of their own, so that the other gets for the stream do not wait for that request.
type directGetQueueKey struct {
	meta.Key
	// needsMetaLeader is set if the get's position and the local replica have different creation times for the stream.
	// That means the stream was recreated. The meta leader must be asked which creation time is current.
	needsMetaLeader bool
}

// push adds g to a queue. It returns ok = false if there is no space for g. It returns first = true if the queue is
// new, in which case the caller must start a goroutine for the queue.
func (h *delayedDirectGets) push(k directGetQueueKey, g *stream.DirectGet) (ok, first bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.count >= maxHeldReads {
		return false, false
	}
	if h.queues == nil {
		h.queues = make(map[directGetQueueKey][]*stream.DirectGet)
	}
	waiting, running := h.queues[k]
	h.queues[k] = append(waiting, g)
	h.count++
	return true, !running
}

// popAll removes and returns all direct gets in a queue. It deletes a queue that was already empty. The done argument
// is the number of gets that the caller has finished since its last call. Those gets stop counting against
// maxHeldReads.
func (h *delayedDirectGets) popAll(k directGetQueueKey, done int) []*stream.DirectGet {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.count -= done
	gets := h.queues[k]
	h.queues[k] = nil
	if len(gets) == 0 {
		delete(h.queues, k)
	}
	return gets
}

func (h *delayedDirectGets) isEmpty() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.count == 0
}

// delayDirectGet holds a direct get that the local replica cannot serve yet, and reports whether it held the get. A get
// is held at most once.
func (e *Engine) delayDirectGet(g *stream.DirectGet) bool {
	ce := e.cluster.Load()
	if ce == nil || g.HasWaited {
		return false
	}
	g.HasWaited = true
	s := g.Stream
	return ce.holdDirectGet(directGetQueueKey{meta.Key{Account: s.Env.Account.Name(), Stream: s.Name}, g.MinPosition.Created != s.Created.UnixNano()}, g)
}

// holdDirectGet queues a get for the search of a replica, and reports whether there was space. g.Stream may be nil.
func (ce *clusterEngine) holdDirectGet(k directGetQueueKey, g *stream.DirectGet) bool {
	ok, first := ce.heldReads.push(k, g)
	if first {
		ce.engine.workers.Go("jetstream held reads", func() {
			p := ce.engine.broker.NewPublisher(core.KindJetStream)
			for gets := ce.heldReads.popAll(k, 0); len(gets) > 0; gets = ce.heldReads.popAll(k, len(gets)) {
				ce.dispatchDelayedDirectGets(p, k, gets)
				p.EndBatch()
			}
		})
	}
	return ok
}

// dispatchDelayedDirectGets passes each held get to a replica that has reached the get's position, or refuses the get
// if there is no such replica.
func (ce *clusterEngine) dispatchDelayedDirectGets(p *core.Publisher, k directGetQueueKey, gets []*stream.DirectGet) {
	needs := gets[0].MinPosition
	for _, g := range gets {
		if needs.Before(g.MinPosition) {
			needs = g.MinPosition
		}
	}
	found := ce.findCaughtUpReplica(k, needs)
	for _, g := range gets {
		// A get may require a position that no replica will reach: one in a deleted stream of the same name
		// (k.needsMetaLeader), or one beyond the stream leader's. In both cases the search has returned the leader's
		// position. No replica is ahead of the leader, so require that position instead.
		if found != nil && (k.needsMetaLeader || found.Position.Before(g.MinPosition)) {
			g.MinPosition = found.Position
		}
		if s := ce.localReplicaIfCaughtUp(k.Key, g.MinPosition); s != nil {
			g.Stream = s
			if ce.engine.enqueueDirectGet(g) {
				continue
			}
		} else if found != nil && found.Server != ce.engine.opts.ServerName {
			if ce.rpc.Notify(found.Server, readMethod, &forwardedDirectGet{k.Key, g.DirectRequest}) == nil {
				continue
			}
		}
		ce.refuseDirectGet(p, k.Key, g)
	}
}

// refuseDirectGet responds to a get for which no replica was found.
func (ce *clusterEngine) refuseDirectGet(p *core.Publisher, k meta.Key, g *stream.DirectGet) {
	if acc := ce.engine.broker.LookupAccount(k.Account); acc != nil {
		g.RespondWithoutReplica(p, acc, k.Stream)
	}
}

// localReplica returns this server's replica of a stream, or nil if there is none.
func (ce *clusterEngine) localReplica(k meta.Key) *stream.Stream {
	if acc := ce.engine.account(k.Account); acc != nil {
		if s := acc.stream(k.Stream); s != nil && !s.IsRelocated() {
			return s
		}
	}
	return nil
}

// localReplicaIfCaughtUp returns this server's replica of a stream if the replica has reached the given position, and
// nil otherwise.
func (ce *clusterEngine) localReplicaIfCaughtUp(k meta.Key, at core.StreamPosition) *stream.Stream {
	if s := ce.localReplica(k); s != nil && s.HasReached(at) {
		return s
	}
	return nil
}

// replicaPositionRequest asks a server whether its replica of a stream has reached a position, and so can serve the
// direct gets that require that position.
type replicaPositionRequest struct {
	Key         meta.Key            `json:"key"`
	MinPosition core.StreamPosition `json:"needs"`
}

// replicaPositionResponse is the response to a replicaPositionRequest from a server that has reached the position.
type replicaPositionResponse struct {
	Server   string              `json:"server"`
	Position core.StreamPosition `json:"position"`
}

// findCaughtUpReplica searches for a replica that has reached the position given by the needs argument. It returns the
// first such server, possibly this one, and its position. It returns nil if the stream is deleted or the search times
// out.
func (ce *clusterEngine) findCaughtUpReplica(k directGetQueueKey, needs core.StreamPosition) *replicaPositionResponse {
	ctx, cancel := context.WithTimeout(context.Background(), heldReadTimeout)
	defer cancel()
	canceled := func() bool { return ctx.Err() != nil || !ce.engine.isStarted() }
	if k.needsMetaLeader {
		created, ok := ce.requestStreamCreationTime(k.Key, canceled)
		if !ok {
			return nil
		}
		needs.Created, needs.Index = created, core.LatestPosition
	}
	own := ce.engine.opts.ServerName
	servers := ce.listReadCandidates(k.Key)
	found := make(chan *replicaPositionResponse, len(servers))
	for server, delay := range servers {
		ce.engine.workers.Go("jetstream held reads", func() {
			for ; waitOrDone(ctx, delay) && !canceled(); delay = readRetryInterval {
				if a, err := ce.requestReplicaPosition(server, &replicaPositionRequest{k.Key, needs}, canceled); err == nil {
					found <- a
					return
				}
			}
			if server == own {
				// Stop asking the other servers too: the search has timed out or been canceled, or this server is
				// stopping.
				cancel()
			}
		})
	}
	select {
	case a := <-found:
		return a
	case <-ctx.Done():
		return nil
	}
}

// listReadCandidates returns the servers that may have a replica of a stream. It maps each server to the delay before
// that server is asked. Servers outside the stream's assignment are included, because this server may know only an
// outdated assignment.
func (ce *clusterEngine) listReadCandidates(k meta.Key) map[string]time.Duration {
	own, st := ce.engine.opts.ServerName, ce.node.State()
	servers := make(map[string]time.Duration)
	// Include the members that are offline, because they may return before the search times out.
	for _, server := range append(st.OtherServers(own), st.Members...) {
		servers[server] = unassignedServerDelay
	}
	servers[own] = 0
	if a := ce.assignments.GetLive(k.Account, k.Stream); a != nil {
		for _, server := range a.Members {
			servers[server] = 0
		}
	}
	return servers
}

// waitOrDone waits for d and returns true. It returns false if ctx is done first.
func waitOrDone(ctx context.Context, d time.Duration) bool {
	if d == 0 {
		return true
	}
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

func (ce *clusterEngine) requestReplicaPosition(server string, q *replicaPositionRequest, canceled func() bool) (*replicaPositionResponse, error) {
	if server != ce.engine.opts.ServerName {
		a := new(replicaPositionResponse)
		return a, ce.rpc.Call(server, positionReachedMethod, q, a, canceled)
	}
	a, err := ce.reportReplicaPosition(q)
	if err != nil {
		return nil, err
	}
	return a, nil
}

// offerReplica handles positionReachedMethod. A follower on a stopping server declines, because it might have stopped
// when the other server's gets arrive. [JC-162]
func (ce *clusterEngine) offerReplica(q *replicaPositionRequest) (*replicaPositionResponse, *api.Error) {
	if ce.draining.Load() {
		if rep := ce.replicas.FindByStream(ce.localReplica(q.Key)); rep != nil && !rep.Leadership().Leads {
			return nil, api.ErrClusterNotAvail
		}
	}
	return ce.reportReplicaPosition(q)
}

// reportReplicaPosition reports whether the local replica has reached a position.
//
// Some positions are never reached, such as core.LatestPosition or an index that was lost in `midge js rescue`. A
// direct get that requires one must still be served. The leader has every acknowledged message, so it reports success
// for any index, once a majority has confirmed its leadership.
func (ce *clusterEngine) reportReplicaPosition(q *replicaPositionRequest) (*replicaPositionResponse, *api.Error) {
	s := ce.localReplica(q.Key)
	if s == nil {
		return nil, api.ErrStreamNotFound
	}
	rep := ce.replicas.FindByStream(s)
	if rep.IsCutOff() {
		return nil, api.ErrClusterNotAvail
	}
	at := s.Position()
	if at.Created != q.MinPosition.Created {
		return nil, api.ErrStreamNotFound
	}
	if at.Before(q.MinPosition) {
		if (rep != nil && !rep.Leadership().Leads) || s.RunLinearizableRead(func() {}) != nil {
			return nil, api.ErrClusterNotAvail
		}
		at = s.Position()
	}
	return &replicaPositionResponse{ce.engine.opts.ServerName, at}, nil
}

// requestStreamCreationTime asks the meta leader for the creation time of the current stream with key k. It returns
// false if there is no such stream. It also gives up and returns false as soon as canceled() is true.
func (ce *clusterEngine) requestStreamCreationTime(k meta.Key, canceled func() bool) (created int64, ok bool) {
	for ; !canceled(); <-time.After(readRetryInterval) {
		leader, known := ce.registrar.Leader()
		var refused *api.Error
		if known && leader == ce.engine.opts.ServerName {
			created, refused = ce.reportStreamCreationTime(&k)
			if refused == nil {
				return created, true
			}
		} else if known {
			err := ce.rpc.Call(leader, creationTimeMethod, &k, &created, func() bool {
				now, _ := ce.registrar.Leader()
				return now != leader || canceled()
			})
			if err == nil {
				return created, true
			}
			errors.As(err, &refused)
		}
		if refused != nil && refused.ErrCode == api.ErrStreamNotFound.ErrCode {
			return 0, false
		}
	}
	return 0, false
}

// reportStreamCreationTime tells another server when a stream was created, according to the meta group
// (creationTimeMethod).
func (ce *clusterEngine) reportStreamCreationTime(k *meta.Key) (int64, *api.Error) {
	if ce.node.ReadIndex() != nil {
		return 0, api.ErrClusterNotAvail
	}
	if a := ce.assignments.GetLive(k.Account, k.Stream); a != nil {
		return a.Created.UnixNano(), nil
	}
	return 0, api.ErrStreamNotFound
}

// forwardedDirectGet is a direct get that is forwarded to another server.
type forwardedDirectGet struct {
	Key meta.Key `json:"key"`
	stream.DirectRequest
}

// serveForwardedDirectGet queues a direct get that another server has held and then forwarded to this server.
func (ce *clusterEngine) serveForwardedDirectGet(p *core.Publisher, f *forwardedDirectGet) {
	var s *stream.Stream
	if acc := ce.engine.account(f.Key.Account); acc != nil {
		s = acc.stream(f.Key.Stream) // if it is relocated, the get is held once more
	}
	g := &stream.DirectGet{DirectRequest: f.DirectRequest, Stream: s, Caller: rpc.CallerOfReply(f.Reply), HasWaited: true}
	if s == nil { // the replica has been closed since it reported its position [JC-125]
		if !ce.holdDirectGet(directGetQueueKey{Key: f.Key}, g) {
			ce.refuseDirectGet(p, f.Key, g)
		}
		return
	}
	serve := func(p *core.Publisher) {
		if !ce.engine.enqueueDirectGet(g) {
			g.RespondNoCurrentReplica(p)
		}
	}
	if s.Env.Account.HasInterest(f.Reply) {
		serve(p)
		return
	}
	// The get arrived through another server, and may have overtaken the subscription to its reply subject.
	ce.engine.workers.Go("jetstream held reads", func() {
		ce.engine.broker.PingRoutesAndWait(interestTimeout)
		p := ce.engine.broker.NewPublisher(core.KindJetStream)
		serve(p)
		p.EndBatch()
	})
}
