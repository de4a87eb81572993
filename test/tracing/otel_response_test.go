package tracing_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The spans of a response are below the span of the server that delivered the request, whoever exports them. [I-42]
func TestResponseSpans(t *testing.T) {
	t.Parallel()
	c := newCollector(t)
	exporting := fmt.Sprintf(`trace { otlp { url: %q, interval: "20ms" }, sample: [ {account: APP, subject: "orders.standing"} ] }`, c.URL)
	a, _, pub := startWatchedPair(t, exporting, exporting)
	expect := func(subject, parent string) {
		t.Helper()
		harness.WaitUntil(t, "the spans of "+subject, func() bool { return len(c.spansAbout(subject)) >= 5 })
		list := c.spansAbout(subject)
		for i, name := range []string{"route A", "route B", "route B", "route A"} {
			at := slices.IndexFunc(list, func(s span) bool { return s.Name == name && s.parent == parent })
			if at < 0 || len(list) != 5 || (list[at].attributes["messaging.nats.response"] != "") != (i >= 2) {
				t.Fatalf("%s: want 5 spans, with %q below %q, got %v", subject, name, parent, list)
			}
			parent = list[at].id
		}
	}
	harness.Request(t, pub, "orders.standing", "")
	expect("orders.standing", "")

	w := harness.StartCommand(t, "trace", "watch", "orders.watched", "--account", "APP", "--server", a.URL(),
		"--user", "admin", "--password", "x", "--otlp", c.URL)
	w.AwaitOutput(t, "Watching ")
	harness.Request(t, pub, "orders.watched", "")
	w.Interrupt(t)
	expect("orders.watched", "")

	traceparent := "traceparent:00-4bf92f3577b34da6a3ce929d0e0e4736-" + watchedPublisherSpan + "-01"
	run := harness.StartCommand(t, "trace", "--request", "orders.traced", "-H", traceparent, "--server", a.URL(), "--user", "app", "--password", "x")
	run.AwaitOutput(t, "Outcome: delivered")
	expect("orders.traced", watchedPublisherSpan)

	// A request with traceparent alone is exported without its response. [O-9]
	if _, err := pub.RequestMsg(&nats.Msg{
		Subject: "orders.plain", Header: nats.Header{"traceparent": {"00-" + fmt.Sprintf("%032x-", 7) + watchedPublisherSpan + "-01"}},
	}, time.Minute); err != nil {
		t.Fatal(err)
	}
	a.Stop(t)
	if list := c.spansAbout("orders.plain"); count(list, "route A") != 1 {
		t.Errorf("spans %v, want one of A", list)
	}
}

// spansAbout returns the spans of the first trace that has a span about the subject.
func (c *collector) spansAbout(subject string) []span {
	for _, id := range c.traces() {
		if list := c.trace(id); slices.ContainsFunc(list, func(s span) bool { return s.attributes["messaging.destination.name"] == subject }) {
			return list
		}
	}
	return nil
}
