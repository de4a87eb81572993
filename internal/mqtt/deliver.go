package mqtt

// This file turns a message into a PUBLISH for a client. It is on the hot path of message handling.

import (
	"bytes"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/topic"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Deliver implements core.MQTTPeer.
func (c *Conn) Deliver(p *core.Publisher, to *core.Subscription, subj, reply []byte, m *core.Msg) (refusal string) {
	d := delivery{message: message{subject: subj, reply: reply, header: m.Header(), payload: m.Payload()}}
	d.parseHeader()
	if !d.header.isPlain() {
		d.header = d.header.withoutImportedResponse(reply)
	}
	c.mu.Lock()
	defer c.unlockAndSendAcks(p)
	if c.closed {
		return trace.NotDeliveredClientClosed
	}
	d.sub = c.subs[to.SID()]
	if d.sub == nil || isInternalSubject(m.Subject) {
		return core.NoMatch
	}
	d.isForeign = d.sub.NoLocal && isImported(to, m)
	hadRetain := d.retain
	refusal = c.applySubscriptionOptionsLocked(&d)
	if refusal != "" {
		return refusal
	}
	payload, refusal := c.encodePublishLocked(&d)
	if refusal == trace.NotDeliveredMQTTPacketSize && d.sub.group != "" && c.isSentByConsumerLocked(p, to, m, &d) {
		return "" // the stored copy finds another member, or is counted as dropped
	}
	if refusal != "" || m.IsTraceOnly() {
		return refusal
	}
	isReplaying := d.sub.replay != nil
	promoted := isReplaying && c.recordLiveLocked(&d, hadRetain && c.getsStoredCopy(p, to, m))
	switch {
	case promoted, c.isSentByConsumerLocked(p, to, m, &d):
	// The replay or the session's consumer sends the message.
	case d.qos == 0 && !c.window.holdsBackQoS0() && !d.isExpiredAfterGrace():
		c.writePublishLocked(p, &d, payload)
	default:
		queued := newDelivery(d.sub)
		queued.copyMessage(&d.message)
		c.enqueueLocked(p, queued)
		if d.qos > 0 {
			c.markIfBusyLocked(d.sub)
		}
	}
	if isReplaying {
		c.limitWaitingLocked(p)
	}
	return ""
}

// isSentByConsumerLocked reports whether the consumer of d.sub has a copy of the live message m.
func (c *Conn) isSentByConsumerLocked(p *core.Publisher, to *core.Subscription, m *core.Msg, d *delivery) bool {
	hasQoS := d.qos > 0 || (d.sub.KeepsConsumer && parseQoS(protocol.HeaderValue(m.Header(), qosHeader)) > 0)
	return hasQoS && d.sub.consumer != "" && c.getsStoredCopy(p, to, m)
}

// DescribeDelivery implements core.MQTTPeer.
func (c *Conn) DescribeDelivery(to *core.Subscription, subj []byte, m *core.Msg) *trace.MQTT {
	qos := parseQoS(protocol.HeaderValue(m.Header(), qosHeader))
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.subs[to.SID()]; s != nil {
		qos = min(qos, s.QoS)
	}
	return &trace.MQTT{Version: int(c.version), Topic: string(topic.AppendFromSubject(nil, subj)), QoS: int(qos)}
}

// ReceivesViaConsumer implements core.MQTTPeer.
func (c *Conn) ReceivesViaConsumer(p *core.Publisher, to *core.Subscription, m *core.Msg) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.subs[to.SID()]
	return s != nil && s.consumer != "" && !isInternalSubject(m.Subject) && parseQoS(protocol.HeaderValue(m.Header(), qosHeader)) > 0 &&
		c.getsStoredCopy(p, to, m)
}

// TakesLiveMessage implements core.MQTTPeer.
func (c *Conn) TakesLiveMessage(p *core.Publisher, to *core.Subscription, m *core.Msg) bool {
	d := delivery{message: message{subject: m.Subject, reply: m.Reply, header: m.Header(), payload: m.Payload(), qos: 1}}
	c.mu.Lock()
	defer c.mu.Unlock()
	d.sub = c.subs[to.SID()]
	if c.closed || d.sub == nil || (d.sub.consumer != "" && c.getsStoredCopy(p, to, m)) {
		return false
	}
	if c.maxPacketSize == packet.MaxSize {
		return true
	}
	_, refusal := c.encodePublishLocked(&d)
	return refusal == ""
}

// isImported reports whether m was published in another account than the subscriber's.
func isImported(to *core.Subscription, m *core.Msg) bool {
	return to.IsImported() || m.IsImported() || (m.From.IsLink() && protocol.HeaderValue(m.Header(), protocol.MQTTImportedHeader) != nil)
}

// hasStoredCopy reports whether a message of QoS 1 or 2 has also been sent to the stream of the subscriber's account,
// so that a consumer delivers it.
func hasStoredCopy(p *core.Publisher, to *core.Subscription, m *core.Msg) bool {
	switch {
	case isImported(to, m), m.IsHandover(), len(m.DeliverSubject) > 0, subject.HasPrefix(m.Reply, protocol.AckPrefix):
		return false
	case m.From.IsClient():
		return p.Conn().MQTT() != nil
	case !m.From.IsLink():
		return m.From.IsInternalAccountClient()
	}
	// A message from another server has no stored copy if it was republished by a stream (streamHeader) or came through
	// a service import (requestInfoHeader), unless storedHeader says that it has one.
	h := m.Header()
	return bytes.Equal(protocol.HeaderValue(h, storedHeader), m.Subject) ||
		(protocol.HeaderValue(h, streamHeader) == nil && protocol.HeaderValue(h, requestInfoHeader) == nil)
}

// applySubscriptionOptionsLocked applies the options of d.sub to the message. It returns why the subscription does not
// get the message, or "" if it does.
func (c *Conn) applySubscriptionOptionsLocked(d *delivery) (refusal string) {
	s := d.sub
	switch {
	case len(d.subject) == 0, isHiddenFromFilter(d.subject, s.subject):
		return core.NoMatch
	case s.NoLocal && !d.isRetained && !d.isForeign && string(protocol.HeaderValue(d.header, fromHeader)) == c.hash:
		return trace.NotDeliveredNoEcho
	}
	d.qos = min(d.qos, s.QoS)
	d.retain = d.isRetained || (d.retain && (s.RetainAsPublished || subject.HasPrefix(d.subject, certificatePrefix)))
	return ""
}

// isHiddenFromFilter reports whether subj begins with "$" and the filter with a wildcard, which does not match it in
// MQTT.
func isHiddenFromFilter(subj []byte, filter string) bool {
	return subj[0] == '$' && (filter[0] == '*' || filter[0] == '>')
}

// encodePublishLocked encodes the PUBLISH for d, up to its payload, into c.packetBuf. It returns the payload, or why
// the client cannot be sent the message.
func (c *Conn) encodePublishLocked(d *delivery) (payload []byte, refusal string) {
	pub := packet.Publish{Payload: d.payload, ID: d.id, QoS: d.qos, Retain: d.retain, Dup: d.dup && d.qos > 0}
	if c.version == packet.V5 {
		c.propertyBuf = appendHeaderProperties(c.propertyBuf[:0], &d.message)
		if response := c.responseTopicLocked(&d.message); response != nil {
			c.propertyBuf = c.propertyBuf.AppendBytes(packet.ResponseTopic, response)
		}
		if d.sub.ID != 0 {
			c.propertyBuf = c.propertyBuf.AppendInt(packet.SubscriptionID, d.sub.ID)
		}
		pub.Properties = c.propertyBuf
	}
	c.topicBuf = topic.AppendFromSubject(c.topicBuf[:0], d.subject)
	pub.Topic = c.topicBuf
	if !isSendableTopic(pub.Topic) {
		return nil, trace.NotDeliveredMQTTTopic
	}
	if isSparkplugDeath(d.subject) {
		pub.Payload = withTimestamp(pub.Payload)
	}
	c.packetBuf = pub.AppendWithoutPayload(c.packetBuf[:0], c.version)
	if len(c.packetBuf)+len(pub.Payload) > c.maxPacketSize {
		return nil, trace.NotDeliveredMQTTPacketSize
	}
	return pub.Payload, ""
}

func isSendableTopic(name []byte) bool { return len(name) <= packet.MaxFieldLen && topic.Valid(name) }

// responseTopicLocked returns the Response Topic of m in c.topicBuf, or nil if m has none.
func (c *Conn) responseTopicLocked(m *message) []byte {
	if named := protocol.HeaderValue(m.header, responseHeader); named != nil && !subject.HasPrefix(m.reply, protocol.ServiceReplyPrefix) {
		c.topicBuf = appendUnescaped(c.topicBuf[:0], named)
	} else {
		c.topicBuf = topic.AppendFromSubject(c.topicBuf[:0], m.reply)
	}
	if !isSendableTopic(c.topicBuf) {
		return nil
	}
	return c.topicBuf
}

// ResponseSubject returns the subject of the Response Topic with which the client gets m, so that a watch can await the
// response there. [I-41]
func (c *Conn) ResponseSubject(m *core.Msg) []byte {
	reply := core.TrimGatewayPrefix(m.Reply)
	if named := protocol.HeaderValue(m.Header(), responseHeader); named != nil && !subject.HasPrefix(reply, protocol.ServiceReplyPrefix) {
		return topic.AppendSubject(nil, appendUnescaped(nil, named))
	}
	return reply
}

// writePublishLocked queues the packet that encodePublishLocked has just encoded for d.
func (c *Conn) writePublishLocked(p *core.Publisher, d *delivery, payload []byte) {
	if c.version == packet.V5 && c.conn.Grant().Permissions.MayRespond() {
		if response := c.responseTopicLocked(&d.message); response != nil {
			// A Response Topic from a header has not been checked like a reply subject, so it must not give the client
			// permission to publish to a reserved subject.
			if s := topic.AppendSubject(nil, response); bytes.Equal(s, d.reply) || !core.IsReservedReply(s) {
				c.conn.AllowResponse(s)
			}
		}
	}
	p.QueuePublish(c.conn, c.packetBuf, payload)
}
