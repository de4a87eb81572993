package jetstream_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Requests that the leader has accepted just before it steps down are served by its successor. The former leader, which
// has closed its consumers by then, must not report them as missing. [JC-23] [JC-40]
func TestRequestsDuringStepDown(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.createBucket("B")
		must[jetstream.Consumer](t)(c.admin.CreateConsumer(t.Context(), "KV_B", jetstream.ConsumerConfig{Durable: "worker"}))
		nc := c.connect(outsider).Conn()
		for _, r := range []struct{ subject, body, want string }{
			{"CONSUMER.NAMES.KV_B", "", `"consumers":["worker"]`},
			{"CONSUMER.LIST.KV_B", "", `"name":"worker"`},
			{"CONSUMER.INFO.KV_B.worker", "", `"name":"worker"`},
			{"STREAM.INFO.KV_B", "", `"consumer_count":1`},
			{"STREAM.MSG.GET.KV_B", `{"seq":1}`, `"subject":"$KV.B.k"`},
			{"CONSUMER.CREATE.KV_B.worker", `{"stream_name":"KV_B","config":{"durable_name":"worker","ack_policy":"explicit"}}`, `"name":"worker"`},
		} {
			c.roles("KV_B")
			check(t, nc.PublishRequest("$JS.API.STREAM.LEADER.STEPDOWN.KV_B", nats.NewInbox(), nil))
			for range 50 {
				got := string(must[*nats.Msg](t)(nc.Request("$JS.API."+r.subject, []byte(r.body), timeout)).Data)
				if !strings.Contains(got, r.want) {
					t.Errorf("%s: got %s, want %s in it", r.subject, got, r.want)
				}
			}
		}
	})
}

// A stream is listed exactly once while its leadership moves, although the servers are asked at different times.
// [JC-23]
func TestStreamListDuringStepDowns(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, nil)
		c.createBucket("B")
		nc := c.connect(outsider).Conn()
		for range 20 {
			c.roles("KV_B")
			check(t, nc.PublishRequest("$JS.API.STREAM.LEADER.STEPDOWN.KV_B", nats.NewInbox(), nil))
			for range 20 {
				got := string(must[*nats.Msg](t)(nc.Request("$JS.API.STREAM.LIST", nil, timeout)).Data)
				if strings.Count(got, `"name":"KV_B"`) != 1 || strings.Contains(got, `"missing"`) {
					t.Fatalf("got %s", got)
				}
			}
		}
	})
}
