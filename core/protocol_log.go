package core

import (
	"strings"

	"github.com/midge-nats/midge/internal/base/redact"
)

// ProtocolLog configures how operations and deliveries are logged. [C-14]
type ProtocolLog struct {
	HeadersOnly bool
	MaxBytes    int  // of a payload; 0 for all
	Internal    bool // what the server itself publishes, too
}

// SetProtocolLog sets how each delivery is logged; nil for not at all.
func (b *Broker) SetProtocolLog(t *ProtocolLog) { b.protocolLog.Store(t) }

// ProtocolLog returns what SetProtocolLog set.
func (b *Broker) ProtocolLog() *ProtocolLog { return b.protocolLog.Load() }

// logDelivery logs a message as it was queued for a client.
func (c *Conn) logDelivery(t *ProtocolLog, subject []byte, sid string, m *Msg) {
	reply := ""
	if len(m.Reply) > 0 {
		reply = " " + string(m.Reply)
	}
	if m.HdrLen > 0 {
		c.broker.log.Tracef("%s - ->> [HMSG %s %s%s %s %s]", c, subject, sid, reply, m.HdrText, m.SizeText)
	} else {
		c.broker.log.Tracef("%s - ->> [MSG %s %s%s %s]", c, subject, sid, reply, m.SizeText)
	}
	t.LogPayload(c.broker.log, c, "->>", m.Wire[:m.Size()], m.HdrLen)
}

// logInternal logs a message that the server itself publishes, if t.Internal is set.
func (p *Publisher) logInternal(m *Msg) {
	t := p.broker.protocolLog.Load()
	if t == nil || !t.Internal {
		return
	}
	kind := p.kind
	if p.conn != nil { // a trace message is the account's, whoever's read loop sends it
		kind = KindAccount
	}
	who := strings.ToUpper(kind.String())
	if m.HdrLen > 0 {
		p.broker.log.Tracef("%s - <<- [HPUB %s %s %s %s]", who, m.Subject, m.Reply, m.HdrText, m.SizeText)
	} else {
		p.broker.log.Tracef("%s - <<- [PUB %s %s %s]", who, m.Subject, m.Reply, m.SizeText)
	}
	t.LogPayload(p.broker.log, who, "<<-", m.Wire[:m.Size()], m.HdrLen)
}

// LogPayload logs what a message carries, in a direction: all of it, its beginning,
// or only its header block. JWTs are left out: a request to an authorization service is one, and has
// the client's password in it. [C-23]
func (t *ProtocolLog) LogPayload(log Logger, who any, direction string, body []byte, hdrLen int) {
	if t.HeadersOnly {
		if body = body[:hdrLen]; len(body) == 0 {
			return
		}
	}
	text := redact.Keys(redact.Headers(string(body[:hdrLen])) + string(body[hdrLen:]))
	if t.MaxBytes > 0 && len(text) > t.MaxBytes {
		text = text[:t.MaxBytes] + "..."
	}
	log.Tracef("%s - %s MSG_PAYLOAD: [%q]", who, direction, text)
}

// LogSent logs a line that was sent to the connection, if lines are logged.
func (c *Conn) LogSent(line string) {
	if c.broker.protocolLog.Load() != nil {
		c.broker.log.Tracef("%s - ->> [%s]", c, line)
	}
}
