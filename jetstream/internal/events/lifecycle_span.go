package events

import (
	"time"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// WithSpanHeader returns the header block to store with a message whose trace is exported as spans. It sets the parent
// span header to the span in which this server stores the message, replacing the previous server's span. Later
// lifecycle events of the message thus become children of this server's span, even after a restart or in a mirror.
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

// Export exports a lifecycle event of the message m as a span, if the message's own trace was exported. eventType is a
// constant such as Deliver, and eventTime is in Unix nanoseconds. The consumer and deliveries arguments are zero if no
// consumer is involved. expectsAck is true if the consumer expects acknowledgements. [otel.md 10]
func (r *Lifecycle) Export(eventType string, m *store.Record, consumer string, deliveries uint64, eventTime int64, expectsAck bool) {
	value := protocol.HeaderValue(m.Header, trace.ParentHeader)
	if len(value) == 0 {
		return
	}
	stored, ok := trace.ParseAnnouncement(string(value))
	if !ok {
		return
	}
	r.Broker.ExportLife(&trace.Life{
		Type: trace.LifeType(eventType), Time: time.Unix(0, eventTime), Account: r.Account.Name(), Stream: r.Stream, Subject: string(m.Subject), Seq: m.Seq,
		Consumer: consumer, Deliveries: deliveries, Acknowledged: expectsAck,
		Stored: time.Unix(0, m.Time), Store: stored.SpanContext,
	})
}
