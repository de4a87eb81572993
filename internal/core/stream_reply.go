package core

// This file is on the hot path of message handling.

import (
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/protocol"
)

// ackPrefix begins the reply subject of a message that a JetStream consumer delivers. Between servers, the message is
// routed by the consumer's deliver subject, but clients must see the subject under which it was stored. So "@" and the
// stored subject are appended to the reply subject.
const ackPrefix = protocol.AckPrefix

// SetReply sets the reply subject of a message that arrived over a link. For a JetStream delivery, reply has the form
// "<ack subject>@<subject in the stream>". The part after the "@" then becomes m.DeliverSubject, the subject that
// clients see.
func (m *Msg) SetReply(reply []byte) {
	m.Reply = reply
	if len(reply) == 0 || (reply[0] != ackPrefix[0] && reply[0] != protocol.GatewayReplyPrefix[0]) {
		return
	}
	own := TrimGatewayPrefix(reply)
	if len(own) < len(ackPrefix) || string(own[:len(ackPrefix)]) != ackPrefix {
		return
	}
	at := indexDeliverSeparator(own)
	if at < 0 || at == len(own)-1 {
		return
	}
	m.Reply, m.DeliverSubject = reply[:len(reply)-len(own)+at], own[at+1:]
}

// indexDeliverSeparator returns the index of the "@" that separates the ack subject from the stored subject, or -1 if
// there is none. It skips the tokens before the last number, because stream and consumer names may contain "@" too.
func indexDeliverSeparator(reply []byte) int {
	dots := 0
	for i, c := range reply {
		switch {
		case c == '.':
			dots++
		case c == '@' && dots >= acksubject.ShortDots:
			return i
		}
	}
	return -1
}

// joinReplyAndDeliverSubject returns reply + "@" + deliver, the form in which the reply subject of a JetStream delivery
// is sent over a link. SetReply splits it again.
func (p *Publisher) joinReplyAndDeliverSubject(reply, deliver []byte) []byte {
	if len(reply) == 0 {
		return nil
	}
	p.replyScratch = append(append(append(p.replyScratch[:0], reply...), '@'), deliver...)
	return p.replyScratch
}

// MaxConsumerSubjectBytes leaves room for the longest names of a domain, a stream and a consumer.
const MaxConsumerSubjectBytes = 1024

// TrimDeliverSubject returns the reply subject of a delivery over a link without the "@" and the stored subject.
func TrimDeliverSubject(reply []byte) []byte {
	if at := indexDeliverSeparator(reply); at >= 0 {
		return reply[:at]
	}
	return reply
}
