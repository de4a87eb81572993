package metrics

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/jetstream/api"
)

var rewrite = flag.Bool("rewrite", false, "write testdata from the handler's response")

// pages is the JSON of a snapshot that has data on every monitoring page.
const pages = `{
	"Varz": {"server_id":"NA","server_name":"one","version":"2.15.2","proto":1,"mem":1000,"cpu":1.5,"in_msgs":7,
		"auth_required":true,"cluster":{"name":"C","pool_size":3},"tags":["a"],"metadata":{"k":"v"},
		"jetstream":{"config":{"max_memory":10},"stats":{"storage":2,"api":{"total":4}}},
		"http_req_stats":{"/varz":2,"/connz":1},"slow_consumer_stats":{"clients":1}},
	"Connz": {"server_id":"NA","num_connections":2,"total":2,"offset":0,"limit":1024,"connections":[
		{"cid":1,"in_msgs":2,"pending_bytes":5,"subscriptions":1},{"cid":2,"in_msgs":3,"stalls":1}]},
	"Subsz": {"server_id":"NA","num_subscriptions":3,"cache_hit_rate":0.5,"max_fanout":2},
	"Routez": {"server_id":"NA","num_routes":1,"routes":[{"rid":4,"remote_id":"NB","remote_name":"two","rtt":"1.5ms",
		"pending_size":0,"in_msgs":9}]},
	"Gatewayz": {"server_id":"NA","name":"C","outbound_gateways":{"D":{"configured":true,"connection":{"cid":8,
		"start":"2026-11-22T08:24:24.5Z","uptime":"1d2h3m4s","in_msgs":1}}},"inbound_gateways":{"D":[{"connection":{"cid":9}}]}},
	"Leafz": {"server_id":"NA","leafnodes":1,"leafs":[{"id":5,"name":"edge","account":"A","ip":"::1","port":1,"in_msgs":3,
		"subscriptions":2}]},
	"Accstatz": {"server_id":"NA","account_statz":[{"acc":"A","name":"A","conns":1,"sent":{"msgs":3,"bytes":4},"dropped":{"no_interest":2}}]},
	"Jsz": {"server_id":"NA","config":{"max_memory":10,"domain":"hub"},"streams":1,"bytes":50,"api":{"total":4,"errors":1},
		"account_details":[{"name":"A","id":"A","memory":1,"stream_detail":[{"name":"S","config":{"max_bytes":-1},
		"state":{"messages":6,"last_seq":6},"consumer_detail":[{"name":"pull","num_pending":2,
		"delivered":{"consumer_seq":4},"ack_floor":{"stream_seq":3}}]}]}]},
	"Health": {"status":"ok"},
	"HealthStatus": 200
}`

// snapshot returns the constant pages, decoded into a monitor.Snapshot.
func snapshot(t testing.TB) *monitor.Snapshot {
	t.Helper()
	s := new(monitor.Snapshot)
	if err := json.Unmarshal([]byte(pages), s); err != nil {
		t.Fatal(err)
	}
	return s
}

func scrape(t testing.TB, s *monitor.Snapshot, err error) string {
	t.Helper()
	w := httptest.NewRecorder()
	Handler(func() (*monitor.Snapshot, error) { return s, err }, noFlows).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	body, err := io.ReadAll(w.Result().Body)
	if err != nil || w.Code != 200 {
		t.Fatalf("status %d, %v: %s", w.Code, err, body)
	}
	var ours []string
	for _, line := range strings.Split(string(body), "\n") {
		if !strings.HasPrefix(line, "#") && !strings.HasPrefix(line, "go_") && !strings.HasPrefix(line, "process_") && line != "" {
			ours = append(ours, line)
		}
	}
	return strings.Join(ours, "\n") + "\n"
}

// Every page yields metrics that have the same names as in the public NATS exporter, and are labeled with the server's
// id.
func TestAllPagesBecomeMetrics(t *testing.T) {
	got := scrape(t, snapshot(t), nil)
	const golden = "testdata/all.prom"
	if *rewrite {
		if err := os.WriteFile(golden, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// While a server is not ready, midge_scrape_failed reports /healthz as failed, and the other pages still yield metrics.
// If there is no snapshot at all, every page is reported as failed.
func TestFailedPageIsCounted(t *testing.T) {
	s := snapshot(t)
	s.HealthStatus, s.Findings = http.StatusInternalServerError, nil
	for _, c := range []struct {
		got  string
		want []string
	}{
		{scrape(t, s, nil), []string{
			`midge_scrape_failed{path="/healthz",server_id="NA"} 1`, `midge_scrape_failed{path="/varz",server_id="NA"} 0`,
			`midge_scrape_failed{path="findings",server_id="NA"} 1`, `gnatsd_varz_in_msgs{server_id="NA"} 7`,
		}},
		{
			scrape(t, nil, errors.New("no pages")),
			[]string{`midge_scrape_failed{path="/healthz",server_id=""} 1`, `midge_scrape_failed{path="/varz",server_id=""} 1`},
		},
	} {
		for _, want := range c.want {
			if !strings.Contains(c.got, want+"\n") {
				t.Errorf("no line %s in\n%s", want, c.got)
			}
		}
	}
}

// Names come from clients and configurations, so any string, even invalid UTF-8, must yield a valid label value.
func TestArbitraryNamesBecomeValidLabels(t *testing.T) {
	s := snapshot(t)
	s.Accstatz.Accounts[0].Name = "a\"b\n\xff{}"
	if got, want := scrape(t, s, nil), `gnatsd_accstatz_leaf_nodes{account="A",account_name="a\"b\n�{}",server_id="NA"} 0`; !strings.Contains(got, want) {
		t.Errorf("no line %s in\n%s", want, got)
	}
}

func TestDuration(t *testing.T) {
	for text, want := range map[string]float64{"20s": 20, "1.5ms": 0.0015, "1m2s": 62, "1d2h3m4s": 93784, "1y2d": 31708800} {
		if got, ok := parseDurationSeconds(text); !ok || got != want {
			t.Errorf("duration(%q) = %v, %v, want %v", text, got, ok, want)
		}
	}
	for _, text := range []string{"x", "yd", "1", "1x2d"} {
		if got, ok := parseDurationSeconds(text); ok {
			t.Errorf("duration(%q) = %v, want refused", text, got)
		}
	}
}

func TestJetStreamLabelsNameTheMetaGroup(t *testing.T) {
	s := snapshot(t)
	s.Jsz.Meta = &api.MetaGroup{Name: "C", Leader: "two"}
	if got, want := scrape(t, s, nil), `cluster="C",domain="hub",meta_leader="two"`; !strings.Contains(got, want) {
		t.Errorf("no %s in\n%s", want, got)
	}
}

// In operator mode, an account has a public key and a name.
func TestOwnMetricsLabelAnAccountAlike(t *testing.T) {
	x := newTarget(t)
	x.flows = []flows.Flow{timedFlow("AKEY", "billing", 1)}
	x.flows[0].AccountName = "shop"
	s := x.snapshot
	s.Accstatz.Accounts[0].Account, s.Accstatz.Accounts[0].Name = "AKEY", "shop"
	s.Jsz.Details[0].ID, s.Jsz.Details[0].Name = "AKEY", "shop"
	s.Jsz.Details[0].Streams[0].Latencies = new(api.StreamLatencies)
	s.Findings = &[]monitor.FindingCount{{Account: "AKEY", AccountName: "shop", Kind: "stuck", Count: 1}}
	if err := json.Unmarshal([]byte(`{"causes":{"accounts":[{}]}}`), s.Jsz); err != nil {
		t.Fatal(err)
	}
	s.Jsz.Causes.Accounts[0].ID, s.Jsz.Causes.Accounts[0].Name = "AKEY", "shop"
	for line := range strings.Lines(x.get("curl")) {
		isOwn := strings.HasPrefix(line, "midge_") && strings.Contains(line, "account")
		if isOwn && !strings.Contains(line, `{account="AKEY",account_name="shop",`) {
			t.Errorf("%s", line)
		}
	}
}

func TestFindingsAreCountedByAccountAndKind(t *testing.T) {
	s := snapshot(t)
	s.Findings = &[]monitor.FindingCount{{Account: "A", Kind: "stuck", Count: 2}, {Kind: "server_gone", Count: 1}}
	const want = `midge_findings{account="",account_name="",kind="server_gone",server_id="NA"} 1
midge_findings{account="A",account_name="A",kind="stuck",server_id="NA"} 2
`
	if got := scrape(t, s, nil); !strings.Contains(got, want) {
		t.Errorf("no %s in\n%s", want, got)
	}
}

func TestMaxStorageEndsWithTheDisk(t *testing.T) {
	x := newTarget(t)
	z := x.snapshot.Jsz
	z.Config.MaxStore, z.Storage = 1000, 300
	x.expect("curl", 1000, "jetstream_server_max_storage")
	for available, want := range map[int64]float64{5000: 1000, 100: 400, 0: 300} {
		z.AvailableBytes = map[api.Storage]int64{api.FileStorage: available}
		x.expect("curl", want, "jetstream_server_max_storage")
		x.expect("curl", float64(available), "midge_storage_available_bytes")
	}
}

// scraperWithConsumers returns a function that scrapes the constant pages with n further consumers.
func scraperWithConsumers(t testing.TB, n int) func() {
	s := snapshot(t)
	stream := s.Jsz.Details[0].Streams[0]
	for i := range n {
		stream.Consumers = append(stream.Consumers, &api.ConsumerInfo{Name: fmt.Sprint("idle", i)})
	}
	h, r := Handler(func() (*monitor.Snapshot, error) { return s, nil }, noFlows), httptest.NewRequest("GET", "/metrics", nil)
	r.Header.Set("Accept-Encoding", "gzip")
	return func() { h.ServeHTTP(httptest.NewRecorder(), r) }
}

func TestMetricsOfAConsumerShareTheirLabels(t *testing.T) {
	const consumers, maxAllocsPerConsumer = 500, 250 // about 600 with labels for each of the eight metrics
	if n := testing.AllocsPerRun(2, scraperWithConsumers(t, consumers)) / consumers; n > maxAllocsPerConsumer {
		t.Errorf("a scrape makes %.0f allocations for each consumer", n)
	}
}

func BenchmarkScrapeOf15000Consumers(b *testing.B) {
	scrape := scraperWithConsumers(b, 15_000)
	b.ReportAllocs()
	for b.Loop() {
		scrape()
	}
}
