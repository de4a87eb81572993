package core

import (
	"bytes"

	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// SpanExporter exports traced messages as spans. It is called on the goroutines of publishers
// and must not block. [O-32]
type SpanExporter interface {
	// Admit reports whether spans may be exported for a message of the account. It is called before the message is
	// delivered or forwarded. admittedUpstream is true if the message came over a route or gateway, from a server that
	// has already admitted it. [O-6]
	Admit(account string, admittedUpstream bool) bool
	// Adhoc reports whether spans are also exported for traced messages that have no trace context, by starting a new
	// trace for each. [O-5]
	Adhoc() bool
	// Export exports the trace r of a message that Admit has accepted. The server argument describes the server that
	// recorded r. The exporter may keep both arguments, but must not modify them.
	Export(r *trace.Recorder, server *trace.Server)
	// ExportLife exports an event in the life of a stored message, such as its delivery, acknowledgement or expiry.
	ExportLife(server *trace.Server, l *trace.Life)
}

// spanExportState is the current span exporter, with the defaults that apply while spans are exported.
type spanExportState struct {
	SpanExporter
	server  *trace.Server // identifies this server in spans when Broker.TraceServerInfo is nil (no system account)
	tracing *Tracing      // used by accounts that have no trace destination
}

// SetSpanExporter sets the exporter of traced messages; nil disables the export. While there is an exporter, a sampled
// traceparent header activates tracing in all accounts. The server argument identifies this server in spans when
// Broker.TraceServerInfo returns nil, as it does without a system account. [O-2]
func (b *Broker) SetSpanExporter(e SpanExporter, server *trace.Server) {
	if e == nil {
		b.spanExport.Store(nil)
		return
	}
	b.spanExport.Store(&spanExportState{SpanExporter: e, server: server, tracing: new(Tracing)})
}

// defaultTracing returns the tracing configuration for accounts that have none of their own, or nil if spans are not
// exported.
func (b *Broker) defaultTracing() *Tracing {
	if x := b.spanExport.Load(); x != nil {
		return x.tracing
	}
	return nil
}

// decideSpanExport decides whether this server exports spans for an incoming message. It returns the state for
// exporting them, or nil if no spans are exported. [O-1] [O-6]
func (c *Conn) decideSpanExport(acc *Account, reply []byte, h *trace.Headers, isOpaque bool) *trace.Export {
	x, link := c.broker.spanExport.Load(), c.Kind().IsLink()
	if x == nil || (link && isJetStreamAckSubject(reply)) {
		return nil
	}
	e, announced, ok := h.NewExport(link, x.Adhoc())
	// A tracing domain that hides its hops forwards the parent span header unchanged, so anybody may have set it.
	// There, only h.Parent proves that another server of the domain has admitted the message.
	if !ok || !x.Admit(acc.name, announced && c.IsTrustedServer() && (h.Parent != "" || !isOpaque)) {
		return nil
	}
	return &e
}

// IsTrustedServer reports whether c is a route or a gateway, and so leads to a trusted server. Leafnodes are not
// trusted, because anybody with a user's credentials can run one.
func (c *Conn) IsTrustedServer() bool { return c.Kind().IsRoute() || c.Kind().IsGateway() }

// removeParentSpanHeader removes trace.ParentHeader from m if m comes from a client or leafnode. It is called when this
// server exports no spans for m. If the header stayed, servers downstream would take it as proof that Exporter.Admit
// had accepted the message, and would export spans for it. [O-6]
func (c *Conn) removeParentSpanHeader(m *Msg) {
	if c.broker.spanExport.Load() == nil || c.IsTrustedServer() {
		return
	}
	if isJetStreamAckSubject(m.Reply) || !bytes.Contains(m.Header(), []byte(trace.ParentHeader)) {
		return
	}
	m.ReplaceHeader(protocol.AppendWithoutHeader(nil, m.Header(), trace.ParentHeader))
}

// ExportLifecycleEvent passes a lifecycle event of a stored message to the span exporter, if there is one.
func (b *Broker) ExportLifecycleEvent(l *trace.Life) {
	if x := b.spanExport.Load(); x != nil {
		x.ExportLife(x.server, l)
	}
}

// isJetStreamAckSubject reports whether reply is a JetStream ack subject, which shows that the message was delivered
// from a stream. The traceparent of such a message dates from its original publish, which may be long ago. [O-3]
func isJetStreamAckSubject(reply []byte) bool {
	return bytes.HasPrefix(TrimGatewayPrefix(reply), []byte(ackPrefix))
}

// pushTracedCopyForLink pushes a copy of the traced message m for sending over one link. The copy has a header with the
// hop number and, if this server exports a span for the message, a header that identifies that span.
// pushTracedCopyForLink returns nil if the publisher's message stack is full. [T-28] [O-15]
func (p *Publisher) pushTracedCopyForLink(m *Msg, hop string) *Msg {
	e := m.Trace.Export()
	if e == nil || m.Trace.View() != trace.ViewFull { // [D-9]
		return p.pushWithHeader(m, trace.HopHeader, hop)
	}
	n := p.pushCopyWithoutContent(m)
	if n == nil {
		return nil
	}
	n.header = protocol.AppendWithHeader(n.header[:0], m.Header(), trace.HopHeader, hop)
	n.wire = protocol.AppendWithHeader(n.wire[:0], n.header, trace.ParentHeader, e.Announcement())
	n.appendPayload(m.Payload())
	return n
}

// withTracingDisabled returns a copy of the header block hdr that disables tracing, so that servers downstream neither
// trace the message nor export spans for it. [T-43] [O-8]
func withTracingDisabled(hdr []byte) []byte {
	if bytes.Contains(hdr, []byte(trace.ParentHeader)) {
		hdr = protocol.AppendWithoutHeader(nil, hdr, trace.ParentHeader)
	}
	return protocol.AppendWithHeader(nil, hdr, trace.DestHeader, trace.DestDisabled)
}

// ExportTrace passes the trace r to the span exporter if Exporter.Admit accepted the traced message, and reports
// whether r was exported. The server argument is nil if there is no system account.
func (p *Publisher) ExportTrace(server *trace.Server, r *trace.Recorder) bool {
	x := p.broker.spanExport.Load()
	if r.Export() == nil || x == nil {
		return false
	}
	if server == nil {
		server = x.server
	}
	x.Export(r, server)
	return true
}

// AdmitResponseSpan returns this server's span for a response, as a child of the announced span, or nil if it exports
// none.
func (b *Broker) AdmitResponseSpan(acc *Account, parent string, isAdmitted bool) *trace.Export {
	x := b.spanExport.Load()
	a, ok := trace.ParseAnnouncement(parent)
	if x == nil || !ok || !x.Admit(acc.name, isAdmitted) {
		return nil
	}
	e := &trace.Export{Span: a.SpanContext, Parent: a.SpanID, Position: trace.Origin}
	e.Span.SpanID = trace.NewSpanID()
	return e
}

// DescribeServer returns this server's description. A standing watch exports spans even without a system account.
func (b *Broker) DescribeServer() *trace.Server {
	if server := b.server.Load(); server != nil {
		return server
	}
	if x := b.spanExport.Load(); x != nil {
		return x.server
	}
	return new(trace.Server)
}
