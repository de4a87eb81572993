package jetstream

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A direct get carries the position up to which its connection has written (core/position.go). A replica that
// is behind that position holds the get, and asks the other servers which of them has reached it. It then
// serves the get itself if it has caught up meanwhile, and forwards it otherwise. Asking first costs a round
// trip, but no get is sent to a server that is down, and none gets two responses. [JC-83]

const (
	reachedMethod = "reached" // has the server reached a position? The body is a positionRequest
	createdMethod = "created" // to the meta leader: when was the current stream with a meta.Key created?
	readMethod    = "read"    // a direct get; the body is a forwardedRead
)

const (
	// maxHeldReads bounds the direct gets that wait for a replica, on one server.
	maxHeldReads = 10_000
	// heldReadTimeout is how long a replica is searched for. It outlasts an election, and clients give up
	// after five seconds.
	heldReadTimeout = 4 * time.Second
	// readRetryInterval is the pause before a request that a server has refused is repeated.
	readRetryInterval = 20 * time.Millisecond
	// outsiderDelay delays the requests to servers that have no replica as far as this one knows.
	outsiderDelay = 200 * time.Millisecond
	// interestTimeout bounds the wait for the subscription to a forwarded get's reply subject.
	interestTimeout = 500 * time.Millisecond
)

// heldReads are the direct gets that wait for a replica. Those of one queue share a goroutine and its requests
// to other servers.
type heldReads struct {
	mu     sync.Mutex // guards the fields below
	queues map[readQueueKey][]*stream.DirectGet
	count  int
}

// readQueueKey names a queue. Gets that need the meta leader have their own, so that others do not wait
// for that.
type readQueueKey struct {
	meta.Key
	needsMeta bool // the position is not in the stream that this server has
}

// push reports whether there was space for g, and whether its queue needs a goroutine.
func (h *heldReads) push(k readQueueKey, g *stream.DirectGet) (ok, first bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.count >= maxHeldReads {
		return false, false
	}
	if h.queues == nil {
		h.queues = make(map[readQueueKey][]*stream.DirectGet)
	}
	waiting, running := h.queues[k]
	h.queues[k] = append(waiting, g)
	h.count++
	return true, !running
}

// take removes and returns the gets of a queue. done is the number of gets that the caller has finished since
// its last call. An empty queue is deleted.
func (h *heldReads) take(k readQueueKey, done int) []*stream.DirectGet {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.count -= done
	gets := h.queues[k]
	if h.queues[k] = nil; len(gets) == 0 {
		delete(h.queues, k)
	}
	return gets
}

// holdRead holds a get that its replica cannot serve yet, and reports whether it did. A get is held only once.
func (e *Engine) holdRead(g *stream.DirectGet) bool {
	ce := e.cluster.Load()
	if ce == nil || g.Held {
		return false
	}
	g.Held = true
	s := g.Stream
	k := readQueueKey{meta.Key{Account: s.Env.Account.Name(), Stream: s.Name}, g.Needs.Created != s.Created.UnixNano()}
	ok, first := ce.heldReads.push(k, g)
	if first {
		ce.engine.workers.Go("jetstream held reads", func() {
			p := ce.engine.broker.NewPublisher(core.KindJetStream)
			for gets := ce.heldReads.take(k, 0); len(gets) > 0; gets = ce.heldReads.take(k, len(gets)) {
				ce.releaseReads(p, k, gets)
				p.EndBatch()
			}
		})
	}
	return ok
}

// releaseReads finds a replica for each get, or fails it.
func (ce *clusterEngine) releaseReads(p *core.Publisher, k readQueueKey, gets []*stream.DirectGet) {
	needs := gets[0].Needs
	for _, g := range gets {
		if needs.Before(g.Needs) {
			needs = g.Needs
		}
	}
	found := ce.findReplica(k, needs)
	for _, g := range gets {
		if found != nil && (k.needsMeta || found.Position.Before(g.Needs)) { // a leader has reported the latest position
			g.Needs = found.Position
		}
		if s := ce.replicaAt(k.Key, g.Needs); s != nil {
			if g.Stream = s; ce.engine.enqueueRead(g) {
				continue
			}
		} else if found != nil && found.Server != ce.engine.opts.ServerName {
			if ce.rpc.Notify(found.Server, readMethod, &forwardedRead{k.Key, g.DirectRequest}) == nil {
				continue
			}
		}
		g.Refuse(p)
	}
}

// localReplica returns this server's replica of a stream, nil if it has none.
func (ce *clusterEngine) localReplica(k meta.Key) *stream.Stream {
	if acc := ce.engine.account(k.Account); acc != nil {
		return acc.stream(k.Stream)
	}
	return nil
}

// replicaAt is localReplica for a replica that has reached a position.
func (ce *clusterEngine) replicaAt(k meta.Key, at core.Position) *stream.Stream {
	if s := ce.localReplica(k); s != nil && s.HasReached(at) {
		return s
	}
	return nil
}

// positionRequest asks whether a server can serve direct gets that must not miss a position.
type positionRequest struct {
	Key   meta.Key      `json:"key"`
	Needs core.Position `json:"needs"`
}

// reachedPosition is the response of a server that can.
type reachedPosition struct {
	Server   string        `json:"server"`
	Position core.Position `json:"position"`
}

// findReplica returns the first server that has reached a position, which may be this one. It returns nil if
// the stream is deleted or no server is found in time.
func (ce *clusterEngine) findReplica(k readQueueKey, needs core.Position) *reachedPosition {
	ctx, cancel := context.WithTimeout(context.Background(), heldReadTimeout)
	defer cancel()
	canceled := func() bool { return ctx.Err() != nil || !ce.engine.isStarted() }
	if k.needsMeta {
		created, ok := ce.findCreated(k.Key, canceled)
		if !ok {
			return nil
		}
		needs.Created, needs.Index = created, core.Latest
	}
	own := ce.engine.opts.ServerName
	servers := ce.listCandidates(k.Key)
	found := make(chan *reachedPosition, len(servers))
	for server, delay := range servers {
		ce.engine.workers.Go("jetstream held reads", func() {
			for ; waitOrDone(ctx, delay) && !canceled(); delay = readRetryInterval {
				if a, err := ce.requestPosition(server, &positionRequest{k.Key, needs}, canceled); err == nil {
					found <- a
					return
				}
			}
			if server == own {
				cancel() // this server may be stopping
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

// listCandidates returns the servers that may have a replica of a stream, and how long to wait before
// each is asked. This server's view may be as far behind as its replica.
func (ce *clusterEngine) listCandidates(k meta.Key) map[string]time.Duration {
	own, st := ce.engine.opts.ServerName, ce.node.State()
	servers := make(map[string]time.Duration)
	for _, server := range append(st.Others(own), st.Members...) { // an absent one may be back in time
		servers[server] = outsiderDelay
	}
	servers[own] = 0
	if a := ce.assignments.Live(k.Account, k.Stream); a != nil {
		for _, server := range a.Members {
			servers[server] = 0
		}
	}
	return servers
}

// waitOrDone waits for a while, and returns false if ctx ends first.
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

func (ce *clusterEngine) requestPosition(server string, q *positionRequest, canceled func() bool) (*reachedPosition, error) {
	if server != ce.engine.opts.ServerName {
		a := new(reachedPosition)
		return a, ce.rpc.Call(server, reachedMethod, q, a, canceled)
	}
	a, err := ce.reportPosition(q)
	if err != nil {
		return nil, err
	}
	return a, nil
}

// reportPosition responds to reachedMethod. A leader that a majority confirms has all that was ever
// acknowledged, so it can serve any index: core.Latest, or one that a rescue has left behind.
func (ce *clusterEngine) reportPosition(q *positionRequest) (*reachedPosition, *api.Error) {
	s := ce.localReplica(q.Key)
	if s == nil {
		return nil, api.ErrStreamNotFound
	}
	at := s.Position()
	if at.Created != q.Needs.Created {
		return nil, api.ErrStreamNotFound
	}
	if at.Before(q.Needs) {
		if rep := ce.replicas.OfStream(s); rep != nil && !rep.Leadership().Leads || s.Read(func() {}) != nil {
			return nil, api.ErrClusterNotAvail
		}
		at = s.Position()
	}
	return &reachedPosition{ce.engine.opts.ServerName, at}, nil
}

// findCreated asks the meta leader which stream has a name now. It returns false if none has, or if
// there is no response before vain returns true.
func (ce *clusterEngine) findCreated(k meta.Key, canceled func() bool) (created int64, ok bool) {
	for ; !canceled(); <-time.After(readRetryInterval) {
		leader, known := ce.registrar.Leader()
		var refused *api.Error
		if known && leader == ce.engine.opts.ServerName {
			if created, refused = ce.reportCreated(&k); refused == nil {
				return created, true
			}
		} else if known {
			err := ce.rpc.Call(leader, createdMethod, &k, &created, func() bool {
				now, _ := ce.registrar.Leader()
				return now != leader || canceled()
			})
			if err == nil {
				return created, true
			}
			errors.As(err, &refused)
		}
		switch {
		case refused == nil:
		case refused.ErrCode == api.ErrBadRequest.ErrCode: // from an earlier version
			created, refused = ce.assignedCreated(k)
			return created, refused == nil
		case refused.ErrCode == api.ErrStreamNotFound.ErrCode:
			return 0, false
		}
	}
	return 0, false
}

// reportCreated responds to createdMethod.
func (ce *clusterEngine) reportCreated(k *meta.Key) (int64, *api.Error) {
	if ce.node.ReadIndex() != nil {
		return 0, api.ErrClusterNotAvail
	}
	return ce.assignedCreated(*k)
}

func (ce *clusterEngine) assignedCreated(k meta.Key) (int64, *api.Error) {
	if a := ce.assignments.Live(k.Account, k.Stream); a != nil {
		return a.Created.UnixNano(), nil
	}
	return 0, api.ErrStreamNotFound
}

// forwardedRead is a direct get that is forwarded to another server.
type forwardedRead struct {
	Key meta.Key `json:"key"`
	stream.DirectRequest
}

// serveForwardedRead queues a get that another server has held.
func (ce *clusterEngine) serveForwardedRead(p *core.Publisher, f *forwardedRead) {
	s := ce.localReplica(f.Key)
	if s == nil {
		return // the replica was just closed; the get is lost as if its subscriber had just left
	}
	g := &stream.DirectGet{DirectRequest: f.DirectRequest, Stream: s, Caller: rpc.CallerAt(f.Reply), Held: true}
	serve := func(p *core.Publisher) {
		if !ce.engine.enqueueRead(g) {
			g.Refuse(p)
		}
	}
	if s.Env.Account.HasInterest(f.Reply) {
		serve(p)
		return
	}
	// The get arrived through another server, and may have overtaken the subscription to its reply subject.
	ce.engine.workers.Go("jetstream held reads", func() {
		ce.engine.broker.AwaitRoutes(interestTimeout)
		p := ce.engine.broker.NewPublisher(core.KindJetStream)
		serve(p)
		p.EndBatch()
	})
}
