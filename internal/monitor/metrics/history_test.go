package metrics

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// target is a Handler whose figures a test changes between scrapes.
type target struct {
	t        *testing.T
	handler  http.Handler
	snapshot *monitor.Snapshot
	err      error
	flows    []flows.Flow
	extras   []ExtraMetric
}

func newTarget(t *testing.T) *target {
	x := &target{t: t, snapshot: snapshot(t)}
	x.handler = Handler(func() (*monitor.Snapshot, error) { return x.snapshot, x.err },
		func() []flows.Flow { return x.flows }, func() []ExtraMetric { return x.extras })
	return x
}

// get returns the page as a client with the given User-Agent gets it.
func (x *target) get(agent string) string {
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/metrics", nil)
	r.Header.Set("User-Agent", agent)
	if strings.HasPrefix(agent, "Prometheus") {
		r.Header.Set(prometheusHeader, "10")
	}
	x.handler.ServeHTTP(w, r)
	return w.Body.String()
}

// expect scrapes, and checks that there are series with each of the names, and that they add up to want.
func (x *target) expect(agent string, want float64, names ...string) {
	x.t.Helper()
	page := x.get(agent)
	for _, name := range names {
		if n, got := sumSeries(page, name+"{"); n == 0 || got != want {
			x.t.Errorf("%s gets %d series of %s, with the sum %v, want %v", agent, n, name, got, want)
		}
	}
}

// sumSeries returns the number and the sum of the series that begin with prefix.
func sumSeries(page, prefix string) (n int, sum float64) {
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, prefix) {
			_, value, _ := strings.Cut(strings.TrimSpace(line), "} ")
			n++
			sum += testutil.Must(strconv.ParseFloat(value, 64))
		}
	}
	return n, sum
}

// timedFlow returns a service that has answered n requests in a second each.
func timedFlow(account, client string, n uint64) flows.Flow {
	f := flows.Flow{Key: flows.Key{Account: account, Role: flows.Receive, Client: client}, Counts: flows.Counts{Messages: n}}
	f.Took.Observe(time.Second, n)
	return f
}

const flowMessages = "midge_flow_messages_total"

func TestCountersBeginAtZeroForEachScraper(t *testing.T) {
	x := newTarget(t)
	x.snapshot.Accstatz.Accounts[0].Dropped = nil
	x.get("first")
	x.get("second")

	x.flows = []flows.Flow{timedFlow("A", "job", 1)}
	x.extras = []ExtraMetric{{"midge_otlp_spans_total", "sent", 1}}
	x.snapshot.Accstatz.Accounts[0].Dropped = map[string]int64{"no_interest": 1}
	stream := x.snapshot.Jsz.Details[0].Streams[0]
	stream.Latencies = new(api.StreamLatencies)
	stream.Latencies.FirstDelivery.Observe(time.Second)
	names := []string{
		flowMessages, "midge_flow_duration_seconds_count", "midge_otlp_spans_total", "midge_dropped_messages_total",
		"midge_stream_first_delivery_seconds_count",
	}
	x.expect("first", 0, append(names, "midge_flow_duration_seconds_bucket", "midge_flow_duration_seconds_sum")...)
	x.expect("first", 1, names...)
	x.expect("passer-by", 1, names...)
	x.expect("second", 0, names...)
	x.expect("second", 1, names...)
}

func TestSeriesThatComesBackBeginsAtZeroAgain(t *testing.T) {
	x := newTarget(t)
	for range 2 {
		x.flows = nil
		x.get("Prometheus")
		x.flows = []flows.Flow{timedFlow("A", "job", 5)}
		x.expect("Prometheus", 0, flowMessages)
		x.expect("Prometheus", 5, flowMessages)
	}
}

// A 0 before an old count would look like a burst.
func TestOldCountsAreNotShownAsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newTarget(t)
		x.flows = []flows.Flow{timedFlow("A", "shop", 5)}
		x.expect("Prometheus", 0, flowMessages) // the server has just started

		x.err = errors.New("no pages")
		x.get("Prometheus")
		x.err = nil
		x.expect("Prometheus", 5, flowMessages)

		x.flows[0].AccountName = "renamed"
		x.expect("Prometheus", 5, flowMessages)

		time.Sleep(time.Hour)
		x.flows = append(x.flows, timedFlow("A", "billing", 2))
		x.expect("Prometheus", 7, flowMessages)
		x.expect("Prometheus that is new", 7, flowMessages)
	})
}

func TestLongestAbsentScraperIsForgotten(t *testing.T) {
	x := newTarget(t)
	for i := range maxScrapers + 1 {
		x.get(fmt.Sprint(i))
	}
	x.flows = []flows.Flow{timedFlow("A", "job", 5)}
	x.expect("1", 0, flowMessages)
	x.expect("0", 5, flowMessages)
}
