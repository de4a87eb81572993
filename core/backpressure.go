package core

import (
	"time"

	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// A client that publishes faster than a consumer reads is held back a little
// at a time, so that a short burst does not cost the consumer its connection.
// [client.md 8]
const (
	stallShort  = 2 * time.Millisecond  // per delivery to a consumer over 75 % of max_pending
	stallLong   = 5 * time.Millisecond  // per delivery to one at max_pending
	stallBudget = 10 * time.Millisecond // per read batch, all consumers together
)

// A link serves many clients, and closing it loses everything queued, so a slow link has until its
// write deadline. Meanwhile publishing clients are stalled, and other senders' messages are queued.
const (
	stallLink         = time.Second // per read batch while a link is at max_pending
	linkPendingFactor = 8           // times max_pending, above which a link is closed
)

// holdBackLocked stalls the publisher briefly for a slow consumer, if it is a client with stall
// budget left. It returns a reason if the message must not be queued. The lock is released while
// waiting.
func (p *Publisher) holdBackLocked(c *Conn) string {
	o := &c.outbound
	if o.flags&outClosed != 0 {
		return trace.NotDeliveredClientClosed
	}
	if p.conn == nil || !p.kind.IsClient() {
		return ""
	}
	if p.broker.noStall.Load() {
		return trace.NotDeliveredFastProducer
	}
	budget, wait := stallBudget, stallShort
	switch full := o.pending >= o.maxPending; {
	case full && c.Kind().IsLink():
		budget, wait = stallLink, stallLink
	case full:
		wait = stallLong
	}
	left := budget - p.stalled
	if left <= 0 || p.conn == c {
		return ""
	}
	if o.relief == nil {
		o.relief = make(chan struct{})
	}
	relief := o.relief
	o.stalls++
	o.mu.Unlock()
	p.flush() // receivers that keep up must not wait too
	p.stalled += waitFor(relief, min(wait, left))
	p.broker.stalls.Add(1)
	o.mu.Lock()
	if o.flags&outClosed != 0 {
		return trace.NotDeliveredClientClosed
	}
	return ""
}

// When more than maxBacklog bytes wait for the only receiver of a batch, the publisher waits too, for
// at most maxPace. A longer backlog falls out of the CPU caches, and fetching it again costs more than
// the wait.
const (
	maxBacklog = 1 << 20
	maxPace    = 2 * time.Millisecond
)

// keepPace waits until half of the backlog is written. It does not wait for a connection that has
// read nothing since the last call.
func (p *Publisher) keepPace(c *Conn) {
	o := &c.outbound
	o.mu.Lock()
	if !p.kind.IsClient() || p.conn == c || o.pending <= maxBacklog || o.writtenMsgs == p.paced || p.broker.noStall.Load() {
		o.mu.Unlock()
		return
	}
	p.paced = o.writtenMsgs
	o.flags |= outPaced
	if o.relief == nil {
		o.relief = make(chan struct{})
	}
	relief := o.relief
	o.mu.Unlock()
	waitFor(relief, maxPace)
}

// waitFor waits until c is closed, at most limit, and returns the time it took.
func waitFor(c <-chan struct{}, limit time.Duration) time.Duration {
	began := time.Now()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-c:
	case <-timer.C:
	}
	return time.Since(began)
}

// checkPending marks a connection as slow, or closes it if it is over its limit. It is called
// without the lock, after a message or a protocol reply was queued above the stall threshold.
func (c *Conn) checkPending() {
	o := &c.outbound
	o.mu.Lock()
	most := o.maxPending
	if c.Kind().IsLink() {
		most *= linkPendingFactor
	}
	over := o.pending > most
	if o.pending > o.slowAt {
		o.flags |= outSlow
	}
	o.mu.Unlock()
	if over {
		c.closeSlowConsumer(protocol.SlowConsumerPendingBytes)
	}
}

// closeSlowConsumer closes the connection without an error message, and discards
// what is queued: the peer does not read it anyway. Several producers may find
// it slow at once; it counts once. [P-24]
func (c *Conn) closeSlowConsumer(reason protocol.CloseReason) {
	if !c.setCloseReason(reason) {
		return
	}
	c.broker.slowConsumers[c.Kind()].Add(1)
	if acc := c.Account(); acc != nil {
		acc.slowConsumers.Add(1)
	}
	c.broker.log.Noticef("%s - Slow Consumer Detected: %s", c, reason)
	c.broker.Go("close", func() { c.flushAndClose(reason) })
}
