package tracing_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/server/otel"
)

// start runs one server that exports as the block says.
func start(t testing.TB, otlp string) *server.Server {
	t.Helper()
	return startExporter(t, fmt.Sprintf("server_name: ONE\ntrace { otlp { %s } }\n", otlp))
}

// startExporter runs an embedded server that can export spans.
func startExporter(t testing.TB, config string) *server.Server {
	t.Helper()
	opts, _, err := conf.Parse("listen: \"127.0.0.1:-1\"\n"+config, "one.conf")
	if err != nil {
		t.Fatal(err)
	}
	opts.NoSigs = true
	srv, err := server.NewServer(opts)
	if err != nil {
		t.Fatal(err)
	}
	otel.Enable(srv)
	t.Cleanup(srv.Shutdown)
	srv.Start()
	if !srv.ReadyForConnections(time.Minute) {
		t.Fatal(srv.StartError())
	}
	return srv
}

// sampled returns a message that asks for spans.
func sampled(subject, traceparent string) *nats.Msg {
	return &nats.Msg{Subject: subject, Data: []byte("hat"), Header: nats.Header{"traceparent": {traceparent}}}
}

// faults are what collectors do wrong.
var faults = map[string]func(w http.ResponseWriter){
	"takes all":      nil,
	"responds 500":   func(w http.ResponseWriter) { w.WriteHeader(http.StatusInternalServerError) },
	"responds 503":   func(w http.ResponseWriter) { w.WriteHeader(http.StatusServiceUnavailable) },
	"closes":         func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
	"talks nonsense": func(w http.ResponseWriter) { _, _ = w.Write([]byte(strings.Repeat("\xff", 10<<20))) }, // whoever hears it hangs up
	"redirects":      func(w http.ResponseWriter) { w.Header().Set("Location", "/elsewhere"); w.WriteHeader(http.StatusFound) },
	"is silent":      func(w http.ResponseWriter) { hang(w) },
}

// hang responds when the client has gone.
func hang(w http.ResponseWriter) {
	conn, _, err := w.(http.Hijacker).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	_, _ = conn.Read(make([]byte, 1)) // until the other end closes
}

// Whatever the collector does, messages are delivered, and the server ends. No request times out, so the test hangs
// unless the shutdown gives up on the collector. The tests of packages server and otlp check on fake time when it does.
// [O-32] [O-33]
func TestCollectorFaultsDoNotAffectServer(t *testing.T) {
	for name, respond := range faults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCollector(t)
			c.misbehave(respond)
			srv := start(t, fmt.Sprintf(`url: %q, interval: "5ms", queue: 100, batch: 10, limit: 0, timeout: "24h"`, c.URL))
			nc := harness.ConnectTo(t, srv.ClientURL())
			sub := harness.Subscribe(t, nc, "orders.>")
			const messages = 2000
			_, _, header := newContext()
			for range messages {
				if err := nc.PublishMsg(sampled("orders.new", header)); err != nil {
					t.Fatal(err)
				}
			}
			for range messages {
				if m := harness.Next(t, sub); m.Header.Get("traceparent") != header {
					t.Fatalf("arrived with the headers %v", m.Header)
				}
			}
			srv.Shutdown()
		})
	}
}

// A collector that wants certificates gets them, and one that another authority vouches
// for gets nothing. [O-12]
func TestCollectorWithCertificates(t *testing.T) {
	ours, others := harness.NewAuthority(t), harness.NewAuthority(t)
	certFile, keyFile := ours.Issue(t, "collector", "")
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		t.Fatal(err)
	}
	c := &collector{t: t, byTrace: make(map[string][]span)}
	c.Server = httptest.NewUnstartedServer(c)
	c.Server.Config.ErrorLog = log.New(io.Discard, "", 0)
	c.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ours.Pool, MinVersion: tls.VersionTLS12}
	c.StartTLS()
	t.Cleanup(c.Close)
	certFile, keyFile = ours.Issue(t, "broker", "")
	for trusted, arrive := range map[*harness.Authority]int{ours: 1, others: 0} {
		srv := start(t, fmt.Sprintf(`url: %q, interval: "5ms", tls { ca_file: %q, cert_file: %q, key_file: %q }`, c.URL, trusted.File, certFile, keyFile))
		nc := harness.ConnectTo(t, srv.ClientURL())
		trace, _, header := newContext()
		harness.PublishMsg(t, nc, sampled("orders.new", header))
		harness.Flush(t, nc)
		srv.Shutdown()
		if n := len(c.trace(trace)); n != arrive {
			t.Errorf("%d spans reach the collector, want %d", n, arrive)
		}
	}
}

// A server in lame duck mode continues exporting, and sends its pending spans before it ends. [O-33]
func TestLameDuckSendsSpans(t *testing.T) {
	c := newCollector(t)
	srv := harness.StartBinary(t, fmt.Sprintf("lame_duck_grace_period: 0s\ntrace { otlp { url: %q, interval: 1h } }", c.URL))
	nc := harness.Connect(t, srv)
	srv.LameDuck(t)
	harness.WaitUntil(t, "the server is a lame duck", func() bool { return strings.Contains(srv.Log(), "ame duck") })
	trace, _, header := newContext()
	harness.PublishMsg(t, nc, sampled("orders.new", header))
	harness.Flush(t, nc)
	nc.Close()
	<-srv.Done()
	if n := len(c.trace(trace)); n != 1 {
		t.Errorf("%d spans of a message that came in lame duck mode, want 1", n)
	}
}

// BenchmarkFaults measures the delivery of a sampled message, with each fault of the collector and with a working
// collector. [O-32]
func BenchmarkFaults(b *testing.B) {
	for name, respond := range faults {
		b.Run(strings.ReplaceAll(name, " ", "-"), func(b *testing.B) {
			c := newCollector(b)
			c.misbehave(respond)
			oneWay(b, start(b, fmt.Sprintf(`url: %q`, c.URL)))
		})
	}
	b.Run("is-not-there", func(b *testing.B) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			b.Fatal(err)
		}
		url := "http://" + l.Addr().String()
		if err := l.Close(); err != nil {
			b.Fatal(err)
		}
		oneWay(b, start(b, fmt.Sprintf(`url: %q`, url)))
	})
}

// oneWay sends messages to itself, one after the other.
func oneWay(b *testing.B, srv *server.Server) {
	nc := harness.ConnectTo(b, srv.ClientURL())
	sub := harness.Subscribe(b, nc, "orders.>")
	_, _, header := newContext()
	m := sampled("orders.new", header)
	for b.Loop() {
		if err := nc.PublishMsg(m); err != nil {
			b.Fatal(err)
		}
		harness.Next(b, sub)
	}
}

// The midge binary exports spans without a configuration file if the environment says so. It reports the results in
// /metrics, and sends its pending spans before it exits. [O-11] [O-33] [O-34]
func TestCommandInAContainer(t *testing.T) {
	c := newCollector(t)
	t.Setenv("OTEL_TRACES_EXPORTER", "otlp")
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", c.URL)
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "authorization=Bearer%20hidden")
	t.Setenv("OTEL_SERVICE_NAME", "broker")
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
	srv := harness.StartBinary(t, "server_name: ONE")
	nc := harness.Connect(t, srv)
	trace, publisher, header := newContext()
	harness.PublishMsg(t, nc, sampled("orders.new", header))
	harness.WaitUntil(t, "/metrics tells of a span", func() bool {
		_, page := harness.Get(t, srv, "/metrics")
		return strings.Contains(string(page), `midge_otlp_spans_total{result="sent",server_id=`) && strings.Contains(string(page), "midge_otlp_queue_spans") &&
			c.trace(trace) != nil
	})
	c.misbehave(faults["responds 500"])
	harness.PublishMsg(t, nc, sampled("orders.new", header))
	harness.WaitUntil(t, "the log tells of the trouble", func() bool { return strings.Contains(srv.Log(), "it responds with 500") })
	c.misbehave(nil)
	harness.PublishMsg(t, nc, sampled("orders.new", header))
	srv.Stop(t)
	if list := c.trace(trace); len(list) != 2 || checkTree(list, publisher) != "" {
		t.Errorf("%d spans, want 2; %s", len(list), checkTree(list, publisher))
	}
	if log := srv.Log(); strings.Contains(log, "hidden") || strings.Count(log, "it responds with 500") != 1 ||
		!strings.Contains(log, "Spans reach the collector again; lost: 1") {
		t.Errorf("the log shows a secret, or not one line for the trouble and one for its end")
	}
}
