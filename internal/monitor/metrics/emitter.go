package metrics

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// label is a Prometheus label: a name and a value.
type label struct {
	name, value string
}

// accountLabels returns the labels of an account in midge's own metrics. In operator mode, id is a public key.
func accountLabels(id, name string) []label {
	return []label{{"account", id}, {"account_name", cmp.Or(name, id)}}
}

// metricEmitter builds the metrics of one scrape and sends them to Prometheus's channel.
type metricEmitter struct {
	out      chan<- prometheus.Metric
	serverID string                      // must not change after the first metric
	descs    map[string]*prometheus.Desc // by the metric's name
	scrape   *scrapeState

	// The labels of the previous metric. The metrics of one consumer, stream or connection follow each other and share
	// them.
	lastLabels []label
	lastPairs  []*dto.LabelPair
}

// emitGauge emits one gauge. The label server_id is added to the given labels.
func (s *metricEmitter) emitGauge(name string, value float64, labels ...label) {
	s.emit(prometheus.GaugeValue, name, value, labels...)
}

// emitCounter emits one counter, which is 0 if it is new to the scraper.
func (s *metricEmitter) emitCounter(name string, value float64, labels ...label) {
	if s.scrape.isNew(s.scrape.register(seriesKey(name, labels))) {
		value = 0
	}
	s.emit(prometheus.CounterValue, name, value, labels...)
}

// emitExtra emits f as a counter if its name ends in _total, and as a gauge otherwise.
func (s *metricEmitter) emitExtra(f ExtraMetric) {
	var labels []label
	if f.Result != "" {
		labels = []label{{"result", f.Result}}
	}
	if strings.HasSuffix(f.Name, "_total") {
		s.emitCounter(f.Name, float64(f.Value), labels...)
	} else {
		s.emitGauge(f.Name, float64(f.Value), labels...)
	}
}

func (s *metricEmitter) emit(kind prometheus.ValueType, name string, value float64, labels ...label) {
	desc := s.descs[name]
	if desc == nil {
		desc = prometheus.NewDesc(name, helpText(name), nil, nil)
		s.descs[name] = desc
	}
	if s.lastPairs == nil || !slices.Equal(labels, s.lastLabels) {
		s.lastLabels = append(s.lastLabels[:0], labels...)
		s.lastPairs = makeLabelPairs(appendLabels(labels, label{"server_id", s.serverID}))
	}
	s.out <- &sample{desc: desc, kind: kind, value: value, labels: s.lastPairs}
}

// makeLabelPairs returns the labels sorted by name, with valid UTF-8 in their values.
func makeLabelPairs(labels []label) []*dto.LabelPair {
	pairs := make([]*dto.LabelPair, len(labels))
	for i, l := range labels {
		pairs[i] = &dto.LabelPair{Name: new(l.name), Value: new(toValidUTF8(l.value))}
	}
	slices.SortFunc(pairs, func(a, b *dto.LabelPair) int { return strings.Compare(a.GetName(), b.GetName()) })
	return pairs
}

func toValidUTF8(s string) string { return string([]rune(s)) }

// sample is a prometheus.Metric that can share its labels. prometheus.NewConstMetric copies them for each metric, which
// takes most of the memory of a scrape. The description names no labels; the registry takes them from Write.
type sample struct {
	desc   *prometheus.Desc
	kind   prometheus.ValueType
	value  float64
	labels []*dto.LabelPair
}

// Desc implements prometheus.Metric.
func (m *sample) Desc() *prometheus.Desc { return m.desc }

// Write implements prometheus.Metric.
func (m *sample) Write(out *dto.Metric) error {
	out.Label = m.labels
	if m.kind == prometheus.CounterValue {
		out.Counter = &dto.Counter{Value: &m.value}
	} else {
		out.Gauge = &dto.Gauge{Value: &m.value}
	}
	return nil
}

// emitGaugeUnlessZero emits a gauge unless value is 0. It is for fields that the monitoring pages omit when they are 0.
func (s *metricEmitter) emitGaugeUnlessZero(name string, value float64, labels ...label) {
	if value != 0 {
		s.emitGauge(name, value, labels...)
	}
}

// appendLabels is like append, but never writes to the backing array of its first argument.
func appendLabels(labels []label, more ...label) []label { return append(slices.Clip(labels), more...) }

// boolToFloat returns 1 for true and 0 for false.
func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// parseDurationSeconds parses a duration as the monitoring pages format it, such as "1.5ms" or "1d2h3m4s", and returns
// it in seconds. [M-1]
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
