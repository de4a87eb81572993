package metrics

import "github.com/midge-nats/midge/internal/flows"

// flowLabels are the labels of a flow's metrics. The monitoring pages show all of them anyway.
type flowLabels [8]label

func labelFlow(f *flows.Flow) flowLabels {
	subject := f.Subject
	if f.Role == flows.Send {
		subject = "" // the monitoring port does not show what is published
	}
	labels := flowLabels(append(accountLabels(f.Account, f.AccountName),
		label{"role", string(f.Role)}, label{"client", f.Client}, label{"subject", subject}, label{"queue", f.Queue},
		label{"stream_name", f.Stream}, label{"consumer_name", f.Consumer}))
	for i := range labels {
		labels[i].value = toValidUTF8(labels[i].value)
	}
	return labels
}

// emitFlows emits five counters for each flow, and a histogram if it has times. The server limits the number of totals.
func (s *metricEmitter) emitFlows(totals []flows.Flow) {
	sums := make(map[flowLabels]*flows.Counts) // different keys can have the same labels, and a series must be unique
	for i := range totals {
		labels := labelFlow(&totals[i])
		if sums[labels] == nil {
			sums[labels] = new(flows.Counts)
		}
		sums[labels].Add(totals[i].Counts)
	}
	var durations []histogram
	for key, c := range sums {
		labels := key[:]
		s.emitCounter("midge_flow_messages_total", float64(c.Messages), labels...)
		s.emitCounter("midge_flow_bytes_total", float64(c.Bytes), labels...)
		s.emitCounter("midge_flow_dropped_total", float64(c.Dropped), labels...)
		s.emitCounter("midge_flow_requests_total", float64(c.Requests), labels...)
		s.emitCounter("midge_flow_errors_total", float64(c.Errors), labels...)
		if c.Took.Count() > 0 {
			durations = append(durations, histogram{labels: labels, counts: convertHistogram(c.Took)})
		}
	}
	s.emitHistograms("midge_flow_duration_seconds", durations, maxFlowHistograms)
	s.emitGaugeUnlessZero("midge_flows_without_histograms", float64(max(len(durations)-maxFlowHistograms, 0)))
}
