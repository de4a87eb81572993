package metrics

// Every histogram has all the bounds of api.LatencyBounds, also those that it has no use for. Queries add up the
// buckets of several servers or clients by their bound, which goes wrong if one of them lacks it. And rate() would
// misjudge a bucket that began later than its neighbors. So the number of histograms is limited instead.

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/jetstream/api"
)

// A histogram has 95 series. A flow has one histogram, and a stream two.
const (
	maxFlowHistograms = 200
	maxLatencyStreams = 100
)

// histogram is one that a scrape may show.
type histogram struct {
	labels []label // they begin with accountLabels
	counts *api.LatencyHistogram

	// These are set by emitHistograms.
	key         string
	firstScrape uint64
	rank        int // the number of older histograms of its account
}

// convertHistogram returns the counts of h, which are exact. Their sum is an estimate, from the middles of the buckets.
func convertHistogram(h flows.Histogram) *api.LatencyHistogram {
	bounds, converted := api.LatencyBounds(), new(api.LatencyHistogram)
	for middle, n := range h.Buckets() {
		i, _ := slices.BinarySearch(bounds[:], middle)
		converted.Buckets[i] += n
		converted.Nanoseconds += float64(middle) * float64(n)
	}
	return converted
}

// emitLatencies emits the histograms of the streams that have delivered a message here. [I-92]
func (s *metricEmitter) emitLatencies(accounts []*api.AccountDetail) {
	var deliveries, acks []histogram
	for _, a := range accounts {
		for _, st := range a.Streams {
			if st.Latencies == nil {
				continue
			}
			labels := append(accountLabels(a.ID, a.Name), label{"stream_name", st.Name})
			deliveries = append(deliveries, histogram{labels: labels, counts: &st.Latencies.FirstDelivery})
			acks = append(acks, histogram{labels: labels, counts: &st.Latencies.Acknowledgement})
		}
	}
	s.emitHistograms("midge_stream_first_delivery_seconds", deliveries, maxLatencyStreams)
	s.emitHistograms("midge_stream_acknowledgement_seconds", acks, maxLatencyStreams)
	s.emitGaugeUnlessZero("midge_streams_without_histograms", float64(max(len(acks)-maxLatencyStreams, 0)))
}

// emitHistograms emits at most limit of the histograms. Accounts take turns, so that one cannot crowd out the others.
// Each begins with its oldest, so that the choice seldom changes.
func (s *metricEmitter) emitHistograms(name string, list []histogram, limit int) {
	for i := range list {
		h := &list[i]
		h.key = seriesKey(name, h.labels)
		h.firstScrape = s.scrape.register(h.key)
	}
	slices.SortFunc(list, func(a, b histogram) int {
		return cmp.Or(cmp.Compare(a.firstScrape, b.firstScrape), cmp.Compare(a.key, b.key))
	})
	numByAccount := make(map[label]int)
	for i := range list {
		account := list[i].labels[0]
		list[i].rank = numByAccount[account]
		numByAccount[account]++
	}
	slices.SortStableFunc(list, func(a, b histogram) int { return cmp.Compare(a.rank, b.rank) })
	for _, h := range list[:min(len(list), limit)] {
		if s.scrape.isNew(h.firstScrape) {
			h.counts = new(api.LatencyHistogram)
		}
		s.emitHistogram(name, h.counts, h.labels)
	}
}

func (s *metricEmitter) emitHistogram(name string, h *api.LatencyHistogram, labels []label) {
	bounds := api.LatencyBounds()
	buckets, count := make(map[float64]uint64, len(bounds)), uint64(0)
	for i, n := range h.Buckets {
		count += n
		if i < len(bounds) {
			buckets[float64(bounds[i])/float64(time.Second)] = count // Seconds would add digits such as 1.0485760000000002
		}
	}
	values := prometheus.Labels{"server_id": s.serverID}
	for _, l := range labels {
		values[l.name] = toValidUTF8(l.value)
	}
	desc := prometheus.NewDesc(name, helpText(name), nil, values)
	m, err := prometheus.NewConstHistogram(desc, count, h.Nanoseconds/float64(time.Second), buckets)
	if err != nil {
		m = prometheus.NewInvalidMetric(desc, err)
	}
	s.out <- m
}
