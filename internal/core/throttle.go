package core

// This file is on the hot path of message handling.

import (
	"slices"
	"time"
)

// Throttle slows down the connections that publish to a receiver that has fallen behind.
type Throttle interface {
	// RetrySignal returns nil if publishers may continue. Otherwise it returns a channel that is closed when they
	// should call RetrySignal again.
	RetrySignal() <-chan struct{}
}

const (
	// minThrottledBytes is the size below which a message never causes its publisher to be throttled. Small messages
	// cannot fill a stream's queue, because clients limit the number of their unacknowledged messages (but not their
	// total size).
	minThrottledBytes = 4 << 10
	// maxThrottleDelay is the maximum delay before a throttled connection's next read. It is well below any usual write
	// deadline, so the peer does not consider the connection dead.
	maxThrottleDelay = time.Second
)

// MayThrottle reports whether the publisher may be throttled for m, which is the case for a large request from a
// connection that MayWait.
func (p *Publisher) MayThrottle(m *Msg) bool {
	return len(m.Wire) >= minThrottledBytes && len(m.Reply) > 0 && p.MayWait()
}

// MayWait reports whether the publisher is a client or a leafnode that may be slowed down. Routes and gateways never
// are, because they also carry other accounts' messages and the replication traffic that a stream needs in order to
// catch up.
func (p *Publisher) MayWait() bool {
	return p.conn != nil && isClientOrLeafnode(p.kind) && !p.broker.noStall.Load()
}

// Throttle makes the connection wait for t before its next read. Call it only if MayWait returns true.
func (p *Publisher) Throttle(t Throttle) {
	if !slices.Contains(p.throttles, t) {
		p.throttles = append(p.throttles, t)
	}
}

// throttleForwarded throttles the publisher if m, which was forwarded to another server, is for a stream that has
// fallen behind.
func (p *Publisher) throttleForwarded(m *Msg) {
	if s := p.broker.streams.Load(); s != nil {
		if t := (*s).RecordForwarded(m.Account, m.Subject, m.Size()); t != nil {
			p.Throttle(t)
		}
	}
}

// awaitThrottles waits for the throttles that the last batch added, for at most maxThrottleDelay in total. It is called
// after the batch has been flushed, with no lock held.
func (p *Publisher) awaitThrottles() {
	if p.publishState == nil || len(p.throttles) == 0 {
		return
	}
	left := maxThrottleDelay
	for _, t := range p.throttles {
		for relief := t.RetrySignal(); relief != nil && left > 0; relief = t.RetrySignal() {
			left -= waitUntilClosed(relief, left)
		}
	}
	clear(p.throttles)
	p.throttles = p.throttles[:0]
}
