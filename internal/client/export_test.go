package client_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/midge-nats/midge/internal/client"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/trace"
)

// fakeExporter records the traces that it is given to export.
type fakeExporter struct {
	full, adhoc bool

	mu            sync.Mutex
	got           []trace.Export
	traceMessages []*trace.Message
}

func (x *fakeExporter) Admit(string, bool) bool { return !x.full }
func (x *fakeExporter) Adhoc() bool             { return x.adhoc }

func (x *fakeExporter) ExportLife(*trace.Server, *trace.Life) {}

func (x *fakeExporter) Export(r *trace.Recorder, server *trace.Server) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.got, x.traceMessages = append(x.got, *r.Export()), append(x.traceMessages, r.Message(server))
}

// exportingServer identifies the server in exported traces. The tests need no system account for it.
var exportingServer = &trace.Server{Name: "ONE", ID: "N1"}

const (
	traceID      = "4bf92f3577b34da6a3ce929d0e0e4736"
	publisher    = "00f067aa0ba902b7"
	sampledLine  = "traceparent: 00-" + traceID + "-" + publisher + "-01"
	announceLine = "Midge-Trace-Parent: " + traceID + "-b7ad6b7169203331-01-1"
)

// A message is exported if and only if it is traced, has a sampled trace context, and is admitted by the exporter.
// Exporting it causes no additional NATS message. [O-1] [O-2] [O-4] [O-5] [O-6]
func TestWhichMessagesAreExported(t *testing.T) {
	for _, row := range []struct {
		name     string
		headers  []string
		exporter *fakeExporter
		exported bool
		traced   bool // a trace message goes to tr as well
		parent   string
	}{
		{name: "sampled", headers: []string{sampledLine}, exported: true, parent: publisher},
		{name: "sampled, in a later version", headers: []string{strings.Replace(sampledLine, " 00-", " 01-", 1)}, exported: true, parent: publisher},
		{name: "not admitted", headers: []string{sampledLine}, exporter: &fakeExporter{full: true}},
		{name: "not sampled", headers: []string{strings.TrimSuffix(sampledLine, "1") + "0"}},
		{name: "not sampled, with a destination", headers: []string{strings.TrimSuffix(sampledLine, "1") + "0", "Nats-Trace-Dest: tr"}, traced: true},
		{name: "sampled, with a destination", headers: []string{sampledLine, "Nats-Trace-Dest: tr"}, exported: true, traced: true, parent: publisher},
		{name: "a destination alone", headers: []string{"Nats-Trace-Dest: tr"}, traced: true},
		{
			name: "ad hoc", headers: []string{"Nats-Trace-Dest: tr"}, exporter: &fakeExporter{adhoc: true},
			exported: true, traced: true, parent: "0000000000000000",
		},
		{name: "switched off", headers: []string{sampledLine, "Nats-Trace-Dest: trace disabled"}},
		{name: "announced by a client", headers: []string{announceLine, sampledLine}, exported: true, parent: publisher},
		{name: "announced by a client alone", headers: []string{announceLine}},
		{name: "capital letters", headers: []string{strings.ToUpper(sampledLine)}},
		{name: "no span", headers: []string{strings.Replace(sampledLine, publisher, strings.Repeat("0", 16), 1)}},
		{name: "four parts", headers: []string{"traceparent: a-b-c-01"}},
		{name: "too long", headers: []string{sampledLine + strings.Repeat("0", 1000)}},
		{name: "empty", headers: []string{"traceparent:"}},
		{name: "the second one", headers: []string{"traceparent: no", sampledLine}, exported: true, parent: publisher},
	} {
		t.Run(row.name, func(t *testing.T) {
			l := newTraceFixture(t, nil, nil, "")
			x := row.exporter
			if x == nil {
				x = new(fakeExporter)
			}
			l.broker.SetSpanExporter(x, exportingServer)
			l.pub.send(hpub("foo", row.headers, "hi") + "PING\r\n")
			l.pub.expectLines("PONG")
			if m, want := l.sub.readMsg(), "NATS/1.0\r\n"+strings.Join(row.headers, "\r\n")+"\r\n\r\n"; m.header != want {
				t.Errorf("arrived with %q, want %q", m.header, want)
			}
			if row.traced {
				if _, m := l.trace(); (m.Span != "") != row.exported {
					t.Errorf("the trace message tells of the span %q", m.Span)
				}
			}
			l.traces.expectNothingMore()
			l.pub.expectNothingMore() // wait until the server has finished the previous batch
			if (len(x.got) == 1) != row.exported {
				t.Fatalf("%d messages exported", len(x.got))
			}
			if !row.exported {
				return
			}
			e := x.got[0]
			if e.Parent.String() != row.parent || e.Position != "0" || e.Span.SpanID == (trace.SpanID{}) || !e.Span.Sampled() {
				t.Errorf("exported as %+v, want the parent %s", e, row.parent)
			}
			if want := fmt.Sprintf("%v-%v-%02x", e.Span.TraceID, e.Span.SpanID, e.Span.Flags); x.traceMessages[0].Span != want {
				t.Errorf("the trace message has the span %q, want %q", x.traceMessages[0].Span, want)
			}
		})
	}
}

// Refused messages are exported with the reason. [O-27]
func TestRefusedMessagesAreExported(t *testing.T) {
	x := new(fakeExporter)
	l := newTraceFixture(t, func(s *client.Settings) { s.MaxPayload = 200 }, nil, "", access.Rules{PublishDeny: []string{"foo"}})
	l.broker.SetSpanExporter(x, exportingServer)
	l.pub.send(hpub("foo", []string{sampledLine}, "hi") + "PING\r\n")
	l.pub.expectLines("-ERR 'Permissions Violation for Publish to \"foo\"'")
	l.pub.expectLines("PONG")
	l.pub.send(hpub("bar", []string{sampledLine}, strings.Repeat("x", 300)))
	l.pub.expectClose("Maximum Message Payload Exceeded", "-ERR 'Maximum Payload Violation'")
	var errors []string
	for _, m := range x.traceMessages {
		errors = append(errors, m.Ingress().Error)
	}
	if want := []string{trace.PublishDenied("foo"), trace.MaxPayload}; !slices.Equal(errors, want) {
		t.Errorf("exported with %q, want %q", errors, want)
	}
}

// With the export enabled, a message that is not sampled causes no allocation. [O-35]
func TestUnsampledAllocs(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	for name, line := range unsampledLines {
		r := newRoundtrip(t, hpubWithHeader(line), 10)
		r.broker.SetSpanExporter(new(fakeExporter), exportingServer)
		for range 20 {
			r.run(t)
		}
		if n := testing.AllocsPerRun(200, func() { r.run(t) }); n != 0 {
			t.Errorf("%s: %v allocations for 10 messages, want 0", name, n)
		}
	}
}

// unsampledLines holds two header lines of equal length: a traceparent without the sampled flag, and a header that the
// server does not interpret.
var unsampledLines = map[string]string{
	"unsampled": strings.TrimSuffix(sampledLine, "1") + "0",
	"inert":     strings.Replace(strings.TrimSuffix(sampledLine, "1")+"0", "traceparent", "x-requestid", 1),
}

func hpubWithHeader(line string) string {
	header := "NATS/1.0\r\n" + line + "\r\n\r\n"
	return fmt.Sprintf("HPUB t.a %d %d\r\n%shello\r\n", len(header), len(header)+5, header)
}

// BenchmarkUnsampled compares the two headers in unsampledLines with the export enabled, alternating between them for
// ten rounds. For benchstat, remove the round numbers from the output with sed 's/#[0-9]*//'. [O-35]
func BenchmarkUnsampled(b *testing.B) {
	for range 10 {
		for _, name := range []string{"inert", "unsampled"} {
			b.Run("header="+name, func(b *testing.B) {
				r := newRoundtrip(b, hpubWithHeader(unsampledLines[name]), 100)
				r.broker.SetSpanExporter(new(fakeExporter), exportingServer)
				for b.Loop() {
					r.run(b)
				}
			})
		}
	}
}
