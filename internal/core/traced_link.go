package core

import (
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Crossing is a traced or observed message that is about to be sent over a link. It is passed from one [MsgObserver] of
// the message to the next, and is valid only during that call.
type Crossing struct {
	Msg *Msg

	publisher *Publisher
	target    *linkTarget
	next      int // the index, in Observation.listObservers, at which Send continues
}

// sendTraced sends a traced or observed message over a link. It returns "", or a trace.NotDelivered reason.
func (p *Publisher) sendTraced(t *linkTarget, m *Msg) string {
	x := Crossing{Msg: m, publisher: p, target: t}
	if r := p.broker.responseTracer; r != nil && len(m.Reply) > 0 {
		r.ForwardRequest(x)
	}
	return x.Send()
}

// Link returns the link.
func (x Crossing) Link() *Conn { return x.target.conn }

// IsImported reports whether the link gets the message through a stream import.
func (x Crossing) IsImported() bool { return x.target.viaImport != nil }

// markHeadroom is the space, in bytes, that AddMarks leaves in a control line for sizes, separators and the rest of the
// envelope.
const markHeadroom = 128

// AddMarks adds encoded fields to the message's envelope on this link, and reports whether there was space for them. A
// mark must not displace a queue group, or make the line too long to send.
func (x Crossing) AddMarks(fields string) bool {
	t, m := x.target, x.Msg
	marks := t.marks + fields
	if !t.hasSpaceFor(m, len(x.publisher.importedSubject(t.renamingImport, m.Subject)), marks) {
		return false
	}
	t.marks = marks
	return true
}

// hasSpaceFor reports whether the control line of m, with a subject of the given length, has space for the marks.
func (t *linkTarget) hasSpaceFor(m *Msg, subjectBytes int, marks string) bool {
	size := markHeadroom + len(m.Origin) + len(m.Account.name) + subjectBytes + max(len(m.Reply), len(t.reply)) + len(m.DeliverSubject)
	groups := len(t.queues)
	t.addNamesFor(&envelope{marks: marks})
	for _, name := range t.queues {
		size += len(name) + len(" ")
	}
	t.queues = t.queues[:groups]
	return size <= t.conn.peerMaxControlLine()
}

// Send passes the message to its next observer, and after the last one to the link. It returns "", or a
// trace.NotDelivered reason.
func (x Crossing) Send() string {
	p := x.publisher
	t := x.target
	m := x.Msg
	if o := m.Observation(); o != nil {
		for i, f := range o.listObservers() {
			if i >= x.next && f != nil {
				x.next = i + 1
				return f.Forward(x)
			}
		}
	}
	if !m.Trace.Requested() {
		return x.SendUnchanged()
	}
	if t.untraced {
		m.Trace.StreamExport(t.conn.Account().name, string(p.importedSubject(t.renamingImport, m.Subject)))
		return x.SendUntraced()
	}
	if d, ok := m.Trace.State().(DomainTrace); ok {
		return d.Forward(x)
	}
	_, failed := x.SendWithHop()
	return failed
}

// SendUnchanged sends the message as it is, and records nothing. It returns "", or a trace.NotDelivered reason.
func (x Crossing) SendUnchanged() string { return x.publisher.sendToTarget(x.target, x.Msg) }

// SendWithHop sends a traced message, with a header that gives its hop id, and records the egress in the
// trace. A trace-only message is not sent if the other server does not support tracing. It returns the egress, and ""
// or a trace.NotDelivered reason. [T-28] [T-33]
func (x Crossing) SendWithHop() (e trace.Egress, failed string) {
	p := x.publisher
	t := x.target
	m := x.Msg
	r, c := m.Trace, t.conn
	t.announceSpan(m)
	if r.IsOnlyForSpans() { // [O-2]
		e = c.NewEgress("")
		e.Error = x.SendUnchanged()
		r.Egress(e)
		return e, e.Error
	}
	e = c.NewEgress(r.NextHop())
	failed = c.sendDeniedReason(p.importedSubject(t.renamingImport, m.Subject), "")
	if failed == "" && !c.peerSupportsTracing.Load() {
		e.Error = trace.DeliveredNoSupport
		if r.Only() {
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

// sendCopyWithHopHeader sends a copy of m with the hop id of e. If only the added trace headers make the copy too
// large, it is sent untraced and e gets a warning: tracing must not lose a message. [T-58]
func (p *Publisher) sendCopyWithHopHeader(t *linkTarget, m *Msg, e *trace.Egress) string {
	n := p.pushTracedCopyForLink(t, m, e.Hop)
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

// SendUntraced sends the message with tracing turned off, as after an import that does not allow
// tracing. The trace ends here, and the other server is told not to start a new trace. A trace-only
// message is not sent, but counts as delivered. It returns "", or a trace.NotDelivered reason. [T-49]
func (x Crossing) SendUntraced() string {
	p := x.publisher
	t := x.target
	m := x.Msg
	if m.Trace.Only() {
		return ""
	}
	t.parentSpan = noParentSpan
	if m.Trace.IsOnlyForSpans() {
		return x.SendUnchanged()
	}
	n := p.pushCopyWithoutContent(m)
	if n == nil {
		return trace.NotDeliveredClientClosed
	}
	n.SetContent(withTracingDisabled(m.Header()), m.Payload())
	if !t.conn.acceptsPayload(n.Size()) {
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
