package exporter

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/otel/otlp"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// collector is a fake OTLP collector, implemented as an http.RoundTripper. It responds to every request with the HTTP
// status in its status field.
type collector struct {
	t *testing.T

	mu     sync.Mutex
	status int
	spans  []*tracepb.Span
}

func (c *collector) RoundTrip(r *http.Request) (*http.Response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.status == http.StatusOK {
		c.spans = append(c.spans, readSpans(c.t, r.Body)...)
	}
	return &http.Response{StatusCode: c.status, Header: http.Header{}, Body: http.NoBody}, nil
}

func (c *collector) respondWith(status int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status = status
}

func (c *collector) receivedSpans() []*tracepb.Span {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.spans)
}

func readSpans(t *testing.T, body io.Reader) (list []*tracepb.Span) {
	z, err := gzip.NewReader(body)
	if err != nil {
		t.Error(err)
		return nil
	}
	data, err := io.ReadAll(z)
	if err != nil {
		t.Error(err)
	}
	var r collectorpb.ExportTraceServiceRequest
	if err := proto.Unmarshal(data, &r); err != nil {
		t.Error(err)
	}
	for _, rs := range r.ResourceSpans {
		for _, scope := range rs.ScopeSpans {
			list = append(list, scope.Spans...)
		}
	}
	return list
}

// start returns an exporter whose spans go to c.
func start(t *testing.T, c *collector, given conf.OTLP, o Options) (*Exporter, *testutil.Log) {
	t.Helper()
	s, _, err := otlp.Resolve(&given, func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	log := new(testutil.Log)
	o.Log, o.Transport = log, c
	return New(s, o), log
}

// recordedMessages returns the trace messages that servers of release 2.15 published.
func recordedMessages(t *testing.T) (list []Message) {
	t.Helper()
	data, err := os.ReadFile("../spans/testdata/captured.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(data) {
		list = append(list, Message{Body: line})
	}
	return list
}

// traceOf returns a trace message for a message that a client published with a traceparent header. The header has the
// trace id n and the given flags. The span argument is extra JSON to add to the trace message.
func traceOf(n int, flags, span string) Message {
	return Message{Body: fmt.Appendf(nil, `{"server":{"name":"ONE","id":"N1","seq":%d},"request":{"header":{"traceparent":["00-%032x-00000000000000a1-%s"]},"msgsize":80},
		"events":[{"type":"in","ts":"2026-12-18T04:33:26.016881108Z","kind":0,"cid":7,"acc":"APP","subj":"orders.new"}]%s}`, n, n, flags, span)}
}

// Trace messages may arrive in any order. The exporter sorts them once a second, so that the parent of each span is
// either another exported span or the publisher's span, and all span ids are unique.
func TestAnyOrderGivesOneTree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed := testutil.Seed(t)
		list := recordedMessages(t)
		rand.New(rand.NewPCG(seed, 0)).Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })

		c := &collector{t: t, status: http.StatusOK}
		x, _ := start(t, c, conf.OTLP{}, Options{})
		for _, m := range list {
			x.Add(m)
			<-time.After(time.Millisecond)
		}
		<-time.After(2 * time.Second)
		got := c.receivedSpans()
		x.Close(time.Second)

		sent := map[string]bool{}
		for _, s := range got {
			if id := string(s.SpanId); sent[id] {
				t.Errorf("two spans have the id %x", id)
			} else {
				sent[id] = true
			}
		}
		if len(sent) < len(list) {
			t.Errorf("%d spans of %d trace messages", len(sent), len(list))
		}
		for _, s := range got {
			publisher := bytes.HasPrefix(s.ParentSpanId, make([]byte, 7)) // 00000000000000a1 and so on
			if !publisher && !sent[string(s.ParentSpanId)] {
				t.Errorf("%s hangs in the air", s.Name)
			}
		}
	})
}

// A trace message that was read from a stream is acknowledged (through Done) only after the collector has accepted its
// spans, however long that takes.
func TestDoneWaitsForCollector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &collector{t: t, status: http.StatusServiceUnavailable}
		x, log := start(t, c, conf.OTLP{Limit: -1, Queue: 3}, Options{RetryForever: true})
		var done sync.WaitGroup
		settled := make(chan int, 10)
		for n := range 10 { // more than the queue holds
			m := traceOf(n+1, "01", "")
			m.Done = func() { settled <- n; done.Done() }
			done.Add(1)
			x.Add(m)
		}
		<-time.After(time.Hour)
		c.respondWith(http.StatusNotFound) // as if another program had taken the collector's port
		<-time.After(time.Hour)
		if len(settled) > 0 {
			t.Errorf("%d messages were done without a collector", len(settled))
		}
		c.respondWith(http.StatusOK)
		done.Wait()
		if n := len(c.receivedSpans()); n != 10 {
			t.Errorf("%d spans, want 10", n)
		}
		x.Close(time.Second)
		if l := log.Lines(); len(l) != 3 || !strings.Contains(l[0], "responds with 503") ||
			!strings.Contains(l[1], "responds with 404") || !strings.Contains(l[2], "again") {
			t.Errorf("the log does not tell once of each trouble and once of the end: %q", l)
		}
	})
}

// Messages beyond the rate limit are skipped entirely. The overload is logged once when it starts and once when it
// ends.
func TestRateLimitSkipsWholeMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &collector{t: t, status: http.StatusOK}
		x, log := start(t, c, conf.OTLP{Limit: 10}, Options{})
		for n := range 100 {
			x.Add(traceOf(n+1, "01", ""))
		}
		<-time.After(2 * time.Second)
		if n := len(c.receivedSpans()); n != 10 {
			t.Errorf("%d spans, want 10", n)
		}
		<-time.After(time.Minute)
		x.Close(time.Second)
		if l, want := log.Lines(), "INF All traced messages are exported again; left out: 90"; len(l) != 2 || l[1] != want {
			t.Errorf("log %q, want a warning and %q", l, want)
		}
	})
}

// A trace message is skipped if its server exports its own spans, if the publisher did not sample the trace, if it is
// malformed, or if it belongs to an account that is not selected.
func TestIneligibleMessagesAreSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &collector{t: t, status: http.StatusOK}
		x, _ := start(t, c, conf.OTLP{Accounts: []string{"APP"}}, Options{})
		done := 0
		other := traceOf(4, "01", "")
		other.Body = bytes.Replace(other.Body, []byte(`"acc":"APP"`), []byte(`"acc":"B"`), 1)
		for _, m := range []Message{
			traceOf(1, "01", `,"span":"4bf92f3577b34da6a3ce929d0e0e4736-b7ad6b7169203331-01"`), // the server exports its own spans
			traceOf(2, "00", ""), // not sampled
			{Body: []byte("hello")},
			{Body: []byte("hello"), Encoding: "gzip"},
			other,
		} {
			m.Done = func() { done++ }
			x.Add(m)
		}
		x.Add(traceOf(3, "01", ""))
		x.Close(time.Second)
		if n := len(c.receivedSpans()); n != 1 || done != 5 {
			t.Errorf("%d spans of one message, %d of 5 others done", n, done)
		}
	})
}
