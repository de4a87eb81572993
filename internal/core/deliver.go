package core

// This file is on the hot path of message handling.

import (
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Publish delivers m to all matching subscriptions that its sender may reach, and reports whether any accepted it.
func (p *Publisher) Publish(m *Msg) (delivered bool) {
	if p.isSpecial(m) {
		return p.publishSpecial(m)
	}
	m.admittedBy = nil
	r := m.matched.resultFor(m.Subject)
	if r == nil {
		r = p.Match(m.Account, m.Subject)
	}
	if p.broker.hasClusteredStreams() && mayConcernStream(m, r) {
		return p.publishPossiblyToStream(m, r)
	}
	dropped := p.dropCount
	delivered, _ = p.deliverToMatches(m, r)
	if !delivered && p.dropCount == dropped {
		p.dropNoInterest(m)
	}
	return delivered
}

// deliverToMatches delivers m first to the plain subscriptions in r, then to one member of each queue group, then once
// over each link that has interest, and last to other clusters. It reports whether anybody accepted m, and whether a
// link did. [P-15] [T-18]
func (p *Publisher) deliverToMatches(m *Msg, r *sublist.Result[*Subscription]) (delivered, forwarded bool) {
	first, served := len(p.links), len(p.servedQueues)
	if !m.isHandover {
		for _, sub := range r.Plain {
			if p.deliverToPlainSub(sub, m, first) {
				delivered = true
			}
		}
	}
	if len(r.Queues) > 0 && p.publishToQueueGroups(r.Queues, m, first) {
		delivered = true
	}
	if p.broker.gateways != nil {
		p.addGatewayTargets(m, p.servedQueues[served:])
	}
	forwarded = len(p.links) > first && p.sendToLinks(first, m)
	p.servedQueues = p.servedQueues[:served]
	if len(p.exhaustedSubs) > 0 {
		p.removeExhaustedSubs()
	}
	return delivered || forwarded, forwarded
}

// deliverToPlainSub delivers m to one plain (non-queue) subscription and reports whether it was accepted. If the
// subscription belongs to a link, deliverToPlainSub only adds the link to p.links, and m is sent later. The parameter
// named first is the index in p.links at which m's links begin.
func (p *Publisher) deliverToPlainSub(sub *Subscription, m *Msg, first int) bool {
	c := sub.conn
	if c == nil {
		return sub.handler(p, sub, m)
	}
	if m.crossedAccount && sub.viaImport != nil {
		return false
	}
	if c.Kind().IsLink() {
		if p.mayForward(sub, m) {
			p.addLinkTarget(first, m, sub, "")
		}
		return false
	}
	if !m.From.MayDeliverTo(c.Kind()) {
		return false
	}
	refused := p.tryDeliverToClient(sub, m)
	if refused != "" && !p.isDeferredToMQTTSession(sub, m, refused) {
		p.countRefusedByClient(m, refused, sub)
		// The sender of a message that an injected fault discards must not notice the loss.
		return refused == trace.NotDeliveredInjectedFault
	}
	return true
}

// tryDeliverToClient delivers m to a client's subscription. It returns "", or a trace.NotDelivered reason.
func (p *Publisher) tryDeliverToClient(sub *Subscription, m *Msg) string {
	if m.Trace != nil {
		return p.deliverTraced(sub, m)
	}
	return p.deliver(sub, m)
}

// deliver queues m for the connection of sub. It returns "", or a trace.NotDelivered reason. [T-31]
//
// It takes the destination's outbound lock once and does no I/O. The control line is appended directly to the
// destination's outbound buffer, because building it in a scratch buffer first would cost one more copy per delivery.
func (p *Publisher) deliver(sub *Subscription, m *Msg) string {
	c := sub.conn
	subject := p.deliverySubject(sub, m)
	if sub.needsDeliveryCheck.Load() {
		if done, refused := p.checkDelivery(sub, m, subject); done {
			return refused
		}
	}
	if sub.closed.Load() {
		return trace.NotDeliveredSubscriptionClosed
	}
	if sub.viaImport.refuses(m.Subject) {
		return NoMatch
	}
	if len(m.DeliverSubject) > 0 {
		p.noteReceiver(sub, m)
	}
	reply := m.Reply
	if IsGatewayReply(reply) {
		reply = c.gatewayReplies.RecordAndTrimPrefix(reply)
	}
	if isLatencyReply(reply) && m.From.IsLink() {
		c.recordRequestTime(reply)
	}
	if c.mqtt != nil {
		return p.deliverToMQTT(sub, subject, reply, m)
	}
	mayBeStatus := m.HdrLen > 0 && m.HdrLen == m.Size() && len(reply) == 0
	if mayBeStatus && (m.hasPullRest || sub.HasPulls()) && sub.takePullStatus(m) {
		return ""
	}
	var permission *access.Responses
	if len(reply) > 0 && c.hasAllowResponses.Load() {
		permission = c.allowResponsesRule(reply)
	}
	if len(m.Wire) > minSharedBytes {
		p.share(m)
	}
	o := &c.outbound
	o.mu.Lock()
	if o.flags&outNoEcho != 0 && c == p.conn && m.From == p.kind {
		o.mu.Unlock()
		return trace.NotDeliveredNoEcho
	}
	counted := sub.Original()
	if counted.reachedMaxMsgsLocked() {
		o.mu.Unlock()
		return trace.NotDeliveredAutoUnsubscribe
	}
	if o.flags&(outSlow|outClosed) != 0 {
		reason := p.stallForSlowConsumerLocked(c, m)
		// Another publisher may have exhausted the subscription while the lock was released.
		if reason == "" && counted.reachedMaxMsgsLocked() {
			reason = trace.NotDeliveredAutoUnsubscribe
		}
		if reason != "" {
			o.mu.Unlock()
			return reason
		}
	}
	counted.delivered++
	switch f := sub.flow; {
	case len(m.DeliverSubject) > 0:
		counted.hasConsumer = true
		if sub.pulls != nil {
			sub.countDeliveryLocked(m, reply, p.cachedBatchStart())
		}
		p.countConsumedLocked(counted, m, reply)
	case len(reply) == 0 && !mayBeStatus && f.IsAt(sub.flowStep) && !c.mayAwait(subject): // saves the calls in the usual case
		f.Count(1, m.Size())
	default:
		p.recordDeliveryLocked(sub, m, subject, reply)
	}
	if counted.delivered == counted.max {
		p.exhaustedSubs = append(p.exhaustedSubs, counted)
	}
	if permission != nil {
		c.replies.Allow(reply, permission)
	}
	size := appendMsgLocked(c, subject, sub.sid, reply, m)
	o.sent.add(size)
	behind, listed := o.isBehindLocked(), o.flags&outDirty != 0
	o.flags |= outDirty
	o.mu.Unlock()
	if t := p.broker.protocolLog.Load(); t != nil {
		c.logDelivery(t, subject, sub.sid, m)
	}
	st := &p.accountStateFor(m.Account).stats
	st.out.add(size)
	st.client.add(size)
	if !listed {
		p.toFlush = append(p.toFlush, c)
	}
	if behind {
		p.checkBacklog(c)
	}
	return ""
}

// checkDelivery checks m against the subscriber's permissions and the injected faults. subject is the subject that the
// subscriber would see. If done is true, deliver must not queue m, and must return the second result.
func (p *Publisher) checkDelivery(sub *Subscription, m *Msg, subject []byte) (done bool, refusal string) {
	switch c := sub.conn; {
	case !c.mayReceive(subject, sub.queue):
		if p.isSenderWithNoEcho(c, m) {
			return true, trace.NotDeliveredNoEcho
		}
		return true, trace.NotDeliveredSubscriptionDenied
	case c.isIntercepted() && p.divert(sub, m):
		return true, ""
	case p.broker.sandbox != nil:
		return p.offerDeliveryToSandbox(sub, m, subject)
	}
	return false, ""
}

// deliverySubject returns the subject that the subscriber sees on m. For a message from a JetStream consumer, that is
// the subject under which it was stored. Otherwise it is m.Subject, as renamed by the subscription's stream import,
// if any.
func (p *Publisher) deliverySubject(sub *Subscription, m *Msg) []byte {
	if len(m.DeliverSubject) > 0 {
		return m.DeliverSubject
	}
	return p.importedSubject(sub.viaImport, m.Subject)
}

// importedSubject returns the subject as renamed by an import, or unchanged if im is nil or does not
// rename.
func (p *Publisher) importedSubject(im *StreamImport, subject []byte) []byte {
	if im == nil || im.toLocal == nil {
		return subject
	}
	p.subjectScratch = im.toLocal.Append(p.subjectScratch[:0], subject)
	return p.subjectScratch
}

// maxMsgLineOverhead is the maximum number of bytes in a MSG or HMSG line besides its subject, sid, reply and size
// fields.
const maxMsgLineOverhead = 16

// appendMsgLocked queues a MSG or HMSG and returns the number of header and payload bytes queued. A client that does
// not support headers gets only the payload. [P-11]
func appendMsgLocked(c *Conn, subject []byte, sid string, reply []byte, m *Msg) int {
	o, wire := &c.outbound, m.Wire
	lineBytes := maxMsgLineOverhead + len(subject) + len(sid) + len(reply) + len(m.HdrText) + len(m.SizeText)
	b := o.tail
	if m.shared != nil || lineBytes+len(wire) > cap(b)-len(b) { // saves a call in the usual case
		b = o.reserveMsgLocked(lineBytes, m)
	}
	before := len(b)
	switch {
	case m.HdrLen == 0:
		b = protocol.AppendMsg(b, subject, sid, reply, m.SizeText)
	case o.flags&outHeaders != 0:
		b = protocol.AppendHMsg(b, subject, sid, reply, m.HdrText, m.SizeText)
	default:
		var text [20]byte
		wire = wire[m.HdrLen:]
		b = protocol.AppendMsg(b, subject, sid, reply, appendInt(text[:0], len(wire)-len(crlf)))
	}
	if m.shared == nil {
		o.finishMsgLocked(b, before, wire)
	} else {
		o.finishSharedMsgLocked(b, before, wire, m.shared)
	}
	return len(wire) - len(crlf)
}

// removeExhaustedSubs removes the subscriptions that have reached their auto-unsubscribe maximum.
func (p *Publisher) removeExhaustedSubs() {
	for i, sub := range p.exhaustedSubs {
		p.exhaustedSubs[i] = nil
		sub.conn.Unsubscribe(sub)
	}
	p.exhaustedSubs = p.exhaustedSubs[:0]
}

// appendInt appends n in decimal. n is not negative.
func appendInt(dst []byte, n int) []byte {
	var b [20]byte
	i := len(b)
	for {
		i--
		b[i] = byte('0' + n%10)
		n /= 10
		if n == 0 {
			return append(dst, b[i:]...)
		}
	}
}
