package jetstream_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// Requests that a client sends without waiting share turns of their stream. Each must still see the effects of the
// earlier ones, and get its response in order.
func TestPipelinedRequestsKeepTheirOrder(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s, seed := startCluster(t, 3, 0), testutil.Seed(t)
		rng, nc := rand.New(rand.NewPCG(seed, 0)), s.conns[0]
		_, err := s.clients[0].CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3})
		check(t, err)
		s.leaderOf("S", 3)
		responses := must[*nats.Subscription](t)(nc.SubscribeSync("responses.*"))
		exists, succeeds := map[string]bool{}, make([]bool, 200)
		for i := range succeeds {
			name, extra := "pull", ""
			if rng.IntN(2) == 0 {
				name, extra = "push", `,"deliver_subject":"nowhere"`
			}
			endpoint, body := "CONSUMER.INFO.S."+name, ""
			succeeds[i] = exists[name]
			switch rng.IntN(6) {
			case 0, 1:
				endpoint, body = "CONSUMER.CREATE.S."+name, `{"stream_name":"S","config":{"inactive_threshold":60000000000`+extra+`}}`
				succeeds[i], exists[name] = true, true
			case 2:
				endpoint, exists[name] = "CONSUMER.DELETE.S."+name, false
			case 3:
				endpoint = "CONSUMER.CREATE.S." + name
				body = "{"
				succeeds[i] = false
			case 4:
				endpoint, succeeds[i] = "STREAM.INFO.S", true
			}
			check(t, nc.PublishRequest("$JS.API."+endpoint, fmt.Sprint("responses.", i), []byte(body)))
		}
		for i, want := range succeeds {
			m := must[*nats.Msg](t)(responses.NextMsg(30 * time.Second))
			var r struct{ Error any }
			check(t, json.Unmarshal(m.Data, &r))
			if m.Subject != fmt.Sprint("responses.", i) || (r.Error == nil) != want {
				t.Fatalf("response %d arrived on %s, want success %v: %s", i, m.Subject, want, m.Data)
			}
		}
	})
}

// A request behind one that starts a long removal sees all of it. [JC-191]
func TestPipelinedRequestWaitsForALongRemoval(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const n = 10_000
		s := startCluster(t, 3, 0)
		nc := s.conns[0]
		st := s.create(jetstream.StreamConfig{Name: "S", Replicas: 3, Retention: jetstream.InterestPolicy}, 0)
		must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "OLD"}))
		for range n {
			check(t, nc.Publish("S", nil))
		}
		s.expectMessages("S", n)
		responses := must[*nats.Subscription](t)(nc.SubscribeSync("responses"))
		check(t, nc.PublishRequest("$JS.API.CONSUMER.DELETE.S.OLD", "responses", nil))
		check(t, nc.PublishRequest("$JS.API.CONSUMER.CREATE.S.NEW", "responses", []byte(`{"stream_name":"S","config":{"ack_policy":"explicit"}}`)))
		for _, want := range []string{`"success":true`, `"num_pending":0`} {
			if m := must[*nats.Msg](t)(responses.NextMsg(time.Minute)); !strings.Contains(string(m.Data), want) {
				t.Errorf("the response is %s, want %s", m.Data, want)
			}
		}
		s.expectMessages("S", 0)
	})
}
