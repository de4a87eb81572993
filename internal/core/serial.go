package core

// While a stream changes its leader, two servers get copies of its publishes, and the successor must tell a second copy
// from a second publish with the same content. For that time, the server where a message enters gives it a serial
// number, which travels in the envelope of each copy. [JC-40]

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

// serialsLifetime is for how long a server numbers the messages of an account after it has been asked to.
const serialsLifetime = 5 * time.Second

// Serial returns the number that all copies of m have, or 0 if it has none.
func (m *Msg) Serial() uint64 { return m.serial }

// RequestSerialsAndWait asks the servers that may send copies of the account's messages to several servers of this
// cluster to number them for a while. It waits until those without a number have arrived, but for no round trip longer
// than the timeout. A nats-server does not comply.
func (a *Account) RequestSerialsAndWait(timeout time.Duration) {
	links := a.beginSerials(KindJetStream)
	links = slices.DeleteFunc(links, func(c *Conn) bool { return c.IsOverdue(timeout) })
	pingAndWait(links, timeout)
	if a.broker.HasGatewayOrLeafnode() { // for the servers to which the request is passed on
		pingAndWait(links, timeout)
	}
}

// beginSerials handles a request for serial numbers. It passes the request on as far as a message from the same kind of
// sender would go, but not to leafnodes, whose hub numbers the one copy that it gets. It returns the links
// that it has used.
func (a *Account) beginSerials(from Kind) (links []*Conn) {
	until := mono.Now().Add(serialsLifetime)
	a.serialsUntil.Store(until)
	for _, im := range a.StreamImports() { // their messages travel in the exporting account
		im.From.serialsUntil.Store(until)
	}
	b := a.broker
	if from.MayDeliverTo(KindRoute) {
		links = b.pingedLinks(KindRoute)
	}
	if from.IsOfferedToGateways() && b.gateways != nil {
		links = slices.Concat(links, b.gateways.OutboundLinks())
	}
	if !from.IsLink() {
		links = slices.Concat(links, a.hubs())
	}
	// A server that does not know the request skips it as an invalid notice, and does not take it for a message.
	request := &envelope{wantsSerials: true, notice: "-"}
	for _, c := range links {
		c.queueEnvelope(a, request)
		c.flushQueued(false)
	}
	return links
}

// isNumbering reports whether addSerial may have something to do. It is on the hot path of message handling.
func (a *Account) isNumbering() bool { return a.serialsUntil.Load() != 0 }

// addSerial numbers m if that has been asked for. It leaves a message alone of which other servers may have got copies
// before this one, because they would give it other numbers.
func (p *Publisher) addSerial(m *Msg) {
	until := m.Account.serialsUntil.Load()
	if p.cachedBatchStart() > until {
		m.Account.serialsUntil.CompareAndSwap(until, 0)
		return
	}
	isOnlyCopy := m.From.IsOfferedToGateways() && !m.From.IsSpoke()
	if m.serial == 0 && isOnlyCopy {
		m.serial = max(rand.Uint64(), 1)
	}
}
