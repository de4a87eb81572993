package core

import (
	"fmt"
	"testing"
)

// The headers of tracing systems decide whether a request is sampled, with the same rules as in nats-server.
// [ADR-3]
func TestFindSamplingHeaders(t *testing.T) {
	const trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-"
	for hdr, want := range map[string]string{
		"Uber-Trace-Id: a:b:c:1": "[{Uber-Trace-Id a:b:c:1}]", "Uber-Trace-Id: a:b:c:0": "[]", "Uber-Trace-Id: a:b:c:2": "[]",
		"uber-trace-id: a:b:c:11": "[{uber-trace-id a:b:c:11}]", "Uber-Trace-Id: a:b:c:x": "[]", "Uber-Trace-Id: 1": "[]",
		"X-B3-Sampled: 1": "[{X-B3-Sampled 1}]", "X-B3-Sampled: 0": "[]", "X-B3-Sampled: true": "[]",
		"X-B3-TraceId: t": "[{X-B3-TraceId t}]", "X-B3-TraceId: t\r\nX-B3-Sampled: 0": "[]", "X-B3-SpanId: s": "[]",
		"X: y\r\nX-B3-Sampled: 1\r\nX-B3-SpanId: s": "[{X-B3-Sampled 1} {X-B3-SpanId s}]",
		"X-B3-Sampled: 0\r\nUber-Trace-Id: a:b:c:1": "[{Uber-Trace-Id a:b:c:1}]",
		"B3: t-s-1-p": "[{B3 t-s-1-p}]", "b3: d": "[{b3 d}]", "B3: 0": "[]", "B3: t-s-0-p": "[]", "B3: t-s": "[{B3 t-s}]",
		"Traceparent: " + trace + "01\r\nTracestate: q": "[{Traceparent " + trace + "01} {Tracestate q}]",
		"Traceparent: " + trace + "00":                  "[]", "Traceparent: x": "[]", "Other: 1": "[]", "": "[]", "no colon": "[]",
	} {
		if got := fmt.Sprint(FindSamplingHeaders([]byte("NATS/1.0\r\n" + hdr + "\r\n\r\n"))); got != want {
			t.Errorf("%q: %s, want %s", hdr, got, want)
		}
	}
}

// FindSamplingHeaders must handle arbitrary header blocks.
func FuzzFindSamplingHeaders(f *testing.F) {
	f.Add([]byte("NATS/1.0\r\nB3: t-s-1\r\n\r\n"))
	f.Add([]byte("NATS/1.0\r\nUber-Trace-Id:1:2:3:4\r\n"))
	f.Fuzz(func(t *testing.T, hdr []byte) {
		if n := len(FindSamplingHeaders(hdr)); n > maxSamplingFields {
			t.Errorf("%d lines", n)
		}
	})
}
