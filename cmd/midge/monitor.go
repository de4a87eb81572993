package main

import (
	"github.com/midge-nats/midge/internal/monitor/metrics"
	"github.com/midge-nats/midge/server/otel"
)

// exportFigures returns the exporter's counters of spans and messages, for /metrics. [O-34]
func exportFigures(e *otel.Exporter) func() []metrics.Figure {
	return func() (list []metrics.Figure) {
		for _, f := range e.Figures() {
			list = append(list, metrics.Figure(f))
		}
		return list
	}
}
