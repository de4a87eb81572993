package events

import (
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// ParentSpanHeaderValue returns the value of the parent span header to store with a message, or "" if its trace is not
// exported as spans. The value identifies the span in which this server stores the message. Later lifecycle events of
// the message thus become children of that span, even after a restart or in a mirror. [O-46]
func ParentSpanHeaderValue(r *trace.Recorder, stored *trace.JetStreamEvent) string {
	e := r.Export()
	if e == nil {
		return ""
	}
	a := trace.Announcement{SpanContext: e.Span, Position: e.Position}
	a.SpanID = stored.Span
	return a.String()
}

// readMsgID returns the Nats-Msg-Id of m, or "" if it has none or the option trace.redact hides it. [D-12]
func (r *LifecyclePublisher) readMsgID(m *store.Record) string {
	if r.Broker.TracePolicy().Redact.HidesID() {
		return ""
	}
	return string(protocol.HeaderValue(m.Header, drops.IDHeader))
}

// exportSpan exports a lifecycle event of the message m as a span, if the message's own trace was exported. [otel.md
// 10]
func (r *LifecyclePublisher) exportSpan(m *store.Record, l trace.Life) {
	stored, ok := trace.ParseAnnouncement(string(protocol.HeaderValue(m.Header, trace.ParentHeader)))
	if !ok && r.isHiddenFromTraces() {
		// With a restricted trace view, the server's own span ids are not stored in the message. Use the publisher's
		// span as the parent instead. [D-9]
		stored.SpanContext, ok = trace.SampledContext(m.Header)
	}
	if ok {
		l.Stored, l.Store = time.Unix(0, m.Time), stored.SpanContext
		l.MsgID = r.readMsgID(m)
		r.Broker.ExportLifecycleEvent(&l)
	}
}
