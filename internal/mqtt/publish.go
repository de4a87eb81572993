package mqtt

// This file turns a client's PUBLISH into a core.Msg. It is on the hot path of message handling.

import (
	"bytes"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/topic"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

func (c *Conn) handlePublish(f *packet.Frame) *packet.Error {
	var pub packet.Publish
	var m message
	e := pub.Parse(c.version, f)
	if e == nil && len(pub.Properties) > 0 {
		e = c.resolveAlias(&pub)
	}
	if e == nil {
		e = c.convertPublish(&pub, &m)
	}
	if e == nil && m.qos > 0 && c.account.busy.size.Load() > 0 {
		c.awaitBusySubscribers(m.subject)
	}
	switch {
	case e != nil:
		return e
	case c.exceedsMaxPayload(len(m.header) + len(m.payload)):
		c.dropTooLarge(&pub)
		return errTooLarge
	case m.retain && !c.canRetain && c.version == packet.V5, m.retain && m.qos > 0 && c.account.refusesRetain():
		return errRetainUnavailable
	case m.qos > 0 && c.version == packet.V5 && c.exceedsReceiveMaximum(pub.ID):
		return packet.NewError(packet.ReceiveMaximumExceeded, "too many messages await their PUBREL")
	case m.qos == 2:
		c.publishQoS2(&m, pub.ID, pub.Dup)
	case m.qos == 1:
		c.publish(&m, c.newAck(packet.PUBACK, pub.ID))
	case m.retain || isSparkplugBirth(m.subject):
		c.publish(&m, c.newAck(0, 0)) // sends no ack, but limits the client to the pace of the stream
	default:
		c.publish(&m, nil)
	}
	return nil
}

// resolveAlias defines or applies the Topic Alias of pub, if it has one.
func (c *Conn) resolveAlias(pub *packet.Publish) *packet.Error {
	alias, ok := pub.Properties.Find(packet.TopicAlias)
	if !ok {
		return nil
	}
	switch {
	case alias.Int == 0 || alias.Int > topicAliasMaximum:
		return packet.NewError(packet.InvalidTopicAlias, "the topic alias is out of range")
	case len(pub.Topic) == 0:
		pub.Topic = c.aliases[alias.Int]
	case c.aliases == nil:
		c.aliases = map[uint32][]byte{alias.Int: bytes.Clone(pub.Topic)}
	default:
		c.aliases[alias.Int] = append(c.aliases[alias.Int][:0], pub.Topic...)
	}
	return nil
}

// convertPublish validates pub and fills in m, which is valid until the next call.
func (c *Conn) convertPublish(pub *packet.Publish, m *message) *packet.Error {
	set := c.server.settings.Load()
	c.subjectBuf = topic.AppendSubject(c.subjectBuf[:0], pub.Topic)
	end := len(c.subjectBuf)
	switch {
	case len(pub.Topic) == 0:
		return packet.NewError(packet.ProtocolError, "the topic is empty, or its alias is not defined")
	case !topic.Valid(pub.Topic):
		return packet.NewError(packet.InvalidTopic, "the topic has a wildcard")
	case end > set.maxSubjectLen():
		return packet.NewError(packet.InvalidTopic, "the topic is longer than max_control_line allows")
	case pub.QoS == 2 && set.RejectQoS2:
		return packet.NewError(packet.QoSNotSupported, "QoS 2 is disabled by reject_qos2_publish")
	}
	h := startHeaderBlock(c.headerBuf[:0], pub.QoS, pub.Retain)
	if len(c.noLocalKeys) > 0 || c.isBridge { // a bridge may subscribe while its message is still on its way
		h = appendHeader(h, fromHeader, c.hash)
	}
	if len(pub.Properties) > 0 {
		h = appendStoredHeader(appendPropertyHeaders(h, pub.Properties), c.subjectBuf)
		if response, ok := pub.Properties.Find(packet.ResponseTopic); ok {
			c.subjectBuf = topic.AppendSubject(c.subjectBuf, response.Value)
			if !topic.Valid(response.Value) || len(c.subjectBuf)-end > set.MaxControlLine {
				return packet.NewError(packet.ProtocolError, "the Response Topic is not a valid topic")
			}
			m.reply = c.subjectBuf[end:]
		}
	}
	h = append(h, crlf...)
	c.headerBuf = h
	m.subject = c.subjectBuf[:end]
	m.header = h
	m.payload = pub.Payload
	m.qos = pub.QoS
	m.retain = pub.Retain
	return nil
}

// appendStoredHeader appends storedHeader to the unfinished header block h if h has a header from which other servers
// would conclude that the message was not stored; see hasStoredCopy.
func appendStoredHeader(h, subj []byte) []byte {
	if protocol.HeaderValue(h, streamHeader) != nil || protocol.HeaderValue(h, requestInfoHeader) != nil {
		return appendHeader(h, storedHeader, subj)
	}
	return h
}

func (c *Conn) exceedsMaxPayload(size int) bool {
	most := c.conn.MaxPayload()
	return most >= 0 && int64(size) > most
}

// dropTooLarge counts pub as dropped. It may be incomplete.
func (c *Conn) dropTooLarge(pub *packet.Publish) {
	h := append(appendPropertyHeaders(startHeaderBlock(nil, pub.QoS, pub.Retain), pub.Properties), crlf...)
	c.conn.Publisher().RecordTooLargeDrop(c.account.core, topic.AppendSubject(nil, pub.Topic), h)
}

// publish publishes a message as the connection's user. If ack is not nil, it is completed when the message has been
// refused, or when its copies have been stored.
func (c *Conn) publish(in *message, ack *pendingAck) {
	p := c.conn.Publisher()
	m := c.pushMsg(in)
	e := c.startTrace(m, in, ack)
	if e == nil {
		var ok bool
		ok, e = c.admitPublish(m)
		if ok && ack != nil && ack.will != nil {
			ok = ack.will.awaitClearance(m.Subject, in.retain && !m.IsTraceOnly() && !isInternalSubject(m.Subject))
		}
		if ok {
			c.embedCorrelationInReply(m)
			f := c.chooseFault(m, in)
			in.subject, in.header = m.Subject, m.Header()
			if f != nil {
				p.CountSent(m, false)
				e = c.publishWithFault(m, in, ack, f)
			} else {
				isDropped := c.account.publishAdmitted(p, m, in, ack)
				p.CountSent(m, isDropped)
			}
		}
	}
	p.PopFrame()
	if ack != nil {
		ack.complete(p, e)
	}
}

// publishAdmitted stores and delivers a client's message that has passed the mappings and permissions.
func (a *account) publishAdmitted(p *core.Publisher, m *core.Msg, in *message, ack *pendingAck) (isDropped bool) {
	if ack == nil && isSparkplugBirth(in.subject) { // a mapping has made it a birth message
		ack = &pendingAck{account: a}
		ack.remaining.Store(1)
		defer ack.complete(p, nil)
	}
	isDropped = a.storeAndDeliver(p, m, in, ack)
	if ack != nil && !m.IsTraceOnly() {
		a.publishBirthCertificate(p, in, ack)
	}
	return isDropped
}

// pushMsg pushes a message onto the connection's publisher.
func (c *Conn) pushMsg(in *message) *core.Msg {
	m := c.conn.Publisher().PushFrame()
	m.Account = c.account.core
	m.Subject = in.subject
	m.Reply = in.reply
	m.SetContent(in.header, in.payload)
	return m
}

// startTrace starts the trace and the watches of m, if it has any. It returns an error if m must be dropped.
func (c *Conn) startTrace(m *core.Msg, in *message, ack *pendingAck) *packet.Error {
	if m.Account.MayBeWatched(m.Subject) {
		c.conn.RecordIfWatched(m)
	}
	if c.version == packet.V5 && m.WantsTrace() && !c.conn.StartTrace(m, core.TraceOptions{ShouldSample: core.ShouldSample, MayTrace: c.mayTrace}) {
		return packet.NewError(packet.NotAuthorized, protocol.PublishViolation(protocol.HeaderValue(in.header, trace.DestHeader)).Text)
	}
	if m.Trace != nil {
		detail := &trace.MQTT{Version: int(c.version), Topic: string(topic.AppendFromSubject(nil, m.Subject)), QoS: int(in.qos), Retain: in.retain}
		m.Trace.SetIngressMQTT(detail)
		if ack != nil {
			ack.deferTraceUntilStored(m.Trace)
		}
	}
	return nil
}

// mayTrace reports whether the client may publish to a trace destination. [T-14]
func (c *Conn) mayTrace(dest string) bool {
	b := []byte(dest)
	return !isInternalSubject(b) && !c.account.core.IsReservedSubject(b) && c.conn.Publisher().MayPublishTraces(b)
}

// isInternalSubject reports whether a subject is one of the server's own, which MQTT clients may not use.
func isInternalSubject(subj []byte) bool { return subject.HasPrefix(subj, protocol.MQTTPrefix) }

// admitPublish applies the account's mappings and the user's permissions to m, and reports whether m is to be
// published. If a mapping drops m, there is no error.
func (c *Conn) admitPublish(m *core.Msg) (ok bool, _ *packet.Error) {
	p := c.conn.Publisher()
	p.CountReceived(m.Account, m.Size())
	var e *protocol.Error
	switch {
	case isInternalSubject(m.Subject):
		e = p.ReportDeniedSubject(m)
	case isInternalSubject(m.Reply):
		e = p.ReportDeniedReply(m)
	case m.Account.Mappings() != nil && !p.ApplySubjectMappings(m):
		p.CountSent(m, true)
		return false, nil
	default:
		e = p.CheckClientMsg(m)
		if e == nil && subject.HasPrefix(m.Subject, protocol.MQTTPublishPrefix) {
			e = unwrapPublishSubject(p, m)
		}
	}
	if e != nil {
		p.RecordDrop(m, drops.PublishDenied, nil)
		p.CountSent(m, true)
		return false, packet.NewError(packet.NotAuthorized, e.Text)
	}
	return true, nil
}

// unwrapPublishSubject handles an MQTT client's message that was mapped to $MQTT.pub.SUBJECT, by changing the subject
// to SUBJECT. The message is then processed like any other PUBLISH: it is acknowledged once it is stored, and the
// server sends no response of its own to the Response Topic.
func unwrapPublishSubject(p *core.Publisher, m *core.Msg) *protocol.Error {
	m.Subject = m.Subject[len(protocol.MQTTPublishPrefix):]
	if m.Trace != nil {
		m.Trace.Mapping(string(m.Subject))
	}
	if isInternalSubject(m.Subject) || m.Account.IsReservedSubject(m.Subject) {
		return p.ReportDeniedSubject(m)
	}
	return nil
}
