package metrics

import (
	"net/http"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/midge-nats/midge/internal/monitor"
)

// Source returns what the monitoring pages show now. It is called once for each scrape,
// possibly by several at a time. [M-1]
type Source func() (*monitor.Snapshot, error)

// Handler serves /metrics in the Prometheus text format with what source shows, and with the Go runtime's own
// metrics (go_*, process_*). What cannot be read is left out and counted in midge_scrape_failed. The
// collectors are made for the first scrape: a server that nobody scrapes starts without them. figures supplies
// the numbers of components that have no monitoring page.
func Handler(source Source, figures ...func() []Figure) http.Handler {
	first := sync.OnceValue(func() http.Handler {
		registry := prometheus.NewRegistry()
		registry.MustRegister(
			&collector{source: source, figures: figures},
			collectors.NewGoCollector(),
			collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		)
		return promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError})
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { first().ServeHTTP(w, r) })
}

// collector reads a snapshot at every scrape and keeps nothing in between.
type collector struct {
	source  Source
	figures []func() []Figure
}

// Figure is a number that appears on no monitoring page. One whose name ends in _total is a counter.
type Figure struct {
	Name   string
	Result string // label for the outcome of what is counted, empty for none
	Value  int64
}

// Describe names no metrics in advance: which metrics there are depends on what
// the server has configured.
func (c *collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends the metrics of every page.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	s := &sink{out: out}
	p, err := c.source()
	if err == nil {
		s.serverID = p.Varz.ID
		s.varz(p.Varz)
		s.connz(p.Connz)
		s.subsz(p.Subsz)
		s.routez(p.Routez)
		s.gatewayz(p.Gatewayz)
		s.leafz(p.Leafz)
		s.accstatz(p.Accstatz)
		s.jsz(p.Jsz)
	}
	for _, path := range monitor.SnapshotPages {
		failed := err != nil
		if path == "/healthz" && !failed {
			failed = !s.healthz(p.Health, p.HealthStatus)
		}
		s.gauge("midge_scrape_failed", boolean(failed), label{"path", path})
	}
	for _, list := range c.figures {
		for _, f := range list() {
			s.figure(f)
		}
	}
}
