package core

import (
	"bytes"

	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Exporter exports traced messages as spans. It is called on the goroutines of publishers
// and must not block. [O-32]
type Exporter interface {
	// Admit reports whether a message of an account may be exported, which is decided before any copy of it
	// leaves. announced means that another server of this system has admitted it already. [O-6]
	Admit(account string, announced bool) bool
	// Adhoc reports whether messages without a trace context begin a trace. [O-5]
	Adhoc() bool
	// Export takes the trace of a message that was admitted, and the server that has
	// recorded it. Both may be kept, and are not to be changed.
	Export(r *trace.Recorder, server *trace.Server)
	// ExportLife takes the record of a stored message's life in its stream.
	ExportLife(server *trace.Server, l *trace.Life)
}

// exporting is the current exporter with what it needs.
type exporting struct {
	Exporter
	server  *trace.Server // for a server without a system account
	tracing *Tracing      // of accounts that have no trace destination
}

// SetExporter sets the exporter of traced messages, nil for none. With one, a sampled
// traceparent activates tracing in all accounts. server describes this server if
// SetServer did not. [O-2]
func (b *Broker) SetExporter(e Exporter, server *trace.Server) {
	if e == nil {
		b.exporting.Store(nil)
		return
	}
	b.exporting.Store(&exporting{Exporter: e, server: server, tracing: new(Tracing)})
}

// exportTracing returns how accounts without a trace destination are traced.
func (b *Broker) exportTracing() *Tracing {
	if x := b.exporting.Load(); x != nil {
		return x.tracing
	}
	return nil
}

// AdmitExport decides whether this server exports spans for an incoming message, and
// returns nil if not. [O-1] [O-6]
func (c *Conn) AdmitExport(acc *Account, reply []byte, h *trace.Headers) *trace.Export {
	x, link := c.broker.exporting.Load(), c.Kind().IsLink()
	if x == nil || link && isFromStream(reply) {
		return nil
	}
	e, announced, ok := h.NewExport(link, x.Adhoc())
	if !ok || !x.Admit(acc.name, announced && c.isOwnServer()) {
		return nil
	}
	return &e
}

// isOwnServer reports whether the connection is to a server of this system. Anybody with a user's
// credentials can run a leafnode.
func (c *Conn) isOwnServer() bool { return c.Kind().IsRoute() || c.Kind().IsGateway() }

// dropAnnouncement removes the announcement from a client's or leafnode's message that this server has not
// admitted: the servers downstream would take it as admitted. [O-6]
func (c *Conn) dropAnnouncement(m *Msg) {
	if c.broker.exporting.Load() == nil || c.isOwnServer() || isFromStream(m.Reply) || !bytes.Contains(m.Header(), []byte(trace.ParentHeader)) {
		return
	}
	m.ReplaceHeader(protocol.AppendWithoutHeader(nil, m.Header(), trace.ParentHeader))
}

// ExportLife passes the record of a stored message's life to the exporter, if there is one.
func (b *Broker) ExportLife(l *trace.Life) {
	if x := b.exporting.Load(); x != nil {
		x.ExportLife(x.server, l)
	}
}

// isFromStream reports whether a reply subject shows that a stream sent the message, whose
// traceparent is then that of its publication, maybe long ago. [O-3]
func isFromStream(reply []byte) bool {
	return bytes.HasPrefix(PlainReply(reply), []byte(ackPrefix))
}

// pushHop pushes a copy of a traced message for one link: with the number of its hop,
// and with this server's span if it makes one. It is nil when the stack is full. [T-28]
// [O-15]
func (p *Publisher) pushHop(m *Msg, hop string) *Msg {
	e := m.Trace.Export()
	if e == nil {
		return p.pushWithHeader(m, trace.HopHeader, hop)
	}
	n := p.pushCopy(m)
	if n == nil {
		return nil
	}
	n.header = protocol.AppendWithHeader(n.header[:0], m.Header(), trace.HopHeader, hop)
	n.wire = protocol.AppendWithHeader(n.wire[:0], n.header, trace.ParentHeader, e.Announcement())
	n.appendPayload(m.Payload())
	return n
}

// endTraceHeader returns a header block for where a trace ends: servers downstream neither trace the message
// nor export spans for it. [T-43] [O-8]
func endTraceHeader(hdr []byte) []byte {
	if bytes.Contains(hdr, []byte(trace.ParentHeader)) {
		hdr = protocol.AppendWithoutHeader(nil, hdr, trace.ParentHeader)
	}
	return protocol.AppendWithHeader(nil, hdr, trace.DestHeader, trace.DestDisabled)
}

// exportTrace passes the trace of a message that was admitted to the exporter, and reports whether it did.
// server is nil without a system account.
func (p *Publisher) exportTrace(server *trace.Server, r *trace.Recorder) bool {
	x := p.broker.exporting.Load()
	if r.Export() == nil || x == nil {
		return false
	}
	if server == nil {
		server = x.server
	}
	x.Export(r, server)
	return true
}
