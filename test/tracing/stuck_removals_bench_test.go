package tracing_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// Half or more of a stream is removed before 10,000 consumers have delivered it. Each matches a quarter of the
// subjects, and no two have the same filters. The result is the time of the first explain afterwards. [I-11]
func BenchmarkExplainAfterRemovals(b *testing.B) {
	const numSubjects, numMessages, numConsumers = 100_000, 400_000, 10_000
	const config = `{"name":"S","subjects":["s.>"],"max_consumers":10000,"allow_rollup_hdrs":true%s}`
	for _, removal := range []struct{ name, subject, body, rollup string }{
		{name: "purge", subject: "$JS.API.STREAM.PURGE.S", body: fmt.Sprintf(`{"seq":%d}`, numMessages/2+1)},
		{name: "filtered_purge", subject: "$JS.API.STREAM.PURGE.S", body: fmt.Sprintf(`{"filter":"s.*.*","seq":%d}`, numMessages/2+1)},
		{name: "rollup", subject: "s.0.0", rollup: "all"},
		{name: "max_msgs", subject: "$JS.API.STREAM.UPDATE.S", body: fmt.Sprintf(config, fmt.Sprint(`,"max_msgs":`, numMessages/2))},
		{name: "max_msgs_per_subject", subject: "$JS.API.STREAM.UPDATE.S", body: fmt.Sprintf(config, `,"max_msgs_per_subject":2`)},
		{name: "max_age", subject: "$JS.API.STREAM.UPDATE.S", body: fmt.Sprintf(config, `,"max_age":1000000000,"duplicate_window":1000000000`)},
	} {
		b.Run(removal.name, func(b *testing.B) {
			var removalTime time.Duration
			for b.Loop() {
				b.StopTimer()
				srv := harness.StartBinary(b, fmt.Sprintf("jetstream { store_dir: %q }", b.TempDir()))
				nc := harness.Connect(b, srv)
				harness.Request(b, nc, "$JS.API.STREAM.CREATE.S", fmt.Sprintf(config, ""))
				for i := 1; i <= numMessages; i++ {
					subject := fmt.Sprint("s.", i%4, ".", i%numSubjects)
					if i%1000 == 0 {
						harness.Request(b, nc, subject, "")
					} else if err := nc.Publish(subject, nil); err != nil {
						b.Fatal(err)
					}
				}
				harness.Parallel(b, numConsumers, 4, func(i int) error {
					body := fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":"c%d","filter_subjects":["s.0.>","s.own.%[1]d.>"],"mem_storage":true}}`, i)
					return tryRequest(nc, fmt.Sprint("CONSUMER.CREATE.S.c", i), body, new(api.ConsumerResponse))
				})
				m := &nats.Msg{Subject: removal.subject, Data: []byte(removal.body), Header: nats.Header{}}
				if removal.rollup != "" {
					m.Header.Set("Nats-Rollup", removal.rollup)
				}
				began := time.Now()
				if resp, err := nc.RequestMsg(m, time.Minute); err != nil || strings.Contains(string(resp.Data), `"error"`) {
					b.Fatal(resp, err)
				}
				harness.WaitUpTo(b, time.Minute, "the messages are removed", func() bool {
					var info api.StreamInfoResponse
					return tryRequest(nc, "STREAM.INFO.S", "", &info) == nil && info.State.Messages <= numMessages/2
				})
				removalTime += time.Since(began)
				b.StartTimer()
				c := harness.StartCommand(b, "explain", "--server", srv.URL(), "--stream", "S")
				status := c.Wait(b)
				if strings.Count(c.Stdout(), "\n") < numConsumers {
					b.Fatalf("status %d", status)
				}
			}
			b.ReportMetric(removalTime.Seconds()/float64(b.N), "s/removal")
		})
	}
}
