package stream

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// rememberSpan replaces the previous server's span in an exported message's header with the
// stream's. Later lifecycle events become its children, also after a restart and in a mirror.
// [O-46]
func rememberSpan(it *item, hdr []byte) []byte {
	e := it.trace.Export()
	if e == nil {
		return hdr
	}
	a := trace.Announcement{SpanContext: e.Span, Position: e.Position}
	a.SpanID = it.event.Span
	return protocol.AppendWithHeader(nil, hdr, trace.ParentHeader, a.String())
}

// exportLife exports a lifecycle event as a span, if the message itself was exported. [otel.md 10]
func (s *Stream) exportLife(what string, at int64, m *store.Record, consumer string, deliveries uint64) {
	value := protocol.HeaderValue(m.Header, trace.ParentHeader)
	if len(value) == 0 {
		return
	}
	stored, ok := trace.ParseAnnouncement(string(value))
	if !ok {
		return
	}
	c := s.consumers[consumer]
	s.Env.Broker.ExportLife(&trace.Life{
		Type: trace.LifeType(what), Time: time.Unix(0, at), Account: s.Env.Account.Name(), Stream: s.Name, Subject: string(m.Subject), Seq: m.Seq,
		Consumer: consumer, Deliveries: deliveries, Acknowledged: c != nil && c.Config().AckPolicy != api.AckNone,
		Stored: time.Unix(0, m.Time), Store: stored.SpanContext,
	})
}
