package core

// This file is on the hot path of message handling.

import (
	"bytes"

	"github.com/midge-nats/midge/protocol"
)

// ackPrefix begins the reply subject of a message that a JetStream consumer delivers. Such a reply subject has at
// least ackSubjectDots dots. Between servers, the message is routed by the consumer's deliver subject, but clients must
// see the subject under which it was stored. So "@" and the stored subject are appended to the reply subject.
const (
	ackPrefix      = protocol.AckPrefix
	ackSubjectDots = 8
)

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
// there is none. It skips the first ackSubjectDots tokens, because stream and consumer names may contain "@" too.
func indexDeliverSeparator(reply []byte) int {
	dots := 0
	for i, c := range reply {
		switch {
		case c == '.':
			dots++
		case c == '@' && dots >= ackSubjectDots:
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

// SplitAckSubject returns the part "<stream>.<consumer>" of an ack subject and what follows the next dot, or nil if
// subj is no ack subject.
func SplitAckSubject(subj []byte) (names, rest []byte) {
	names, isAck := cutPrefix(subj, ackPrefix)
	if !isAck || len(subj) > MaxConsumerSubjectBytes {
		return nil, nil
	}
	switch dots := bytes.Count(subj, []byte(".")); {
	case dots < ackSubjectDots || dots == ackSubjectDots+1:
		return nil, nil
	case dots > ackSubjectDots: // the form with a domain and an account [J-110]
		names = skipTokens(names, 2)
	}
	rest = skipTokens(names, 2)
	return names[:len(names)-len(rest)-1], rest
}

// TrimDeliverSubject returns the reply subject of a delivery over a link without the "@" and the stored subject.
func TrimDeliverSubject(reply []byte) []byte {
	if at := indexDeliverSeparator(reply); at >= 0 {
		return reply[:at]
	}
	return reply
}

// skipTokens returns s without its first n tokens. s must have more than n.
func skipTokens(s []byte, n int) []byte {
	for range n {
		s = s[bytes.IndexByte(s, '.')+1:]
	}
	return s
}
