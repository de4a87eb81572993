package spans

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/midge-nats/midge/trace"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// attributeStrings returns the values of the attributes as strings, by key.
func attributeStrings(list []*commonpb.KeyValue) map[string]string {
	m := make(map[string]string)
	for _, kv := range list {
		switch v := kv.Value.Value.(type) {
		case *commonpb.AnyValue_StringValue:
			m[kv.Key] = v.StringValue
		case *commonpb.AnyValue_IntValue:
			m[kv.Key] = fmt.Sprint(v.IntValue)
		case *commonpb.AnyValue_BoolValue:
			m[kv.Key] = fmt.Sprint(v.BoolValue)
		}
	}
	return m
}

// describe writes attributes in one line, for comparison.
func describe(list []*commonpb.KeyValue) string {
	var words []string
	for key, value := range attributeStrings(list) {
		words = append(words, strings.TrimPrefix(strings.TrimPrefix(key, "messaging."), "nats.")+"="+value)
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

func mustMake(t testing.TB, k *Maker, r *Registry, m *trace.Message) []*tracepb.Span {
	t.Helper()
	ids, ok := r.assignIDsOf(m, time.Now())
	if !ok {
		t.Fatalf("%s: no ids", m.Server.Name)
	}
	made, err := k.Spans(m, ids)
	if err != nil {
		t.Fatal(err)
	}
	return made.ScopeSpans[0].Spans
}

// Recorded trace messages without errors are converted to a "route" span for each server and a "store" span for each
// stream. [O-23]
func TestRecordedTraces(t *testing.T) {
	want := map[string]string{ // the sorted span names, keyed by the publisher's span id
		"a1": "route EAST-1 route EAST-2 route EDGE route WEST-1 route WEST-2",
		"a3": "route EAST-1 route EAST-2 route EDGE route WEST-1 route WEST-2",
		"a4": "route EAST-1 route EAST-2 route EDGE route WEST-1 route WEST-2 store ORDERS",
		"a5": "route EAST-1 route EAST-2 route EDGE route WEST-1 route WEST-2 route WEST-2",
		"a6": "route EAST-1 route EAST-2 route EDGE route WEST-1 route WEST-2",
		"a9": strings.TrimSpace(strings.Repeat("route EAST-1 ", 4) + strings.Repeat("route EAST-2 ", 4) + strings.Repeat("route EDGE ", 4) +
			strings.Repeat("route WEST-1 ", 4) + strings.Repeat("route WEST-2 ", 4)),
		"aa": strings.TrimSpace(strings.Repeat("route EAST-1 ", 8) + strings.Repeat("route EAST-2 ", 4)),
	}
	for id, list := range load(t, "captured.jsonl", 7) {
		var names []string
		var k Maker
		var r Registry
		for _, m := range list {
			for _, s := range mustMake(t, &k, &r, m) {
				names = append(names, s.Name)
				if s.Status != nil {
					t.Errorf("trace %s: %s failed: %v", id, s.Name, s.Status)
				}
			}
		}
		slices.Sort(names)
		c, _ := list[0].Request.Context()
		if got := strings.Join(names, " "); got != want[c.SpanID.String()[14:]] {
			t.Errorf("trace %s: spans\n%s\nwant\n%s", id, got, want[c.SpanID.String()[14:]])
		}
	}
}

// Spans of messages that a server or a stream refused have the reason. [O-25] [O-27]
func TestRecordedFaults(t *testing.T) {
	want := map[string][]string{ // by the publisher's span
		"a1": {`route ONE ERROR "Permissions Violation for Publish to \"denied.x\"" account=APP client.id=7 client.name=limited deliveries=0 ` +
			`destination.name=denied.x error.type=publish_denied forwards=0 ingress=client message.envelope.size=83 operation.name=route system=nats`},
		"a2": {"route ONE account=APP client.id=6 client.name=app deliveries=0 destination.name=nobody.x forwards=0 ingress=client " +
			"message.envelope.size=83 no_interest=true operation.name=route system=nats"},
		"a3": {"route ONE account=APP client.id=6 client.name=app deliveries=0 destination.name=few.1 forwards=0 ingress=client " +
			"message.envelope.size=99 message.id=a operation.name=route system=nats",
			"store FEW account=APP destination.name=few.1 message.id=a operation.name=store stream=FEW system=nats"},
		"a4": {"", "store FEW account=APP destination.name=few.1 duplicate=true message.id=a operation.name=store stream=FEW system=nats"},
		"a5": {
			"", `store FEW ERROR "maximum messages exceeded" account=APP destination.name=few.2 error.type=limit_exceeded ` +
				`operation.name=store stream=FEW system=nats`,
		},
		"a6": {
			"", `store FEW ERROR "expected stream does not match" account=APP destination.name=few.3 error.type=expectation_failed ` +
				`operation.name=store stream=FEW system=nats`,
		},
		"a7": {"route ONE account=APP client.id=8 client.name=app deliveries=0 destination.name=ok.x forwards=0 ingress=client " +
			"message.envelope.size=83 operation.name=route system=nats"},
		"a8": {"probe ONE account=APP client.id=6 client.name=app deliveries=0 destination.name=few.4 forwards=0 ingress=client " +
			"message.envelope.size=134 operation.name=probe system=nats",
			"probe FEW account=APP destination.name=few.4 operation.name=probe stream=FEW system=nats"},
	}
	var k Maker
	var r Registry
	for _, list := range load(t, "errors.jsonl", 8) {
		c, _ := list[0].Request.Context()
		which := c.SpanID.String()[14:]
		made := mustMake(t, &k, &r, list[0])
		if len(made) != len(want[which]) {
			t.Errorf("%s: %d spans, want %d", which, len(made), len(want[which]))
			continue
		}
		for i, s := range made {
			got := s.Name
			if s.Status != nil {
				got += fmt.Sprintf(" ERROR %q", s.Status.Message)
			}
			got += " " + describe(s.Attributes)
			if want[which][i] != "" && got != want[which][i] {
				t.Errorf("%s:\n got %s\nwant %s", which, got, want[which][i])
			}
		}
	}
}

// ingressTime is the ingress time of the messages in these tests.
var ingressTime = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// message returns a trace message of one server with these events after the ingress, a
// millisecond apart.
func message(events ...trace.Event) *trace.Message {
	m := &trace.Message{
		Server:  trace.ServerInfo{Name: "EAST-1", ID: "NABC", Cluster: "EAST", Version: "2.15.0"},
		Request: trace.Request{Size: 90, Header: map[string][]string{"traceparent": {"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"}}},
		Events:  []trace.Event{{Type: trace.InType, Kind: trace.Client, CID: 7, Name: "shop", Account: "APP", Subject: "orders.eu.new"}},
	}
	m.Events = append(m.Events, events...)
	for i := range m.Events {
		m.Events[i].Time = ingressTime.Add(time.Duration(i) * time.Millisecond)
	}
	return m
}

func TestEventsOfAServer(t *testing.T) {
	m := message(
		trace.Event{Type: trace.MappingType, To: "orders.new"},
		trace.Event{Type: trace.ServiceImportType, Account: "BILL", From: "orders.new", To: "bill.new"},
		trace.Event{Type: trace.StreamExportType, Account: "AUDIT", To: "copy.new"},
		trace.Event{Type: trace.EgressType, CID: 9, Name: "audit", Subscription: "copy.*", Account: "AUDIT", Queue: "workers"},
		trace.Event{Type: trace.JetStreamType, Stream: "ORDERS", StoredSubject: "orders.new"},
		trace.Event{Type: trace.EgressType, CID: 10, Name: "slow", Subscription: ">", Error: trace.NotDeliveredFastProducer},
		trace.Event{Type: trace.EgressType, Kind: trace.Leaf, CID: 11, Name: "EDGE", Hop: "1"},
		trace.Event{Type: trace.EgressType, Kind: trace.Route, CID: 12, Name: "EAST-2", Error: trace.DeliveredNoSupport},
		trace.Event{Type: trace.EgressType, Kind: trace.Route, CID: 13, Name: "EAST-3", Error: trace.NotDeliveredNoSupport},
	)
	tell := func(k *Maker) string {
		var b strings.Builder
		for _, s := range mustMake(t, k, new(Registry), m) {
			fmt.Fprintf(&b, "%s +%v %v %x %s\n", s.Name, time.Duration(s.EndTimeUnixNano-s.StartTimeUnixNano),
				s.Status.GetMessage(), s.Flags, describe(s.Attributes))
			for _, e := range s.Events {
				fmt.Fprintf(&b, "  %s +%v %s\n", e.Name, time.Duration(e.TimeUnixNano-s.StartTimeUnixNano), describe(e.Attributes))
			}
		}
		return b.String()
	}
	if got, want := tell(new(Maker)), `route EAST-1 +9ms Not delivered because fast producer not stalled and consumer is slow 301 account=APP client.id=7 client.name=shop deliveries=1 destination.name=orders.eu.new error.type=slow_consumer forwards=2 ingress=client message.envelope.size=90 operation.name=route system=nats
  mapping +1ms to=orders.new
  service_import +2ms account=BILL from=orders.new to=bill.new
  stream_import +3ms account=AUDIT to=copy.new
  deliver +4ms account=AUDIT client.id=9 client.name=audit consumer.group.name=workers subscription=copy.*
  deliver +6ms client.id=10 client.name=slow error.type=slow_consumer subscription=>
  forward +7ms hop=1 link=leafnode peer=EDGE
  forward +8ms link=route peer=EAST-2
  forward +9ms error.type=no_trace_support link=route peer=EAST-3
store ORDERS +5ms  101 account=APP destination.name=orders.new operation.name=store stream=ORDERS system=nats
`; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got, want := tell(&Maker{RedactSubjects: true, RedactNames: true}), `route EAST-1 +9ms  301 account=APP client.id=7 deliveries=1 destination.name=orders.> error.type=slow_consumer forwards=2 ingress=client message.envelope.size=90 operation.name=route system=nats
  mapping +1ms to=orders.>
  service_import +2ms account=BILL from=orders.> to=bill.>
  stream_import +3ms account=AUDIT to=copy.>
  deliver +4ms account=AUDIT client.id=9 consumer.group.name=workers subscription=copy.>
  deliver +6ms client.id=10 error.type=slow_consumer subscription=>
  forward +7ms hop=1 link=leafnode peer=EDGE
  forward +8ms link=route peer=EAST-2
  forward +9ms error.type=no_trace_support link=route peer=EAST-3
store ORDERS +5ms  101 account=APP destination.name=orders.> operation.name=store stream=ORDERS system=nats
`; got != want { // [O-39]
		t.Errorf("redacted\n%s\nwant\n%s", got, want)
	}
}

// If a message has too many events for one span, successful deliveries are dropped and the failed ones are kept. [O-28]
func TestEventLimitDropsSuccessfulDeliveriesFirst(t *testing.T) {
	m := message()
	for i := range 1000 {
		e := trace.Event{Type: trace.EgressType, CID: uint64(i), Subscription: "orders.>", Time: ingressTime}
		if i%10 == 9 {
			e.Error = trace.NotDeliveredClientClosed
		}
		m.Events = append(m.Events, e)
	}
	s := mustMake(t, new(Maker), new(Registry), m)[0]
	failed := 0
	for _, e := range s.Events {
		if attributeStrings(e.Attributes)["error.type"] == "client_closed" {
			failed++
		}
	}
	if len(s.Events) != 128 || failed != 100 || s.DroppedEventsCount != 1000-128 {
		t.Errorf("%d events, %d of them failed, %d dropped; want 128, 100, 872", len(s.Events), failed, s.DroppedEventsCount)
	}
	if got := attributeStrings(s.Attributes)["messaging.nats.deliveries"]; got != "900" {
		t.Errorf("%s deliveries, want 900", got)
	}
}

// No span ends before it begins, whatever the clocks show. [O-24]
func TestEventBeforeItsIngress(t *testing.T) {
	m := message(trace.Event{Type: trace.JetStreamType, Stream: "ORDERS"})
	m.Events[1].Time = ingressTime.Add(-time.Hour)
	for _, s := range mustMake(t, new(Maker), new(Registry), m) {
		if s.StartTimeUnixNano != uint64(ingressTime.UnixNano()) || s.EndTimeUnixNano != s.StartTimeUnixNano {
			t.Errorf("%s lasts from %d to %d, want %d for both", s.Name, s.StartTimeUnixNano, s.EndTimeUnixNano, ingressTime.UnixNano())
		}
	}
	for _, impossible := range []time.Time{{}, time.Unix(1<<40, 0), time.Unix(-5, 0)} {
		m.Events[1].Time = impossible
		ids, _ := new(Registry).assignIDsOf(m, ingressTime)
		if _, err := new(Maker).Spans(m, ids); err == nil {
			t.Errorf("a span is made with the time %v", impossible)
		}
	}
}

// All servers of a cluster share one service name, and a server's id is never used as the service name. [O-29]
func TestResourceOfAServer(t *testing.T) {
	for _, c := range []struct {
		server trace.ServerInfo
		maker  Maker
		want   string
	}{
		{trace.ServerInfo{Name: "E1", ID: "NA", Cluster: "EAST", Version: "2.15.0"}, Maker{Host: "h"},
			"host.name=h server.name=E1 service.instance.id=NA service.name=EAST service.version=2.15.0"},
		{trace.ServerInfo{Name: "E1", ID: "NA"}, Maker{}, "server.name=E1 service.instance.id=NA service.name=E1"},
		{trace.ServerInfo{Name: "NA", ID: "NA"}, Maker{}, "server.name=NA service.instance.id=NA service.name=nats"},
		{
			trace.ServerInfo{Name: "E1", ID: "NA"},
			Maker{Service: "broker", Attributes: map[string]string{"service.name": "x", "service.instance.id": "y", "env": "prod"}},
			"env=prod server.name=E1 service.instance.id=NA service.name=broker",
		},
		{
			trace.ServerInfo{Name: "E1", ID: "NA"}, Maker{Attributes: map[string]string{"service.name": "x"}},
			"server.name=E1 service.instance.id=NA service.name=x",
		},
	} {
		r := c.maker.resourceOf(&c.server)
		got := strings.ReplaceAll(describe(r.resource.Attributes), "nats.server.name", "server.name")
		if got != c.want {
			t.Errorf("%+v:\n got %s\nwant %s", c.server, got, c.want)
		}
		if c.maker.resourceOf(&c.server) != r {
			t.Error("a server has two resources")
		}
	}
}

func TestTextIsCutBetweenCharacters(t *testing.T) {
	seed := testutil.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	for range 2000 {
		var b strings.Builder
		for b.Len() < 1010+random.IntN(40) {
			if random.IntN(4) == 0 {
				b.WriteByte(byte(random.IntN(256)))
			} else {
				b.WriteRune([]rune("aé€😀")[random.IntN(4)])
			}
		}
		s := b.String()
		got := sanitizeText(s)
		if len(got) > maxTextBytes || !utf8.ValidString(got) {
			t.Fatalf("seed %d: %q becomes %q", seed, s, got)
		}
		if utf8.ValidString(s) && (!strings.HasPrefix(s, got) || len(got) < min(len(s), maxTextBytes-3)) {
			t.Fatalf("seed %d: %q is cut to %d bytes", seed, s, len(got))
		}
	}
}

// Any input that is taken for a trace message becomes spans that a collector accepts,
// of a bounded size. [O-28] [O-41]
func FuzzSpans(f *testing.F) {
	for _, file := range []string{"captured.jsonl", "errors.jsonl"} {
		data, err := os.ReadFile("testdata/" + file)
		if err != nil {
			f.Fatal(err)
		}
		for line := range strings.Lines(string(data)) {
			f.Add([]byte(line))
		}
	}
	var k Maker
	var r Registry
	f.Fuzz(func(t *testing.T, body []byte) {
		m, err := trace.Parse(body, "")
		if err != nil {
			return
		}
		ids, ok := r.assignIDsOf(m, time.Now())
		if !ok {
			return
		}
		made, err := k.Spans(m, ids)
		if err != nil {
			return
		}
		data, err := proto.Marshal(made)
		if err != nil {
			t.Fatal(err)
		}
		if len(data) > 2<<20 {
			t.Fatalf("%d bytes of trace message become %d of spans", len(body), len(data))
		}
	})
}
