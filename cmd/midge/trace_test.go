package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

// The trace messages of two servers. The client is connected to A, which forwards the message to B.
const (
	traceOfA = `{"server":{"name":"A","ver":"2.15.2"},"request":{"msgsize":5},"hops":1,"events":[
		{"type":"in","ts":"2026-01-01T00:00:00Z","kind":0,"cid":1,"acc":"$G","subj":"foo"},
		{"type":"eg","ts":"2026-01-01T00:00:00.001Z","kind":1,"cid":2,"name":"B","hop":"1"}]}`
	traceOfB = `{"server":{"name":"B","ver":"2.15.2"},"request":{"header":{"Nats-Trace-Hop":["1"]},"msgsize":5},"events":[
		{"type":"in","ts":"2026-01-01T00:00:00.002Z","kind":1,"cid":3,"name":"A","acc":"$G","subj":"foo"},
		{"type":"eg","ts":"2026-01-01T00:00:00.003Z","kind":0,"cid":4,"name":"app","sub":"foo"}]}`
)

func bothTraces(publishedMsg) []string { return []string{traceOfA, traceOfB} }

// runTrace runs midge trace against the fake server at url, and returns the exit status and the output.
func runTrace(t *testing.T, url string, args ...string) (status int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	p := &program{name: "midge", stdout: &out, stderr: &errs, getenv: func(string) string { return "" }}
	status = p.run(append([]string{"trace", "--server", url}, args...))
	return status, out.String(), errs.String()
}

// If all servers respond to the first probe (a trace-only copy of the message), that probe is the result. The command
// delivers nothing and sends no further message.
func TestTraceOnlyIsOneMessage(t *testing.T) {
	f, url := newFakeNATS(t, "2.15.2", bothTraces)
	status, out, errs := runTrace(t, url, "foo", "hello", "--header", "K: v")
	if status != 0 || errs != "" {
		t.Fatalf("status %d, stderr %s", status, errs)
	}
	for _, want := range []string{`"A"`, `"B"`, `"app"`} {
		if !strings.Contains(out, want) {
			t.Errorf("no %s in\n%s", want, out)
		}
	}
	got := f.messages()
	if len(got) != 1 {
		t.Fatalf("%d messages, want 1", len(got))
	}
	h := got[0].header
	if got[0].payload != "hello" || h.Get("K") != "v" || h.Get("Nats-Trace-Only") != "true" || h.Get("Accept-Encoding") != "snappy" {
		t.Errorf("published %+v", got[0])
	}
}

// The answer and its remedy come before the tree. [I-1]
func TestTraceGivesAnswerFirst(t *testing.T) {
	const sub = `"sub":"foo"`
	for want, ofB := range map[string]string{
		"Outcome: would reach 1 receiver\n\n": traceOfB,
		`Outcome: would reach nobody: client "app" on server "B" subscribes to it, but its user may not receive this subject` +
			"\nNext: Allow ": strings.Replace(
			traceOfB, sub, sub+`,"error":"Not delivered because subscription denies this subject"`, 1),
		`Outcome: unknown: the trace shows no receiver in account "B"`: strings.Replace(traceOfB, `"type":"eg"`, `"type":"si","acc":"B"`, 1),
	} {
		_, url := newFakeNATS(t, "2.15.2", func(publishedMsg) []string { return []string{traceOfA, ofB} })
		_, out, errs := runTrace(t, url, "foo")
		if _, answer, _ := strings.Cut(out, "\n"); !strings.HasPrefix(answer, want) {
			t.Errorf("want %s, got\n%s%s", want, out, errs)
		}
	}
}

// --mermaid prints the path as a Mermaid diagram.
func TestTraceAsDiagram(t *testing.T) {
	_, url := newFakeNATS(t, "2.15.2", bothTraces)
	status, out, errs := runTrace(t, url, "foo", "--mermaid")
	if status != 0 || errs != "" {
		t.Fatalf("status %d, stderr %s", status, errs)
	}
	if !strings.HasPrefix(out, "flowchart LR\n") || strings.Count(out, "-->") != 3 || !strings.Contains(out, "app") {
		t.Errorf("no diagram from the client over A and B to app:\n%s", out)
	}
	if status, out, errs := runTrace(t, url, "foo", "--mermaid", "--json"); status == 0 || !strings.Contains(out+errs, "mermaid") {
		t.Errorf("two forms at once: status %d, %s%s", status, out, errs)
	}
}

// Server B learns of the inbox subscription late, so it responds only to the second probe. The real message is
// published only after that.
func TestTraceDeliverAfterInterestIsEverywhere(t *testing.T) {
	f, url := newFakeNATS(t, "2.15.2", func(p publishedMsg) []string {
		if p.n == 1 {
			return []string{traceOfA}
		}
		return bothTraces(p)
	})
	status, _, errs := runTrace(t, url, "foo", "hello", "--deliver", "--reply", "responses")
	if status != 0 {
		t.Fatalf("status %d, stderr %s", status, errs)
	}
	got := f.messages()
	if len(got) != 3 {
		t.Fatalf("%d messages, want 2 probes and the message", len(got))
	}
	dests := map[string]bool{}
	for i, m := range got {
		last := i == len(got)-1
		if only := m.header.Get("Nats-Trace-Only") != ""; only == last {
			t.Errorf("message %d: trace only %v", i, only)
		}
		if (m.reply == "responses") != last {
			t.Errorf("message %d: reply %q", i, m.reply)
		}
		dests[m.header.Get("Nats-Trace-Dest")] = true
	}
	if len(dests) != 3 {
		t.Errorf("trace destinations are shared: %v", dests)
	}
}

// A server that never sends a trace does not keep the real message from being published.
func TestTraceDeliversPastSilentServer(t *testing.T) {
	f, url := newFakeNATS(t, "2.15.2", func(publishedMsg) []string { return []string{traceOfA} })
	status, out, errs := runTrace(t, url, "foo", "--deliver", "--timeout", "1s")
	if status != exitNotDone || !strings.Contains(out, "missing") {
		t.Fatalf("status %d, stderr %s, stdout %s", status, errs, out)
	}
	got := f.messages()
	if last := got[len(got)-1]; last.header.Get("Nats-Trace-Only") != "" {
		t.Error("the message itself was not published")
	}
}

// A request to one of the server's own services is sent once, without probes, because the service would execute each
// probe.
func TestTraceOfServerServiceIsSentOnce(t *testing.T) {
	f, url := newFakeNATS(t, "2.15.2", bothTraces)
	if status, _, errs := runTrace(t, url, "$JS.API.INFO", "--deliver"); status != 0 {
		t.Fatalf("status %d, stderr %s", status, errs)
	}
	if got := f.messages(); len(got) != 1 {
		t.Errorf("%d messages, want 1", len(got))
	}
}

func TestTraceJSON(t *testing.T) {
	f, url := newFakeNATS(t, "2.15.2", bothTraces)
	status, out, errs := runTrace(t, url, "foo", "--json")
	var got struct {
		Subject  string
		Complete bool
		Messages []struct{ Server struct{ Name string } }
	}
	if err := json.Unmarshal([]byte(out), &got); status != 0 || err != nil {
		t.Fatalf("status %d, %v, stderr %s", status, err, errs)
	}
	if got.Subject != "foo" || !got.Complete || len(got.Messages) != 2 || got.Messages[1].Server.Name != "B" {
		t.Errorf("got %+v", got)
	}
	if e := f.messages()[0].header.Get("Accept-Encoding"); e != "" {
		t.Errorf("asked for %s, and would have to print it", e)
	}
}

// Every error message includes advice on how to fix the problem.
func TestTraceFailures(t *testing.T) {
	silent := func(publishedMsg) []string { return nil }
	for _, c := range []struct {
		name, version string
		respond       func(publishedMsg) []string
		args          []string
		want          []string
	}{
		{"old server", "2.9.10", silent, []string{"foo"}, []string{`server "fake" (version "2.9.10") has no message tracing`, "nothing was published"}},
		{"no trace", "2.15.2", silent, []string{"foo", "--timeout", "100ms"}, []string{`trace "foo": no trace came back from server "fake"`, "system account"}},
		{"inbox denied", "2.15.2", func(p publishedMsg) []string {
			return []string{`-ERR 'Permissions Violation for Publish to "` + p.header.Get("Nats-Trace-Dest") + `"'`}
		}, []string{"foo"}, []string{"the server refused", "--inbox-prefix"}},
		{"wildcard", "2.15.2", silent, []string{"foo.*"}, []string{`"foo.*" is not a subject to publish to`, "such as orders.new"}},
		{"words", "2.15.2", silent, []string{"foo", "a", "b"}, []string{"got 3 words", "quote a payload"}},
		{"header", "2.15.2", silent, []string{"foo", "--header", "x"}, []string{`header "x" is not key:value`}},
		{"own header", "2.15.2", silent, []string{"foo", "--header", "Nats-Trace-Only:1"}, []string{"is set by this command"}},
		{"header injection", "2.15.2", silent, []string{"foo", "--header", "a:b\r\nc:d"}, []string{"is not key:value"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f, url := newFakeNATS(t, c.version, c.respond)
			status, out, errs := runTrace(t, url, c.args...)
			if status != 1 || out != "" {
				t.Errorf("status %d, stdout %q", status, out)
			}
			for _, want := range c.want {
				if !strings.Contains(errs, want) {
					t.Errorf("no %q in\n%s", want, errs)
				}
			}
			if c.version == "2.9.10" && len(f.messages()) > 0 {
				t.Error("an old server would have delivered the message")
			}
		})
	}
}

// A denied publish still has a trace, which tells more than the -ERR.
func TestTraceOfDeniedPublish(t *testing.T) {
	denied := `{"server":{"name":"A"},"request":{},"events":[{"type":"in","ts":"2026-01-01T00:00:00Z","kind":0,"cid":1,
		"acc":"$G","subj":"foo","error":"Permissions Violation for Publish to \"foo\""}]}`
	_, url := newFakeNATS(t, "2.15.2", func(publishedMsg) []string {
		return []string{`-ERR 'Permissions Violation for Publish to "foo"'`, denied}
	})
	status, out, errs := runTrace(t, url, "foo")
	if status != 0 || !strings.Contains(out, "Permissions Violation") {
		t.Errorf("status %d, stdout %s, stderr %s", status, out, errs)
	}
}

func TestWithoutPassword(t *testing.T) {
	for in, want := range map[string]string{
		"nats://u:p@a:1,tls://b:2": "nats://a:1,tls://b:2",
		"tok@en@a":                 "a",
		"a:4222":                   "a:4222",
	} {
		if got := withoutPassword(in); got != want {
			t.Errorf("withoutPassword(%q) = %q, want %q", in, got, want)
		}
	}
}
