package metrics

import (
	"cmp"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/midge-nats/midge/internal/flows"
)

// The bounds of midge_flow_duration_seconds grow fourfold, from 256µs to 17s. Each is also a bound of a
// flows.Histogram, so the counts of the buckets are exact.
const (
	firstFlowBound = 256 * time.Microsecond
	numFlowBounds  = 9
)

// flowLabelNames are the labels of a flow's metrics. The monitoring pages show all of them anyway.
var flowLabelNames = []string{"account", "account_name", "role", "client", "subject", "queue", "stream_name", "consumer_name", "server_id"}

// flowLabels holds the values of flowLabelNames.
type flowLabels [9]string

// emitFlows emits five counters for each flow, and a histogram of 12 series if it has times. The server limits the
// number of totals.
func (s *metricEmitter) emitFlows(totals []flows.Flow) {
	sums := make(map[flowLabels]*flows.Counts) // different keys can have the same labels, and a series must be unique
	for _, f := range totals {
		if f.Role == flows.Send {
			f.Subject = "" // the monitoring port does not show what is published
		}
		labels := flowLabels{f.Account, cmp.Or(f.AccountName, f.Account), string(f.Role), f.Client, f.Subject, f.Queue, f.Stream, f.Consumer, s.serverID}
		for i, value := range labels {
			labels[i] = toValidUTF8(value)
		}
		if sums[labels] == nil {
			sums[labels] = new(flows.Counts)
		}
		sums[labels].Add(f.Counts)
	}
	duration := prometheus.NewDesc("midge_flow_duration_seconds", "time until a response or an acknowledgement", flowLabelNames, nil)
	for values, c := range sums {
		var labels []label
		for i, name := range flowLabelNames[:len(values)-1] { // emit adds server_id
			labels = append(labels, label{name, values[i]})
		}
		s.emit(prometheus.CounterValue, "midge_flow_messages_total", float64(c.Messages), labels...)
		s.emit(prometheus.CounterValue, "midge_flow_bytes_total", float64(c.Bytes), labels...)
		s.emit(prometheus.CounterValue, "midge_flow_dropped_total", float64(c.Dropped), labels...)
		s.emit(prometheus.CounterValue, "midge_flow_requests_total", float64(c.Requests), labels...)
		s.emit(prometheus.CounterValue, "midge_flow_errors_total", float64(c.Errors), labels...)
		if c.Took.Count() > 0 {
			s.emitFlowTimes(duration, c.Took, values[:])
		}
	}
}

// emitFlowTimes emits a histogram. Its sum is an estimate, from the middles of the finer buckets.
func (s *metricEmitter) emitFlowTimes(desc *prometheus.Desc, h flows.Histogram, labelValues []string) {
	buckets, sum := make(map[float64]uint64, numFlowBounds), 0.0
	for middle, n := range h.Buckets() {
		sum += middle.Seconds() * float64(n)
		for i := range numFlowBounds {
			bound, below := firstFlowBound<<(2*i), uint64(0)
			if middle < bound {
				below = n
			}
			buckets[bound.Seconds()] += below
		}
	}
	m, err := prometheus.NewConstHistogram(desc, h.Count(), sum, buckets, labelValues...)
	if err != nil {
		m = prometheus.NewInvalidMetric(desc, err)
	}
	s.out <- m
}
