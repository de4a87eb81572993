// Package otlp sends spans to an OpenTelemetry collector, using OTLP over HTTP with protobuf. [otel.md 7]
//
// [Resolve] combines the configuration with the environment and the defaults. A [Sender] then accepts spans from any
// goroutine without blocking, and sends them in batches from its own goroutine:
//
//	settings, warnings, err := otlp.Resolve(&conf.OTLP{URL: flag}, os.Getenv)
//	if err != nil {
//		return err
//	}
//	sender := otlp.NewSender(settings, otlp.Options{Version: version, Log: log})
//	sender.Add(resourceSpans, nil) // false if the queue is full
//	...
//	sender.Close(5 * time.Second)
//
// A program that reads trace messages from a stream passes a callback to Add to learn the outcome of the spans. It
// also sets Options.RetryForever, so that the sender never gives up on spans.
//
// If the collector fails, spans are lost but nothing else is affected: the queue and the size of responses are
// limited, and each problem is logged once. Secrets, such as headers and passwords, are never logged, even if the
// collector echoes them. [O-13] [O-32]
package otlp
