package mqtt

// This file receives the messages of a shared subscription from its group's consumer. A member pulls only as many as
// its window holds, so that none waits for a slow member while another is idle. A message stays with its member
// for as long as that is connected, so the member's server keeps renewing its ack wait.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

const (
	// maxPullBatch is the number of messages that a member asks for at most.
	maxPullBatch = 256
	// pullExpiry is how long a pull request waits for messages. A request that is lost is noticed a second later.
	pullExpiry = 2 * time.Second
	// pullRetryPause is the pause after a pull request has failed.
	pullRetryPause = 100 * time.Millisecond
	// renewalsPerAckWait is how often a member renews the ack wait of its messages within that time.
	renewalsPerAckWait = 4
	// maxRefusedDeliveries is how often a message is returned to the consumer by members that cannot receive it.
	maxRefusedDeliveries = 8
)

// nakPayload makes a consumer deliver a message again at once. Only a NAK with a delay outlasts a restart.
var nakPayload = []byte(`-NAK {"delay":1}`)

// inProgressPayload restarts the ack wait of a message.
var inProgressPayload = []byte("+WPI")

// groupMember is the state of a subscription that pulls from its group's consumer.
type groupMember struct {
	// Immutable after construction.
	groupConsumer
	inbox   string
	changed chan struct{} // wakes pullForMember; has a capacity of 1

	// Guarded by Conn.mu.
	numAsked   int         // messages that the open pull request has yet to bring; 0 if there is none
	hasFailed  bool        // the latest pull request has been refused
	numHeld    int         // the consumer's messages in the window
	progressAt mono.Time   // when the client last acknowledged one of them, or had none
	renewal    *time.Timer // runs renewAckWaits; nil unless it is pending
}

func (g *groupMember) wake() {
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

// addHeld adds n to the number of the consumer's messages in the window.
func (g *groupMember) addHeld(n int) {
	if n < 0 || g.numHeld == 0 {
		g.progressAt = mono.Now()
	}
	g.numHeld += n
	if g.numAsked == 0 {
		g.wake()
	}
}

// isStalled reports whether the client acknowledges nothing. It then gets only the messages that no other member asks
// for.
func (g *groupMember) isStalled() bool {
	return g.numHeld > 0 && mono.Since(g.progressAt) > g.ackWait/2
}

// bindGroup starts to pull the messages of the shared subscription s, unless that has been done.
func (c *Conn) bindGroup(s *subscription) {
	if s.binding != nil {
		return
	}
	a := c.account
	g := &groupMember{groupConsumer: c.session.groupConsumers[s.key()], inbox: newDeliverSubject(), changed: make(chan struct{}, 1)}
	// See protocol.AppendMQTTGroupSubject.
	s.binding = a.subscribeHandler(string(s.groupSubject()), "", refuseMsg)
	inbox := a.subscribeHandler(g.inbox, "", func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		c.handlePulledMsg(p, s, g, m)
		return true
	})
	c.mu.Lock()
	s.member = g
	c.mu.Unlock()
	c.server.deps.Broker.Go("mqtt pull", func() {
		defer c.removeInternalSub(&inbox)
		c.pullForMember(s, g)
	})
}

// unbindGroup ends the pull requests of s, if it has any.
func (c *Conn) unbindGroup(s *subscription) {
	c.mu.Lock()
	g := s.member
	s.member = nil
	c.mu.Unlock()
	if g != nil {
		c.cancelPull(g) // ahead of the messages that the connection returns, which the request would get again
		g.wake()
	}
}

// isPulling reports whether g still pulls for s.
func (c *Conn) isPulling(s *subscription, g *groupMember) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return s.member == g
}

func (f filter) groupSubject() []byte {
	return protocol.AppendMQTTGroupSubject(nil, f.group, f.subject)
}

// pullForMember keeps one pull request open while the window has space, until s is unbound. It then waits for
// the end of that request, because the messages that are on their way to the inbox have to be returned.
func (c *Conn) pullForMember(s *subscription, g *groupMember) {
	maxBatch := maxPullBatch
	var lostAt time.Time // when the open request counts as lost
	for !c.server.isAborted() {
		c.mu.Lock()
		isBound := s.member == g && !c.closed
		isOpen := g.numAsked > 0
		hasFailed := g.hasFailed || (isOpen && !time.Now().Before(lostAt))
		isStalled := g.isStalled()
		batch := 0
		if isBound && !isOpen && !hasFailed && (!isStalled || time.Now().After(lostAt)) {
			batch = max(min(c.window.limit-g.numHeld, maxBatch), 0)
		}
		if hasFailed || !isOpen {
			g.numAsked, g.hasFailed = batch, false
		}
		c.mu.Unlock()
		switch {
		case !isBound && (!isOpen || hasFailed):
			return
		case hasFailed:
			maxBatch = c.awaitGroupConsumer(s, g)
		case batch > 0:
			lostAt = time.Now().Add(pullExpiry + time.Second)
			c.sendPull(g, batch, isStalled)
			if !c.isPulling(s, g) { // unbindGroup may have overtaken the request
				c.cancelPull(g)
			}
		case isOpen:
			c.server.await(g.changed, time.Until(lostAt))
		default:
			c.server.await(g.changed, pullExpiry)
		}
	}
}

// sendPull asks for batch messages. If the client is stalled, the request takes only those that are waiting.
func (c *Conn) sendPull(g *groupMember, batch int, isStalled bool) {
	request := fmt.Appendf(nil, `{"batch":%d,"expires":%d}`, batch, pullExpiry)
	if isStalled {
		request = fmt.Appendf(nil, `{"batch":%d,"no_wait":true}`, batch)
	}
	if !c.sendToPullSubject(g, g.inbox, request) {
		c.endPull(g, true)
	}
}

// scheduleRenewalLocked makes sure that renewAckWaits runs in time for the messages of g. Hot path.
func (c *Conn) scheduleRenewalLocked(g *groupMember) {
	if g.renewal == nil {
		g.renewal = time.AfterFunc(g.ackWait/renewalsPerAckWait, func() { c.renewAckWaits(g) })
	}
}

// renewAckWaits tells the consumer that the client still has the messages of g, even if it has unsubscribed.
func (c *Conn) renewAckWaits(g *groupMember) {
	a := c.account
	var subjects [][]byte
	c.renewalMu.Lock()
	defer c.renewalMu.Unlock()
	c.mu.Lock()
	g.renewal = nil
	for _, d := range c.window.bySource {
		if d.member == g {
			subjects = append(subjects, a.messages.appendAckSubject(nil, d.source, d.consumerSeq))
		}
	}
	if c.closed || len(subjects) == 0 {
		c.mu.Unlock()
		return
	}
	c.scheduleRenewalLocked(g)
	c.mu.Unlock()
	c.server.withPublisher(func(p *core.Publisher) {
		for _, subj := range subjects {
			a.publish(p, subj, inProgressPayload)
		}
	})
}

// cancelPull asks the consumer to end the open pull request, whose status then follows its last message. The response
// is of no use: nats-server refuses, and the request expires instead. [JC-161]
func (c *Conn) cancelPull(g *groupMember) {
	c.sendToPullSubject(g, g.inbox+".end", pullmsg.EndRequest{Inboxes: []string{g.inbox}}.Encode())
}

func (c *Conn) sendToPullSubject(g *groupMember, reply string, payload []byte) (isSent bool) {
	a := c.account
	c.server.withPublisher(func(p *core.Publisher) {
		m := a.pushMsg(p, a.apiSubject("CONSUMER.MSG.NEXT."+a.messages.name+"."+g.name), nil, payload)
		defer p.PopFrame()
		m.SetIntent(core.IntentState)
		m.Reply = []byte(reply)
		isSent = p.Publish(m)
	})
	return isSent
}

func (c *Conn) endPull(g *groupMember, hasFailed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	g.numAsked, g.hasFailed = 0, hasFailed
	g.wake()
}

// awaitGroupConsumer waits until the consumer responds, so that no pull requests pile up on a stalled link. It returns
// the largest batch to ask for. If the consumer is gone, it closes the connection.
func (c *Conn) awaitGroupConsumer(s *subscription, g *groupMember) (maxBatch int) {
	for c.server.sleepUnlessStopped(pullRetryPause) && c.isPulling(s, g) {
		info, err := c.account.messages.loadConsumer(g.name)
		if isTemporary(err) {
			continue
		}
		if err != nil && c.isPulling(s, g) {
			c.fail(errConsumerDeleted)
		}
		var config struct {
			MaxBatch int `json:"max_batch"`
		}
		if json.Unmarshal(info.Config, &config) == nil && config.MaxBatch > 0 {
			return min(config.MaxBatch, maxPullBatch)
		}
		break
	}
	return maxPullBatch
}

// handlePulledMsg handles a response to a pull request of s. Hot path.
func (c *Conn) handlePulledMsg(p *core.Publisher, s *subscription, g *groupMember, m *core.Msg) {
	a, n := c.account, parseAckSubject(m.Reply)
	if n.seq == 0 {
		hasNoMore := bytes.HasPrefix(m.Header(), []byte("NATS/1.0 408")) || bytes.HasPrefix(m.Header(), []byte("NATS/1.0 404"))
		c.endPull(g, !hasNoMore)
		return
	}
	src := deliverySource{g.name, n.seq}
	subj := bytes.TrimPrefix(m.DeliverSubject, []byte(a.messages.prefix))
	c.mu.Lock()
	why, isRefused := c.findRefusalLocked(s, subj, m)
	isTaken := s.isTaken(m.Header())
	isRefused = isRefused && !isTaken
	g.numAsked = max(g.numAsked-1, 0)
	if g.numAsked == 0 {
		g.wake()
	}
	mustReturn := c.closed || s.member != g
	switch {
	case c.window.bySource[src] != nil:
		mustReturn = false // the renewals have not reached the consumer
	case mustReturn:
	case isTaken, s.progress.isFinished(n.storedID):
		c.window.queueAck(a.messages, src, n.consumerSeq)
	case !isRefused:
		d := newDelivery(s)
		d.member = g
		d.dup = n.deliveries > 1
		c.scheduleRenewalLocked(g)
		c.enqueueStoredLocked(p, d, src, n, m)
	}
	c.unlockAndSendAcks(p)
	switch {
	case mustReturn, isRefused && n.deliveries < maxRefusedDeliveries:
		a.publish(p, a.messages.appendAckSubject(nil, src, n.consumerSeq), nakPayload)
	case isRefused: // the few members that can receive it, if there are any, are found by their subscriptions
		in := decodeStoredMessage(nil, subj, m.Header(), m.Payload(), 1)
		if !c.offerToSharedGroup(s.filter, &in) {
			c.dropDelivery(&delivery{message: in}, why)
		}
		a.publish(p, a.messages.appendAckSubject(nil, src, n.consumerSeq), nil)
	}
}

// isTaken reports whether a member without the consumer has got the stored message with the given header block. Hot
// path.
func (f filter) isTaken(header []byte) bool {
	var buf [16]byte
	taken := protocol.HeaderValue(header, protocol.MQTTTakenHeader)
	return taken != nil && bytes.Contains(taken, protocol.AppendMQTTShareID(buf[:0], f.group, f.subject, f.isParent))
}

// findRefusalLocked reports whether this member cannot receive the stored message m although another one might, and
// why. Hot path.
func (c *Conn) findRefusalLocked(s *subscription, subj []byte, m *core.Msg) (why drops.Reason, isRefused bool) {
	if !c.conn.Grant().Permissions.MayReceive(subj, s.group) {
		return drops.SubscriptionDenied, true
	}
	if c.maxPacketSize == packet.MaxSize {
		return why, false
	}
	buf := borrowScratch()
	defer buf.release()
	buf.bytes = slices.Grow(buf.bytes, len(m.Header()))
	d := delivery{sub: s, message: decodeStoredMessage(buf.bytes, subj, m.Header(), m.Payload(), 1)}
	d.qos = 1
	_, refusal := c.encodePublishLocked(&d)
	return drops.MQTTPacketSize, refusal == trace.NotDeliveredMQTTPacketSize
}

// returnToGroup gives a pulled message of a closed connection back to the consumer or, if no other member pulls, to a
// member without one. It returns false if the session has left the group and has to keep d, which then has no source.
func (c *Conn) returnToGroup(d *delivery, isResumable bool) (isReturned bool) {
	a := c.account
	ackSubject := a.messages.appendAckSubject(nil, d.source, d.consumerSeq)
	var payload []byte
	isReturned = true
	switch isAlone := d.subject != nil && !a.core.HasSubscription(d.sub.groupSubject(), ""); {
	case isAlone && c.offerToSharedGroup(d.sub.filter, &d.message):
	case isAlone && isResumable && d.sub.consumer == "":
		d.source, isReturned = deliverySource{}, false
	default:
		payload = nakPayload
	}
	c.server.withPublisher(func(p *core.Publisher) { a.publish(p, ackSubject, payload) })
	return isReturned
}
