package tracing_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// recordedFacts are what messages were about, and whether the records of drops have them. The configuration names none.
var recordedFacts = []struct {
	what, canary string
	isInRecords  bool
}{
	{"a published subject", "canary-subject", true},
	{"a key", "canary-key", true},
	{"a message id", "canary-id", true},
	{"the subject of a message that is too large for a link", "canary-large", true},
	{"a header value", "canary-header", false},
	{"a payload", "canary-payload", false},
	{"a consumer's filter", "canary-filter", false},
	{"a watch's filter", "canary-watch", false},
}

// monitoringAskers are the ways in which a request reaches the monitoring port.
var monitoringAskers = []struct {
	who, host string
	header    http.Header
	isOwn     bool
}{
	{who: "curl", isOwn: true},
	{who: "the live page", header: http.Header{"Sec-Fetch-Site": {"same-origin"}}, isOwn: true},
	{who: "a script of another website", header: http.Header{"Origin": {"https://elsewhere.example"}}},
	{who: "a sandboxed frame", header: http.Header{"Origin": {"null"}}},
	{who: "a script tag", header: http.Header{"Sec-Fetch-Site": {"cross-site"}, "Sec-Fetch-Mode": {"no-cors"}, "Sec-Fetch-Dest": {"script"}}},
	{who: "a rebound name", host: "elsewhere.example", header: http.Header{"Sec-Fetch-Site": {"same-origin"}}},
}

// recordPages have the records of drops, for those who may see them. countPages never have. Without config=1, /jsz has
// no filters, as on nats-server.
var (
	recordPages = []string{"/dropz", "/dropz?acc=A&callback=f", "/dropz?subject=%3E", "/dropz?limit=100"}
	countPages  = []string{
		"/", "/varz", "/connz?subs=detail&auth=1&state=all", "/subsz?subs=1", "/routez?subs=detail", "/gatewayz?accs=1", "/leafz?subs=1",
		"/accountz?acc=A", "/accstatz?unused=1", "/healthz?details=1", "/raftz", "/ipqueuesz", "/metrics",
		"/jsz?accounts=1&streams=1&consumers=1&direct-consumers=1&raft=1&causes=1&problems=1&busiest=5",
	}
)

// fetchAs returns the headers and the body of a page.
func fetchAs(t *testing.T, srv harness.Server, path, host string, header http.Header) (http.Header, string) {
	t.Helper()
	request := testutil.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, srv.MonitorURL()+path, nil))
	request.Host, request.Header = host, header
	response := testutil.Must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	return response.Header, string(testutil.Must(io.ReadAll(response.Body)))
}

// startWithCanaries returns a server that has seen all facts.
func startWithCanaries(t *testing.T, start harness.Starter, hasLivePage bool) harness.Server {
	t.Helper()
	srv := start(t, fmt.Sprintf("ui: %v\njetstream { store_dir: %q }\n", hasLivePage, t.TempDir())+leafPort+tenantAccounts(true))
	edge := harness.StartEmbedded(t, "max_payload: 1024\n"+leafConfig("EDGE", "a", srv.LeafAddr(), ""))
	a, atEdge := connectAs(t, srv, "a"), harness.Connect(t, edge)
	harness.Subscribe(t, atEdge, "far.>")
	harness.AwaitDelivery(t, a, atEdge, "up")
	harness.StartCommand(t, "trace", "watch", "mail.canary-watch", "--account", "A", "--server", srv.URL(), "--user", "sys", "--password", "sys")
	harness.AwaitLog(t, srv, " started for ")

	js := testutil.Must(jetstream.New(a))
	kv := testutil.Must(js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "B"}))
	mail := testutil.Must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "MAIL", Subjects: []string{"mail.>"}}))
	testutil.Must(mail.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "c", FilterSubject: "mail.canary-filter"}))
	header := nats.Header{"Nats-Msg-Id": {"canary-id"}, "Authorization": {"canary-header"}}
	for range 2 {
		kv.Create(t.Context(), "canary-key", []byte("canary-payload"))
		testutil.Must(js.PublishMsg(t.Context(), &nats.Msg{Subject: "mail.new", Header: header, Data: []byte("canary-payload")}))
	}
	harness.Publish(t, a, "far.canary-large", strings.Repeat("x", 2048))
	harness.Publish(t, a, "nobody.canary-subject", "canary-payload")
	harness.WaitUntil(t, "all drops are counted", func() bool {
		n := dropz(t, srv, "A").Dropped
		return n["duplicate"] > 0 && n["stream_refused"] > 0 && n["link_limit"] > 0
	})
	return srv
}

// checkMonitoringPort checks each page, and the log, for each asker and fact.
func checkMonitoringPort(t *testing.T, start harness.Starter, hasLivePage bool) {
	srv := startWithCanaries(t, start, hasLivePage)
	check := func(where, text string, hasRecords bool) {
		t.Helper()
		for _, f := range recordedFacts {
			if got, want := strings.Contains(text, f.canary), hasRecords && f.isInRecords; got != want {
				t.Errorf("%s shows %s: %v, want %v", where, f.what, got, want)
			}
		}
	}
	for _, a := range monitoringAskers {
		for _, path := range countPages {
			_, body := fetchAs(t, srv, path, a.host, a.header)
			check(path+" to "+a.who, body, false)
		}
		hasRecords := hasLivePage && a.isOwn
		for _, path := range recordPages {
			header, body := fetchAs(t, srv, path, a.host, a.header)
			check(path+" to "+a.who, body, hasRecords)
			if hasRecords && (header.Get("Access-Control-Allow-Origin") != "" || body[0] != '{') {
				t.Errorf("other websites may read %s: %v", path, header)
			}
			if !hasRecords && !strings.Contains(body, "ui: true") {
				t.Errorf("%s does not tell %s how to get records: %s", path, a.who, body)
			}
		}
		if _, body := fetchAs(t, srv, "/dropz", a.host, a.header); !strings.Contains(body, `"duplicate": 1`) {
			t.Errorf("/dropz has no counts for %s: %s", a.who, body)
		}
		if !hasRecords {
			_, body := fetchAs(t, srv, "/ui/search?q=%3E", a.host, a.header)
			check("the live page's search to "+a.who, body, false)
		}
	}
	check("the log", srv.Log(), false)
	check("DROPZ", string(harness.Request(t, connectAs(t, srv, "sys"), "$SYS.REQ.SERVER.PING.DROPZ", "").Data), true)
}

// [I-34]
func TestMonitoringPortGivesOnlyCounts(t *testing.T) {
	t.Parallel()
	checkMonitoringPort(t, harness.StartEmbedded, false)
}

// [I-34]
func TestRecordsGoToNoOtherOrigin(t *testing.T) {
	t.Parallel()
	checkMonitoringPort(t, harness.StartEmbedded, true)
}

// Only the command has /metrics and the live page. [I-34]
func TestMonitoringPortOfCommand(t *testing.T) {
	t.Parallel()
	checkMonitoringPort(t, harness.StartBinary, false)
	checkMonitoringPort(t, harness.StartBinary, true)
}
