package server

import (
	"time"

	"github.com/midge-nats/midge/trace"
)

// SpanExporter makes spans of traced messages and sends them to an OpenTelemetry
// collector. Package server/otel has the one that the midge command uses; it is separate
// so that other programs need not link protobuf.
//
// Admit, Adhoc and Export are called for single messages, from many goroutines, and
// must not block. [O-32]
type SpanExporter interface {
	// Prepare reads the options of the exporter, at the start and at each reload. It
	// changes nothing. The function that it returns applies them, and reports whether
	// anything is exported.
	Prepare(opts *Options) (apply func() (on bool), err error)
	// Admit reports whether a message of an account may be exported, which is decided when it comes in.
	// announced is set if another server has admitted it already. [O-6]
	Admit(account string, announced bool) bool
	// Adhoc reports whether messages without a trace context begin a trace. [O-5]
	Adhoc() bool
	// Export takes the trace of a message that was admitted, and the server that has
	// recorded it. Both may be kept, and are not to be changed.
	Export(r *trace.Recorder, server *trace.Server)
	// ExportLife takes the record of a stored message's life in its stream. [otel.md 10]
	ExportLife(server *trace.Server, l *trace.Life)
	// Close flushes the buffered spans, waiting at most within. [O-33]
	Close(within time.Duration)
}

// ExportSpans sets the exporter of traced messages. The otlp block of the options and the
// environment configure it. Call it before Start.
func (s *Server) ExportSpans(e SpanExporter) { s.exporter = e }

// exportTimeout is how long a shutdown waits for the collector. [O-33]
const exportTimeout = 5 * time.Second

// startExport starts the export of spans, if it is configured.
func (s *Server) startExport(opts *Options) error {
	apply, err := s.prepareExport(opts)
	if err != nil {
		return err
	}
	apply()
	return nil
}

// prepareExport checks the options of the export, and returns the function that applies them.
func (s *Server) prepareExport(opts *Options) (apply func(), err error) {
	if s.exporter == nil {
		return func() {
			if opts.OTLP != nil && !opts.OTLP.Off {
				s.log.Warnf("No spans are exported, though otlp is configured: this program does not include the export")
			}
		}, nil
	}
	switchOn, err := s.exporter.Prepare(opts)
	if err != nil {
		return nil, err
	}
	return func() {
		if switchOn() {
			s.broker.SetExporter(s.exporter, s.serverBlock(opts))
		} else {
			s.broker.SetExporter(nil, nil)
		}
	}, nil
}

// stopExport flushes the buffered spans. Nothing is published any more.
func (s *Server) stopExport() {
	if s.exporter != nil {
		s.exporter.Close(exportTimeout)
	}
}
