package main_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// BenchmarkLivePage measures the share of a CPU core that a server uses while its live page (/ui/) is open. It runs
// with many clients, with many streams and consumers, and with a standing watch. Each round measures for 30 seconds
// with the page open, and for 30 seconds with the page closed:
//
//	go test -run - -bench LivePage -benchtime 5x ./test/compare
func BenchmarkLivePage(b *testing.B) {
	const watched = 30 * time.Second
	for name, c := range map[string]struct {
		crowd              harness.ClientLoad
		streams, consumers int
		config             string
	}{
		"watch": {
			crowd: harness.ClientLoad{Clients: 10, MessagesPerSecond: 100}, config: `trace { sample: [ {account: "$G", subject: ">"} ] }`,
		},
		"clients=10000":                {crowd: harness.ClientLoad{Clients: 10_000}},
		"clients=10000,messages=20000": {crowd: harness.ClientLoad{Clients: 10_000, MessagesPerSecond: 20_000}},
		"streams=1000":                 {crowd: harness.ClientLoad{Clients: 1}, streams: 1000, consumers: 10},
	} {
		b.Run(name, func(b *testing.B) {
			srv := harness.StartBinary(b, fmt.Sprintf("ui: true\nping_interval: \"1h\"\njetstream { store_dir: %q }\n%s", b.TempDir(), c.config))
			addStreams(b, srv, c.streams, c.consumers)
			c.crowd.Start(b, srv)
			cpuTimeDuring(b, srv, watched) // lets the clients' startup work finish
			var open, closed time.Duration
			for b.Loop() {
				page, err := http.Get(srv.MonitorURL() + "/ui/events")
				if err != nil {
					b.Fatal(err)
				}
				go followPage(srv, page.Body) // returns when page.Body is closed
				open += cpuTimeDuring(b, srv, watched)
				page.Body.Close()
				closed += cpuTimeDuring(b, srv, watched)
			}
			percent := 100 / (watched.Seconds() * float64(b.N))
			b.ReportMetric(open.Seconds()*percent, "%core-open")
			b.ReportMetric(closed.Seconds()*percent, "%core-closed")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// followPage does what the page's script does: after each event, it fetches the new points of the charts.
func followPage(srv harness.Server, events io.Reader) {
	lines := bufio.NewScanner(events)
	lines.Buffer(nil, 8<<20)
	for lines.Scan() {
		if len(lines.Bytes()) > 0 {
			continue
		}
		if r, err := http.Get(fmt.Sprintf("%s/ui/history?of=system&after=%d", srv.MonitorURL(), time.Now().Add(-time.Second).UnixMilli())); err == nil {
			io.Copy(io.Discard, r.Body)
			r.Body.Close()
		}
	}
}

// cpuTimeDuring returns the CPU time that a server uses during a period.
func cpuTimeDuring(b *testing.B, srv harness.Server, while time.Duration) time.Duration {
	b.Helper()
	before := harness.CPUTime(b, srv)
	<-time.After(while)
	return harness.CPUTime(b, srv) - before
}

// addStreams makes streams with consumers.
func addStreams(b *testing.B, srv harness.Server, streams, consumers int) {
	b.Helper()
	js, err := jetstream.New(harness.Connect(b, srv))
	if err != nil {
		b.Fatal(err)
	}
	for i := range streams {
		name := fmt.Sprintf("S%d", i)
		s, err := js.CreateStream(b.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{name + ".>"}, Storage: jetstream.MemoryStorage})
		if err != nil {
			b.Fatal(err)
		}
		for j := range consumers {
			if _, err := s.CreateConsumer(b.Context(),
				jetstream.ConsumerConfig{Durable: fmt.Sprintf("C%d", j), AckPolicy: jetstream.AckExplicitPolicy}); err != nil {
				b.Fatal(err)
			}
		}
	}
}
