package spans

import (
	"strings"
	"time"

	"github.com/midge-nats/midge/trace"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

// maxTraceAge is how long after a message was stored its deliveries still join its trace.
// Tools draw a trace that lasts for hours as a few dots on a long line. [O-45]
const maxTraceAge = time.Minute

// Settled is how a delivery has ended. [O-47]
type Settled string

// How deliveries end, besides that nobody has to say so.
const (
	Unsettled Settled = ""
	Acked     Settled = "ack"
	Naked     Settled = "nak"
	Termed    Settled = "term"
	TimedOut  Settled = "timeout"
)

// Life makes a span of something that happened to a stored message: a delivery, from when it
// was sent until it was settled, or an event without duration. [otel.md 10]
func (k *Maker) Life(server *trace.ServerInfo, l *trace.Life, began time.Time, settled Settled) *tracepb.ResourceSpans {
	id := trace.NewSpanID()
	s := &tracepb.Span{
		SpanId:            id[:],
		Kind:              tracepb.Span_SPAN_KIND_INTERNAL,
		StartTimeUnixNano: uint64(min(began.UnixNano(), l.Time.UnixNano())),
		EndTimeUnixNano:   uint64(l.Time.UnixNano()),
	}
	if l.Time.Sub(l.Stored) <= maxTraceAge {
		s.TraceId, s.ParentSpanId = l.Store.TraceID[:], l.Store.SpanID[:]
		s.Flags = uint32(l.Store.Flags) | parentIsRemote // a stream may be another server's by now
	} else {
		own := trace.NewTraceID()
		s.TraceId, s.Flags = own[:], uint32(l.Store.Flags)|parentIsLocal
		s.Links = []*tracepb.Span_Link{{
			TraceId: l.Store.TraceID[:], SpanId: l.Store.SpanID[:], Flags: uint32(l.Store.Flags) | parentIsRemote,
		}}
	}
	operation, of := lifeOperation(l)
	s.Name = strings.TrimSpace(operation + " " + text(of))

	a := attributes{}
	a.text(systemKey, "nats")
	a.text(operationKey, operation)
	a.text(destinationKey, k.subject(l.Subject))
	a.text(accountKey, l.Account)
	a.text(streamKey, l.Stream)
	a.number(streamSeqKey, int64(l.Seq))
	if l.Consumer != "" {
		a.text(consumerKey, l.Consumer)
		a.number(deliveriesKey, int64(l.Deliveries))
	}
	a.text(settledKey, string(settled))
	if settled != Unsettled && settled != Acked {
		a.text(errorKey, string(settled))
		s.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
	}
	s.Attributes = a.list
	return k.resourceOf(server).with([]*tracepb.Span{s})
}

// lifeOperation returns what was done, and the name of the stream or consumer that did it.
func lifeOperation(l *trace.Life) (operation, of string) {
	switch l.Type {
	case trace.LifeMirror, trace.LifeSource:
		return "copy", l.Stream
	case trace.LifeExpire, trace.LifeDelete:
		return string(l.Type), l.Stream
	case trace.LifeMaxDeliveries:
		return string(l.Type), l.Consumer
	}
	return "deliver", l.Consumer
}
