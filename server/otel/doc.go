// Package otel makes a server send the traces of messages to an OpenTelemetry collector, as spans beside those
// of the programs. [otel.md]
//
//	srv, err := server.NewServer(opts)
//	...
//	otel.Enable(srv)
//	srv.Start()
//
// What is sent, and where to, is set by the options (OTLP), or by the variables that OpenTelemetry defines:
// with OTEL_TRACES_EXPORTER=otlp no option is needed.
//
// It is a package of its own because it depends on protobuf.
package otel
