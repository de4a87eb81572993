package core

// Hot path.

import (
	"slices"
	"time"
)

// Throttle slows down the connections that publish to a receiver which is behind.
type Throttle interface {
	// Relief returns nil if publishers may continue, or else a channel that is closed when they should call it
	// again.
	Relief() <-chan struct{}
}

const (
	// minThrottledBytes is the size from which a message can slow its publisher down. Clients limit
	// how many messages await a response, not how many bytes, so small ones do not fill a queue.
	minThrottledBytes = 4 << 10
	// maxThrottle is how long one read is delayed at most. It is well below any usual write deadline,
	// so the peer does not take the connection for dead.
	maxThrottle = time.Second
)

// MayThrottle reports whether m may slow this publisher down: it is a large request from a client or a
// leafnode. Routes and gateways never wait, since they carry other accounts and the replication that a
// stream needs in order to catch up.
func (p *Publisher) MayThrottle(m *Msg) bool {
	return len(m.Wire) >= minThrottledBytes && len(m.Reply) > 0 && p.conn != nil && entersSystem(p.kind) && !p.broker.noStall.Load()
}

// Throttle makes the connection wait for t before it reads again. Call it only if MayThrottle says so.
func (p *Publisher) Throttle(t Throttle) {
	if !slices.Contains(p.throttles, t) {
		p.throttles = append(p.throttles, t)
	}
}

// throttleForwarded slows the publisher down if m went to another server for a stream that is behind.
func (p *Publisher) throttleForwarded(m *Msg) {
	if s := p.broker.streams.Load(); s != nil {
		if t := (*s).Forwarded(m.Account, m.Subject, m.Size()); t != nil {
			p.Throttle(t)
		}
	}
}

// awaitThrottles waits for the throttles of the batch that has ended. All that the batch has queued
// is sent by then, and no lock is held.
func (p *Publisher) awaitThrottles() {
	if p.publishState == nil || len(p.throttles) == 0 {
		return
	}
	left := maxThrottle
	for _, t := range p.throttles {
		for relief := t.Relief(); relief != nil && left > 0; relief = t.Relief() {
			left -= waitFor(relief, left)
		}
	}
	clear(p.throttles)
	p.throttles = p.throttles[:0]
}
