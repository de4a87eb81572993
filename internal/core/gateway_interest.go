package core

import (
	"slices"
	"sync"
	"time"
)

// Other clusters learn of a subscription from whichever server of this cluster they are connected to. To know that they
// all have, a server pings its own gateways, and asks each server on a route to ping its gateways and confirm. [JC-121]

// gatewayPingTimeout is the longest wait for the PONG of a gateway, or for the confirmation that it has arrived.
const gatewayPingTimeout = time.Second

// gatewayPings tracks the confirmations that this server waits for.
type gatewayPings struct {
	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]awaitedConfirmation // by id
}

type awaitedConfirmation struct {
	route     *Conn
	confirmed chan struct{} // closed by the confirmation, or when the route closes
}

func (g *gatewayPings) add(route *Conn) (id uint64, confirmed chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.waiting == nil {
		g.waiting = make(map[uint64]awaitedConfirmation)
	}
	g.lastID++
	confirmed = make(chan struct{})
	if _, isClosed := route.Closed(); isClosed {
		close(confirmed)
	} else {
		g.waiting[g.lastID] = awaitedConfirmation{route, confirmed}
	}
	return g.lastID, confirmed
}

func (g *gatewayPings) finish(id uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if w, ok := g.waiting[id]; ok {
		close(w.confirmed)
		delete(g.waiting, id)
	}
}

// finishAllOf ends the waits for a route that has closed.
func (g *gatewayPings) finishAllOf(route *Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, w := range g.waiting {
		if w.route == route {
			close(w.confirmed)
			delete(g.waiting, id)
		}
	}
}

// IsReachedByGateway reports whether a message on subject would be sent to another cluster.
func (a *Account) IsReachedByGateway(subject []byte) bool {
	g := a.broker.gateways
	return g != nil && (IsGatewayReply(subject) || g.HasInterest(a, subject))
}

// AwaitInterestInOtherClusters waits until the servers of other clusters have learned this cluster's current
// interest. It does not wait for a link that is overdue, or for the gateways of a server without envelopes.
func (a *Account) AwaitInterestInOtherClusters() {
	b, asked := a.broker, make(map[string]bool)
	if b.gateways == nil {
		return
	}
	signals := b.probeGateways()
	for _, c := range b.pingedLinks(KindRoute) {
		if asked[c.Name()] || !c.PeerIsMidge() || c.hasProbeOlderThan(gatewayPingTimeout/2) {
			continue
		}
		asked[c.Name()] = true
		id, confirmed := b.gatewayPings.add(c)
		defer b.gatewayPings.finish(id)
		c.queueEnvelope(a, &envelope{pingGateways: id})
		c.Probe() // shows later calls whether the route is overdue
		signals = append(signals, confirmed)
	}
	awaitAll(signals, gatewayPingTimeout)
}

// probeGateways pings the gateways that are not overdue.
func (b *Broker) probeGateways() (probes []<-chan struct{}) {
	for _, c := range b.pingedLinks(KindGateway) {
		if !c.hasProbeOlderThan(gatewayPingTimeout) {
			probes = append(probes, c.Probe())
		}
	}
	return probes
}

// pingGatewaysFor pings the gateways for the server on the route c, and confirms that in the background.
func (c *Conn) pingGatewaysFor(id uint64) {
	b, probes := c.broker, c.broker.probeGateways()
	b.Go("ping gateways", func() {
		awaitAll(probes, gatewayPingTimeout)
		c.queueEnvelope(b.Account(GlobalAccount), &envelope{pingedGateways: id})
		c.flushQueued(true)
	})
}

// AppendInterestedGateways appends the gateways that a message on one of the subjects would be sent over.
func (a *Account) AppendInterestedGateways(links []*Conn, subjects []string) []*Conn {
	if a.broker.gateways == nil {
		return links
	}
	for _, subj := range subjects {
		links = a.appendGatewaysFor(links, []byte(subj))
	}
	return links
}

// appendGatewaysFor appends the gateways that a message on subject would be sent over, unless links has them.
func (a *Account) appendGatewaysFor(links []*Conn, subject []byte) []*Conn {
	p := a.broker.BorrowPublisher()
	defer a.broker.ReturnPublisher(p)
	a.broker.gateways.AddTargets(p, p.pushPlaceholderMsg(a, subject), nil)
	for i := range p.links {
		if c := p.links[i].conn; !slices.Contains(links, c) {
			links = append(links, c)
		}
	}
	p.truncateLinkTargets(0)
	p.PopFrame()
	return links
}
