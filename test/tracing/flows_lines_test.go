package tracing_test

// This file tests that a report has a line where messages have gone, and nowhere else.

import (
	"fmt"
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

// describeLines returns the sorted lines, except those of the JetStream API.
func describeLines(r *flows.Report) string {
	describeEnd := func(k flows.Key) string {
		if k.Role == "" {
			return k.Account + " " + k.Stream
		}
		return fmt.Sprintf("%s %s %s%s", k.Account, k.Client, k.Subject, k.Consumer)
	}
	var lines []string
	for _, l := range r.Lines {
		if !strings.HasPrefix(l.From.Subject, api.Prefix) {
			lines = append(lines, fmt.Sprintf("%s → %s %d", describeEnd(l.From), describeEnd(l.To), l.Messages))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func expectLines(t *testing.T, nc *nats.Conn, want ...string) {
	t.Helper()
	time.Sleep(time.Second)
	slices.Sort(want)
	if got := describeLines(askFlows(t, nc, flows.Query{})); got != strings.Join(want, "\n") {
		t.Errorf("the lines are\n%s\nwant\n%s", got, strings.Join(want, "\n"))
	}
}

// forEachLink runs a scenario with two servers of the accounts in flowsAccounts, or with one server twice.
func forEachLink(t *testing.T, scenario func(t *testing.T, first, second harness.Server)) {
	t.Helper()
	for name, start := range map[string]func(t *testing.T) (first, second harness.Server){
		"one server": func(t *testing.T) (_, _ harness.Server) {
			srv := harness.StartEmbedded(t, flowsAccounts)
			return srv, srv
		},
		"route": func(t *testing.T) (_, _ harness.Server) {
			servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(int) string { return flowsAccounts })
			return servers[0], servers[1]
		},
		"gateway": startGateways,
		"leafnode": func(t *testing.T) (_, _ harness.Server) {
			hub := harness.StartEmbedded(t, flowsHubConfig)
			const config = `accounts { A { users: [{user: a, password: a}] } }, leafnodes { remotes: [{url: "nats://a:a@%s", account: A}] }`
			return harness.StartEmbedded(t, fmt.Sprintf(config, hub.LeafAddr())), hub
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				first, second := start(t)
				time.Sleep(5 * time.Second)
				scenario(t, first, second)
			})
		})
	}
}

// All of these patterns overlap, or are equal once the ids are folded.
func TestLinesAreWhereMessagesHaveGone(t *testing.T) {
	forEachLink(t, func(t *testing.T, first, second harness.Server) {
		subscribeAndWait(t, connectWithName(t, second, "a", "billing"), "orders.*.paid")
		subscribeAndWait(t, connectWithName(t, second, "a", "north"), "orders.1001.>")
		subscribeAndWait(t, connectWithName(t, second, "a", "south"), "orders.2002.>")
		send(t, connectWithName(t, first, "a", "shop"), "orders.1001.paid", 2)
		send(t, connectWithName(t, first, "a", "admin"), "orders.2002.paid", 3)
		send(t, connectWithName(t, first, "a", "store"), "orders.2002.sent", 4)
		expectLines(t, connectWithName(t, second, "a", ""),
			"A shop orders.*.paid → A billing orders.*.paid 2", "A shop orders.*.paid → A north orders.*.> 2",
			"A admin orders.*.paid → A billing orders.*.paid 3", "A admin orders.*.paid → A south orders.*.> 3",
			"A store orders.*.sent → A south orders.*.> 4")
	})
}

func TestLinesFollowImportsAndMappings(t *testing.T) {
	forEachLink(t, func(t *testing.T, first, second harness.Server) {
		harness.Respond(t, connectWithName(t, second, "b", "pricing"), "price.*", func(*nats.Msg) []byte { return nil })
		subscribeAndWait(t, connectWithName(t, first, "a", "reader"), "open.*")
		harness.Request(t, connectWithName(t, first, "a", "shop"), "ask.4711", "")
		send(t, connectWithName(t, second, "a", "legacy"), "old.door", 2)
		expectLines(t, connectWithName(t, second, "sys", ""), "A shop ask.* → B pricing price.* 1", "A legacy old.door → A reader open.* 2")
		expectLines(t, connectWithName(t, second, "a", ""), "A legacy old.door → A reader open.* 2")
	})
}

func TestLineNeedsTheSubscriptionAtTheTime(t *testing.T) {
	forEachLink(t, func(t *testing.T, first, second harness.Server) {
		subscribeAndWait(t, connectWithName(t, second, "a", "audit"), "news.>")
		send(t, connectWithName(t, first, "a", "early"), "news.local", 1)
		time.Sleep(time.Second)
		subscribeAndWait(t, connectWithName(t, second, "a", "reader"), "news.*")
		send(t, connectWithName(t, first, "a", "late"), "news.local", 2)
		expectLines(t, connectWithName(t, second, "a", ""),
			"A early news.local → A audit news.> 1", "A late news.local → A audit news.> 2", "A late news.local → A reader news.* 2")
	})
}

func TestMembersOfQueueGroupShareTheLine(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, "")
		var subs []*nats.Subscription
		for i := range 2 {
			nc := connectWithName(t, srv, "", workerName(i))
			subs = append(subs, harness.QueueSubscribe(t, nc, "work", "q"))
			harness.Flush(t, nc)
		}
		send(t, connectWithName(t, srv, "", "app"), "work", 100)
		time.Sleep(time.Second)
		var want []string
		for i, sub := range subs {
			n, _, _ := sub.Pending()
			want = append(want, fmt.Sprintf("$G app work → $G %s work %d", workerName(i), n))
		}
		expectLines(t, harness.Connect(t, srv), want...)
	})
}

func TestLinesGoThroughStreams(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		admin, ctx := connectWithName(t, c.Servers[0], "a", "admin"), t.Context()
		for _, config := range []jetstream.StreamConfig{
			{Name: "ORDERS", Subjects: []string{"orders.*.paid"}, RePublish: &jetstream.RePublish{Source: "orders.>", Destination: "live.>"}},
			{Name: "RETURNS", Subjects: []string{"orders.*.returned"}},
			{Name: "COPY", Mirror: &jetstream.StreamSource{Name: "ORDERS"}},
			{Name: "ALL", Sources: []*jetstream.StreamSource{{Name: "ORDERS"}, {Name: "RETURNS"}}},
		} {
			declareStream(t, admin, config)
		}
		subscribeAndWait(t, connectWithName(t, c.Servers[2], "a", "page"), "live.>")
		send(t, connectWithName(t, c.Servers[1], "a", "shop"), "orders.4711.paid", 2)
		testutil.Must(testutil.Must(jetstream.New(connectWithName(t, c.Servers[2], "a", "app"))).Publish(ctx, "orders.4712.paid", nil))
		js := testutil.Must(jetstream.New(connectWithName(t, c.Servers[1], "a", "mailer")))
		testutil.Must(testutil.Must(js.CreateConsumer(ctx, "ALL", jetstream.ConsumerConfig{Durable: "mail"})).Next())
		expectLines(t, admin,
			"A shop orders.*.paid → A ORDERS 2", "A app orders.*.paid → A ORDERS 1", "A ORDERS → A page live.> 3",
			"A ORDERS → A COPY 3", "A ORDERS → A ALL 3", "A ALL → A mailer mail 1")
	})
}

func TestNoLineLeadsToASubscriberOfAnotherTime(t *testing.T) {
	forEachLink(t, func(t *testing.T, first, second harness.Server) {
		var sender *nats.Conn
		for _, name := range []string{"early", "late"} {
			subscriber := connectWithName(t, second, "a", name)
			subscribeAndWait(t, subscriber, "news.*")
			sender = connectWithName(t, first, "a", name+"-desk")
			send(t, sender, "news.x", 10)
			time.Sleep(flows.Step)
			subscriber.Close()
		}
		expectLines(t, sender, "A early-desk news.x → A early news.* 10", "A late-desk news.x → A late news.* 10")
	})
}

func TestNoLineLeadsToASubscriberThatIsDenied(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		const limited = `{user: l, password: l, permissions: {subscribe: {deny: "shop.secret"}}}`
		srv := harness.StartEmbedded(t, "accounts { A { users: [{user: a, password: a}, "+limited+"] } }")
		subscribeAndWait(t, connectWithName(t, srv, "a", "all"), "shop.>")
		subscribeAndWait(t, connectWithName(t, srv, "l", "limited"), "shop.>")
		nc := connectWithName(t, srv, "a", "till")
		send(t, nc, "shop.secret", 10)
		send(t, nc, "shop.open", 20)
		expectLines(t, nc, "A till shop.secret → A all shop.> 10", "A till shop.open → A all shop.> 20", "A till shop.open → A limited shop.> 20")
	})
}
