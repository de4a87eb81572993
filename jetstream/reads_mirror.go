package jetstream

// A mirror with mirror_direct answers the direct gets for its origin. It may lag, and it keeps messages that the origin
// has deleted, so the origin answers whenever it can. [J-94]

import (
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// mirrorReads serves the direct gets for the origin of one mirror. It is immutable.
type mirrorReads struct {
	account  *account
	mirror   *stream.Stream
	origin   string
	originID string
}

// SubscribeDirectGetsForOrigin implements stream.Host. In a cluster, it subscribes only if the origin is on this
// server, or is away.
func (acc *account) SubscribeDirectGetsForOrigin(s *stream.Stream, origin, id string) ([]*core.Subscription, error) {
	r := &mirrorReads{account: acc, mirror: s, origin: origin, originID: id}
	if r.isOriginRemote() && (r.findOrigin() == nil || r.isOriginServed()) {
		return nil, nil
	}
	// These match the same requests as the origin's subjects, but other servers can tell them apart.
	base := stream.DirectGetSubject(origin)
	return acc.subscribeInDirectGroup(r.receive, base, base+".*", base+".*.>")
}

func (r *mirrorReads) isOriginRemote() bool {
	return r.account.engine.clustered() && r.account.stream(r.origin) == nil
}

// findOrigin returns the assignment of the stream that the mirror has copied, or nil if that has been deleted or allows
// no direct gets.
func (r *mirrorReads) findOrigin() *meta.Assignment {
	a := r.account.assignment(r.origin)
	if !a.IsLive() || a.ID != r.originID || !a.StreamConfig.AllowDirect {
		return nil
	}
	return a
}

// isOriginServed reports whether a replica of the origin takes direct gets, on a server that responds.
func (r *mirrorReads) isOriginServed() bool {
	acc, pattern := r.account.core, stream.DirectGetSubject(r.origin)+".>"
	isServing := func(sub *core.Subscription) bool {
		return sub.Subject() == pattern && (sub.Conn() == nil || !sub.Conn().IsDown())
	}
	if !acc.Sublist().HasSubscription([]byte(pattern), stream.DirectQueueGroup) {
		return acc.HasSubscription([]byte(pattern), stream.DirectQueueGroup) // in another cluster
	}
	for _, group := range acc.Sublist().Match([]byte(stream.DirectGetSubject(r.origin) + "._")).Queues {
		if slices.ContainsFunc(group.Members, isServing) {
			return true
		}
	}
	return false
}

// receive is the handler of the mirror's subscriptions.
func (r *mirrorReads) receive(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	acc, offset := r.account, len(stream.DirectGetSubject(r.origin))+1
	if r.isOriginRemote() {
		return r.receiveForRemoteOrigin(p, m, offset)
	}
	origin := acc.stream(r.origin)
	if origin != nil && (m.MinReadPosition() != core.StreamPosition{} || !stream.HaveSameMessages(r.mirror, origin)) {
		return acc.receiveDirectGet(origin, p, m, offset)
	}
	return acc.receiveDirectGet(r.mirror, p, m, offset)
}

// receiveForRemoteOrigin serves a get from the mirror if the origin is away, and the mirror has the writes of the
// requesting connection. Otherwise the get waits for the origin.
func (r *mirrorReads) receiveForRemoteOrigin(p *core.Publisher, m *core.Msg, offset int) bool {
	if len(m.Reply) == 0 {
		return true
	}
	e, a := r.account.engine, r.findOrigin()
	g := newDirectGet(p, m, offset)
	if a != nil && !r.isOriginServed() && r.hasWrites(a, m.MinReadPosition()) {
		g.Stream = r.mirror
		return e.enqueueDirectGet(g)
	}
	if ce := e.cluster.Load(); ce != nil && a != nil {
		g.MinPosition = m.MinReadPosition()
		if g.MinPosition == (core.StreamPosition{}) {
			g.MinPosition.Created = a.Created.UnixNano()
		}
		g.HasWaited = true
		key := directGetQueueKey{meta.Key{Account: r.account.name, Stream: r.origin}, g.MinPosition.Created != a.Created.UnixNano()}
		if ce.holdDirectGet(key, g) {
			return true
		}
	}
	responder := e.broker.BorrowPublisher()
	defer e.broker.ReturnPublisher(responder)
	g.RespondWithoutReplica(responder, r.account.core, r.origin)
	return true
}

// hasWrites reports whether the mirror has the writes up to a position in the stream of the assignment a.
func (r *mirrorReads) hasWrites(a *meta.Assignment, at core.StreamPosition) bool {
	if created := a.Created.UnixNano(); at.Created != created {
		return at.Created < created // the connection has not written to this stream
	}
	return at.NextSeq != 0 && at.NextSeq <= r.mirror.Messages.State().LastSeq+1
}
