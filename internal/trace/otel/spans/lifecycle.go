package spans

import (
	"strings"
	"time"

	"github.com/midge-nats/midge/trace"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

// maxTraceAge is the maximum age of a stored message whose deliveries are still added to the publisher's original
// trace. Later deliveries start a new trace with a link to the original, because tracing tools draw a trace that lasts
// for hours as a few dots on a long line. [O-45]
const maxTraceAge = time.Minute

const deliverOperation = "deliver"

// DeliveryOutcome says how the delivery of a stored message to a consumer ended. [O-47]
type DeliveryOutcome string

// The ways in which a delivery can end. Unsettled is for deliveries that need no acknowledgement, and for events that
// are not deliveries.
const (
	Unsettled  DeliveryOutcome = ""
	Acked      DeliveryOutcome = "ack"
	Nacked     DeliveryOutcome = "nak"
	Terminated DeliveryOutcome = "term"
	TimedOut   DeliveryOutcome = "timeout"

	// Only for the messages that a watch follows.
	Undelivered DeliveryOutcome = "undelivered" // the message or the consumer was removed first
	Unknown     DeliveryOutcome = "unknown"     // it was unfinished when following ended; no error
)

// LifecycleSpan builds the span for something that happened to a stored message, such as its delivery or expiry. A
// delivery's span lasts from the sending of the message until its acknowledgement, rejection or timeout. The spans of
// other events have no duration. [otel.md 10]
func (k *Maker) LifecycleSpan(server *trace.ServerInfo, l *trace.Life, began time.Time, settled DeliveryOutcome) *tracepb.ResourceSpans {
	id := trace.NewSpanID()
	s := &tracepb.Span{
		SpanId:            id[:],
		Kind:              tracepb.Span_SPAN_KIND_INTERNAL,
		StartTimeUnixNano: uint64(min(began.UnixNano(), l.Time.UnixNano())),
		EndTimeUnixNano:   uint64(l.Time.UnixNano()),
	}
	if l.Time.Sub(l.Stored) <= maxTraceAge {
		s.TraceId, s.ParentSpanId = l.Store.TraceID[:], l.Store.SpanID[:]
		// The parent is marked as remote, because another server may have stored the message.
		s.Flags = uint32(l.Store.Flags) | parentIsRemote
	} else {
		own := trace.NewTraceID()
		s.TraceId, s.Flags = own[:], uint32(l.Store.Flags)|parentIsLocal
		s.Links = []*tracepb.Span_Link{{
			TraceId: l.Store.TraceID[:], SpanId: l.Store.SpanID[:], Flags: uint32(l.Store.Flags) | parentIsRemote,
		}}
	}
	operation, of := lifecycleOperation(l)
	s.Name = strings.TrimSpace(operation + " " + sanitizeText(of))
	if l.Type == trace.LifeStored { // a delivery that has not begun
		s.Name = "wait " + sanitizeText(of)
	}

	a := k.newAttributes(operation, l.Subject)
	a.addString(accountKey, l.Account)
	a.addString(streamKey, l.Stream)
	if l.Seq != 0 {
		a.addInt(streamSeqKey, int64(l.Seq))
	}
	k.addMessageID(&a, l.MsgID, messageIDOf(l.Stream, l.Seq))
	a.addString(toKey, k.redactSubject(l.To))
	if l.Consumer != "" {
		a.addString(consumerKey, l.Consumer)
		a.addInt(deliveriesKey, int64(l.Deliveries))
	}
	if operation == deliverOperation && l.Deliveries == 1 && !l.Stored.IsZero() {
		a.addInt(deliveryWaitKey, max(began.Sub(l.Stored), 0).Nanoseconds())
	}
	if !k.RedactNames {
		a.addString(clientNameKey, l.Client.Name)
	}
	a.addString(clientServerKey, l.Client.Server)
	a.addString(reasonKey, l.Reason)
	a.addString(settledKey, string(settled))
	if settled != Unsettled && settled != Acked && settled != Unknown {
		a.addString(errorKey, string(settled))
		s.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
	}
	s.Attributes = a.list
	return k.resourceOf(server).wrapSpans([]*tracepb.Span{s})
}

// lifecycleOperation returns the operation name for the span of l, and the name of the stream or consumer that
// performed the operation.
func lifecycleOperation(l *trace.Life) (operation, of string) {
	switch l.Type {
	case trace.LifeMirror, trace.LifeSource, trace.LifeCopy:
		return "copy", l.Stream
	case trace.LifeExpire, trace.LifeDelete, trace.LifeRepublish:
		return string(l.Type), l.Stream
	case trace.LifeRemove:
		return string(trace.LifeDelete), l.Stream
	case trace.LifeMaxDeliveries:
		return string(l.Type), l.Consumer
	}
	return deliverOperation, l.Consumer
}
