package metrics

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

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
	const labels = `{account="A",account_id="A",server_id="NA",stream_name="L0"`
	for _, want := range []string{
		"first_delivery_seconds_bucket" + labels + `,le="0.1"} 1`, "first_delivery_seconds_bucket" + labels + `,le="3600"} 2`,
		"first_delivery_seconds_count" + labels + "} 3", "first_delivery_seconds_sum" + labels + "} 7200.5",
		"acknowledgement_seconds_count" + labels + "} 0", `midge_streams_without_histograms{server_id="NA"} 3`,
	} {
		if !strings.Contains(got, want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
	if n := strings.Count(got, "\nmidge_stream_"); n != 26*maxLatencyStreams {
		t.Errorf("%d series", n)
	}
}
