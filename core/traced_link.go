package core

import (
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// sendTraced sends a traced or watched message over a link. It returns "", or a trace.NotDelivered reason.
func (p *Publisher) sendTraced(t *linkTarget, m *Msg) string {
	p.markRequestForRequester(t, m)
	switch s := m.watchState(); {
	case s == nil:
		return p.forwardWithRequestedTrace(t, m)
	case s.responses != [followerCount]*responseTrace{}:
		return p.forwardResponse(t, m, s)
	default:
		return p.forwardTraced(t, m, s)
	}
}

// forwardTraced is like sendTraced, for a message that has a watch's Recorder with the state s.
func (p *Publisher) forwardTraced(t *linkTarget, m *Msg, s *watchedMsg) string {
	if s.record.id != 0 {
		return p.forwardSandboxMsg(t, m, s)
	}
	return p.forwardWatchedMsg(t, m, s)
}

// forwardUnwatched is like sendTraced, but leaves out what a watch needs.
func (p *Publisher) forwardUnwatched(t *linkTarget, m *Msg) string {
	if m.Trace.Requested() {
		return p.forwardWithRequestedTrace(t, m)
	}
	return p.sendToTarget(t, m)
}

// forwardWithRequestedTrace is like sendTraced, for the trace that the message's own headers have requested.
func (p *Publisher) forwardWithRequestedTrace(t *linkTarget, m *Msg) string {
	if t.untraced {
		m.Trace.StreamExport(t.conn.Account().name, string(p.importedSubject(t.renamingImport, m.Subject)))
		return p.sendUntraced(t, m)
	}
	if d, ok := m.Trace.State().(*domainTrace); ok {
		return p.forwardWithDomainTrace(t, m, d)
	}
	_, failed := p.sendAndRecordEgress(t, m)
	return failed
}

// sendAndRecordEgress sends a traced message over a link, with a header that gives its hop id, and records the egress in the
// trace. A trace-only message is not sent if the other server does not support tracing. It returns the egress, and "" or
// a trace.NotDelivered reason. [T-28] [T-33]
func (p *Publisher) sendAndRecordEgress(t *linkTarget, m *Msg) (e trace.Egress, failed string) {
	r, c := m.Trace, t.conn
	e = c.newEgress(r.NextHop())
	failed = c.sendDeniedReason(p.importedSubject(t.renamingImport, m.Subject), "")
	if failed == "" && !c.peerSupportsTracing.Load() {
		if e.Error = trace.DeliveredNoSupport; r.Only() {
			failed = trace.NotDeliveredNoSupport
		}
	}
	if failed == "" && r.Only() && c.peerMightExecuteTraceOnly(p.importedSubject(t.renamingImport, m.Subject)) {
		failed = trace.NotDeliveredWouldExecute
	}
	if failed == "" {
		failed = p.sendCopyWithHopHeader(t, m, &e)
	}
	if failed != "" {
		e.Error = failed
	}
	r.Egress(e)
	return e, failed
}

// sendCopyWithHopHeader sends a copy of m with the hop id of e. If only the added trace headers make the copy too large, it is
// sent untraced and e gets a warning: tracing must not lose a message. [T-58]
func (p *Publisher) sendCopyWithHopHeader(t *linkTarget, m *Msg, e *trace.Egress) string {
	n := p.pushTracedCopyForLink(m, e.Hop)
	if n == nil {
		return trace.NotDeliveredClientClosed
	}
	if !m.Trace.Only() && !t.conn.acceptsPayload(n.Size()) && t.conn.acceptsPayload(m.Size()) {
		n.SetContent(withoutTraceHeaders(m.Header()), m.Payload())
		e.Error = trace.DeliveredUntraced
	}
	failed := p.sendToTarget(t, n)
	p.PopFrame()
	return failed
}

// withoutTraceHeaders returns hdr without the NATS tracing headers. The result is never longer than hdr. A traceparent
// header is kept, because it belongs to the application.
func withoutTraceHeaders(hdr []byte) []byte {
	for _, name := range []string{trace.DestHeader, trace.HopHeader, trace.ParentHeader} {
		hdr = protocol.AppendWithoutHeader(nil, hdr, name)
	}
	return hdr
}

// sendUntraced sends m over a link with tracing turned off, as after an import that does not allow
// tracing. The trace ends here, and a header tells the other server not to start a new trace. A trace-only
// message is not sent, but counts as delivered. It returns "", or a trace.NotDelivered reason. [T-49]
func (p *Publisher) sendUntraced(t *linkTarget, m *Msg) string {
	if m.Trace.Only() {
		return ""
	}
	n := p.pushCopyWithoutContent(m)
	if n == nil {
		return trace.NotDeliveredClientClosed
	}
	if n.SetContent(withTracingDisabled(m.Header()), m.Payload()); !t.conn.acceptsPayload(n.Size()) {
		n.SetContent(withoutTraceHeaders(m.Header()), m.Payload())
	}
	failed := p.sendToTarget(t, n)
	p.PopFrame()
	return failed
}

// peerMightExecuteTraceOnly reports whether the other server of the link c might act on a trace-only message with the
// given subject. Only servers that announce support for watches are known not to. [trace.md 13]
func (c *Conn) peerMightExecuteTraceOnly(subject []byte) bool {
	peer := c.tracePeer.Load()
	return (peer == nil || !peer.Watches) && trace.IsServiceSubject(string(subject))
}
