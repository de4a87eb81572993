package tracing_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// One of the three senders is on the leader's server.
func TestRefusedPublishesAreDroppedOnce(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		admin := connectWithName(t, c.Servers[0], "a", "admin")
		js := testutil.Must(jetstream.New(admin))
		s := testutil.Must(js.CreateStream(t.Context(), jetstream.StreamConfig{
			Name: "FULL", Subjects: []string{"full.>"}, Replicas: 3, MaxMsgs: 1, MaxMsgSize: 100, Discard: jetstream.DiscardNew,
		}))
		first := &nats.Msg{Subject: "full.again", Header: nats.Header{"Nats-Msg-Id": {"1"}}}
		testutil.Must(js.PublishMsg(t.Context(), first))
		if _, err := js.Publish(t.Context(), "full.request", nil); err == nil {
			t.Fatal("the stream is not full")
		}
		for i, srv := range c.Servers {
			nc := connectWithName(t, srv, "a", fmt.Sprint("N", i))
			send(t, nc, "full.plain", 9)
			harness.Publish(t, nc, "full.plain", fmt.Sprintf("%200s", "too large"))
			if err := nc.PublishMsg(&nats.Msg{Subject: first.Subject, Header: first.Header}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		r := askFlows(t, admin, flows.Query{Since: time.Now().Add(-5 * time.Minute), Findings: true})
		got := make(map[string]uint64)
		for _, f := range r.Flows {
			if f.Dropped > 0 {
				got[f.Client+" "+f.Subject] = f.Dropped
			}
		}
		leader := testutil.Must(s.Info(t.Context())).Cluster.Leader
		if len(got) != 2 || got[leader+" full.plain"] != 10 || got[flows.Other+" full.plain"] != 20 {
			t.Errorf("%s leads, and the drops are %v", leader, got)
		}
		const want = "FULL is at a limit, and has refused 31 messages from "
		if findings := r.Findings; len(findings) != 1 || !strings.HasPrefix(findings[0].Text, want) {
			t.Errorf("got %+v, want %q", findings, want)
		}
	})
}
