package core

// This file connects MQTT clients to message delivery. It is on the hot path of message handling.

import (
	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// MQTTPeer is the Peer of an MQTT client. Unlike a NATS client, it encodes its own packets, and may refuse a message or
// hold it back.
type MQTTPeer interface {
	Peer
	// Deliver offers m to the subscription sub, under the given subject and reply subject. It returns "", NoMatch or a
	// trace.NotDelivered reason. For a trace-only message it only returns what the result would be. Like a MsgHandler,
	// it must not block, and must copy what it keeps.
	Deliver(p *Publisher, sub *Subscription, subject, reply []byte, m *Msg) (refusal string)
	// ReceivesViaConsumer reports whether sub belongs to a session whose consumer delivers a copy of m.
	ReceivesViaConsumer(p *Publisher, sub *Subscription, m *Msg) bool
	// TakesLiveMessage reports whether Deliver would queue m for sub.
	TakesLiveMessage(p *Publisher, sub *Subscription, m *Msg) bool
	// DescribeDelivery returns the MQTT details for the egress event of m.
	DescribeDelivery(sub *Subscription, subject []byte, m *Msg) *trace.MQTT
	// DescribeSubscription returns the topic filter and the QoS of one of the client's subscriptions.
	DescribeSubscription(sub *Subscription) (topicFilter string, qos int)
	// DisconnectPacket returns the last packet to send before the connection closes for the given reason, or nil.
	DisconnectPacket(reason protocol.CloseReason) []byte
	// Version returns the client's protocol level, or 0 before CONNECT.
	Version() int
}

// NoMatch is the result of MQTTPeer.Deliver for a message that matches a subscription's subject but not its topic
// filter. Such a message is neither traced nor counted as dropped for that subscription.
const NoMatch = "no match"

// MQTT returns the connection's peer if it is an MQTT client, and nil otherwise. The Name of such a connection is its
// client ID.
func (c *Conn) MQTT() MQTTPeer { return c.mqtt }

// MQTTClientID returns the client ID of an MQTT client, and "" for other connections.
func (c *Conn) MQTTClientID() string {
	if c.mqtt == nil {
		return ""
	}
	return c.Name()
}

// deliverToMQTT is the end of deliver for an MQTT client.
func (p *Publisher) deliverToMQTT(sub *Subscription, subject, reply []byte, m *Msg) (refusal string) {
	c, counted := sub.conn, sub.Original()
	o := &c.outbound
	o.mu.Lock()
	if o.flags&(outSlow|outClosed) != 0 {
		refusal = p.stallForSlowConsumerLocked(c, m)
	}
	o.mu.Unlock()
	if refusal == "" {
		refusal = c.mqtt.Deliver(p, sub, subject, reply, m)
	}
	if refusal != "" {
		return refusal
	}
	o.mu.Lock()
	counted.delivered++
	sub.countReceivedLocked(m)
	o.mu.Unlock()
	if memlimit.IsLimited() {
		p.awaitBudget(c) // queueForMQTT cannot wait, because its caller holds the client's lock
	}
	return ""
}

// isDeferredToMQTTSession reports whether a refused delivery is not a loss yet, because the subscriber's session has a
// stored copy. If that copy is refused too, the session counts the drop.
func (p *Publisher) isDeferredToMQTTSession(sub *Subscription, m *Msg, refusal string) bool {
	peer := sub.conn.mqtt
	return peer != nil && refusal != NoMatch && refusal != trace.NotDeliveredNoEcho && peer.ReceivesViaConsumer(p, sub, m)
}

func (p *Publisher) isFromNATSClient(m *Msg) bool {
	return m.From.IsClient() && p.conn != nil && p.conn.mqtt == nil
}

// needsMQTTImportedHeader reports whether m is an MQTT message of QoS 1 or 2 whose stored copy does not cross the link
// of t, and can be sent there with protocol.MQTTImportedHeader.
func (p *Publisher) needsMQTTImportedHeader(t *linkTarget, m *Msg) bool {
	var exports *access.Permissions
	if a := t.conn.leafnodeAccess.Load(); a != nil {
		exports = a.Exports
	}
	hasNoCopy := t.viaImport != nil || m.crossedAccount || p.isFromNATSClient(m)
	if (!hasNoCopy && exports == nil) || len(m.DeliverSubject) > 0 || !m.hasMQTTQoS() {
		return false
	}
	return (hasNoCopy || deniesMQTTCopy(exports, m)) && t.conn.acceptsPayload(m.Size()+len(protocol.MQTTImportedHeader+": 1\r\n"))
}

// MarkIfMQTTCopyIsDenied adds protocol.MQTTImportedHeader to a message from the leafnode connection c if c would refuse
// its stored copy, for which the sessions on this side would wait in vain.
func (c *Conn) MarkIfMQTTCopyIsDenied(m *Msg) {
	if m.HdrLen == 0 || !m.hasMQTTQoS() {
		return
	}
	if a := c.leafnodeAccess.Load(); a != nil && !a.IsWayToStreams && deniesMQTTCopy(a.Incoming, m) {
		m.AddMQTTImportedHeader()
	}
}

// deniesMQTTCopy reports whether the permissions deny the subject on which the MQTT message m is stored.
func deniesMQTTCopy(rules *access.Permissions, m *Msg) bool {
	var buf [256]byte
	return !subject.HasPrefix(m.Subject, protocol.MQTTPrefix) && !rules.MayPublish(append(append(buf[:0], "$MQTT.msgs."...), m.Subject...))
}

// hasMQTTQoS reports whether m is an MQTT message of QoS 1 or 2.
func (m *Msg) hasMQTTQoS() bool {
	qos := protocol.HeaderValue(m.Header(), "Nmqtt-Pub")
	return len(qos) == 1 && qos[0] != '0'
}

// AddMQTTImportedHeader adds protocol.MQTTImportedHeader to an MQTT message of QoS 1 or 2 that the consumers of
// sessions do not deliver, because it has no stored copy, or one with another subject.
func (m *Msg) AddMQTTImportedHeader() {
	if m.hasMQTTQoS() {
		m.header = protocol.AppendWithHeader(m.header[:0], m.Header(), protocol.MQTTImportedHeader, "1")
		m.swapInHeader()
	}
}

// QueuePacket queues a control packet for an MQTT client. It is written at the end of p's batch.
func (p *Publisher) QueuePacket(c *Conn, packet []byte) { p.queueForMQTT(c, packet, nil, 0) }

// QueuePublish is like QueuePacket for a PUBLISH, which is given in two parts. It counts the message as sent.
func (p *Publisher) QueuePublish(c *Conn, head, payload []byte) {
	p.queueForMQTT(c, head, payload, 1)
	st := &p.accountStateFor(c.Account()).stats
	st.out.add(len(payload))
	st.client.add(len(payload))
}

func (p *Publisher) queueForMQTT(c *Conn, head, payload []byte, msgs int) {
	var shared *sharedPayload
	var part []byte
	if len(payload) >= minSharedBytes {
		shared, part = p.sharePayload(payload)
	}
	o := &c.outbound
	o.mu.Lock()
	if o.flags&outClosed != 0 {
		o.mu.Unlock()
		if shared != nil {
			shared.release()
		}
		return
	}
	if shared == nil {
		o.appendLocked(head)
		o.appendLocked(payload)
	} else {
		b := o.reserveBeforeSharedLocked(len(head))
		o.finishMsgLocked(b, len(b), head)
		o.appendSharedLocked(shared, part)
		o.chargeTailLocked()
	}
	o.sent.addMany(msgs, len(payload))
	behind, listed := o.isBehindLocked(), o.flags&outDirty != 0
	o.flags |= outDirty
	o.mu.Unlock()
	if !listed {
		p.toFlush = append(p.toFlush, c)
	}
	if behind {
		c.checkSlowConsumer()
	}
}

// queueDisconnect queues the DISCONNECT of a closing MQTT connection, and reports whether there is one.
func (c *Conn) queueDisconnect(reason protocol.CloseReason) bool {
	if c.mqtt == nil {
		return false
	}
	packet, o := c.mqtt.DisconnectPacket(reason), &c.outbound
	o.mu.Lock()
	defer o.mu.Unlock()
	// A client with a full socket would not read the packet.
	if packet == nil || o.flags&outClosed != 0 || o.pendingBytes > o.maxPending {
		return false
	}
	o.appendLocked(packet)
	o.flags |= outClosed
	return true
}

// CloseSlowConsumer closes an MQTT client for which too many messages are held back.
func (c *Conn) CloseSlowConsumer() { c.closeSlowConsumer(protocol.SlowConsumerPendingBytes) }

// AllowResponse lets the connection publish to a reply subject, if its permissions have allow_responses.
func (c *Conn) AllowResponse(reply []byte) {
	if rule := c.allowResponsesRule(reply); rule != nil {
		c.outbound.mu.Lock()
		defer c.outbound.mu.Unlock()
		c.replies.Allow(reply, rule)
	}
}

// PublishAllowingNoInterest is like Publish, but does not count a message without receivers as dropped, because a
// session may still want it. It returns true for such a message, and the caller decides whether to count it.
func (p *Publisher) PublishAllowingNoInterest(m *Msg) (noInterest bool) {
	outer := p.uncounted
	p.uncounted = m
	p.Publish(m)
	noInterest, p.uncounted = p.uncounted == nil, outer
	return noInterest
}

// PublishToConn delivers m to the matching subscriptions of the client c alone, and reports whether any accepted it.
func (p *Publisher) PublishToConn(c *Conn, m *Msg) (delivered bool) {
	deliver := func(subs []*Subscription) {
		for _, sub := range subs {
			if sub.conn == c && p.deliverToPlainSub(sub, m, len(p.links)) {
				delivered = true
			}
		}
	}
	r := m.Account.subs.Match(m.Subject)
	deliver(r.Plain)
	for _, g := range r.Queues {
		deliver(g.Members)
	}
	return delivered
}
