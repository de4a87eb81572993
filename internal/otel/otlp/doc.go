// Package otlp sends spans to an OpenTelemetry collector, by OTLP over HTTP with
// protobuf. [otel.md 7]
//
// [Resolve] combines the configuration with the environment and the defaults.
// A [Sender] then takes spans from any goroutine, without ever making it wait, and
// sends them in batches from one of its own:
//
//	settings, warnings, err := otlp.Resolve(&conf.OTLP{URL: flag}, os.Getenv)
//	if err != nil {
//		return err
//	}
//	sender := otlp.NewSender(settings, otlp.Options{Agent: version, Log: log})
//	sender.Add(made, nil) // false if the queue is full
//	...
//	sender.Close(5 * time.Second)
//
// A program that reads trace messages from a stream passes a function to Add, which is
// called with what became of the spans, and sets Options.Patient so that none are given
// up.
//
// If the collector fails, spans are lost and nothing else is affected: the queue and the
// size of answers are limited, and a problem is logged once. Secrets, such as headers and
// passwords, are never logged, even if the collector repeats them. [O-13] [O-32]
package otlp
