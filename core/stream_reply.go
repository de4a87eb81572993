package core

// Hot path.

import (
	"github.com/midge-nats/midge/protocol"
)

// ackPrefix begins the replies of a stream's messages, which have ackDots dots or
// more. Between servers "@" and the stored subject follow: such a message
// travels under the consumer's deliver subject, and shows the stored one to
// clients.
const (
	ackPrefix = protocol.AckPrefix
	ackDots   = 8
)

// SetReply sets the reply subject of a message that came by a link, and Deliver if it has
// a stored subject in it.
func (m *Msg) SetReply(reply []byte) {
	m.Reply = reply
	if len(reply) == 0 || reply[0] != ackPrefix[0] && reply[0] != protocol.GatewayReplyPrefix[0] {
		return
	}
	own := PlainReply(reply)
	if len(own) < len(ackPrefix) || string(own[:len(ackPrefix)]) != ackPrefix {
		return
	}
	at := deliverSubjectAt(own)
	if at < 0 || at == len(own)-1 {
		return
	}
	m.Reply, m.Deliver = reply[:len(reply)-len(own)+at], own[at+1:]
}

// deliverSubjectAt returns the index of the "@" between ack subject and stored subject, -1 if
// there is none: names of streams and consumers may have an "@" too.
func deliverSubjectAt(reply []byte) int {
	dots := 0
	for i, c := range reply {
		switch {
		case c == '.':
			dots++
		case c == '@' && dots >= ackDots:
			return i
		}
	}
	return -1
}

// replyWithDeliver returns the reply subject of a stream's message on a link: SetReply reads it.
func (p *Publisher) replyWithDeliver(reply, deliver []byte) []byte {
	if len(reply) == 0 {
		return nil
	}
	p.replyScratch = append(append(append(p.replyScratch[:0], reply...), '@'), deliver...)
	return p.replyScratch
}
