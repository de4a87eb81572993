package core

// This file is on the hot path of message handling.

import (
	"slices"
	"time"
)

// PublishHold keeps the messages of a connection from overtaking one of its requests, which takes another way to the
// same receiver.
type PublishHold struct {
	Affects func(m *Msg) bool // reports whether m must wait
	Done    <-chan struct{}   // closed when the request has taken effect or has failed

	deadline time.Time
}

const (
	// maxHoldDelay is how long a client's request can hold its messages back. Clients give up after five seconds. A
	// leafnode carries the messages of many clients, and waits for maxThrottleDelay.
	maxHoldDelay = 4 * time.Second
	// maxHolds is the number of unfinished holds at which any message waits for the oldest.
	maxHolds = 256
)

// HoldPublishes makes the connection's later messages wait for h. Routes and gateways never wait; see MayWait.
func (p *Publisher) HoldPublishes(h PublishHold) {
	if p.conn == nil || !isClientOrLeafnode(p.kind) {
		return
	}
	delay := maxHoldDelay
	if p.kind.IsLink() {
		delay = maxThrottleDelay
	}
	h.deadline = time.Now().Add(delay)
	p.holds = append(p.holds, h)
}

// AwaitHolds returns when no earlier request of the connection holds m back. Call it before Publish.
func (p *Publisher) AwaitHolds(m *Msg) {
	if len(p.holds) > 0 {
		p.awaitHolds(m)
	}
}

func (p *Publisher) awaitHolds(m *Msg) {
	p.holds = slices.DeleteFunc(p.holds, PublishHold.hasEnded)
	for i, h := range p.holds {
		if len(p.holds)-i >= maxHolds || h.Affects(m) {
			p.EndBatch() // the request itself may be waiting for the flush
			waitUntilClosed(h.Done, time.Until(h.deadline))
		}
	}
}

func (h PublishHold) hasEnded() bool {
	select {
	case <-h.Done:
		return true
	default:
		return time.Now().After(h.deadline)
	}
}
