package server

import (
	"time"

	"github.com/midge-nats/midge/trace"
)

// SpanExporter converts traced messages to spans and sends them to an OpenTelemetry collector. The midge command uses
// the implementation in package server/otel, which is a separate package so that other programs need not link
// protobuf.
//
// Admit, Adhoc and Export are called per message, from many goroutines, and must not block. [O-32]
//
// An exporter that also has the method ExportWatched of server/otel receives the messages of standing watches. [D-26]
type SpanExporter interface {
	// Prepare validates the exporter's options without applying them. It is called at startup and on each reload. The
	// returned function applies the options, and reports whether exporting is enabled.
	Prepare(opts *Options) (apply func() (on bool), err error)
	// Admit reports whether a message in the given account may be exported. It is called when the message arrives. The
	// announced argument is true if another server has already admitted the message for export. [O-6]
	Admit(account string, announced bool) bool
	// Adhoc reports whether traced messages that carry no trace context are exported too, each as a new trace. [O-5]
	Adhoc() bool
	// Export exports the trace r of a message that Admit has accepted. The server argument describes the server that
	// recorded the trace. The exporter may retain both arguments, but must not modify them.
	Export(r *trace.Recorder, server *trace.Server)
	// ExportLife exports a lifecycle event of a message in a stream, such as a delivery or an acknowledgement.
	// [otel.md 10]
	ExportLife(server *trace.Server, l *trace.Life)
	// Close flushes the buffered spans. It waits no longer than the given duration. [O-33]
	Close(within time.Duration)
}

// ExportSpans sets the exporter of traced messages. The exporter is configured by the otlp block of the options and by
// environment variables. ExportSpans must be called before Start.
func (s *Server) ExportSpans(e SpanExporter) { s.exporter = e }

// exportTimeout is how long a shutdown waits for the OpenTelemetry collector to accept the remaining spans. [O-33]
const exportTimeout = 5 * time.Second

// startSpanExport starts the export of spans, if it is configured.
func (s *Server) startSpanExport(opts *Options) error {
	apply, err := s.prepareSpanExport(opts)
	if err != nil {
		return err
	}
	apply()
	return nil
}

// prepareSpanExport validates the options for span export, and returns a function that applies them. That function also
// applies the trace.sample rules, which depend on whether spans are exported.
func (s *Server) prepareSpanExport(opts *Options) (apply func(), err error) {
	if s.exporter == nil {
		return func() {
			if opts.OTLP != nil && !opts.OTLP.Off {
				s.log.Warnf("No spans are exported, though otlp is configured: this program does not include the export")
			}
			s.applyStandingWatches(opts, false)
		}, nil
	}
	switchOn, err := s.exporter.Prepare(opts)
	if err != nil {
		return nil, err
	}
	return func() {
		on := switchOn()
		if on {
			s.broker.SetSpanExporter(s.exporter, s.describeServer(opts))
		} else {
			s.broker.SetSpanExporter(nil, nil)
		}
		s.applyStandingWatches(opts, on)
	}, nil
}

// stopSpanExport flushes the buffered spans. It is called at shutdown, once no more messages can be published.
func (s *Server) stopSpanExport(timeout time.Duration) {
	if s.exporter != nil {
		s.exporter.Close(timeout)
	}
}
