package metrics

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/monitor"
)

func noFlows() []flows.Flow { return nil }

func scrapeFlows(t *testing.T, totals ...flows.Flow) string {
	t.Helper()
	w := httptest.NewRecorder()
	source := func() (*monitor.Snapshot, error) { return snapshot(t), nil }
	Handler(source, func() []flows.Flow { return totals }).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

func TestFlowHasAHundredSeries(t *testing.T) {
	f := flows.Flow{Key: flows.Key{Account: "A", Role: flows.Receive, Client: "pricing", Subject: "price.*", Queue: "q"}}
	f.AccountName = "shop"
	f.Counts = flows.Counts{Messages: 5, Requests: 5, Errors: 2}
	f.Took.Observe(1020*time.Microsecond, 3)
	f.Took.Observe(1030*time.Microsecond, 1)
	f.Took.Observe(time.Minute, 1)
	got := scrapeFlows(t, f)
	const labels = `{account="A",account_name="shop",client="pricing",consumer_name="",queue="q",role="receive",server_id="NA",stream_name="",subject="price.*"`
	for _, want := range []string{
		"errors_total" + labels + "} 2", "duration_seconds_count" + labels + "} 5",
		"duration_seconds_bucket" + labels + `,le="0.000256"} 0`, "duration_seconds_bucket" + labels + `,le="0.001024"} 3`,
		"duration_seconds_bucket" + labels + `,le="16.777216"} 4`,
	} {
		if !strings.Contains(got, "\nmidge_flow_"+want+"\n") {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
	if n := strings.Count(got, "\nmidge_flow_"); n != 100 {
		t.Errorf("%d series, but the manual states 100", n)
	}
}

func TestFlowsWithTheSameLabelsAreAdded(t *testing.T) {
	got := scrapeFlows(t,
		flows.Flow{Key: flows.Key{Role: flows.Send, Client: "a\xff", Subject: "secret.one"}, Counts: flows.Counts{Messages: 1}},
		flows.Flow{Key: flows.Key{Role: flows.Send, Client: "a\xfe", ByUser: true, Subject: "secret.two"}, Counts: flows.Counts{Messages: 2}})
	const want = "midge_flow_messages_total{account=\"\",account_name=\"\",client=\"a\ufffd\"," +
		`consumer_name="",queue="",role="send",server_id="NA",stream_name="",subject=""} 3`
	if !strings.Contains(got, want) || strings.Contains(got, "secret") {
		t.Errorf("got\n%s\nwant %s, and no published subject", got, want)
	}
}
