package core

import (
	"bytes"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/pubsub/header"
	"github.com/midge-nats/midge/protocol"
)

// ProtocolLog configures how operations and deliveries are logged. [C-14]
type ProtocolLog struct {
	HeadersOnly bool // log a message's header block but not its payload
	MaxBytes    int  // maximum number of payload bytes to log; 0 logs all
	Internal    bool // also log the messages that the server itself publishes, and those of the system account on links
}

// SetProtocolLog sets how deliveries are logged; nil disables the protocol log.
func (b *Broker) SetProtocolLog(t *ProtocolLog) { b.protocolLog.Store(t) }

// ProtocolLog returns the configuration of the protocol log, or nil if it is disabled.
func (b *Broker) ProtocolLog() *ProtocolLog { return b.protocolLog.Load() }

// logDelivery logs a message in the form in which it was queued for a client.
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

// logInternalMsg logs a message that the server itself publishes, if ProtocolLog.Internal is set.
func (p *Publisher) logInternalMsg(m *Msg) {
	t := p.broker.protocolLog.Load()
	if t == nil || !t.Internal {
		return
	}
	kind := p.kind
	// The only messages that the server itself publishes on a connection's read loop are trace messages. Log the
	// account as their sender, not the connection.
	if p.conn != nil {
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

// LogPayload logs the body of a message: all of it, its first MaxBytes, or only its header block, as t specifies.
// JWTs are redacted, because the request to an auth callout service is a JWT that contains the client's password.
// [C-23]
func (t *ProtocolLog) LogPayload(log Logger, who any, direction string, body []byte, hdrLen int) {
	if t.HeadersOnly {
		body = body[:hdrLen]
		if len(body) == 0 {
			return
		}
	}
	text := redact.Keys(redactCredentialHeaders(body[:hdrLen]) + string(body[hdrLen:]))
	if t.MaxBytes > 0 && len(text) > t.MaxBytes {
		text = text[:t.MaxBytes] + "..."
	}
	log.Tracef("%s - %s MSG_PAYLOAD: [%q]", who, direction, text)
}

// redactCredentialHeaders returns a header block without the values of HTTP credential headers, such as Authorization
// and Cookie.
func redactCredentialHeaders(block []byte) string {
	var text strings.Builder
	for line := range bytes.Lines(block) {
		if colon := bytes.IndexByte(line, ':'); colon >= 0 && slices.ContainsFunc(credentialHeaders, header.NameOfLine(nil, line).Is) {
			value := bytes.TrimLeft(line[colon+1:], " \t")
			text.Write(line[:len(line)-len(value)])
			text.WriteString(redact.Placeholder)
			line = line[len(bytes.TrimRight(line, crlf)):]
		}
		text.Write(line)
	}
	return text.String()
}

var credentialHeaders = []string{"Authorization", "Proxy-Authorization", "Cookie", "Set-Cookie", "Api-Key", "X-Api-Key"}

// LogSent logs a protocol line that was sent to the peer, if the protocol log is enabled.
func (c *Conn) LogSent(line string) {
	if c.broker.protocolLog.Load() != nil {
		c.broker.log.Tracef("%s - ->> [%s]", c, line)
	}
}

// logLinkOperation logs an operation that a route, gateway or leafnode has sent. raw is all of it, as it has arrived.
func (c *Conn) logLinkOperation(t *ProtocolLog, op protocol.Op, p *protocol.Parser, raw []byte) {
	line, _, _ := bytes.Cut(raw, []byte("\n"))
	switch op {
	case protocol.OpConnect, protocol.OpInfo: // their arguments may have credentials
		c.broker.log.Tracef("%s - <<- [%s]", c, op)
	case protocol.OpMsg, protocol.OpHMsg:
		isInternal := c.carriesOnlySystemAccount() || c.broker.isSystemAccountName(p.Account) || isCall(p)
		if t.Internal || !isInternal {
			c.logLinkMsg(t, "<<-", line, p.Wire, p.HdrLen)
		}
	default:
		c.broker.log.Tracef("%s - <<- [%s]", c, bytes.TrimSpace(line))
	}
}

func (b *Broker) isSystemAccountName(name []byte) bool {
	system := b.SystemAccount()
	return system != nil && system.name == string(name)
}

// logLinkDelivery logs a message in the form in which it was queued for a link. wire is m.Wire, or its end.
func (c *Conn) logLinkDelivery(t *ProtocolLog, line *protocol.LinkMsg, m *Msg, wire []byte) {
	if t.Internal || !m.Account.IsSystem() {
		c.logLinkMsg(t, "->>", c.style(nil, line), wire, m.HdrLen-(len(m.Wire)-len(wire)))
	}
}

func (c *Conn) logLinkMsg(t *ProtocolLog, direction string, line, wire []byte, hdrLen int) {
	c.broker.log.Tracef("%s - %s [%s]", c, direction, bytes.TrimSpace(line))
	t.LogPayload(c.broker.log, c, direction, wire[:len(wire)-len(crlf)], hdrLen)
}

// logLinkLines logs the control lines that are queued for a link, if the protocol log is enabled.
func (c *Conn) logLinkLines(lines []byte) {
	if c.broker.protocolLog.Load() == nil || !c.Kind().IsLink() {
		return
	}
	for line := range strings.Lines(string(lines)) {
		switch verb, _, _ := strings.Cut(strings.TrimSpace(line), " "); verb {
		case "CONNECT", "INFO": // their arguments may have credentials
			c.LogSent(verb)
		case "RS+", "RS-", "LS+", "LS-", "A+", "A-", "PING", "PONG":
			c.LogSent(strings.TrimSpace(line))
		default: // ReplyErr logs errors, and the rest are the servers' own calls
			return
		}
	}
}
