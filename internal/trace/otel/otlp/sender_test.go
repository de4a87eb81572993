package otlp

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/testutil"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// reply is a collector's response to one request.
type reply struct {
	status      int // 0 for no response at all
	retryAfter  string
	contentType string
	body        []byte
	delay       time.Duration
}

// collector is a fake OTLP collector, implemented as an http.RoundTripper. It sends its replies in order, and then
// keeps repeating the last one.
type collector struct {
	t       *testing.T
	start   time.Time
	replies []reply

	mu         sync.Mutex
	requestLog []string // for each request, its time and the names of its spans
	last       *http.Request
}

func (c *collector) RoundTrip(r *http.Request) (*http.Response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = r
	c.requestLog = append(c.requestLog, fmt.Sprintf("%v %s", time.Since(c.start).Round(time.Second), strings.Join(names(c.t, r), ",")))
	now := c.replies[0]
	if len(c.replies) > 1 {
		c.replies = c.replies[1:]
	}
	select {
	case <-time.After(now.delay):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	if now.status == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	header := http.Header{"Content-Type": {now.contentType}}
	if now.retryAfter != "" {
		header.Set("Retry-After", now.retryAfter)
	}
	return &http.Response{StatusCode: now.status, Header: header, Body: io.NopCloser(bytes.NewReader(now.body))}, nil
}

func (c *collector) requests() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(c.requestLog, "; ")
}

// names returns the names of the spans in a request.
func names(t *testing.T, r *http.Request) (list []string) {
	body := io.Reader(r.Body)
	if r.Header.Get("Content-Encoding") == "gzip" {
		z, err := gzip.NewReader(body)
		if err != nil {
			t.Error(err)
			return nil
		}
		body = z
	}
	data, err := io.ReadAll(body)
	if err != nil {
		t.Error(err)
	}
	var got collectorpb.ExportTraceServiceRequest
	if err := proto.Unmarshal(data, &got); err != nil {
		t.Error(err)
	}
	for _, rs := range got.ResourceSpans {
		for _, s := range rs.ScopeSpans[0].Spans {
			list = append(list, s.Name)
		}
	}
	return list
}

var sharedResource = &resourcepb.Resource{}

func spans(names ...string) *tracepb.ResourceSpans {
	scope := new(tracepb.ScopeSpans)
	for _, n := range names {
		scope.Spans = append(scope.Spans, &tracepb.Span{Name: n})
	}
	return &tracepb.ResourceSpans{Resource: sharedResource, ScopeSpans: []*tracepb.ScopeSpans{scope}}
}

// settings returns the given configuration with defaults filled in.
func settings(t *testing.T, given conf.OTLP) *Settings {
	t.Helper()
	s, _, err := Resolve(&given, func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// bench is a test fixture: a Sender with its fake collector and its log. It is used inside a synctest bubble.
type bench struct {
	*Sender
	*collector
	log *testutil.Log
}

func start(t *testing.T, given conf.OTLP, replies ...reply) *bench {
	b := &bench{collector: &collector{t: t, start: time.Now(), replies: replies}, log: new(testutil.Log)}
	b.Sender = NewSender(settings(t, given), Options{Version: "1.2", Log: b.log, Transport: b.collector})
	return b
}

func (b *bench) counts() string {
	return fmt.Sprintf("sent %d rejected %d refused %d expired %d", b.SpanCount(Sent), b.SpanCount(Rejected), b.SpanCount(Refused), b.SpanCount(Expired))
}

// partialSuccessBody returns the response of a collector that rejects some spans.
func partialSuccessBody(rejected int64, words string) []byte {
	body, err := proto.Marshal(&collectorpb.ExportTraceServiceResponse{
		PartialSuccess: &collectorpb.ExportTracePartialSuccess{RejectedSpans: rejected, ErrorMessage: words},
	})
	if err != nil {
		panic(err)
	}
	return body
}

// A batch is sent when its oldest span has waited for the interval, or as soon as the batch is full. [O-30]
func TestBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, conf.OTLP{Interval: 2 * time.Second, Batch: 3}, reply{status: 200})
		b.Add(spans("a", "b"), nil)
		<-time.After(3 * time.Second)
		b.Add(spans("c", "d"), nil)
		b.Add(spans("e", "f"), nil)
		synctest.Wait()
		if got, want := b.requests(), "2s a,b; 3s c,d,e"; got != want {
			t.Errorf("requests %q, want %q", got, want)
		}
		b.Close(time.Second)
		if got, want := b.requests(), "2s a,b; 3s c,d,e; 3s f"; got != want {
			t.Errorf("requests %q, want %q: what waits is sent at the end", got, want)
		}
		if b.Add(spans("late"), nil) {
			t.Error("a closed sender takes spans")
		}
		r := b.last
		if r.Header.Get("User-Agent") != "midge-otlp-go/1.2" || r.Header.Get("Content-Type") != "application/x-protobuf" ||
			r.URL.String() != "http://localhost:4318/v1/traces" || r.Method != http.MethodPost {
			t.Errorf("the request is %s %s %v", r.Method, r.URL, r.Header)
		}
	})
}

// The collector's response determines the outcome of a batch, whether it is retried, and what is logged. Each case also
// checks the batch that follows. [O-31]
func TestResponses(t *testing.T) {
	for name, c := range map[string]struct {
		replies []reply
		want    string // outcome counts after two spans, added 90 seconds apart
		tries   int    // expected number of requests
		log     string // expected substring of the first log line
	}{
		"taken":    {[]reply{{status: 200}}, "sent 2 rejected 0 refused 0 expired 0", 2, ""},
		"accepted": {[]reply{{status: 202}}, "sent 2 rejected 0 refused 0 expired 0", 2, ""},
		"a partial success": {
			[]reply{{status: 200, body: partialSuccessBody(1, "too old")}, {status: 200}},
			"sent 1 rejected 1 refused 0 expired 0", 2, `it responds with 200 "too old"`,
		},
		"more rejected than is": {
			[]reply{{status: 200, body: partialSuccessBody(1<<40, "")}, {status: 200}}, "sent 1 rejected 1 refused 0 expired 0", 2, "it rejected some",
		},
		"a web page": {
			[]reply{{status: 200, contentType: "text/html; charset=utf-8"}}, "sent 0 rejected 0 refused 2 expired 0",
			2, `is "url" in "otlp" the address of a collector?`,
		},
		"busy for a while": {
			[]reply{{status: 503}, {status: 429}, {status: 502}, {status: 504}, {status: 200}},
			"sent 2 rejected 0 refused 0 expired 0", 6, "it responds with 503",
		},
		"cut":                 {[]reply{{}, {status: 200}}, "sent 2 rejected 0 refused 0 expired 0", 3, `"unexpected EOF"`},
		"silent for a while":  {[]reply{{delay: time.Hour}, {status: 200}}, "sent 2 rejected 0 refused 0 expired 0", 3, "no response within 10s"},
		"bad data":            {[]reply{{status: 400, body: []byte("what?\n")}}, "sent 0 rejected 0 refused 2 expired 0", 2, `it responds with 400 "what?"`},
		"an error of its own": {[]reply{{status: 500}}, "sent 0 rejected 0 refused 2 expired 0", 2, "it responds with 500"},
		"another server":      {[]reply{{status: 404}}, "sent 0 rejected 0 refused 2 expired 0", 2, `is "url" in "otlp" the address of a collector?`},
		"a stranger":          {[]reply{{status: 401}}, "sent 0 rejected 0 refused 2 expired 0", 2, `look at "headers"`},
		"moved":               {[]reply{{status: 307}}, "sent 0 rejected 0 refused 2 expired 0", 2, "redirects are not followed"},
		"too much to say": {
			[]reply{{status: 200, body: make([]byte, 10<<20)}}, "sent 0 rejected 0 refused 2 expired 0", 2, "a response of more than 4 MiB",
		},
		"nonsense": {
			[]reply{{status: 400, body: []byte("\x12\xff\xff\xff\xff\x7f")}}, "sent 0 rejected 0 refused 2 expired 0", 2, "it responds with 400",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := start(t, conf.OTLP{}, c.replies...)
				b.Add(spans("a"), nil)
				<-time.After(90 * time.Second)
				b.Add(spans("b"), nil)
				<-time.After(90 * time.Second)
				b.Close(time.Second)
				if got := b.counts(); got != c.want {
					t.Errorf("%s, want %s; requests %s", got, c.want, b.requests())
				}
				if len(b.requestLog) != c.tries {
					t.Errorf("%d requests, want %d: %s", len(b.requestLog), c.tries, b.requests())
				}
				first, _, _ := strings.Cut(b.log.String(), "\n")
				if (c.log == "" && first != "") || !strings.Contains(first, c.log) {
					t.Errorf("logs %q, want %q", b.log, c.log)
				}
			})
		})
	}
}

// While the collector is unreachable, the sender retries every 15 to 45 seconds, and logs only one line. [O-32] [O-34]
func TestDeadCollector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, conf.OTLP{Queue: 100, Batch: 10}, reply{})
		const hours = 3
		refused := 0
		for range hours * 3600 {
			if !b.Add(spans("a"), nil) {
				refused++
			}
			<-time.After(time.Second)
		}
		if n := len(b.requestLog); n < hours*3600/45 || n > hours*3600/15 {
			t.Errorf("%d tries in %d hours, want one in 15 to 45 seconds", n, hours)
		}
		if n := strings.Count(b.log.String(), "\n"); n != 1 {
			t.Errorf("%d lines: %s", n, b.log)
		}
		if b.QueueLen() > 100 || refused == 0 {
			t.Errorf("%d spans wait, and %d did not fit", b.QueueLen(), refused)
		}
		lost := b.SpanCount(Expired)
		b.mu.Lock()
		b.replies = []reply{{status: 200}}
		b.mu.Unlock()
		<-time.After(time.Minute)
		if want := fmt.Sprintf("INF Spans reach the collector again; lost: %d\n", lost); !strings.HasSuffix(b.log.String(), want) {
			t.Errorf("logs %q, want %q at the end", b.log, want)
		}
		b.Close(time.Second)
	})
}

// The sender delays its next request as the collector's Retry-After header asks. [O-31]
func TestRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		date := time.Now().Add(37 * time.Second).UTC().Format(http.TimeFormat)
		b := start(t, conf.OTLP{}, reply{status: 503, retryAfter: "20"}, reply{status: 429, retryAfter: date}, reply{status: 200},
			reply{status: 503, retryAfter: "600"}, reply{status: 503, retryAfter: "4000000000"}, reply{status: 200})
		b.Add(spans("a"), nil)
		<-time.After(time.Minute)
		b.Add(spans("b"), nil) // expires, since Retry-After is too long; the next batch has to wait too
		<-time.After(time.Minute)
		b.Add(spans("c"), nil)
		<-time.After(11 * time.Minute)
		if got, want := b.requests(), "1s a; 21s a; 37s a; 1m1s b; 11m1s c"; got != want {
			t.Errorf("requests %q, want %q", got, want)
		}
		if got, want := b.counts(), "sent 1 rejected 0 refused 0 expired 2"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		b.Close(time.Second)
	})
}

// A batch that the collector rejects as too large is not sent again, and the following batches are smaller for ten
// minutes. [O-31]
func TestTooLarge(t *testing.T) {
	const smaller, unchanged = "0s a,b,c,d; 5s e,f; 5s g,h; 10m5s i,j,k,l", "0s a,b,c,d; 5s e,f,g,h; 10m5s i,j,k,l"
	for name, c := range map[string]struct {
		refusal reply
		want    string
	}{
		"the standard's status": {reply{status: 413}, smaller},
		"a reverse proxy":       {reply{status: 413, contentType: "text/html", body: []byte("<html>")}, smaller},
		// These are the responses of the OpenTelemetry Collector 0.165.0.
		"the Collector":  {reply{status: 400, body: []byte("\b\x03\x12\x1chttp: request body too large")}, smaller},
		"another reason": {reply{status: 400, body: []byte("\b\x03\x12\x17proto: integer overflow")}, unchanged},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &bench{collector: &collector{t: t, start: time.Now(), replies: []reply{c.refusal, {status: 200}}}}
			b.Sender = NewSender(settings(t, conf.OTLP{Batch: 4}), Options{Transport: b.collector, RetryForever: true})
			b.Add(spans("a", "b", "c", "d"), nil)
			<-time.After(5 * time.Second)
			b.Add(spans("e", "f", "g", "h"), nil)
			<-time.After(10 * time.Minute)
			b.Add(spans("i", "j", "k", "l"), nil)
			<-time.After(5 * time.Second)
			if got := b.requests(); got != c.want {
				t.Errorf("%s: requests %q, want %q", name, got, c.want)
			}
			b.Close(time.Second)
		})
	}
}

// Waiting spans go to the new address at once. [O-13]
func TestReconfigure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, conf.OTLP{}, reply{status: 503, retryAfter: "50"}, reply{status: 200})
		b.Add(spans("a"), nil)
		<-time.After(10 * time.Second)
		b.Configure(settings(t, conf.OTLP{URL: "http://127.0.0.1:9/base", Compression: "none"}))
		synctest.Wait()
		if got, want := b.requests(), "1s a; 10s a"; got != want {
			t.Errorf("requests %q, want %q", got, want)
		}
		if got, want := b.last.URL.String(), "http://127.0.0.1:9/base/v1/traces"; got != want {
			t.Errorf("sent to %s, want %s", got, want)
		}
		b.Close(time.Second)
	})
}

// Close returns within its timeout, whatever the collector does. [O-33]
func TestClose(t *testing.T) {
	for name, c := range map[string]struct {
		reply reply
		want  string
		took  time.Duration
	}{
		"dead":         {reply{}, "sent 0 rejected 0 refused 0 expired 4", 0},
		"silent":       {reply{delay: time.Hour}, "sent 0 rejected 0 refused 0 expired 4", 5 * time.Second},
		"busy":         {reply{status: 503, retryAfter: "30"}, "sent 0 rejected 0 refused 0 expired 4", 0},
		"slow":         {reply{status: 200, delay: time.Second}, "sent 4 rejected 0 refused 0 expired 0", 4 * time.Second},
		"much too old": {reply{status: 200, delay: 2 * time.Second}, "sent 2 rejected 0 refused 0 expired 2", 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := start(t, conf.OTLP{Batch: 1, Queue: 10, Timeout: time.Minute}, c.reply)
				b.Add(spans("a", "b", "c", "d"), nil)
				before := time.Now()
				b.Close(5 * time.Second)
				if took := time.Since(before); took != c.took {
					t.Errorf("took %v, want %v", took, c.took)
				}
				if got := b.counts(); got != c.want {
					t.Errorf("%s, want %s", got, c.want)
				}
				if b.SpanCount(Expired) > 0 && !strings.Contains(b.log.String(), fmt.Sprintf("lost: %d\n", b.SpanCount(Expired))) {
					t.Errorf("the loss is not logged: %s", b.log)
				}
			})
		})
	}
}

// With RetryForever, the sender never gives up on spans, and reports their outcome once the collector responds. A
// caller that reads from a stream relies on this to acknowledge its messages. [O-42]
func TestRetryForeverSenderReportsOutcomes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &collector{t: t, start: time.Now(), replies: []reply{{}}}
		s := NewSender(settings(t, conf.OTLP{}), Options{Transport: c, RetryForever: true})
		outcomes := make(chan Outcome, 3)
		s.Add(spans("a", "b"), func(o Outcome) { outcomes <- o })
		<-time.After(3 * time.Hour)
		if len(outcomes) != 0 {
			t.Fatalf("given up: %v", <-outcomes)
		}
		c.mu.Lock()
		c.replies = []reply{{status: 200}, {status: 400}, {status: 200, body: partialSuccessBody(1, "")}}
		c.mu.Unlock()
		for i, want := range []Outcome{Sent, Refused, Rejected} {
			if got := <-outcomes; got != want {
				t.Errorf("outcome %d is %d, want %d", i, got, want)
			}
			s.Add(spans("c", "d"), func(o Outcome) { outcomes <- o })
		}
		s.Close(time.Second)
	})
}

func tryAdd(q *queue, rs *tracepb.ResourceSpans) bool {
	taken, _ := q.add("", rs, time.Now(), 512, nil)
	return taken
}

// The queue accepts either all spans of a message or none. It admits no new messages once it is three quarters full.
// [O-6]
func TestQueueIsBounded(t *testing.T) {
	q := queue{maxSpans: 8}
	now := time.Now()
	for i := range 2 {
		if !q.hasSpace("", 2, 2) || !tryAdd(&q, spans("a", "b")) {
			t.Fatalf("no space for message %d", i)
		}
	}
	if q.hasSpace("", 2, 2) || !q.hasSpace("", 1, 1) {
		t.Error("with 4 of 8 used, 1 more can be let in and not 2")
	}
	if !tryAdd(&q, spans("a", "b", "c")) || tryAdd(&q, spans("a", "b")) || q.len() != 7 {
		t.Errorf("%d spans wait, want 7", q.len())
	}
	large := queue{maxSpans: 1 << 20}
	name := strings.Repeat("x", 1<<20)
	for tryAdd(&large, spans(name)) {
	}
	if n := large.len(); n != 13 {
		t.Errorf("%d spans of 1 MiB wait, want 13: seven eighths", n)
	}
	if batch, _ := large.takeBatch(512, time.Hour, now); len(batch) != 1 {
		t.Errorf("a request of %d MiB", len(batch))
	}
}

// Nothing that is secret is ever logged, even if the collector repeats it. [O-13]
func TestSecretsAreNotLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secrets := []string{"pass-word", "t0ken", "k3y-in-query", "dXNlcjpwYXNzLXdvcmQ="}
		said := "no " + strings.Join(secrets, " or ") + " " + url.QueryEscape("pass-word")
		b := start(t, conf.OTLP{
			URL:     "http://user:pass-word@127.0.0.1:4318/?key=k3y-in-query",
			Headers: map[string]string{"Authorization": "Bearer t0ken"},
		}, reply{status: 403, body: []byte(said)}, reply{status: 401, body: []byte(said)}, reply{}, reply{status: 200, body: partialSuccessBody(1, said)})
		for range 4 {
			b.Add(spans("a"), nil)
			<-time.After(3 * time.Second)
		}
		b.Close(time.Second)
		if n := strings.Count(b.log.String(), "\n"); n < 4 {
			t.Errorf("%d lines: %s", n, b.log)
		}
		for _, s := range secrets {
			if strings.Contains(b.log.String(), s) {
				t.Errorf("logs %q: %s", s, b.log)
			}
		}
		if got := b.last.Header.Get("Authorization"); got != "Bearer t0ken" {
			t.Errorf("authorized with %q", got)
		}
	})
}

// A new address that fails as the old one did gets a warning of its own. [O-34]
func TestFailureAtNewAddressIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, conf.OTLP{}, reply{status: 503, retryAfter: "50"})
		b.Add(spans("a"), nil)
		<-time.After(10 * time.Second)
		b.Configure(settings(t, conf.OTLP{URL: "http://127.0.0.1:9/base"}))
		synctest.Wait()
		if log := strings.Join(b.log.Lines(), "\n"); !strings.Contains(log, "127.0.0.1:9") {
			t.Errorf("the new address is not in the log:\n%s", log)
		}
		b.Close(time.Second)
	})
}

// A partial success without rejected spans is a warning, which is logged once. [O-34]
func TestCollectorWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, conf.OTLP{}, reply{status: 200, body: partialSuccessBody(0, "quota nearly used")})
		for range 3 {
			b.Add(spans("a"), nil)
			<-time.After(time.Hour)
		}
		b.Close(time.Second)
		if len(b.log.Lines()) != 1 || !b.log.Has("quota nearly used") || b.SpanCount(Sent) != 3 {
			t.Errorf("%s, log:\n%s", b.counts(), b.log)
		}
	})
}

// Without a timeout the sender waits for a slow collector, but not beyond a change of its settings.
func TestNoTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := reply{status: 200, delay: time.Hour}
		b := start(t, conf.OTLP{Timeout: conf.OTLPNoTimeout, Batch: 1}, slow, slow, reply{status: 200})
		b.Add(spans("a", "b"), nil)
		<-time.After(time.Hour + time.Minute)
		b.Configure(settings(t, conf.OTLP{}))
		b.Close(time.Second)
		if got, want := b.requests(), "0s a; 1h0m0s b; 1h1m0s b"; got != want || b.SpanCount(Sent) != 2 {
			t.Errorf("requests %q, want %q; %s", got, want, b.counts())
		}
	})
}
