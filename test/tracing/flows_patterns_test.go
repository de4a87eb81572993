package tracing_test

// This file tests which pattern a message counts for.

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// tenant returns one of 4,096 words, none of which looks like an id.
func tenant(n int) string {
	const letters = "ghijklmnopqrstuv"
	return fmt.Sprintf("t%c%c%c", letters[n/256], letters[n/16%16], letters[n%16])
}

// sendForTenants publishes a message for each of n tenants. format has a %s for the tenant.
func sendForTenants(t *testing.T, nc *nats.Conn, format string, n int) {
	t.Helper()
	for i := range n {
		harness.Publish(t, nc, fmt.Sprintf(format, tenant(i)), "data")
		time.Sleep(time.Millisecond) // so that none is sampled
	}
	harness.Flush(t, nc)
}

// subscribeAndWait returns when all servers know the subscriptions.
func subscribeAndWait(t *testing.T, nc *nats.Conn, subjects ...string) {
	t.Helper()
	for _, subject := range subjects {
		testutil.Must(nc.Subscribe(subject, func(*nats.Msg) {}))
	}
	harness.Flush(t, nc)
	time.Sleep(time.Second)
}

func declareStream(t *testing.T, nc *nats.Conn, config jetstream.StreamConfig) jetstream.Stream {
	t.Helper()
	s := testutil.Must(testutil.Must(jetstream.New(nc)).CreateStream(t.Context(), config))
	time.Sleep(time.Second)
	return s
}

func TestManyWordsFoldIntoTheMostSpecificWildcard(t *testing.T) {
	for name, c := range map[string]struct {
		subscriptions []string
		stream        string
		filter        string
		format, want  string
	}{
		"subscription":          {subscriptions: []string{"shop.*.paid"}, format: "shop.%s.paid", want: "shop.*.paid"},
		"the more specific one": {subscriptions: []string{"shop.>", "shop.*.paid", ">"}, format: "shop.%s.paid", want: "shop.*.paid"},
		"stream":                {stream: "shop.>", format: "shop.%s.paid", want: "shop.>"},
		"filter":                {stream: "shop.>", filter: "shop.*.paid", format: "shop.%s.paid", want: "shop.*.paid"},
		"filter of others":      {stream: "shop.>", filter: "shop.*.sent", format: "shop.%s.paid", want: "shop.>"},
		"ids in the wildcard":   {subscriptions: []string{"shop.4711.*"}, format: "shop.4711.%s", want: "shop.*.*"},
		"import":                {format: "ask.%s", want: "ask.*"},
		"mapping":               {subscriptions: []string{"open.>"}, format: "old.%s", want: "old.*"},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				cluster := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
				admin := connectWithName(t, cluster.Servers[0], "a", "admin")
				subscribeAndWait(t, connectWithName(t, cluster.Servers[1], "b", "pricing"), "price.*")
				if c.stream != "" {
					s := declareStream(t, admin, jetstream.StreamConfig{Name: "S", Subjects: []string{c.stream}})
					testutil.Must(s.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C", FilterSubject: c.filter}))
				}
				subscribeAndWait(t, admin, c.subscriptions...)
				for _, srv := range cluster.Servers {
					sendForTenants(t, connectWithName(t, srv, "a", "shop"), c.format, 50)
				}
				if f := findFlow(t, expectFlows(t, admin, flows.Send, "A shop "+c.want+" 150"), flows.Send, "shop"); !f.IsFolded {
					t.Errorf("got %+v", f)
				}
			})
		})
	}
}

// No server, and no connection, has seen more than a few of the words.
func TestWordsOfAllServersFoldTogether(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		admin := connectWithName(t, c.Servers[0], "a", "admin")
		subscribeAndWait(t, admin, "shop.*")
		for i := range flows.MaxWords + 1 {
			send(t, connectWithName(t, c.Servers[i%3], "a", "shop"), "shop."+tenant(i), 1)
		}
		expectFlows(t, admin, flows.Send, "A shop shop.* 9")
	})
}

func TestFewWordsStayApart(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, "")
		admin, nc := connectWithName(t, srv, "", "admin"), connectWithName(t, srv, "", "app")
		subscribeAndWait(t, admin, "audit.>", "shop.*", "shop.all")
		send(t, nc, "audit.login", 2)
		send(t, nc, "audit.logout", 1)
		send(t, nc, "audit.4711.view", 1)
		sendForTenants(t, nc, "shop.%s", 50)
		send(t, nc, "shop.all", 3)
		expectFlows(t, admin, flows.Send, "$G app audit.*.view 1; $G app audit.login 2; $G app audit.logout 1; $G app shop.* 50; $G app shop.all 3")
	})
}

func TestLoggerFoldsNothing(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, "")
		subscribeAndWait(t, connectWithName(t, srv, "", "logger"), ">", "*.*")
		nc := connectWithName(t, srv, "", "app")
		sendForTenants(t, nc, "%s.paid", 20)
		n := 0
		for _, f := range askFlows(t, harness.Connect(t, srv), flows.Query{}).Flows {
			if f.Client == "app" && f.Messages == 1 {
				n++
			}
		}
		if n != 20 {
			t.Errorf("20 subjects have %d flows", n)
		}
	})
}

// The logger's subjects do not fold, and fill all room that the healthy flows of a client have.
func TestSubjectThatNobodyTakesIsNotLostAmongHealthyOnes(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, "")
		subscribeAndWait(t, connectWithName(t, srv, "", "logger"), "*")
		nc := connectWithName(t, srv, "", "app")
		sendForTenants(t, nc, "%s", 2000)
		time.Sleep(flows.Step)
		send(t, nc, "ordres.4711", 3)
		const want = "3 of 3 messages from app on ordres.* reached nobody."
		if list := expectFindings(t, harness.Connect(t, srv), "").New; len(list) != 1 || list[0].Text != want { // it has no past
			t.Errorf("got %+v, want %q", list, want)
		}
	})
}

func TestRequestIsAFlowWhateverItsSubject(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		service, app := connectWithName(t, c.Servers[0], "a", "greeter"), connectWithName(t, c.Servers[1], "a", "app")
		address := nats.NewInbox()
		harness.Respond(t, service, address, func(*nats.Msg) []byte { return []byte("hello") })
		time.Sleep(time.Second)
		for range 5 {
			harness.Request(t, app, address, "")
		}
		r := expectCounts(t, app, "A app send _INBOX.* 5/0/0", "A greeter receive _INBOX.* 5/0/0")
		if got := describeLines(r); got != "A app _INBOX.* → A greeter _INBOX.* 5" {
			t.Errorf("the lines are %q", got)
		}
	})
}
