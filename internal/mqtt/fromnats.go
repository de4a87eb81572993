package mqtt

// This file serves the subjects on which NATS clients address MQTT clients.

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/topic"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// handleNATSPublish turns a message on $MQTT.pub.SUBJECT into a PUBLISH on SUBJECT.
func (a *account) handleNATSPublish(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	in := message{subject: m.Subject[len(protocol.MQTTPublishPrefix):], header: m.Header(), payload: m.Payload(), qos: 1}
	// Ignore a message that a stream has republished from SUBJECT to $MQTT.pub.SUBJECT, because it would loop forever.
	if len(m.Reply) == 0 && !m.From.IsClient() && bytes.Equal(protocol.HeaderValue(in.header, storedHeader), in.subject) {
		return true
	}
	in.parseHeader()
	h := startHeaderBlock(nil, in.qos, in.retain)
	for name, value := range in.header.withoutImportedResponse(nil).all {
		if !isStorageHeader(name) && string(name) != retainHeader {
			h = appendHeader(h, name, value)
		}
	}
	in.header = append(appendStoredHeader(h, in.subject), crlf...)
	ack := &pendingAck{account: a}
	ack.remaining.Store(1)
	if !m.IsTraceOnly() {
		ack.reply = bytes.Clone(m.Reply)
	}
	if e := a.checkNATSPublish(in.subject, protocol.HeaderValue(m.Header(), qosHeader)); e != nil {
		p.RecordDrop(m, drops.PublishDenied, nil)
		ack.complete(p, e)
		return true
	}
	n := a.pushMsg(p, in.subject, in.header, in.payload)
	if n == nil {
		return false
	}
	n.SetIntent(core.IntentConfigured)
	n.Trace = m.Trace
	if n.Trace != nil {
		n.Trace.Mapping(string(n.Subject))
		detail := trace.MQTT{Topic: string(topic.AppendFromSubject(nil, n.Subject)), QoS: int(in.qos), Retain: in.retain}
		if original := n.Trace.IngressMQTT(); original != nil { // an MQTT client sent the message, through an import
			detail.Version, detail.Topic = original.Version, original.Topic
		}
		n.Trace.SetIngressMQTT(&detail)
		ack.deferTraceUntilStored(n.Trace)
	}
	a.storeAndDeliver(p, n, &in, ack)
	p.PopFrame()
	if in.qos > 0 {
		a.delayResponseIfBusy(in.subject, ack)
	}
	ack.complete(p, nil)
	return true
}

// checkNATSPublish returns an error if a message on $MQTT.pub cannot become a PUBLISH. qos is the value of its QoS
// header.
func (a *account) checkNATSPublish(subj, qos []byte) *packet.Error {
	switch {
	case !subject.ValidLiteral(subj) || !topic.Valid(topic.AppendFromSubject(nil, subj)):
		return packet.NewError(packet.InvalidTopic, "the subject cannot be converted to a valid topic")
	case isInternalSubject(subj) || a.core.IsReservedSubject(subj):
		return packet.NewError(packet.NotAuthorized, protocol.PublishViolation(subj).Text)
	case len(qos) > 0 && (qos[0] < '0' || qos[0] > '2'):
		return packet.NewError(packet.UnspecifiedError, qosHeader+" must be 0, 1 or 2")
	}
	return nil
}

// respondToNATS sends the outcome of a request on $MQTT.pub to its reply subject, if it has one.
func (a *account) respondToNATS(p *core.Publisher, reply []byte, e *packet.Error) {
	result := object{}
	if e != nil {
		result["error"] = object{"code": 503, "description": e.Text}
	}
	if body, err := json.Marshal(result); err == nil && len(reply) > 0 {
		p.PublishInternal(a.core, reply, nil, nil, body)
	}
}

// replyPrefix begins the reply subject of a request with Correlation Data. The whole subject is
//
//	$MQTT.reply.SERVER.SIGNATURE.CONNECTION.DATA.SUBJECT
//
// The signature covers the rest, so that a responder can reach neither another connection nor another topic.
const replyPrefix = "$MQTT.reply."

// signReply returns the signature for the part of a reply subject that follows the signature.
func (s *Server) signReply(rest []byte) []byte {
	mac := hmac.New(sha256.New, s.replyKey)
	mac.Write(rest)
	return base64url.AppendEncode(nil, mac.Sum(nil)[:12])
}

// embedCorrelationInReply gives a request that has Correlation Data a new reply subject that encodes the data; see
// replyPrefix. If that subject would be too long for a NATS client to publish to, the reply subject remains the
// Response Topic.
func (c *Conn) embedCorrelationInReply(m *core.Msg) {
	if len(m.Reply) == 0 {
		return
	}
	const sizeFieldsBytes = 32 // space for the rest of the responder's control line
	if data := protocol.HeaderValue(m.Header(), correlationHeader); len(data) > 0 {
		rest := fmt.Appendf(nil, "%d.%s.%s", c.conn.ID(), data, m.Reply)
		reply := fmt.Appendf(nil, "%s%s.%s.%s", replyPrefix, c.server.instance, c.server.signReply(rest), rest)
		if len(reply)+sizeFieldsBytes <= c.server.settings.Load().MaxControlLine {
			m.Reply = reply
		}
	}
}

// handleCorrelatedReply delivers a response to the connection that its subject names, with the Correlation Data.
func (a *account) handleCorrelatedReply(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	dot := []byte(".")
	signature, rest, _ := bytes.Cut(m.Subject[len(replyPrefix)+len(a.server.instance)+1:], dot)
	if !hmac.Equal(signature, a.server.signReply(rest)) {
		return false
	}
	f := bytes.SplitN(rest, dot, 3)
	id, err := strconv.ParseUint(string(f[0]), 10, 64)
	c := a.server.deps.Broker.Conn(id)
	if err != nil || c == nil || c.Account() != a.core {
		return false
	}
	h := protocol.AppendWithoutHeader(nil, m.Header(), fromHeader) // a responder in another account may have the same client ID
	n := a.pushMsg(p, f[2], protocol.AppendWithHeader(nil, h, correlationHeader, string(f[1])), m.Payload())
	if n == nil {
		return false
	}
	defer p.PopFrame()
	n.DeliverSubject = n.Subject
	n.Reply = m.Reply
	n.Trace = m.Trace
	return p.PublishToConn(c, n)
}
