package demo

import (
	"errors"
	"fmt"
	"io"
	"time"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/trace/otel/otlp"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/trace"
)

// publisherSpan is the OpenTelemetry span of the demo's publisher. It is the parent of the spans that the servers
// create.
type publisherSpan struct {
	sender  *otlp.Sender
	warning *firstWarningLog // the sender's first warning, shown if the export fails
	traceID trace.TraceID
	id      trace.SpanID
}

// newPublisherSpan creates the publisher's span, and a sender that exports it to the collector at url.
func newPublisherSpan(url string, getenv func(string) string) (*publisherSpan, error) {
	settings, _, err := otlp.Resolve(&conf.OTLP{URL: url}, getenv)
	if err == nil && settings == nil {
		err = errors.New("OTEL_SDK_DISABLED switches the export off")
	}
	if err != nil {
		return nil, remedy.With(err, "--otlp takes the address of a collector, such as http://127.0.0.1:4318")
	}
	trouble := new(firstWarningLog)
	return &publisherSpan{
		sender:  otlp.NewSender(settings, otlp.Options{Version: server.Build(), Log: trouble}),
		warning: trouble, traceID: trace.NewTraceID(), id: trace.NewSpanID(),
	}, nil
}

// traceparentHeader returns the traceparent header line that makes this span the parent of the demo message's trace.
func (d *publisherSpan) traceparentHeader() string {
	return fmt.Sprintf("traceparent: 00-%v-%v-01", d.traceID, d.id)
}

// send sends the publisher's span to the collector and prints the trace ID. The span's timestamp is the time at
// which the message was published. send returns an error if the collector does not accept the span.
func (d *publisherSpan) send(w io.Writer, published time.Time) error {
	text := func(key, value string) *commonpb.KeyValue {
		return &commonpb.KeyValue{Key: key, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: value}}}
	}
	d.sender.Add(&tracepb.ResourceSpans{
		Resource: &resourcepb.Resource{Attributes: []*commonpb.KeyValue{
			text("service.name", "midge demo"),
			// Tracing backends use these attributes to distinguish applications from servers.
			text("telemetry.sdk.name", "github.com/midge-nats/midge/cmd/midge"), text("telemetry.sdk.language", "go"),
			text("telemetry.sdk.version", server.Build()),
		}},
		ScopeSpans: []*tracepb.ScopeSpans{{Spans: []*tracepb.Span{{
			TraceId: d.traceID[:], SpanId: d.id[:], Flags: 1, Name: "publish orders.new", Kind: tracepb.Span_SPAN_KIND_PRODUCER,
			// The span has zero duration, because a publish does not wait for a response.
			StartTimeUnixNano: uint64(published.UnixNano()), EndTimeUnixNano: uint64(published.UnixNano()),
			Attributes: []*commonpb.KeyValue{
				text("messaging.system", "nats"), text("messaging.operation.name", "publish"), text("messaging.destination.name", "orders.new"),
			},
		}}}},
	}, nil)
	d.sender.Close(Timeout)
	if d.sender.SpanCount(otlp.Sent) == 0 {
		return remedy.With(fmt.Errorf("demo: %s", *d.warning), "is a collector running there? deploy/otel has a Compose file with one")
	}
	fmt.Fprintf(w, "\nThe collector accepted the spans: look for the trace %v\n", d.traceID)
	return nil
}

// firstWarningLog is a logger that keeps the first warning and discards everything else.
type firstWarningLog string

// Warnf implements [otlp.Log].
func (w *firstWarningLog) Warnf(format string, v ...any) {
	if *w == "" {
		*w = firstWarningLog(fmt.Sprintf(format, v...))
	}
}

// Noticef implements [otlp.Log].
func (w *firstWarningLog) Noticef(string, ...any) {}
