package main_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// BenchmarkReplicatedBucket reports the processor time that three servers take together for a direct get and for a
// put, with 200 requests in flight.
func BenchmarkReplicatedBucket(b *testing.B) {
	servers := harness.StartJetStreamCluster(b, harness.JetStreamOptions{Starter: harness.StartBinary, JetStream: "sync_interval: 2m"}).Servers
	writer := harness.Connect(b, servers[0])
	js, err := writer.JetStream()
	if err != nil {
		b.Fatal(err)
	}
	const get = "$JS.API.DIRECT.GET.KV_B.$KV.B.k"
	harness.WaitUpTo(b, time.Minute, "three replicas serve direct gets", func() bool {
		_, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "B", Replicas: 3})
		var subsz struct{ Total int }
		harness.GetJSON(b, servers[0], "/subsz?subs=1&acc=$G&test="+get, &subsz)
		return err == nil && subsz.Total >= 4 // 3 replicas, plus the account's subscription to the whole API
	})
	harness.Request(b, writer, "$KV.B.k", "value")
	for _, c := range []struct {
		name, subject string
		nc            *nats.Conn
		payload       []byte
	}{
		{"get", get, harness.Connect(b, servers[0]), nil},
		{"get-after-put", get, writer, nil},
		{"put", "$KV.B.k", writer, make([]byte, 128)},
	} {
		inbox := nats.NewInbox()
		responses := harness.Subscribe(b, c.nc, inbox+".*")
		used := func() time.Duration {
			return harness.CPUTime(b, servers[0]) + harness.CPUTime(b, servers[1]) + harness.CPUTime(b, servers[2])
		}
		b.Run(c.name, func(b *testing.B) {
			before := used()
			for done := 0; done < b.N; done += 200 {
				n := min(200, b.N-done)
				for i := range n {
					if err := c.nc.PublishRequest(c.subject, fmt.Sprint(inbox, ".", done+i), c.payload); err != nil {
						b.Fatal(err)
					}
				}
				for range n {
					harness.Next(b, responses)
				}
			}
			b.ReportMetric(float64(used()-before)/float64(b.N), "server-ns/op")
		})
	}
}
