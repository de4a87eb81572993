package tracing_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/monitor/metrics"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

const (
	alertsFile    = "../../deploy/prometheus/alerts.yml"
	dashboardFile = "../../deploy/grafana/dashboard.json"

	// residentBytes stands in for the memory of an embedded server, which other tests change.
	residentBytes = 50 << 20
)

func TestAlertsFire(t *testing.T) {
	t.Parallel()
	promtool := harness.RequireTool(t, "promtool")
	for _, args := range [][]string{{"check", "rules", alertsFile}, {"test", "rules", "testdata/alerts_test.yml"}} {
		if out, err := exec.Command(promtool, args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", args[0], err, out)
		}
	}
}

// The server has refused nothing when the alerts on its storage fire.
func TestPrometheusAlertsOnStorageAndFindings(t *testing.T) {
	t.Parallel()
	p := startScraped(t, monitor.FindingCount{Account: "A", Kind: "removed", Count: 1})
	nc := connectWithName(t, p.server, "a", "shop")
	fillStream(t, nc, "FILE", jetstream.FileStorage, 80)
	fillStream(t, nc, "MEMORY", jetstream.MemoryStorage, 80)
	p.awaitScrapes(3)
	const storageAlerts = `ALERTS{alertname=~".*Full"}`
	p.expect(storageAlerts, "{{alertname}}", nil)

	fillStream(t, nc, "FILE2", jetstream.FileStorage, 8)
	p.expect(storageAlerts, "{{alertname}} {{alertstate}}", values{"MidgeStorageNearlyFull firing": 1})
	fillStream(t, nc, "MEMORY2", jetstream.MemoryStorage, 8)
	p.expect("ALERTS", "{{alertname}} {{alertstate}} {{account_name}} {{kind}}", values{
		"MidgeStorageNearlyFull firing": 1, "MidgeMemoryNearlyFull firing": 1, "MidgeWorkFails firing A removed": 1,
	})
}

// Most of the traffic is a burst before its series' first sample, which Prometheus misses unless that is 0.
func TestPrometheusPanelsShowKnownTraffic(t *testing.T) {
	t.Parallel()
	p := startScraped(t, monitor.FindingCount{Account: "A", Kind: "stuck", Count: 2}, monitor.FindingCount{Kind: "server_gone", Count: 1},
		monitor.FindingCount{Account: "OTHER", Kind: "slow", Count: 1})
	send(t, connectWithName(t, p.server, "other", "stranger"), "nowhere", 5)
	shop, loader := connectWithName(t, p.server, "a", "shop"), connectWithName(t, p.server, "a", "loader")
	send(t, shop, "nowhere", 20)
	responseTime := p.serveFourRequests(shop)
	stream := fillStream(t, loader, "JOBS", jetstream.FileStorage, 30)
	fillStream(t, loader, "CACHE", jetstream.MemoryStorage, 10)
	handlingTime := p.handleOneJob(stream)

	const window = 600.0 // seconds, so that it has the whole test
	// Creating a stream or a consumer counts as a request.
	want := map[string]values{
		"Findings":                                   {"A stuck": 2, "server_gone": 1},
		"Messages sent":                              {"shop": 24 / window, "loader": 42 / window, "worker": 1 / window},
		"Messages received":                          {"prices price": 4 / window},
		"Messages dropped":                           {"A no_interest": 20 / window},
		"Requests that fail":                         {"prices receive price": 0.75, "shop send": 0.75, "loader send": 0, "worker send": 0},
		"Time to respond, 99th percentile":           {"prices price": responseTime.Seconds()},
		"Time to handle a delivery, 99th percentile": {"JOBS > work worker": handlingTime.Seconds()},
		"Deliveries refused or timed out":            {"JOBS > work worker": 2 / window},
		"Backlog of consumers":                       {"JOBS > work": 29},
		"Consumers by cause":                         {"healthy": 1},
		"Connections":                                {"one": 5},
		"Memory":                                     {"one": residentBytes},
		"JetStream storage in use":                   {"one file": 0.3, "one memory": 0.1},
	}
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr, LegendFormat string }
		}
	}
	check(t, json.Unmarshal(readFile(t, dashboardFile), &dashboard))
	variables := strings.NewReplacer("$account", "A", "$__rate_interval", fmt.Sprint(window, "s"))
	for _, panel := range dashboard.Panels {
		if want[panel.Title] == nil {
			t.Fatalf("the panel %q is not tested", panel.Title)
		}
		p.await(panel.Title, want[panel.Title], func() values {
			got := make(values)
			for _, target := range panel.Targets {
				maps.Copy(got, p.query(variables.Replace(target.Expr), target.LegendFormat))
			}
			return got
		})
	}
}

// fillStream creates a stream that takes the given percentage of the server's limit.
func fillStream(t *testing.T, nc *nats.Conn, name string, storage jetstream.StorageType, percent int) jetstream.Stream {
	t.Helper()
	js := testutil.Must(jetstream.New(nc))
	s := must[jetstream.Stream](t)(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Storage: storage}))
	for range percent {
		must[*jetstream.PubAck](t)(js.Publish(t.Context(), name, make([]byte, 10_000)))
	}
	return s
}

// serveFourRequests answers three requests with an error, and one slowly. It returns the time of that one.
func (p *scraped) serveFourRequests(caller *nats.Conn) time.Duration {
	t := p.t
	requests := harness.Subscribe(t, connectWithName(t, p.server, "a", "prices"), "price")
	responses := harness.Subscribe(t, caller, caller.NewInbox())
	ask := func(respond func(*nats.Msg) error) time.Duration {
		began := time.Now()
		check(t, caller.PublishRequest("price", responses.Subject, nil))
		check(t, respond(harness.Next(t, requests)))
		harness.Next(t, responses)
		return time.Since(began)
	}
	for range 3 {
		ask(func(m *nats.Msg) error {
			return m.RespondMsg(&nats.Msg{Header: nats.Header{"Nats-Service-Error": {"no database"}, "Nats-Service-Error-Code": {"500"}}})
		})
	}
	return ask(func(m *nats.Msg) error {
		p.awaitScrapes(2)
		return m.Respond(nil)
	})
}

// handleOneJob refuses a message twice, and then acknowledges it slowly. It returns the time of that.
func (p *scraped) handleOneJob(s jetstream.Stream) time.Duration {
	t := p.t
	js := testutil.Must(jetstream.New(connectWithName(t, p.server, "a", "worker")))
	c := must[jetstream.Consumer](t)(js.CreateConsumer(t.Context(), s.CachedInfo().Config.Name, jetstream.ConsumerConfig{Durable: "work", MaxAckPending: 1}))
	for range 2 {
		check(t, next(t, c).Nak())
	}
	job := next(t, c)
	began := time.Now()
	p.awaitScrapes(2)
	check(t, job.DoubleAck(t.Context()))
	return time.Since(began)
}

// scraped is a server, and a Prometheus that scrapes it each second as the instance "one".
type scraped struct {
	t       *testing.T
	server  harness.Server
	address string
}

// startScraped starts a server that reports the given findings, and returns once it has been scraped.
func startScraped(t *testing.T, findings ...monitor.FindingCount) *scraped {
	t.Helper()
	prometheus, dir := harness.RequireTool(t, "prometheus"), t.TempDir()
	config := monitored + fmt.Sprintf(`jetstream { store_dir: %q, max_file_store: 1000000, max_memory_store: 1000000 }
		accounts { A { jetstream: enabled, users: [{user: a, password: a}] }, OTHER { users: [{user: other, password: other}] } }`, t.TempDir())
	srv := harness.StartPrepared(t, config, func(s *server.Server) {
		source := func() (*monitor.Snapshot, error) {
			snapshot, err := s.MonitorSnapshot()
			if err == nil {
				snapshot.Findings = &findings
				snapshot.Varz.Mem = residentBytes
			}
			return snapshot, err
		}
		s.HandleHTTP("/metrics", metrics.Handler(source, s.FlowTotals))
	})
	text := fmt.Sprintf(`{global: {scrape_interval: 1s, evaluation_interval: 1s}, rule_files: [%q],
  scrape_configs: [{job_name: midge, static_configs: [{targets: [%q], labels: {instance: one}}]}]}`,
		testutil.Must(filepath.Abs(alertsFile)), strings.TrimPrefix(srv.MonitorURL(), "http://"))
	file := filepath.Join(dir, "prometheus.yml")
	check(t, os.WriteFile(file, []byte(text), 0o600))
	p := &scraped{t: t, server: srv, address: harness.FreeAddr(t)}
	cmd := exec.CommandContext(t.Context(), prometheus, "--config.file", file, "--storage.tsdb.path", dir, "--web.listen-address", p.address)
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	p.expect("up", "{{instance}}", values{"one": 1})
	return p
}

// values is the result of a query, by the legend of each series.
type values map[string]float64

var legendLabel = regexp.MustCompile(`\{\{(\w+)\}\}`)

// query returns nil while Prometheus does not answer. legend has Grafana's format.
func (p *scraped) query(expr, legend string) values {
	address := "http://" + p.address + "/api/v1/query?query=" + url.QueryEscape(expr)
	resp, err := http.DefaultClient.Do(testutil.Must(http.NewRequestWithContext(p.t.Context(), http.MethodGet, address, nil)))
	if err != nil {
		return nil
	}
	defer func() { check(p.t, resp.Body.Close()) }()
	var answer struct {
		Error string
		Data  struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any
			}
		}
	}
	if json.NewDecoder(resp.Body).Decode(&answer) != nil {
		return nil
	}
	if answer.Error != "" {
		p.t.Fatalf("%s: %s", expr, answer.Error)
	}
	got := make(values)
	for _, r := range answer.Data.Result {
		name := legendLabel.ReplaceAllStringFunc(legend, func(label string) string { return r.Metric[strings.Trim(label, "{}")] })
		got[strings.TrimSpace(name)] = testutil.Must(strconv.ParseFloat(fmt.Sprint(r.Value[1]), 64))
	}
	return got
}

func (p *scraped) expect(expr, legend string, want values) {
	p.t.Helper()
	p.await(expr, want, func() values { return p.query(expr, legend) })
}

// await waits until get returns the wanted series and no others, each within a quarter.
func (p *scraped) await(what string, want values, get func() values) {
	p.t.Helper()
	var got values
	isClose := func(got, want float64) bool { return math.Abs(got-want) <= want/4 }
	defer func() {
		if !maps.EqualFunc(got, want, isClose) {
			p.t.Logf("got %v, want %v", got, want)
		}
	}()
	harness.WaitUpTo(p.t, 2*time.Minute, what+" has the known values", func() bool {
		got = get()
		return maps.EqualFunc(got, want, isClose)
	})
}

func (p *scraped) awaitScrapes(n float64) {
	p.t.Helper()
	count := func() float64 { return p.query("sum_over_time(up[1h])", "")[""] }
	target := count() + n
	harness.WaitUntil(p.t, "Prometheus scrapes", func() bool { return count() >= target })
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
