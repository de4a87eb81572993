package events

import (
	"time"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// WithSpanHeader replaces the previous server's span in an exported message's header with the
// stream's. Later lifecycle events become its children, also after a restart and in a mirror.
// [O-46]
func WithSpanHeader(hdr []byte, r *trace.Recorder, stored *trace.JetStreamEvent) []byte {
	e := r.Export()
	if e == nil {
		return hdr
	}
	a := trace.Announcement{SpanContext: e.Span, Position: e.Position}
	a.SpanID = stored.Span
	return protocol.AppendWithHeader(nil, hdr, trace.ParentHeader, a.String())
}

// Export exports an event as a span, if the message itself was exported. acknowledged is whether the
// consumer expects acknowledgements; the other arguments are those of Report. [otel.md 10]
func (r *Lifecycle) Export(what string, m *store.Record, consumer string, deliveries uint64, at int64, acknowledged bool) {
	value := protocol.HeaderValue(m.Header, trace.ParentHeader)
	if len(value) == 0 {
		return
	}
	stored, ok := trace.ParseAnnouncement(string(value))
	if !ok {
		return
	}
	r.Broker.ExportLife(&trace.Life{
		Type: trace.LifeType(what), Time: time.Unix(0, at), Account: r.Account.Name(), Stream: r.Stream, Subject: string(m.Subject), Seq: m.Seq,
		Consumer: consumer, Deliveries: deliveries, Acknowledged: acknowledged,
		Stored: time.Unix(0, m.Time), Store: stored.SpanContext,
	})
}
