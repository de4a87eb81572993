package tracing_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// expectFindings checks the findings of the last minute, one on each line, against a regular expression.
func expectFindings(t *testing.T, nc *nats.Conn, want string) *flows.Report {
	t.Helper()
	time.Sleep(flows.Step)
	r := askFlows(t, nc, flows.Query{Since: time.Now().Add(-time.Minute), Findings: true})
	var lines []string
	for _, f := range r.Findings {
		lines = append(lines, f.Text)
	}
	if got := strings.Join(lines, "\n"); !regexp.MustCompile("^" + want + "$").MatchString(got) {
		t.Errorf("the findings are %q, want %q", got, want)
	}
	return r
}

// workForSeconds handles one message a second, and publishes some more in that time.
func workForSeconds(t *testing.T, nc *nats.Conn, consumer jetstream.Consumer, seconds, numPublished int) {
	t.Helper()
	for range seconds {
		send(t, nc, "s", numPublished)
		if err := testutil.Must(consumer.Next()).DoubleAck(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
	}
}

func TestReadingOldMessagesNeedsNoAttention(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		nc, ctx := connectWithName(t, c.Servers[0], "a", "app"), t.Context()
		s := createStream(t, nc, 50)
		time.Sleep(10 * time.Minute)
		consumer := testutil.Must(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C"}))
		workForSeconds(t, nc, consumer, 50, 0)
		expectFindings(t, nc, "")

		time.Sleep(10 * time.Minute)
		var reset api.Response
		harness.RequestJSON(t, nc, api.Prefix+"CONSUMER.RESET.S.C", `{"seq": 1}`, &reset)
		if reset.Error != nil {
			t.Fatal(reset.Error)
		}
		workForSeconds(t, nc, consumer, 50, 0)
		expectFindings(t, nc, "")
	})
}

// The consumer is older than the messages, but the mirror gets them late.
func TestConsumerOfLateMirrorNeedsNoAttention(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		nc, ctx := connectWithName(t, c.Servers[0], "a", "app"), t.Context()
		createStream(t, nc, 0)
		config := jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}}
		mirror := testutil.Must(testutil.Must(jetstream.New(nc)).CreateStream(ctx, config))
		testutil.Must(mirror.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C"}))
		host := slices.Index([]string{"N0", "N1", "N2"}, mirror.CachedInfo().Cluster.Leader)
		nc.Close()
		nc = connectWithName(t, c.Servers[(host+1)%3], "a", "app")
		c.Servers[host].Stop(t)
		time.Sleep(time.Minute)
		send(t, nc, "s", 20)
		time.Sleep(5 * time.Minute)
		c.Start(host)
		time.Sleep(20 * time.Second)
		workForSeconds(t, nc, testutil.Must(testutil.Must(jetstream.New(nc)).Consumer(ctx, "M", "C")), 20, 0)
		expectFindings(t, nc, "")
	})
}

func TestConsumerThatLosesGroundIsFound(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		nc := connectWithName(t, c.Servers[0], "a", "app")
		consumer := testutil.Must(createStream(t, nc, 0).CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C"}))
		workForSeconds(t, nc, consumer, 70, 1)
		workForSeconds(t, nc, consumer, 50, 2)
		expectFindings(t, nc, `S > C is behind: its messages wait [\d.]+s, and .* before\.`)
	})
}

func TestSilenceNeedsAttentionOnlyIfRequestsFail(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		nc := connectWithName(t, c.Servers[0], "a", "app")
		call := func(subject string) {
			time.Sleep(2 * time.Minute) // until the earlier requests are out of the period
			for range 60 {
				nc.Request(subject, nil, 100*time.Millisecond)
			}
			time.Sleep(flows.Step)
		}
		servePrices(t, connectWithName(t, c.Servers[0], "a", "pricing"))
		harness.QueueSubscribe(t, connectWithName(t, c.Servers[1], "a", "audit"), "price.*", "audit")
		call("price.1")
		if f := findFlow(t, expectFindings(t, nc, ""), flows.Receive, "audit"); f.Errors != 0 || f.Ignored != 60 {
			t.Errorf("the listener has %+v", f.Counts)
		}

		harness.QueueSubscribe(t, connectWithName(t, c.Servers[1], "a", "stuck"), "work", "q")
		call("work")
		expectFindings(t, nc, `60 of 60 requests from app on work got no response; subscribed, but silent: stuck\.`)

		testutil.Must(connectWithName(t, c.Servers[2], "a", "good").QueueSubscribe("work", "q", func(m *nats.Msg) { m.Respond(nil) }))
		call("work")
		expectFindings(t, nc, `stuck \(cid \d+ on N1\) did not respond to \d+ of \d+ requests on work; the others, 0 of \d+\.`)
	})
}

func TestHeldLockNeedsNoAttention(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		nc, ctx := connectWithName(t, c.Servers[0], "a", "app"), t.Context()
		config := jetstream.KeyValueConfig{Bucket: "locks", Replicas: 3, MaxValueSize: 100}
		kv := testutil.Must(testutil.Must(jetstream.New(nc)).CreateKeyValue(ctx, config))
		for range 10 {
			kv.Create(ctx, "leader", nil)
			kv.Get(ctx, "missing")
		}
		expectFindings(t, nc, "")
		for range 5 {
			kv.Put(ctx, "large", make([]byte, 200))
		}
		expectFindings(t, nc, `KV_locks is at a limit, and has refused 5 messages from app: .* max_msg_size is 100, .*`)
	})
}

// Libraries probe for what may not exist, and delete a consumer without waiting for the response.
func TestOrdinaryAPICallsNeedNoAttention(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		admin, ctx := connectWithName(t, c.Servers[0], "a", "admin"), t.Context()
		s := createStream(t, admin, 1)
		for i := range 6 {
			nc := connectWithName(t, c.Servers[i%3], "a", "app")
			js := testutil.Must(jetstream.New(nc))
			js.Stream(ctx, "NEW")
			js.KeyValue(ctx, "new")
			js.Consumer(ctx, "S", "gone")
			js.DeleteConsumer(ctx, "S", "gone")
			js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"})
			testutil.Must(js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: "NEW"}))
			js.DeleteStream(ctx, "NEW")
			testutil.Must(js.Stream(ctx, "S")).GetMsg(ctx, 7)
			testutil.Must(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Name: "brief"}))
			harness.PublishMsg(t, nc, &nats.Msg{Subject: api.Prefix + "CONSUMER.DELETE.S.brief", Reply: harness.Subscribe(t, nc, nats.NewInbox()).Subject})
			nc.Close()
			time.Sleep(time.Second)
		}
		for _, f := range expectFindings(t, admin, "").Flows {
			if f.Errors+f.Dropped > 0 {
				t.Errorf("got %+v", f)
			}
		}
	})
}

func TestClientThatWaitsInVainAndLeavesNeedsAttention(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, flowsAccounts)
		stuck := connectWithName(t, srv, "a", "stuck")
		harness.Subscribe(t, stuck, "work")
		for range 3 {
			nc := connectWithName(t, srv, "a", "job")
			nc.Request("work", nil, time.Second)
			nc.Close()
		}
		expectFindings(t, stuck, `3 of 3 requests from job on work got no response; subscribed, but silent: stuck\.`)
	})
}
