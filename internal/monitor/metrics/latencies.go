package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/midge-nats/midge/jetstream/api"
)

// maxLatencyStreams limits the streams that have histograms. Each has 26 series.
const maxLatencyStreams = 200

// emitLatencies emits the histograms of the streams that have delivered a message here. [I-92]
func (s *metricEmitter) emitLatencies(accounts []*api.AccountDetail) {
	labels := []string{"account", "account_id", "stream_name", "server_id"}
	delivery := prometheus.NewDesc("midge_stream_first_delivery_seconds", "time from storing a message to its first delivery", labels, nil)
	ack := prometheus.NewDesc("midge_stream_acknowledgement_seconds", "time from a delivery to its acknowledgement", labels, nil)
	numStreams := 0
	for _, a := range accounts {
		for _, st := range a.Streams {
			if st.Latencies == nil {
				continue
			}
			numStreams++
			if numStreams <= maxLatencyStreams {
				values := []string{toValidUTF8(a.Name), toValidUTF8(a.ID), toValidUTF8(st.Name), s.serverID}
				s.emitHistogram(delivery, &st.Latencies.FirstDelivery, values)
				s.emitHistogram(ack, &st.Latencies.Acknowledgement, values)
			}
		}
	}
	s.emitGaugeUnlessZero("midge_streams_without_histograms", float64(max(numStreams-maxLatencyStreams, 0)))
}

func (s *metricEmitter) emitHistogram(desc *prometheus.Desc, h *api.LatencyHistogram, labelValues []string) {
	bounds := api.LatencyBounds()
	buckets, count := make(map[float64]uint64, len(bounds)), uint64(0)
	for i, n := range h.Buckets {
		count += n
		if i < len(bounds) {
			buckets[bounds[i].Seconds()] = count
		}
	}
	m, err := prometheus.NewConstHistogram(desc, count, h.Nanoseconds/float64(time.Second), buckets, labelValues...)
	if err != nil {
		m = prometheus.NewInvalidMetric(desc, err)
	}
	s.out <- m
}
