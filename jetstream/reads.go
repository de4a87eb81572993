package jetstream

import (
	"bytes"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// SubscribeDirectGets implements stream.Host.
func (acc *account) SubscribeDirectGets(s *stream.Stream) ([]*core.Subscription, error) {
	base := stream.DirectGetSubject(s.Name)
	return acc.subscribeInDirectGroup(func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		return acc.receiveDirectGet(s, p, m, len(base)+1)
	}, base, base+".>")
}

func (acc *account) subscribeInDirectGroup(handle core.MsgHandler, subjects ...string) (subs []*core.Subscription, err error) {
	for _, subj := range subjects {
		sub, err := acc.core.AddHandler(subj, stream.DirectQueueGroup, handle)
		if err != nil {
			return subs, err
		}
		subs = append(subs, sub)
	}
	return subs, nil
}

// receiveDirectGet serves a direct get, or queues it for the workers. A client can ask for the last message on a
// subject by appending that subject to the request's subject. The appended part, if any, is m.Subject[offset:].
func (acc *account) receiveDirectGet(s *stream.Stream, p *core.Publisher, m *core.Msg, offset int) bool {
	if len(m.Reply) == 0 {
		return true
	}
	// An inline response must not overtake those to the client's queued gets.
	mayServeInline := m.From.IsClient() && len(m.Subject) > offset && acc.engine.reads.IsIdle(rpc.CallerOf(p, m))
	if mayServeInline && s.TryServeLast(p, m, m.Subject[offset:]) {
		return true
	}
	g := newDirectGet(p, m, offset)
	g.Stream = s
	if s.Env.Clustered { // a standalone server has every write, but would never reach core.LatestPosition
		g.MinPosition = m.MinReadPosition()
	}
	return acc.engine.enqueueDirectGet(g)
}

// newDirectGet copies the request m. The offset is that of receiveDirectGet.
func newDirectGet(p *core.Publisher, m *core.Msg, offset int) *stream.DirectGet {
	g := &stream.DirectGet{Caller: rpc.CallerOf(p, m)}
	g.Reply = bytes.Clone(m.Reply)
	g.Header = bytes.Clone(m.Header())
	g.Body = bytes.Clone(m.Payload())
	if len(m.Subject) > offset {
		g.LastForSubject = bytes.Clone(m.Subject[offset:])
	}
	return g
}

// enqueueDirectGet queues a direct get for the worker goroutines, and reports whether it was queued.
func (e *Engine) enqueueDirectGet(g *stream.DirectGet) bool {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.started && e.reads.Push(g.Caller, g)
}

// serveDirectGets serves direct gets until the queue is closed. A direct get may wait for the disk. It waits for a
// stream's goroutine only if it has read uncommitted messages, or if a removal has disturbed its read of several
// messages.
func (e *Engine) serveDirectGets() {
	p := e.broker.NewPublisher(core.KindJetStream)
	e.reads.RunWorker(func(g *stream.DirectGet) {
		if err := p.RunWithRecovery("a direct get of", g.Stream.Name, func() { e.serveDirectGet(p, g) }); err != nil {
			g.RespondWithError(p, err)
		}
		p.EndBatch()
	}, func() {})
}

// serveDirectGet serves a direct get. If the local replica has not yet applied the earlier writes of the requesting
// connection, the get is held until a replica that has applied them is found.
func (e *Engine) serveDirectGet(p *core.Publisher, g *stream.DirectGet) {
	if g.Serve(p) {
		return
	}
	if !e.delayDirectGet(g) {
		g.RespondNoCurrentReplica(p)
	}
}

// attachWritePosition attaches the current position of s to the response, because the request may have changed the
// stream. The client's later direct gets are then served only by replicas that have reached that position.
func (r *request) attachWritePosition(s *stream.Stream) { r.writePosition = r.engine.streamPosition(s) }

// attachConfigPosition is attachWritePosition for a request that has removed no message, so that a mirror may serve the
// client's later gets too.
func (r *request) attachConfigPosition(s *stream.Stream) {
	r.attachWritePosition(s)
	if r.engine.clustered() {
		r.writePosition.NextSeq = 1
	}
}

// attachDeletionPosition keeps a client that has deleted a stream from reading it with later direct gets. It attaches a
// core.StreamPosition to the response, which a replica must reach before it serves this client's gets. Only a newer
// stream of the same name can reach that position.
func (r *request) attachDeletionPosition(name string, created time.Time) {
	if r.engine.clustered() {
		r.writePosition = core.StreamPosition{Stream: core.StreamKey(r.account.name, []byte(name)), Created: created.UnixNano() + 1}
	}
}

// streamPosition returns the core.StreamPosition of a stream's latest change. Positions keep direct gets away from
// lagging replicas. A standalone server has no such replicas, so there the result is the zero position.
func (e *Engine) streamPosition(s *stream.Stream) core.StreamPosition {
	if !e.clustered() {
		return core.StreamPosition{}
	}
	return s.Position()
}
