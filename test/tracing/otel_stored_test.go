package tracing_test

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/server/otel"
	"github.com/midge-nats/midge/trace"
)

// What happens to a stored message within a minute appears below the span that stored it: here it gets a nak, times
// out, is acknowledged, and is deleted. [otel.md 10]
func TestStoredMessage(t *testing.T) {
	c := newCollector(t)
	srv := start(t, fmt.Sprintf(`url: %q, interval: "5ms" }, jetstream: lifecycle }, jetstream { store_dir: %q`, c.URL, t.TempDir()))
	js, err := jetstream.New(harness.ConnectTo(t, srv.ClientURL()))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	if err != nil {
		t.Fatal(err)
	}
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "billing", BackOff: secondTimesOut})
	if err != nil {
		t.Fatal(err)
	}
	id, publisher, header := newContext()
	if _, err := js.PublishMsg(ctx, sampled("orders.new", header)); err != nil {
		t.Fatal(err)
	}
	nakTimeOutAndAck(ctx, t, consumer, header)
	if err := stream.DeleteMsg(ctx, 1); err != nil {
		t.Fatal(err)
	}
	srv.Shutdown()

	list := c.trace(id)
	if text := checkTree(list, publisher); text != "" {
		t.Error(text)
	}
	checkSettled(t, list, "ORDERS", "delete ORDERS")
}

// checkSettled checks the children of the span in which a stream stored a message. They must be a delivery that got a
// nak, one that timed out, one that was acknowledged, and the spans named in more.
func checkSettled(t *testing.T, list []span, stream string, more ...string) {
	t.Helper()
	store, got := spanCalled(list, "store "+stream), make(map[string]int)
	for _, s := range list {
		a := s.attributes
		if s.parent == store {
			got[strings.Join([]string{s.Name, a["messaging.nats.deliveries"], a["messaging.nats.settled"], a["error.type"]}, " ")]++
		}
	}
	want := map[string]int{"deliver billing 1 nak nak": 1, "deliver billing 2 timeout timeout": 1, "deliver billing 3 ack ": 1}
	for _, name := range more {
		want[name+"   "] = 1
	}
	for _, s := range list {
		isFirst := s.Name == "deliver billing" && s.attributes["messaging.nats.deliveries"] == "1"
		if a := s.attributes; s.parent == store && (a["messaging.message.id"] == "" || isFirst != (a["messaging.nats.wait.delivery_ns"] != "")) {
			t.Errorf("%s has the attributes %v", s.Name, a)
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("below the span that stored the message are\n%v\nwant\n%v", got, want)
	}
}

// A stored message keeps the id of the span that stored it, across a restart of the server and in a mirror. The spans
// for the mirroring, for the consumers of both streams and for the message's removal are all below that span. [O-46]
func TestStoredMessageKeepsItsSpan(t *testing.T) {
	c := newCollector(t)
	config := fmt.Sprintf(`url: %q, interval: "5ms" }, jetstream: lifecycle }, jetstream { store_dir: %q`, c.URL, t.TempDir())
	srv := start(t, config)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	js, err := jetstream.New(harness.ConnectTo(t, srv.ClientURL()))
	if err != nil {
		t.Fatal(err)
	}
	orders := jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}
	for _, cfg := range []jetstream.StreamConfig{orders, {Name: "COPY", Mirror: &jetstream.StreamSource{Name: "ORDERS"}}} {
		if _, err := js.CreateStream(ctx, cfg); err != nil {
			t.Fatal(err)
		}
	}
	id, publisher, header := newContext()
	if _, err := js.PublishMsg(ctx, sampled("orders.new", header)); err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "the mirror has a copy", func() bool { return count(c.trace(id), "copy COPY") == 1 })
	srv.Shutdown()

	js, err = jetstream.New(harness.ConnectTo(t, start(t, config).ClientURL()))
	if err != nil {
		t.Fatal(err)
	}
	for _, stream := range []string{"ORDERS", "COPY"} {
		consumer, err := js.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{Name: "once-" + stream, MaxDeliver: 1, AckWait: 100 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := consumer.Next(jetstream.FetchMaxWait(20 * time.Second)); err != nil {
			t.Fatal(err)
		}
		harness.WaitUntil(t, "the message is given up", func() bool { return count(c.trace(id), "max_deliveries once-"+stream) == 1 })
	}
	orders.MaxAge = 100 * time.Millisecond
	if _, err := js.UpdateStream(ctx, orders); err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "the message expires", func() bool { return count(c.trace(id), "expire ORDERS") == 1 })
	list := c.trace(id)
	if text := checkTree(list, publisher); text != "" {
		t.Error(text)
	}
	for _, s := range list {
		if above := s.attributes["messaging.operation.name"] == "route" || s.Name == "store ORDERS"; !above && s.parent != spanCalled(list, "store ORDERS") {
			t.Errorf("%s is not below the span that stored the message", s.Name)
		}
	}
}

// spanCalled returns the id of the span with a name, "" if there is none.
func spanCalled(list []span, name string) string {
	for _, s := range list {
		if s.Name == name {
			return s.id
		}
	}
	return ""
}

// An acknowledgement that is for all messages before it too ends the span of each. It says nothing about their clients.
func TestAcknowledgementOfSeveral(t *testing.T) {
	c := newCollector(t)
	srv := start(t, fmt.Sprintf(`url: %q, interval: "5ms" }, jetstream: lifecycle }, jetstream { store_dir: %q`, c.URL, t.TempDir()))
	js, err := jetstream.New(harness.ConnectTo(t, srv.ClientURL()))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	if err != nil {
		t.Fatal(err)
	}
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "billing", AckPolicy: jetstream.AckAllPolicy})
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for range 3 {
		id, _, header := newContext()
		ids = append(ids, id)
		if _, err := js.PublishMsg(ctx, sampled("orders.new", header)); err != nil {
			t.Fatal(err)
		}
	}
	var last jetstream.Msg
	for range ids {
		last, err = consumer.Next(jetstream.FetchMaxWait(20 * time.Second))
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := last.DoubleAck(ctx); err != nil {
		t.Fatal(err)
	}
	srv.Shutdown()
	for i, id := range ids {
		var settled []string
		for _, s := range c.trace(id) {
			if s.Name == "deliver billing" {
				settled = append(settled, s.attributes["messaging.nats.settled"])
			}
		}
		if want := []string{"[unknown]", "[unknown]", "[ack]"}[i]; fmt.Sprint(settled) != want {
			t.Errorf("message %d is settled by %v, want %s", i+1, settled, want)
		}
	}
}

// enableExporter returns an exporter that sends to the URL, for a server that is not started.
func enableExporter(t *testing.T, url string) *otel.Exporter {
	t.Helper()
	opts, _, err := conf.Parse(fmt.Sprintf("listen: \"127.0.0.1:-1\"\ntrace { otlp { url: %q } }", url), "one.conf")
	if err != nil {
		t.Fatal(err)
	}
	srv, err := server.NewServer(opts)
	if err != nil {
		t.Fatal(err)
	}
	exporter := otel.Enable(srv)
	apply, err := exporter.Prepare(opts)
	if err != nil || !apply() {
		t.Fatalf("nothing is exported: %v", err)
	}
	return exporter
}

// A late acknowledgement is not put down to the client of the next delivery. [O-47]
func TestLateAcknowledgementKeepsItsClient(t *testing.T) {
	c := newCollector(t)
	exporter, now := enableExporter(t, c.URL), time.Now()
	parent := trace.SpanContext{TraceID: trace.NewTraceID(), SpanID: trace.NewSpanID(), Flags: 1}
	export := func(typ trace.LifeType, delivery uint64, client string) {
		exporter.ExportLife(&trace.Server{Name: "ONE", ID: "N1", Version: "2.15.0"}, &trace.Life{
			Type: typ, Time: now, Account: "$G", Stream: "ORDERS", Seq: 1, Consumer: "billing", Deliveries: delivery,
			Client: trace.LifeClientInfo{Name: client}, Acknowledged: true, Stored: now, Store: parent,
		})
	}
	export(trace.LifeDeliver, 1, "anna")
	export(trace.LifeRedeliver, 2, "bert")
	export(trace.LifeAck, 1, "anna")
	exporter.Close(20 * time.Second)

	var got []string
	for _, s := range c.trace(parent.TraceID.String()) {
		got = append(got, s.attributes["messaging.nats.client.name"]+" "+s.attributes["messaging.nats.settled"])
	}
	slices.Sort(got)
	if want := []string{"anna ack", "anna timeout", "bert unknown"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Events that happen to a message more than a minute after it was stored form a separate trace, which links to the span
// that stored it. [O-45]
func TestLaterAcknowledgementIsATraceOfItsOwn(t *testing.T) {
	c := newCollector(t)
	exporter := enableExporter(t, c.URL)
	stored := time.Now().Add(-time.Hour)
	parent := trace.SpanContext{TraceID: trace.NewTraceID(), SpanID: trace.NewSpanID(), Flags: 1}
	for i, e := range []struct {
		typ   trace.LifeType
		after time.Duration
	}{{trace.LifeDeliver, 50 * time.Second}, {trace.LifeAck, 61 * time.Second}, {trace.LifeDeliver, 59 * time.Second}, {trace.LifeAck, 60 * time.Second}} {
		exporter.ExportLife(&trace.Server{Name: "ONE", ID: "N1", Version: "2.15.0"}, &trace.Life{
			Type: e.typ, Time: stored.Add(e.after), Account: "$G", Stream: "ORDERS", Subject: "orders.new", Seq: uint64(i / 2), Consumer: "billing",
			Deliveries: 1, Acknowledged: true, Stored: stored, Store: parent,
		})
	}
	exporter.Close(20 * time.Second)

	if list := c.trace(parent.TraceID.String()); len(list) != 1 || list[0].parent != parent.SpanID.String() || len(list[0].Links) != 0 {
		t.Errorf("in the trace of the message are %v, want the acknowledgement after a minute below the stream's span", list)
	}
	if len(c.traces()) != 2 {
		t.Fatalf("%d traces, want 2", len(c.traces()))
	}
	for _, id := range c.traces() {
		if id == parent.TraceID.String() {
			continue
		}
		s := c.trace(id)[0]
		if s.parent != "" || len(s.Links) != 1 || hex.EncodeToString(s.Links[0].TraceId) != parent.TraceID.String() ||
			hex.EncodeToString(s.Links[0].SpanId) != parent.SpanID.String() {
			t.Errorf("the later acknowledgement is %v, want a link to the stream's span", s)
		}
		if took := time.Duration(s.EndTimeUnixNano - s.StartTimeUnixNano); took != 11*time.Second {
			t.Errorf("the delivery took %v, want 11s", took)
		}
	}
}

// The store span has the sequence and the waits, and republishing is a span. A domain that hides its inside still
// exports both. [D-11] [D-30]
func TestStoreDetailAndRepublish(t *testing.T) {
	for _, view := range []string{"full", "opaque"} {
		c := newCollector(t)
		srv := start(t, fmt.Sprintf(`url: %q }, view: %s, jetstream: lifecycle }, jetstream { store_dir: %q`, c.URL, view, t.TempDir()))
		nc := harness.ConnectTo(t, srv.ClientURL())
		harness.Request(t, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"],"republish":{"src":"s","dest":"out"}}`)
		id, publisher, header := newContext()
		if _, err := nc.RequestMsg(sampled("s", header), time.Minute); err != nil {
			t.Fatal(err)
		}
		srv.Shutdown()
		list, byName := c.trace(id), map[string]map[string]string{}
		if text := checkTree(list, publisher); text != "" {
			t.Error(text)
		}
		for _, s := range list {
			byName[s.Name] = s.attributes
		}
		a := byName["store S"]
		if a["messaging.nats.stream_seq"] != "1" || a["messaging.nats.wait.turn_ns"] == "" ||
			a["messaging.nats.wait.disk_ns"] == "" || byName["republish S"]["messaging.nats.to"] != "out" {
			t.Errorf("view %s: %v", view, byName)
		}
	}
}
