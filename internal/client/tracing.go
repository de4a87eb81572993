package client

import (
	"errors"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// startTrace decides whether a message with tracing headers is traced, and if so starts the trace. It returns false if
// the message must be dropped.
func (c *Conn) startTrace(m *core.Msg) (process bool) {
	return c.conn.StartTrace(m, core.TraceOptions{ShouldSample: core.ShouldSample, MayTrace: c.admitTraceDest})
}

// admitTraceDest reports whether the client has permission to publish to the trace destination dest, and sends the
// client an error if not. Without this check, a client could make the server publish trace messages to a subject that
// is denied to the client. [T-14] [T-15]
func (c *Conn) admitTraceDest(dest string) bool {
	if inbox := c.traceInbox.Load(); inbox != nil && strings.HasPrefix(dest, *inbox) {
		return true
	}
	if c.conn.Account().IsReservedSubject([]byte(dest)) || !c.conn.Publisher().MayPublishTraces([]byte(dest)) {
		c.conn.ReplyErr(protocol.PublishViolation(dest))
		return false
	}
	return true
}

// AllowTraceInbox lets the in-process client with the given connection id use the subjects below inbox as trace
// destinations, whatever its permissions. It returns the client's connection, or nil if there is no such client.
func (s *Server) AllowTraceInbox(id uint64, inbox string) *core.Conn {
	found, _ := s.conns.Load(id)
	c, ok := found.(*Conn)
	if !ok || !c.inProcess || c.conn.Grant() == nil {
		return nil
	}
	c.traceInbox.Store(new(inbox + "."))
	return c.conn
}

// HandleParseError logs the error when the parser rejects input from the client. If the input is a message that exceeds
// the maximum payload, HandleParseError also traces that message, provided that its tracing headers arrived together
// with the control line. The payload is never read. [T-23]
func (c *Conn) HandleParseError(err error, p *protocol.Parser) {
	c.logParseError(err, p)
	if !errors.Is(err, protocol.ErrMaxPayload) || c.conn.Grant() == nil {
		return
	}
	acc := c.conn.Account()
	h, traced := trace.Scan(p.Wire)
	if !h.Only { // a trace-only message was never meant to be delivered
		c.conn.Publisher().RecordTooLargeDrop(acc, p.Subject, p.Wire)
	}
	if !traced || h.OriginAccount != "" || !trace.Wanted(p.Wire, acc.Tracing() != nil) {
		return
	}
	t := acc.Tracing()
	if h.External {
		if t == nil || !core.ShouldSample(t.Sampling) {
			return
		}
		h.Dest = t.Dest
	}
	if h.Dest != "" {
		isValid := len(h.Dest) <= c.server.broker.MaxSubjectLen() && subject.ValidLiteral(h.Dest)
		if !isValid || !c.admitTraceDest(h.Dest) {
			return
		}
	}
	c.conn.TraceOversizedMsg(h, acc, p)
}
