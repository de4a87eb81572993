// Package otel makes a server send message traces to an OpenTelemetry collector, where they appear as spans alongside
// those of the applications. [otel.md]
//
//	srv, err := server.NewServer(opts)
//	...
//	otel.Enable(srv)
//	srv.Start()
//
// The export is configured by Options.OTLP, or by the standard OpenTelemetry environment variables. With
// OTEL_TRACES_EXPORTER=otlp, no option is needed.
//
// This is a separate package because it depends on protobuf.
package otel
