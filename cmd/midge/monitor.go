package main

import (
	"github.com/midge-nats/midge/internal/monitor/metrics"
	"github.com/midge-nats/midge/server/otel"
)

// exporterMetrics returns a function that reads the OpenTelemetry exporter's span and message counters, for /metrics.
// [O-34]
func exporterMetrics(e *otel.Exporter) func() []metrics.ExtraMetric {
	return func() (list []metrics.ExtraMetric) {
		for _, f := range e.Figures() {
			list = append(list, metrics.ExtraMetric(f))
		}
		return list
	}
}
