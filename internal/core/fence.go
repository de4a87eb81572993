package core

// This file is on the hot path of message handling.

import (
	"slices"
	"sync"
	"sync/atomic"
)

// A server sends a copy of a message to every server with interest, and a link may delay one copy for any length of
// time. By the time it arrives, another server may have stored the message and handed its stream over. A fence tells
// such copies apart without a clock. It is a PING: whatever a link delivers before the PONG was sent before the other
// server saw the PING. A stream sets a fence before it subscribes, and ignores the messages that predate the fence.
// [JC-120]
//
// A copy may also be delayed on its way to the other server, which then passes it on after its PONG. Where that can
// happen, the other server is asked to relay the fence. It pings its own links, and until their PONGs arrive, it names
// the fence in the envelope of what it passes on from them.

// FenceScope selects the links that a fence is set on.
type FenceScope uint8

const (
	// ClusterScope covers the links over which the servers of this cluster get separate copies of a message: the
	// routes, and the connections to leafnode hubs. A hub relays the fence to its routes.
	ClusterScope FenceScope = iota
	// GatewayScope covers the gateways, over which a cluster gets one copy. Routes and hubs relay the fence to theirs.
	GatewayScope
	fenceScopes
)

// fenceID identifies a fence among those of the server that set it. Later fences have higher ids. The lowest bit is the
// scope, and 0 is no fence.
type fenceID uint64

func (id fenceID) scope() FenceScope { return FenceScope(id & 1) }

// fenceCounter numbers the fences that a server sets.
type fenceCounter struct {
	mu    sync.Mutex // held while a fence is queued, which keeps the fences of each link in the order of their ids
	count uint64
}

func (f *fenceCounter) nextLocked(scope FenceScope) fenceID {
	f.count++
	return fenceID(f.count<<1 | uint64(scope))
}

// Fence is a point in time on a server's links; see Account.SetFence.
type Fence struct{ id fenceID }

// Intake filters the messages of a receiver with several subscriptions. It admits each message only once, and
// refuses those that predate its fences. It is safe for concurrent use.
type Intake struct{ fences [fenceScopes]atomic.Uint64 }

// Raise makes the intake refuse the messages that predate f.
func (in *Intake) Raise(f Fence) {
	own := &in.fences[f.id.scope()]
	for old := own.Load(); old < uint64(f.id) && !own.CompareAndSwap(old, uint64(f.id)); {
		old = own.Load()
	}
}

// IsLate reports whether m, which p is publishing, predates a fence of the intake.
func (in *Intake) IsLate(p *Publisher, m *Msg) bool {
	if p.conn == nil || m.From != p.kind {
		return false
	}
	return in.refuses(fenceID(p.conn.ping.oldestFence.Load())) || in.refuses(p.predatedFence)
}

// refuses reports whether the intake refuses a message that predates the given fence, and thus all later ones.
func (in *Intake) refuses(predated fenceID) bool {
	return predated != 0 && uint64(predated) <= in.fences[predated.scope()].Load()
}

// Admit reports whether the receiver takes m. It does not if m is late, or if another of its subscriptions has taken m.
func (in *Intake) Admit(p *Publisher, m *Msg) bool {
	if m.admittedBy == in || in.IsLate(p, m) {
		return false
	}
	m.admittedBy = in
	return true
}

// SetFence sets a fence on the links that carry the account's messages. It does not block. A message that is sent
// because of a subscription made afterwards never predates the fence.
func (a *Account) SetFence(scope FenceScope) Fence {
	b, hubs := a.broker, a.hubs()
	fence, links := b.queueFence(a, scope, hubs)
	for _, c := range links {
		c.flushQueued(false)
	}
	return fence
}

// queueFence queues a new fence for the links of its scope, and returns those links.
func (b *Broker) queueFence(a *Account, scope FenceScope, hubs []*Conn) (_ Fence, links []*Conn) {
	b.fences.mu.Lock()
	defer b.fences.mu.Unlock()
	id := b.fences.nextLocked(scope)
	relays := hubs
	switch {
	case scope == ClusterScope:
		links = append(b.pingedLinks(KindRoute), hubs...)
	case b.gateways != nil:
		links, relays = b.pingedLinks(KindGateway), append(b.pingedLinks(KindRoute), hubs...)
	}
	// A hub must have begun to relay the fence by the time of its PONG, so the request comes first.
	for _, c := range relays {
		c.queueEnvelope(a, &envelope{relayFence: id})
	}
	for _, c := range links {
		c.queuePing(pendingPing{fence: id})
	}
	return Fence{id}, append(links, relays...)
}

// hubs returns the connections over which this server is a leafnode of another, once their handshake is complete.
func (a *Account) hubs() []*Conn {
	if a.broker.openConns[KindLeafSpoke].Load() == 0 {
		return nil
	}
	return slices.DeleteFunc(a.Leafnodes(), func(c *Conn) bool { return !c.Kind().IsSpoke() || !c.ping.isStarted.Load() })
}

// relayFence pings the links whose messages this server may pass on to c, the link that has asked for it.
func (c *Conn) relayFence(id fenceID) {
	kind := KindGateway
	if id.scope() == ClusterScope {
		kind = KindRoute
	}
	if !kind.MayDeliverTo(c.Kind()) {
		return
	}
	for _, upstream := range c.broker.pingedLinks(kind) {
		upstream.queuePing(pendingPing{fence: id, relayedFor: c})
		upstream.flushQueued(false)
	}
}

// isRelayingFence reports whether the messages that p reads may predate the fence of another server.
func (p *Publisher) isRelayingFence() bool { return p.conn != nil && p.conn.ping.isRelaying.Load() }

// oldestFenceOf returns the oldest fence that m predates, or 0 if there is none. It considers only the fences set
// by the server at the other end of the given link.
func (p *Publisher) oldestFenceOf(to *Conn, m *Msg) fenceID {
	g := &p.conn.ping
	g.mu.Lock()
	defer g.mu.Unlock()
	if ids := g.relayedFences[to]; len(ids) > 0 && m.From == p.kind {
		return ids[0]
	}
	return 0
}

// addFenceLocked records that the PONG for a fence is outstanding.
func (p *pinger) addFenceLocked(w pendingPing) {
	if w.relayedFor == nil {
		p.ownFences = append(p.ownFences, w.fence)
		p.oldestFence.Store(uint64(p.ownFences[0]))
		return
	}
	if p.relayedFences == nil {
		p.relayedFences = make(map[*Conn][]fenceID)
	}
	p.relayedFences[w.relayedFor] = append(p.relayedFences[w.relayedFor], w.fence)
	p.isRelaying.Store(true)
}

// removeFenceLocked records that the PONG for a fence has arrived.
func (p *pinger) removeFenceLocked(w pendingPing) {
	if w.relayedFor == nil {
		var oldest fenceID
		p.ownFences = p.ownFences[1:]
		if len(p.ownFences) > 0 {
			oldest = p.ownFences[0]
		}
		p.oldestFence.Store(uint64(oldest))
		return
	}
	if rest := p.relayedFences[w.relayedFor][1:]; len(rest) > 0 {
		p.relayedFences[w.relayedFor] = rest
		return
	}
	delete(p.relayedFences, w.relayedFor)
	p.isRelaying.Store(len(p.relayedFences) > 0)
}
