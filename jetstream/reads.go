package jetstream

import (
	"bytes"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// ServeDirect subscribes to the direct gets for the given stream name, and serves them from s. It implements
// stream.Host.
//
// If s is a mirror, the name may be that of its origin. The origin then serves the gets whenever the mirror lags behind
// or still has messages that the origin has deleted. Only a server that has both streams can compare them. On other
// servers, the mirror does not respond under its origin's name. [J-94]
func (acc *account) ServeDirect(s *stream.Stream, name string) (subs []*core.Subscription, err error) {
	clustered := acc.engine.clustered()
	if name != s.Name && clustered && acc.stream(name) == nil {
		return []*core.Subscription{}, nil
	}
	base := api.Prefix + api.DirectPrefix + name
	for _, subj := range []string{base, base + ".>"} {
		sub, err := acc.core.Handle(subj, stream.DirectQueueGroup, func(p *core.Publisher, sub *core.Subscription, m *core.Msg) bool {
			from := s
			if name != s.Name {
				other := acc.stream(name)
				if other == nil && clustered { // the origin has moved to another server
					acc.engine.workers.Go("jetstream mirror", func() { acc.core.RemoveHandler(sub) })
					return false
				}
				if other != nil && (m.NeededPosition() != core.Position{} || !stream.HaveSameMessages(s, other)) {
					from = other
				}
			}
			return acc.receiveDirectGet(from, p, m, len(base)+1)
		})
		if err != nil {
			return subs, err
		}
		subs = append(subs, sub)
	}
	return subs, nil
}

// receiveDirectGet queues a direct get for the worker goroutines. A client can ask for the last message on a subject by
// appending that subject to the request's subject. The appended part, if any, is m.Subject[offset:].
func (acc *account) receiveDirectGet(s *stream.Stream, p *core.Publisher, m *core.Msg, offset int) bool {
	if len(m.Reply) == 0 {
		return true
	}
	g := &stream.DirectGet{Stream: s, Caller: rpc.CallerOf(p, m)}
	g.Reply, g.Header, g.Body, g.MinPosition = bytes.Clone(m.Reply), bytes.Clone(m.Header()), bytes.Clone(m.Payload()), m.NeededPosition()
	if len(m.Subject) > offset {
		g.LastForSubject = bytes.Clone(m.Subject[offset:])
	}
	return acc.engine.enqueueDirectGet(g)
}

// enqueueDirectGet queues a direct get for the worker goroutines, and reports whether it was queued.
func (e *Engine) enqueueDirectGet(g *stream.DirectGet) bool {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.started && e.reads.Push(g.Caller, g)
}

// serveDirectGets serves direct gets until the queue is closed. A direct get may wait for the disk, but never for a
// stream's goroutine.
func (e *Engine) serveDirectGets() {
	p := e.broker.NewPublisher(core.KindJetStream)
	e.reads.Work(func(g *stream.DirectGet) {
		if err := p.RunWithRecovery("a direct get of", g.Stream.Name, func() { e.serveDirectGet(p, g) }); err != nil {
			g.Fail(p, err)
		}
		p.EndBatch()
	})
}

// serveDirectGet serves a direct get. If the local replica has not yet applied the earlier writes of the requesting
// connection, the get is held until a replica that has applied them is found.
func (e *Engine) serveDirectGet(p *core.Publisher, g *stream.DirectGet) {
	if g.Serve(p) {
		return
	}
	if !e.holdDirectGet(g) {
		g.Refuse(p)
	}
}

// attachWritePosition attaches the current position of s to the response, because the request may have changed the stream.
// The client's later direct gets are then served only by replicas that have reached that position.
func (r *request) attachWritePosition(s *stream.Stream) { r.writePosition = r.engine.streamPosition(s) }

// attachDeletionPosition attaches to the response a position that only a newer stream of the same name can reach. The
// client's later direct gets are thus not served from the deleted stream.
func (r *request) attachDeletionPosition(name string, created time.Time) {
	if r.engine.clustered() {
		r.writePosition = core.Position{Stream: core.StreamKey(r.account.name, []byte(name)), Created: created.UnixNano() + 1}
	}
}

// streamPosition returns the position that covers all changes of a stream so far. On a standalone server, which does
// not need positions, it returns the zero position.
func (e *Engine) streamPosition(s *stream.Stream) core.Position {
	if !e.clustered() {
		return core.Position{}
	}
	return s.Position()
}
