package metrics

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

var bucketLine = regexp.MustCompile(`,le="(.+)"\} (\d+)`)

// findBucket returns the bounds of a histogram's lowest bucket that is not empty.
func findBucket(page, name string) (from, to float64) {
	for line := range strings.Lines(page) {
		if !strings.HasPrefix(line, name+"_bucket") {
			continue
		}
		m := bucketLine.FindStringSubmatch(line)
		from, to = to, testutil.Must(strconv.ParseFloat(m[1], 64))
		if m[2] != "0" {
			break
		}
	}
	return from, to
}

// histogram_quantile returns a time between the bounds of the bucket that has the percentile.
func TestPercentilesAreWithinAQuarter(t *testing.T) {
	for d := 10 * time.Minute; d >= 100*time.Microsecond; d -= d / 12 {
		x := newTarget(t)
		x.flows = make([]flows.Flow, 1)
		x.flows[0].Took.Observe(d, 1)
		l := new(api.StreamLatencies)
		l.FirstDelivery.Observe(d)
		l.Acknowledgement.Observe(d)
		x.snapshot.Jsz.Details[0].Streams[0].Latencies = l
		page := x.get("curl")
		for _, name := range []string{"midge_flow_duration_seconds", "midge_stream_first_delivery_seconds", "midge_stream_acknowledgement_seconds"} {
			if from, to := findBucket(page, name); from < 0.75*d.Seconds() || to > 1.25*d.Seconds() || to < from {
				t.Fatalf("%s counts %v between %v and %v s", name, d, from, to)
			}
		}
	}
}

// [I-92]
func TestLatencySeriesAreLimited(t *testing.T) {
	var l api.StreamLatencies
	for _, d := range []time.Duration{-time.Second, 500 * time.Millisecond, 2 * time.Hour} {
		l.FirstDelivery.Observe(d)
	}
	s := snapshot(t)
	account := s.Jsz.Details[0]
	for i := range maxLatencyStreams + 3 {
		account.Streams = append(account.Streams, &api.StreamDetail{Name: fmt.Sprint("L", i), Latencies: &l})
	}
	got := scrape(t, s, nil)
	const labels = `{account="A",account_name="A",server_id="NA",stream_name="L0"`
	for _, want := range []string{
		"first_delivery_seconds_bucket" + labels + `,le="9.1e-05"} 1`, "first_delivery_seconds_bucket" + labels + `,le="0.524288"} 2`,
		"first_delivery_seconds_count" + labels + "} 3", "first_delivery_seconds_sum" + labels + "} 7200.5",
		"acknowledgement_seconds_count" + labels + "} 0", `midge_streams_without_histograms{server_id="NA"} 3`,
	} {
		if !strings.Contains(got, want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
	if n := strings.Count(got, "\nmidge_stream_"); n != 2*95*maxLatencyStreams {
		t.Errorf("%d series", n)
	}
}

func TestAccountsShareTheHistogramsAndKeepTheirOldest(t *testing.T) {
	x := newTarget(t)
	for i := range maxFlowHistograms {
		x.flows = append(x.flows, timedFlow("A", fmt.Sprint("old", i), 1))
	}
	x.get("curl")
	x.flows = append(x.flows, timedFlow("A", "new", 1), timedFlow("B", "new", 1))
	page := x.get("curl")
	const count = "midge_flow_duration_seconds_count"
	for prefix, want := range map[string]int{
		count + `{account="A",account_name="A",client="old`: maxFlowHistograms - 1,
		count + `{account="A",account_name="A",client="new`: 0,
		count + `{account="B"`:                              1,
		`midge_flows_without_histograms{server_id="NA"} 2`:  1,
	} {
		if n, _ := sumSeries(page, prefix); n != want {
			t.Errorf("%d series begin with %s, want %d", n, prefix, want)
		}
	}
}
