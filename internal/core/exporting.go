package core

import (
	"bytes"
	"cmp"

	"github.com/midge-nats/midge/internal/base/field"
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

// noParentSpan is the parent span of a message whose trace has ended at an import. No server exports it. [O-8]
const noParentSpan = "-"

// decideSpanExport decides whether this server exports spans for an incoming message. It returns the state for
// exporting them, or nil if no spans are exported. [O-1] [O-6]
func (c *Conn) decideSpanExport(m *Msg, h *trace.Headers, isOpaque bool) *trace.Export {
	// A tracing domain that hides its hops passes m.parentSpan on unchanged, so a leafnode may have set it. There, only
	// h.Parent proves that another server of the domain has admitted the message.
	isAdmitted := c.IsTrustedServer() && (h.Parent != "" || (m.parentSpan != "" && !isOpaque))
	if h.Parent == "" {
		h.SetAnnouncement(m.parentSpan)
	}
	x, link := c.broker.spanExport.Load(), c.Kind().IsLink()
	if x == nil || m.parentSpan == noParentSpan {
		return nil
	}
	e, announced, ok := h.NewExport(link, x.Adhoc())
	if link && isFromStream(m, announced) {
		return nil
	}
	if ok && x.Admit(m.Account.name, announced && isAdmitted) {
		return &e
	}
	if !isOpaque && !c.IsTrustedServer() {
		m.parentSpan = "" // the next server would take it as proof that this one has admitted the message
	}
	return nil
}

// IsTrustedServer reports whether c is a route or a gateway, and so leads to a trusted server. Leafnodes are not
// trusted, because anybody with a user's credentials can run one.
func (c *Conn) IsTrustedServer() bool { return c.Kind().IsRoute() || c.Kind().IsGateway() }

// ExportLifecycleEvent passes a lifecycle event of a stored message to the span exporter, if there is one.
func (b *Broker) ExportLifecycleEvent(l *trace.Life) {
	if x := b.spanExport.Load(); x != nil {
		x.ExportLife(x.server, l)
	}
}

// isFromStream reports whether m, which has come over a link, is a stored message: a delivery, a republished message
// or the response to a direct get. Its traceparent dates from its publish, which may be long ago. A client that copies
// the headers of such a message has its span announced. [O-3]
func isFromStream(m *Msg, isAnnounced bool) bool {
	if bytes.HasPrefix(TrimGatewayPrefix(m.Reply), []byte(ackPrefix)) {
		return true
	}
	return !isAnnounced && protocol.HeaderValue(m.Header(), "Nats-Stream") != nil && protocol.HeaderValue(m.Header(), "Nats-Sequence") != nil
}

// announceSpan makes this server's span, if it exports one for m, the parent span on the link of t. [O-15] [D-9]
func (t *linkTarget) announceSpan(m *Msg) {
	if e := m.Trace.Export(); e != nil && m.Trace.View() == trace.ViewFull {
		t.parentSpan = e.Announcement()
	}
}

// addParentSpan returns the marks for the envelope of m, with its parent span if there is space for that.
func (t *linkTarget) addParentSpan(m *Msg, marks string) string {
	parent := cmp.Or(t.parentSpan, m.parentSpan)
	if parent == "" {
		return marks
	}
	all := marks + string(field.AppendText([]byte{tagParentSpan}, parent))
	if !t.hasSpaceFor(m, len(m.Subject), all) {
		return marks
	}
	return all
}

// pushTracedCopyForLink pushes a copy of the traced message m for the link of t, with a header for the hop id. A
// nats-server has no envelopes, so it gets the parent span in a header too, which "midge trace export" then finds in
// its trace message. pushTracedCopyForLink returns nil if the publisher's message stack is full. [T-28] [O-15]
func (p *Publisher) pushTracedCopyForLink(t *linkTarget, m *Msg, hop string) *Msg {
	parent := cmp.Or(t.parentSpan, m.parentSpan)
	if parent == "" || parent == noParentSpan || t.conn.PeerIsMidge() {
		return p.pushWithHeader(m, trace.HopHeader, hop)
	}
	n := p.pushCopyWithoutContent(m)
	if n == nil {
		return nil
	}
	n.header = protocol.AppendWithHeader(n.header[:0], m.Header(), trace.HopHeader, hop)
	n.wire = protocol.AppendWithHeader(n.wire[:0], n.header, trace.ParentHeader, parent)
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
