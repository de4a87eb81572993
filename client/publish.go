package client

// This file is on the hot path of message handling.

import (
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// publish processes PUB and HPUB.
//
// A client in pedantic mode is first sent an error if the subject that it published to is invalid. [P-10]
//
// Tracing starts before the remaining checks, so that a refused publish is traced too. If the message names a trace
// destination that the client may not publish to, the message is discarded and is not counted as received. [T-53]
func (c *Conn) publish(op protocol.Op, p *protocol.Parser) error {
	if c.pedantic && !subject.ValidLiteral(p.Subject) {
		c.conn.ReplyErr(protocol.ErrInvalidPublishSubject)
	}
	pub := c.conn.Publisher()
	acc := c.conn.Account()
	m := pub.Push()
	m.Account, m.Subject, m.Reply = acc, p.Subject, p.Reply
	m.Wire, m.SizeText = p.Wire, p.SizeText
	if op == protocol.OpHPub && p.HdrLen > 0 {
		m.HdrLen, m.HdrText = p.HdrLen, p.HdrText
	}
	if acc.MayBeWatched(m.Subject) {
		c.conn.MatchWatches(m)
	}
	// The condition is that of Msg.WantsTrace, which is too large to be inlined.
	if m.HdrLen > 0 && (trace.Wanted(m.Header(), acc.Tracing() != nil) || acc.HasViewHeader(m.Header())) && !c.startTrace(m) {
		pub.Pop()
		return nil
	}
	err := c.publishMsg(pub, m)
	if err == nil && !c.verbose && !c.pedantic {
		pub.StartBurst(m, p.Lead())
	}
	pub.Pop()
	return err
}

// publishMsg applies the account's mappings to m, checks the client's permissions, and delivers m.
func (c *Conn) publishMsg(pub *core.Publisher, m *core.Msg) error {
	pub.CountReceived(m.Account, m.Size())
	if maps := m.Account.Mappings(); maps != nil {
		if why, lost := c.applyMappings(maps, m); lost {
			pub.Drop(m, why, nil)
			c.replyOK()
			return nil
		}
	}
	if e := c.checkPublish(pub, m); e != nil {
		pub.Drop(m, drops.PublishDenied, nil)
		return e
	}
	c.replyOK()
	if !pub.Publish(m) && len(m.Reply) > 0 && c.noResponders {
		c.sendNoResponders(m)
	}
	return nil
}

// applyMappings applies the account's mappings to the subject of m. If the message has to be discarded, it returns
// the drop reason and true. [A-15] [T-24]
func (c *Conn) applyMappings(maps *subject.Mappings, m *core.Msg) (why drops.Reason, lost bool) {
	to, matched, lost := maps.Map(c.mappedSubjectBuf[:0], m.Subject)
	if !matched {
		return why, false
	}
	if c.server.broker.SubjectGrewTooLong(m.Subject, to) {
		return drops.SubjectTooLong, true
	}
	if !lost {
		c.mappedSubjectBuf = append(c.mappedSubjectBuf[:0], to...)
		m.Subject = c.mappedSubjectBuf
	}
	if m.Trace != nil {
		m.Trace.Mapping(string(to))
	}
	return drops.Mapping, lost
}

// checkPublish returns an error if the client may not publish m, because of its subject or its reply subject. If m is
// traced, the error is recorded in the trace, which ends there. [T-22]
func (c *Conn) checkPublish(pub *core.Publisher, m *core.Msg) *protocol.Error {
	if c.isReservedSubject(m.Subject) || !pub.MayPublish(m.Subject) {
		if m.Trace != nil {
			m.Trace.Fail(trace.PublishDenied(string(m.Subject)))
		}
		c.server.broker.Log().Errorf("%s - Publish Violation - Subject %q", c.conn, m.Subject)
		return protocol.PublishViolation(m.Subject)
	}
	if isReservedReply(m.Reply) {
		if m.Trace != nil {
			m.Trace.Fail(trace.ReplyDenied(string(m.Reply)))
		}
		c.server.broker.Log().Errorf("%s - Publish Violation - Reply %q", c.conn, m.Reply)
		return protocol.ReplyViolation(m.Reply)
	}
	return nil
}

// isReservedSubject reports whether s is a reserved subject, to which the client may not publish regardless of its
// permissions. The check is cheap, because the first bytes of nearly any subject show that it is not reserved. [P-20]
// [P-32]
func (c *Conn) isReservedSubject(s []byte) bool {
	if len(s) < 5 || s[0] != '_' && s[0] != '$' || s[1] == 'I' {
		return false
	}
	acc := c.conn.Account()
	return protocol.ForGateways(s) || subject.HasPrefix(s, protocol.GroupPrefix) && acc != c.server.systemAccount() || acc.IsServerOnlySubject(s)
}

// isReservedReply reports whether s is a reply subject that only servers may use: one for service imports, gateways or
// JetStream.
func isReservedReply(s []byte) bool {
	if len(s) < 4 || s[0] != '_' && s[0] != '$' || s[1] == 'I' {
		return false
	}
	return subject.HasPrefix(s, protocol.ServiceReplyPrefix) || protocol.ForGateways(s) || len(s) > len(protocol.StreamPrefix) && subject.HasPrefix(s, protocol.StreamPrefix)
}
