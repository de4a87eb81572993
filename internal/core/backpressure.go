package core

import (
	"time"

	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// A client that publishes faster than a subscriber reads is stalled briefly on each delivery, so that a short spike
// of traffic does not get the subscriber disconnected as a slow consumer. [client.md 8]
const (
	stallShort  = 2 * time.Millisecond  // stall per delivery to a subscriber above 75 % of max_pending
	stallLong   = 5 * time.Millisecond  // stall per delivery to a subscriber at max_pending
	stallBudget = 10 * time.Millisecond // maximum total stall per read batch, for all subscribers
)

// A link serves many clients, and closing it loses everything in its queue. So a link that reaches max_pending is not
// closed at once, but is given until its write deadline to catch up. Meanwhile clients that publish to it are
// stalled, consumers wait, and the messages of other senders are queued.
const (
	maxLinkStall      = time.Second // maximum stall per read batch while a link is at max_pending
	linkPendingFactor = 8           // a link is closed when its queue holds this multiple of max_pending
)

// linkProgressTimeout is how long this server's own messages wait for a link that takes nothing.
const linkProgressTimeout = 100 * time.Millisecond

// stallForSlowConsumerLocked stalls the publisher briefly because the receiver c is slow. A client's stalls in one
// batch are limited to stallBudget for each maxReadBuffer bytes, or to maxLinkStall if c is a link that has reached
// max_pending. The result is a trace.NotDelivered reason if m must not be queued, and "" otherwise.
// c.outbound.mu is released during the wait.
func (p *Publisher) stallForSlowConsumerLocked(c *Conn, m *Msg) string {
	o := &c.outbound
	if o.flags&outClosed != 0 {
		return trace.NotDeliveredClientClosed
	}
	if p.conn == nil || !p.kind.IsClient() {
		return p.stallForFullLinkLocked(c, m)
	}
	if p.broker.noStall.Load() {
		// The server's own messages are not the producer's, even on its goroutine. One of them may be the trace message
		// that reports this drop. [client.md 8]
		if m.From.IsInternalAccountClient() && !m.crossedAccount {
			return ""
		}
		return trace.NotDeliveredFastProducer
	}
	budget, wait := stallBudget, stallShort
	switch full := o.pendingBytes >= o.fullBytes; {
	case full && c.Kind().IsLink():
		budget, wait = maxLinkStall, maxLinkStall
	case full:
		wait = stallLong
	}
	if reads := len(m.Wire) / maxReadBuffer; reads > 0 {
		// A large message is one batch, but stands for several. Otherwise large messages would flow in faster than
		// small ones.
		budget = max(budget, min(time.Duration(reads)*stallBudget, maxLinkStall))
		wait = budget
	}
	left := budget - p.stallTime
	if left <= 0 || p.conn == c {
		return ""
	}
	return p.stallLocked(c, min(wait, left))
}

// stallForFullLinkLocked is stallForSlowConsumerLocked for senders that are not clients. This server reads stored
// messages faster than a route or gateway takes them, and cannot put off the response to a get as it does a delivery.
// So its large messages wait while the link is halfway to being closed, and makes progress. A leafnode may not slow the
// server down.
func (p *Publisher) stallForFullLinkLocked(c *Conn, m *Msg) string {
	isToPeer := c.Kind().IsLink() && !c.Kind().IsLeafnode()
	if len(m.Wire) < maxReadBuffer || p.kind.IsLink() || !isToPeer {
		return ""
	}
	o := &c.outbound
	for range maxLinkStall / linkProgressTimeout {
		if !o.holdsMoreLocked(o.fullBytes * linkPendingFactor / 2) {
			break
		}
		written := o.writtenBytes
		if reason := p.stallLocked(c, linkProgressTimeout); reason != "" || o.writtenBytes == written {
			return reason
		}
	}
	return ""
}

// stallLocked waits until c has caught up, but no longer than limit.
func (p *Publisher) stallLocked(c *Conn, limit time.Duration) string {
	o := &c.outbound
	if o.stallEnded == nil {
		o.stallEnded = make(chan struct{})
	}
	relief := o.stallEnded
	o.stalls++
	o.mu.Unlock()
	// Flush first, so that the stall does not delay the receivers that are keeping up.
	p.flush()
	c.flush(false, p.BatchStart()) // another publisher may have listed c
	p.stallTime += waitUntilClosed(relief, limit)
	p.broker.stalls.Add(1)
	o.mu.Lock()
	if o.flags&outClosed != 0 {
		return trace.NotDeliveredClientClosed
	}
	return ""
}

// When a batch has a single receiver and more than maxBacklog bytes are queued for that receiver, the publisher pauses
// for at most maxBacklogPause. A larger backlog would fall out of the CPU caches, and reading it back from memory would
// cost more than the pause.
const (
	maxBacklog      = 1 << 20
	maxBacklogPause = 2 * time.Millisecond
)

// pauseForBacklog pauses a publishing client until the backlog of c has shrunk to half of maxBacklog, but for at most
// maxBacklogPause. It does not pause if no message was written to c since the previous pause.
func (p *Publisher) pauseForBacklog(c *Conn) {
	o := &c.outbound
	o.mu.Lock()
	mayPause := p.kind.IsClient() && p.conn != c && !p.broker.noStall.Load()
	if !mayPause || o.pendingBytes <= maxBacklog || o.writtenMsgs == p.msgsWrittenAtLastPause {
		o.mu.Unlock()
		return
	}
	p.msgsWrittenAtLastPause = o.writtenMsgs
	o.flags |= outPublisherPaused
	if o.stallEnded == nil {
		o.stallEnded = make(chan struct{})
	}
	relief := o.stallEnded
	o.mu.Unlock()
	waitUntilClosed(relief, maxBacklogPause)
}

// IsSoleSubscriberBacklogged reports whether a message on subject would go to exactly one connection, which is
// backlogged. A sender that can wait should then do so. Several subscribers never count as backlogged, so that a slow
// one does not hold up the others.
func (a *Account) IsSoleSubscriberBacklogged(subject []byte) bool {
	c := a.findSoleReceiver(subject)
	if c == nil {
		return false
	}
	a.broker.RelieveOutboundQueues()
	o := &c.outbound
	o.mu.Lock()
	defer o.mu.Unlock()
	if c.Kind().IsLink() {
		// At a lower backlog the link's clients are not stalled, and would leave no room for the sender.
		return o.pendingBytes > o.stallThreshold
	}
	return c.Kind().IsClient() && o.isBackloggedLocked()
}

// findSoleReceiver returns the connection of the only subscription to subject in this cluster. If there is no
// subscription, it returns the only gateway with interest. Otherwise it returns nil.
func (a *Account) findSoleReceiver(subject []byte) *Conn {
	if sub, ok := a.subs.MatchSole(subject); ok {
		return sub.conn
	}
	if a.broker.gateways == nil || a.subs.HasInterest(subject) {
		return nil
	}
	var buf [2]*Conn
	if gateways := a.appendGatewaysFor(buf[:0], subject); len(gateways) == 1 {
		return gateways[0]
	}
	return nil
}

// waitUntilClosed waits until c is closed or limit has elapsed, and returns how long it waited.
func waitUntilClosed(c <-chan struct{}, limit time.Duration) time.Duration {
	began := time.Now()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-c:
	case <-timer.C:
	}
	return time.Since(began)
}

// checkBacklog is called without c.outbound.mu, when isBehindLocked was true after p had queued a message for c.
func (p *Publisher) checkBacklog(c *Conn) {
	c.checkSlowConsumer()
	p.awaitBudget(c)
}

// checkSlowConsumer marks the connection as slow if its backlog is above the stall threshold, and closes it if the
// backlog exceeds its limit. It is called without c.outbound.mu, after a message or a protocol response has taken the
// backlog above the stall threshold.
func (c *Conn) checkSlowConsumer() {
	o := &c.outbound
	o.mu.Lock()
	over := o.isOverLimitLocked(c.Kind().IsLink())
	o.flags &^= outOverBudget
	if o.pendingBytes > o.stallThreshold {
		o.flags |= outSlow
	}
	o.mu.Unlock()
	c.broker.RelieveOutboundQueues()
	if over {
		c.closeSlowConsumer(protocol.SlowConsumerPendingBytes)
	}
}

// closeSlowConsumer closes the connection without sending an error, and discards its outbound queue, which the peer
// is not reading anyway. If several publishers call it at once, the connection is counted as a slow consumer only
// once. [P-24]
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
