package metrics

import (
	"net/http"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/monitor"
)

// Source returns the current contents of the monitoring pages. It is called once per scrape. [M-1]
type Source func() (*monitor.Snapshot, error)

// Handler serves /metrics in the Prometheus text format. The metrics come from the monitoring pages that the source
// function returns, from the totals of the server's flows, and from the Go runtime (go_*, process_*). Each function in
// extras adds the metrics of a component that has no monitoring page. A page that cannot be read is left out and
// reported in midge_scrape_failed.
//
// The runtime's collectors are created on the first scrape, so a server that is never scraped does not pay for them.
func Handler(source Source, flowTotals func() []flows.Flow, extras ...func() []ExtraMetric) http.Handler {
	runtimeCollectors := sync.OnceValue(func() []prometheus.Collector {
		return []prometheus.Collector{collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})}
	})
	history := newScrapeHistory()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A registry does not pass the request to its collectors, so each request has its own.
		registry := prometheus.NewRegistry()
		registry.MustRegister(runtimeCollectors()...)
		registry.MustRegister(&collector{source: source, flowTotals: flowTotals, extraMetrics: extras, history: history, request: r})
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError}).ServeHTTP(w, r)
	})
}

// collector is the Prometheus collector for one request.
type collector struct {
	source       Source
	flowTotals   func() []flows.Flow
	extraMetrics []func() []ExtraMetric
	history      *scrapeHistory
	request      *http.Request
}

// ExtraMetric is a metric that does not come from a monitoring page. It is a counter if its name ends in _total, and a
// gauge otherwise.
type ExtraMetric struct {
	Name   string
	Result string // value of the "result" label; empty omits the label
	Value  int64
}

// Describe implements prometheus.Collector. It declares no metrics in advance, because the set of metrics depends on
// the server's configuration.
func (c *collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends the metrics of every page.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	// Scrapes take turns. An older snapshot that came after a newer one would end series that exist.
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	s := &metricEmitter{out: out, descs: make(map[string]*prometheus.Desc), scrape: c.history.begin(c.request)}
	p, err := c.source()
	if err == nil {
		s.serverID = p.Varz.ID
		s.emitVarz(p.Varz)
		s.emitConnz(p.Connz)
		if p.MQTTConns != nil {
			s.emitMQTTConns(*p.MQTTConns)
		}
		s.emitSubsz(p.Subsz)
		s.emitRoutez(p.Routez)
		s.emitGatewayz(p.Gatewayz)
		s.emitLeafz(p.Leafz)
		s.emitAccstatz(p.Accstatz)
		s.emitJsz(p.Jsz)
		s.emitFlows(c.flowTotals())
		if p.Findings != nil {
			s.emitFindings(*p.Findings)
		}
		defer s.scrape.finish()
	}
	for _, path := range monitor.SnapshotPages {
		failed := err != nil
		if path == "/healthz" && !failed {
			failed = !s.emitHealthz(p.Health, p.HealthStatus)
		}
		s.emitGauge("midge_scrape_failed", boolToFloat(failed), label{"path", path})
	}
	s.emitGauge("midge_scrape_failed", boolToFloat(err != nil || p.Findings == nil), label{"path", "findings"})
	for _, list := range c.extraMetrics {
		for _, f := range list() {
			s.emitExtra(f)
		}
	}
}
