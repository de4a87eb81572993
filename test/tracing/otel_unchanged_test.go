package tracing_test

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// startExportingPair starts the servers A and B, which both export and have the given trace options. B has the stream
// ORDERS with the consumer billing.
func startExportingPair(t *testing.T, c *collector, options string) (a, b harness.Server) {
	config := fmt.Sprintf(`system_account: SYS
		accounts {
			SYS { users: [ {user: admin, password: x} ] }
			APP { jetstream: enabled, users: [ {user: app, password: x} ], imports: [ {service: {account: PRICES, subject: price}} ] }
			PRICES { users: [ {user: prices, password: x} ], exports: [ {service: price} ] }
		}
		trace { otlp { url: %q, interval: "20ms" }, %s }
	`, c.URL, options)
	a = harness.StartBinary(t, config+"server_name: A"+harness.Cluster{}.String())
	b = harness.StartBinary(t, config+fmt.Sprintf("server_name: B, jetstream { store_dir: %q }", t.TempDir())+harness.Cluster{}.WithRoutesTo(a).String())
	js, _ := connectToURL(t, b.URL(), "app").JetStream()
	harness.WaitUntil(t, "the stream is created", func() bool {
		_, err := js.AddStream(&nats.StreamConfig{
			Name: "ORDERS", Subjects: []string{"orders.*"}, AllowDirect: true, RePublish: &nats.RePublish{Source: "orders.*", Destination: "seen"},
		})
		return err == nil
	})
	if _, err := js.AddConsumer("ORDERS", &nats.ConsumerConfig{Durable: "billing", AckPolicy: nats.AckExplicitPolicy}); err != nil {
		t.Fatal(err)
	}
	harness.AwaitDelivery(t, connectToURL(t, a.URL(), "app"), connectToURL(t, b.URL(), "app"), "probe")
	harness.AwaitDelivery(t, connectToURL(t, b.URL(), "admin"), connectToURL(t, a.URL(), "admin"), "probe")
	return a, b
}

// describeSpans returns the name and subject of each span, and the name of its parent.
func describeSpans(list []span) (lines []string) {
	for _, s := range list {
		parent := "the publisher"
		if i := slices.IndexFunc(list, func(p span) bool { return p.id == s.parent }); i >= 0 {
			parent = list[i].Name
		}
		lines = append(lines, fmt.Sprint(s.Name, " ", s.attributes["messaging.destination.name"], " below ", parent))
	}
	slices.Sort(lines)
	return lines
}

// Whoever gets an exported message gets the headers that were published. A message with copied headers has spans of its
// own, and reading a stored one adds none. [O-2] [O-3] [O-8]
func TestExportChangesNoMessage(t *testing.T) {
	t.Parallel()
	c := newCollector(t)
	a, b := startExportingPair(t, c, "")
	atA, atB := connectToURL(t, a.URL(), "app"), connectToURL(t, b.URL(), "app")
	prices := connectToURL(t, b.URL(), "prices")
	orders, copies := harness.Subscribe(t, atB, "orders.*"), harness.Subscribe(t, atB, "copy")
	seen, requests := harness.Subscribe(t, atA, "seen"), harness.Subscribe(t, prices, "price")
	responses := harness.Subscribe(t, atA, "response")
	harness.AwaitDelivery(t, atA, atB, "ready.1")
	harness.AwaitDelivery(t, atB, atA, "ready.2")
	harness.AwaitDelivery(t, connectToURL(t, a.URL(), "prices"), prices, "ready.3")

	id, _, traceparent := newContext()
	want := nats.Header{"traceparent": {traceparent}, "Midge-Trace-Response": {"1s"}}
	expectUnchanged := func(what string, m *nats.Msg, added ...string) *nats.Msg {
		t.Helper()
		got := maps.Clone(m.Header)
		maps.DeleteFunc(got, func(name string, _ []string) bool { return slices.Contains(added, name) })
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s has the headers %v", what, m.Header)
		}
		return m
	}
	stored := []string{"Nats-Stream", "Nats-Subject", "Nats-Sequence", "Nats-Time-Stamp", "Nats-Last-Sequence"}
	harness.PublishMsg(t, atA, &nats.Msg{Subject: "orders.new", Header: want})
	expectUnchanged("the message on the next server", harness.Next(t, orders))
	expectUnchanged("the republished message", harness.Next(t, seen), stored...)
	expectUnchanged("the delivery", harness.Request(t, atA, "$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing", "1"))
	read := expectUnchanged("the direct get", harness.Request(t, atA, "$JS.API.DIRECT.GET.ORDERS", `{"seq":1}`), stored...)
	harness.PublishMsg(t, atA, &nats.Msg{Subject: "copy", Header: read.Header})
	expectUnchanged("the copy", harness.Next(t, copies), stored...)
	harness.PublishMsg(t, atA, &nats.Msg{Subject: "price", Reply: "response", Header: want})
	request := expectUnchanged("the imported request", harness.Next(t, requests), "Nats-Request-Info")
	harness.PublishMsg(t, prices, &nats.Msg{Subject: request.Reply, Header: want})
	expectUnchanged("the response", harness.Next(t, responses))
	a.Stop(t) // sends the remaining spans
	b.Stop(t)

	got := slices.DeleteFunc(describeSpans(c.trace(id)), func(line string) bool { return strings.Contains(line, " _R_.") })
	if want := []string{
		"route A copy below the publisher", "route A orders.new below the publisher", "route A price below the publisher",
		"route B copy below route A", "route B orders.new below route A", "store ORDERS orders.new below route B",
	}; !slices.Equal(got, want) {
		t.Errorf("the spans are %q, want %q", got, want)
	}
	for _, s := range c.trace(id) {
		if n, has := s.attributes["messaging.nats.deliveries"]; has && s.attributes["messaging.destination.name"] == "price" {
			t.Errorf("the imported request has %s deliveries", n)
		}
	}
}

// A sampled message that is also watched has each span once, whether the watch or the stream's server exports its
// delivery. [O-48]
func TestSampledAndWatchedMessage(t *testing.T) {
	for _, lifecycle := range []string{"", ", jetstream: lifecycle"} {
		t.Run("options"+lifecycle, func(t *testing.T) {
			t.Parallel()
			c := newCollector(t)
			a, b := startExportingPair(t, c, `sample: [ {account: APP, subject: "orders.>", rate: 100} ]`+lifecycle)
			nc := connectToURL(t, a.URL(), "app")
			id, _, traceparent := newContext()
			harness.PublishMsg(t, nc, &nats.Msg{Subject: "orders.new", Header: nats.Header{"traceparent": {traceparent}}})
			harness.Request(t, nc, harness.Request(t, nc, "$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing", "1").Reply, "+ACK")
			harness.WaitUntil(t, "the delivery has a span", func() bool { return count(c.trace(id), "deliver billing") > 0 })
			a.Stop(t)
			b.Stop(t)
			want := []string{
				"deliver billing orders.new below store ORDERS", "republish ORDERS orders.new below store ORDERS",
				"route A orders.new below the publisher", "route B orders.new below route A", "store ORDERS orders.new below route B",
			}
			if got := describeSpans(c.trace(id)); !slices.Equal(got, want) {
				t.Errorf("the spans are %q, want %q", got, want)
			}
		})
	}
}
