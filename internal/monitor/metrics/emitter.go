package metrics

import (
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// label is a Prometheus label: a name and a value.
type label struct {
	name, value string
}

// metricEmitter builds the metrics of one scrape and sends them to Prometheus's channel.
type metricEmitter struct {
	out      chan<- prometheus.Metric
	serverID string
}

// emitGauge emits one gauge. The label server_id is added to the given labels.
func (s *metricEmitter) emitGauge(name string, value float64, labels ...label) {
	s.emit(prometheus.GaugeValue, name, value, labels...)
}

// emitExtra emits f as a counter if its name ends in _total, and as a gauge otherwise.
func (s *metricEmitter) emitExtra(f ExtraMetric) {
	kind, labels := prometheus.GaugeValue, []label(nil)
	if strings.HasSuffix(f.Name, "_total") {
		kind = prometheus.CounterValue
	}
	if f.Result != "" {
		labels = []label{{"result", f.Result}}
	}
	s.emit(kind, f.Name, float64(f.Value), labels...)
}

func (s *metricEmitter) emit(kind prometheus.ValueType, name string, value float64, labels ...label) {
	names, values := []string{"server_id"}, []string{s.serverID}
	for _, l := range labels {
		names, values = append(names, l.name), append(values, string([]rune(l.value)))
	}
	desc := prometheus.NewDesc(name, helpText(name), names, nil)
	m, err := prometheus.NewConstMetric(desc, kind, value, values...)
	if err != nil {
		m = prometheus.NewInvalidMetric(desc, err)
	}
	s.out <- m
}

// emitGaugeUnlessZero emits a gauge unless value is 0. It is for fields that the monitoring pages omit when they are 0.
func (s *metricEmitter) emitGaugeUnlessZero(name string, value float64, labels ...label) {
	if value != 0 {
		s.emitGauge(name, value, labels...)
	}
}

// appendLabels is like append, but never writes to the backing array of its first argument.
func appendLabels(labels []label, more ...label) []label { return append(slices.Clip(labels), more...) }

func helpText(name string) string {
	return strings.ReplaceAll(name, "_", " ")
}

// boolToFloat returns 1 for true and 0 for false.
func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// parseDurationSeconds parses a duration as the monitoring pages format it, such as "1.5ms" or "1d2h3m4s", and returns it in
// seconds. [M-1]
func parseDurationSeconds(s string) (float64, bool) {
	var total time.Duration
	for _, unit := range []struct {
		mark   string
		length time.Duration
	}{{"y", 365 * 24 * time.Hour}, {"d", 24 * time.Hour}} {
		count, rest, ok := strings.Cut(s, unit.mark)
		if !ok {
			continue
		}
		n, err := time.ParseDuration(count + "h")
		if err != nil {
			return 0, false
		}
		total += time.Duration(n.Hours()) * unit.length
		s = rest
	}
	if s != "" {
		d, err := time.ParseDuration(s)
		if err != nil {
			return 0, false
		}
		total += d
	}
	return total.Seconds(), true
}
