package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// With --follow, the message's stream events are printed after the trace, including events that arrived before the
// trace.
func TestTraceFollows(t *testing.T) {
	_, url := newFakeNATS(t, "2.15.2", func(p publishedMsg) []string {
		if p.header.Get("Nats-Trace-Only") != "" {
			return []string{traceOfA, traceOfB}
		}
		return []string{
			`{"server":{"name":"A"},"js":{"type":"deliver","ts":"2026-01-01T00:00:01Z","acc":"$G","stream":"S","seq":7,` +
				`"subject":"foo","consumer":"c","deliveries":1}}`,
			traceOfA, traceOfB,
			`{"server":{"name":"A"},"js":{"type":"expire","ts":"2026-01-01T00:01:00Z","acc":"$G","stream":"S","seq":7,"subject":"foo"}}`,
		}
	})
	status, out, errs := runTrace(t, url, "foo", "--deliver", "--follow", "300ms")
	if status != exitNotDone || errs != "" {
		t.Fatalf("status %d, stderr %s", status, errs)
	}
	_, after, _ := strings.Cut(out, "Events in streams")
	for _, want := range []string{
		`00:00:01.000  deliver         message 7 of stream "S" on server "A", consumer "c", delivery 1` + "\n",
		`00:01:00.000  expire          message 7 of stream "S" on server "A"` + "\n",
		"\nAcknowledged by 0 of 1 consumer; `c` may or may not have acknowledged it; what other consumers of `S` did with it is unknown.\n",
	} {
		if !strings.Contains(after, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	page := filepath.Join(t.TempDir(), "trace.html")
	status, _, errs = runTrace(t, url, "foo", "--deliver", "--follow", "300ms", "--html", page)
	if status != exitNotDone {
		t.Errorf("status %d, stderr %s", status, errs)
	}
	if text, err := os.ReadFile(page); err != nil || !strings.Contains(string(text), `<bdi>c</bdi>`) || !strings.Contains(string(text), "expired") {
		t.Errorf("the page does not say what became of the message, %v:\n%s", err, text)
	}
	status, out, _ = runTrace(t, url, "foo", "--deliver", "--follow", "300ms", "--json")
	if status != exitNotDone || strings.Count(out, `"js":{"type"`) != 2 {
		t.Errorf("status %d, as JSON:\n%s", status, out)
	}
	status, _, errs = runTrace(t, url, "foo", "--follow", "1s")
	if status == 0 || !strings.Contains(errs, "--deliver") {
		t.Errorf("without delivery: status %d, %s", status, errs)
	}
}
