package metrics

import (
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// label is one name and value of a metric.
type label struct {
	name, value string
}

// sink makes metrics of one scrape and sends them.
type sink struct {
	out      chan<- prometheus.Metric
	serverID string
}

// gauge sends one value. The label server_id goes with each.
func (s *sink) gauge(name string, value float64, labels ...label) {
	s.metric(prometheus.GaugeValue, name, value, labels...)
}

// figure sends a Figure.
func (s *sink) figure(f Figure) {
	kind, labels := prometheus.GaugeValue, []label(nil)
	if strings.HasSuffix(f.Name, "_total") {
		kind = prometheus.CounterValue
	}
	if f.Result != "" {
		labels = []label{{"result", f.Result}}
	}
	s.metric(kind, f.Name, float64(f.Value), labels...)
}

func (s *sink) metric(kind prometheus.ValueType, name string, value float64, labels ...label) {
	names, values := []string{"server_id"}, []string{s.serverID}
	for _, l := range labels {
		names, values = append(names, l.name), append(values, string([]rune(l.value)))
	}
	desc := prometheus.NewDesc(name, help(name), names, nil)
	m, err := prometheus.NewConstMetric(desc, kind, value, values...)
	if err != nil {
		m = prometheus.NewInvalidMetric(desc, err)
	}
	s.out <- m
}

// unlessZero sends a number that the pages leave out when it is 0.
func (s *sink) unlessZero(name string, value float64, labels ...label) {
	if value != 0 {
		s.gauge(name, value, labels...)
	}
}

// with returns a new list of labels and more.
func with(labels []label, more ...label) []label { return append(slices.Clip(labels), more...) }

func help(name string) string {
	return strings.ReplaceAll(name, "_", " ")
}

// boolean returns the metric of a condition: 0 or 1.
func boolean(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// duration reads the forms of the monitoring endpoints, such as "1.5ms" and
// "1d2h3m4s", in seconds. [M-1]
func duration(s string) (float64, bool) {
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
