package conformance

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

func parse[T any](t *testing.T, text string) (v T) {
	t.Helper()
	check(t, json.Unmarshal([]byte(text), &v))
	return v
}

func TestOutcomesAreCompared(t *testing.T) {
	got := outcome{"step": "x", "closed": []any{"a"}}
	for want, diff := range map[string]string{
		`{"step":"x","closed":["a"]}`:                        "",
		`{"any":[{"step":"x"},{"step":"x","closed":["a"]}]}`: "",
		`{"step":"x","closed":["b"]}`:                        `- {"step": "x", "closed": ["b"]}` + "\n" + `+ {"step": "x", "closed": ["a"]}`,
		`{"any":[{"step":"x"},{"step":"y"}]}`:                `- {"step": "x"}` + "\n" + `+ {"step": "x", "closed": ["a"]}`,
	} {
		if have := parse[expectation](t, want).diff(got); have != diff {
			t.Errorf("against %s the difference is %q, want %q", want, have, diff)
		}
	}
}

// If the next step has after_ms, events are assigned to steps by their arrival time. An event that arrives too early
// counts for the current step, even if the runner collects it late. An event that arrives on time is left for the next
// step, even if the current step is slow.
func TestInboxLeavesEventsOfNextStep(t *testing.T) {
	start := time.Now()
	for _, c := range []struct{ expected, fromSecond, want int }{{0, 2, 2}, {1, 0, 1}, {1, 3, 3}, {9, 0, 4}} {
		in := newInbox()
		for second := range 4 {
			in.events = append(in.events, event{arrival: start.Add(time.Duration(second) * time.Second)})
		}
		taken := in.popEvents(c.expected, start.Add(time.Duration(c.fromSecond)*time.Second))
		if len(taken) != c.want || len(in.peek()) != 4-c.want {
			t.Errorf("%+v: %d are taken and %d left", c, len(taken), len(in.peek()))
		}
	}
}

func TestMessageIsNormalized(t *testing.T) {
	m := &message{
		subject: "_GR_.ab.cd._INBOX.x.y", reply: "_R_.abc.def", data: []byte(`{"seq":1,"ts":"now"}`),
		headers: []header{{"b", "1"}, {"A", "2"}, {"b", "0"}, {"Nats-Request-Info", `{"acc":"X","rtt":12}`}},
	}
	const want = `{"data":{"seq":1},"hdr":["A: 2","Nats-Request-Info: {acc=X}","b: 1","b: 0"],"reply":"_R_.*","subj":"_INBOX.*"}`
	if got := canonicalJSON(newNormalizer(nil).normalizeMessage(m, nil, nil)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// traceOf returns the trace message of a server that has sent a message on to others.
func traceOf(server, hop string, hops int, events ...string) string {
	headers := `"Nats-Trace-Dest":["t"]`
	if hop != "" {
		headers += fmt.Sprintf(`,"Nats-Trace-Hop":[%q]`, hop)
	}
	return fmt.Sprintf(`{"server":{"name":%q,"id":"I","host":"h","ver":"v","seq":1,"time":"2026-01-01T00:00:00Z"},`+
		`"request":{"header":{%s},"msgsize":10},"hops":%d,"events":[%s]}`, server, headers, hops, strings.Join(events, ","))
}

const ingress = `{"type":"in","ts":"2026-01-01T00:00:00Z","kind":0,"cid":7,"acc":"A","subj":"x"}`

func egress(name, hop string) string {
	return fmt.Sprintf(`{"type":"eg","ts":"2026-01-01T00:00:00Z","kind":1,"cid":8,"name":%q,"hop":%q}`, name, hop)
}

func normalizeTraces(traces ...string) string {
	n := newNormalizer(nil)
	n.clients[clientKey{"A", 7}] = "pub"
	var messages []*message
	for _, text := range traces {
		messages = append(messages, &message{subject: "t", data: []byte(text)})
	}
	shown, _ := n.normalizeTraces(messages)
	return canonicalJSON(shown)
}

func TestHopOrderDoesNotMatter(t *testing.T) {
	one := normalizeTraces(traceOf("A", "", 2, ingress, egress("B", "1"), egress("C", "2")),
		traceOf("B", "1", 1, ingress, egress("L", "1.1")), traceOf("L", "1.1", 0, ingress), traceOf("C", "2", 0, ingress))
	other := normalizeTraces(traceOf("C", "1", 0, ingress), traceOf("L", "2.1", 0, ingress),
		traceOf("A", "", 2, ingress, egress("C", "1"), egress("B", "2")), traceOf("B", "2", 1, ingress, egress("L", "2.1")))
	if one != other {
		t.Errorf("not the same:\n%s\n%s", one, other)
	}
}

func TestNormalizingHidesNoFault(t *testing.T) {
	right := traceOf("A", "", 2, ingress, egress("B", "1"), egress("C", "2"))
	for _, fault := range [][2]string{
		{`"hop":"2"`, `"hop":"3"`}, {`"hop":"2"`, `"hop":"1"`}, {`"hop":"2"`, `"hop":"0"`}, {`"hops":2`, `"hops":1`},
		{`"cid":7`, `"cid":9`}, {`"cid":8`, `"cid":0`}, {`"kind":0`, `"kind":1`}, {`"seq":1,`, ``},
		{`2026-01-01T00:00:00Z","kind"`, `never","kind"`}, {`"msgsize":10`, `"msgsize":11`},
		{`"acc":"A"`, `"acc":"B"`}, {`"request"`, `"extra":1,"request"`}, {`"subj":"x"`, `"subj":"y"`},
		{ingress + "," + egress("B", "1"), egress("B", "1") + "," + ingress},
	} {
		if normalizeTraces(strings.Replace(right, fault[0], fault[1], 1)) == normalizeTraces(right) {
			t.Errorf("%s in the place of %s is not noticed", fault[1], fault[0])
		}
	}
}
