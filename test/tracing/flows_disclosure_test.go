package tracing_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

func expectNoMention(t *testing.T, r *flows.Report, texts ...string) {
	t.Helper()
	all := string(testutil.Must(json.Marshal(r)))
	for _, text := range texts {
		if strings.Contains(all, text) {
			t.Errorf("%s is in %s", text, all)
		}
	}
}

func TestUsersSeeWhatTheyMay(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Size: 1, Config: flowsAccounts}).Servers[0]
		shop, unnamed := connectWithName(t, srv, "a", "shop"), connectWithName(t, srv, "a", "")
		pricing := connectWithName(t, srv, "b", "pricing")
		js := testutil.Must(jetstream.New(shop))
		stream := testutil.Must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "HIDDEN", Subjects: []string{"secret.>"}}))
		testutil.Must(js.Publish(t.Context(), "secret.plan", nil))
		testutil.Must(testutil.Must(stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "reader"})).Next())
		send(t, shop, "open.news", 2)
		send(t, unnamed, "open.news", 3)
		send(t, pricing, "rates", 4)

		const inA = "A a open.news 3; A shop open.news 2; A shop secret.plan 1"
		expectFlows(t, connectWithName(t, srv, "sys", ""), flows.Send, inA+"; B pricing rates 4")
		expectFlows(t, shop, flows.Consume, "A shop reader 1")
		expectNoMention(t, expectFlows(t, shop, flows.Send, inA), "pricing", "rates")
		expectNoMention(t, expectFlows(t, pricing, flows.Send, "B pricing rates 4"), `"A"`, "shop", "ask.", "HIDDEN")

		narrow := connectWithName(t, srv, "narrow", "")
		r := expectFlows(t, narrow, flows.Send, "A (all other) open.news 3; A shop open.news 2")
		expectNoMention(t, r, `"a"`, "secret", "HIDDEN", "reader", "price")
		if !r.Restricted {
			t.Error("the report does not say that it is restricted")
		}
		guess := flows.Key{Account: "A", Role: flows.Send, Client: "a", ByUser: true, Subject: "open.news"}
		if got := askFlows(t, narrow, flows.Query{Detail: &guess}).Flows; len(got) != 0 {
			t.Errorf("a guessed user is confirmed by %+v", got)
		}
		if got := askFlows(t, shop, flows.Query{Detail: &guess}).Flows; len(got) != 1 || len(got[0].Series) != 1 {
			t.Errorf("the detail is %+v", got)
		}
		for _, q := range []flows.Query{{Account: "A"}, {Detail: &guess}} {
			if err := request(t, pricing, q).Error; err == nil || err.Code != http.StatusForbidden {
				t.Errorf("the query %+v for another account got %v", q, err)
			}
		}
	})
}

const flowsTenants = `
server_name: HUB
leafnodes { listen: "127.0.0.1:-1" }
accounts { A {
  users: [
    {user: a, password: a}
    {user: most, password: most, permissions: {subscribe: {deny: "tenant.42.>"}}}
    {user: short, password: short, permissions: {subscribe: ["_INBOX.>", "$JS.API.>", "*.news", "tenant.*"]}}
    {user: member, password: member, permissions: {subscribe: ["_INBOX.>", "*.news", "tenant.> workers"]}}
    {user: mute, password: mute, permissions: {publish: {deny: "tenant.>"}}}
  ]
  mappings: {"tenant.*.moved": "tenant.{{wildcard(1)}}.there"}
} }`

func TestPatternIsShownOnlyIfAllOfItMayBeSeen(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, flowsTenants)
		payroll := connectWithName(t, hub, "a", "payroll")
		harness.QueueSubscribe(t, payroll, "tenant.>", "audit")
		send(t, payroll, "tenant.42.layoffs", 2)
		send(t, connectWithName(t, hub, "a", "press"), "site7.news", 1)
		r := expectFlows(t, connectWithName(t, hub, "mute", ""), flows.Send, "A payroll tenant.*.layoffs 2; A press *.news 1")
		if r.Restricted || len(r.Paths) != 1 || !hasMark(r, flows.MarkAppeared, "payroll") {
			t.Errorf("nothing is hidden from this user, but it got %+v", r)
		}
		check := func(nc *nats.Conn, account string) {
			t.Helper()
			r := expectFlows(t, nc, flows.Send, account+" press *.news 1")
			expectNoMention(t, r, "tenant", "payroll")
			if !r.Restricted || !hasMark(r, flows.MarkAppeared, "press") {
				t.Errorf("got %+v", r)
			}
		}
		for _, user := range []string{"most", "short", "member"} {
			check(connectWithName(t, hub, user, ""), "A")
		}
		for _, user := range []string{"most", "short"} {
			check(harness.Connect(t, startLeafnode(t, hub, user, user)), "$G")
		}
	})
}

func TestPathsFollowTheConfiguration(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		nc := connectWithName(t, harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts}).Servers[0], "a", "")
		js := testutil.Must(jetstream.New(nc))
		for _, c := range []jetstream.StreamConfig{
			{Name: "S", Subjects: []string{"s.*"}, Replicas: 3, RePublish: &jetstream.RePublish{Source: "s.*", Destination: "again.$1"}},
			{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}},
			{Name: "ALL", Sources: []*jetstream.StreamSource{{Name: "S"}}},
		} {
			testutil.Must(js.CreateStream(t.Context(), c))
		}
		r := askFlows(t, nc, flows.Query{})
		var got []string
		for _, p := range r.Paths {
			got = append(got, fmt.Sprintf("%s %s:%s%s %s:%s%s", p.Kind, p.From.Account, p.From.Subject, p.From.Stream, p.To.Account, p.To.Subject, p.To.Stream))
		}
		slices.Sort(got)
		want := []string{
			"import A:ask.* B:price.*", "mapping A:old.* A:open.*", "mirror A:S A:M", "republish A:S A:again.*", "source A:S A:ALL", "stream A:s.* A:S",
		}
		if !slices.Equal(got, want) || !hasMark(r, flows.MarkLeader, "S") {
			t.Errorf("got the paths %q and the marks %v", got, r.Marks)
		}
	})
}

func startLeafnode(t *testing.T, hub harness.Server, name, user string) harness.Server {
	t.Helper()
	return harness.StartEmbedded(t, fmt.Sprintf("server_name: %s\nleafnodes { remotes: [{url: \"nats://%s:%[2]s@%s\"}] }", name, user, hub.LeafAddr()))
}

const flowsHubConfig = "server_name: HUB\nleafnodes { listen: \"127.0.0.1:-1\" }\n" + flowsAccounts

func TestLeafnodeAnswersForItsAccount(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, flowsHubConfig)
		edge, device := startLeafnode(t, hub, "EDGE", "a"), harness.Connect(t, startLeafnode(t, hub, "NARROW", "narrow"))
		sensor, shop := connectWithName(t, edge, "", "sensor"), connectWithName(t, hub, "a", "shop")
		sys := connectWithName(t, hub, "sys", "")
		expectServers(t, sys, "[EDGE HUB] [NARROW] []") // its user may ask, but not be asked
		send(t, sensor, "open.temp", 1)
		send(t, shop, "secret.plan", 2)
		send(t, connectWithName(t, hub, "b", "pricing"), "rates", 3)

		expectFlows(t, sys, flows.Send, "A sensor open.temp 1; A shop secret.plan 2; B pricing rates 3")
		expectFlows(t, shop, flows.Send, "A sensor open.temp 1; A shop secret.plan 2")
		expectNoMention(t, expectFlows(t, sensor, flows.Send, "$G sensor open.temp 1; $G shop secret.plan 2"), `"A"`, `"B"`, "pricing")
		expectNoMention(t, expectFlows(t, device, flows.Send, "$G sensor open.temp 1"), "secret")
	})
}

func TestTracingDomainHidesItsClients(t *testing.T) {
	for view, want := range map[string]string{"opaque": "$G (all other) news 2; $G sensor temp 1", "none": "$G sensor temp 1"} {
		t.Run(view, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				hub := harness.StartEmbedded(t, flowsHubConfig+"trace { domain: cloud, view: "+view+" }")
				sensor, sys := connectWithName(t, startLeafnode(t, hub, "EDGE", "a"), "", "sensor"), connectWithName(t, hub, "sys", "")
				expectServers(t, sys, "[EDGE HUB] [] []")
				shop := connectWithName(t, hub, "a", "shop")
				send(t, shop, "news", 2)
				send(t, sensor, "temp", 1)
				expectFlows(t, sys, flows.Send, "A sensor temp 1; A shop news 2")
				expectNoMention(t, expectFlows(t, sensor, flows.Send, want), "HUB", "shop", "old.")
				expectNoMention(t, expectFlows(t, shop, flows.Send, strings.ReplaceAll(want, "$G", "A")), "HUB", "shop", "old.")
			})
		})
	}
}

func TestBadQueriesAreRefused(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		nc := harness.Connect(t, harness.StartEmbedded(t, ""))
		for _, body := range []string{"[", `{"since":1}`, `{"since":"2999-01-01T00:00:00Z"}`, `{"until":"1970-01-02T00:00:00Z"}`} {
			var r flowsResponse
			harness.RequestJSON(t, nc, api.Prefix+flows.Request, body, &r)
			if r.Error == nil || r.Error.Code != http.StatusBadRequest || r.Type != flows.ResponseType {
				t.Errorf("%s got %+v", body, r.Response)
			}
		}
	})
}
