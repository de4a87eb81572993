package conformance

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
)

// clientKind is the "kind" of a client connection in a trace event.
const clientKind = json.Number("0")

// trace is a trace message that is being normalized. Its ids and times are validated and then removed. The outcome
// lists those that were invalid.
type trace struct {
	normalized      map[string]any
	server          string   // the server's name, not its role
	hop             string   // the original hop id; "" on the first server
	renumberedHop   string   // the hop as the outcome shows it
	missingMembers  []string // members that are absent or invalid
	misplacedEvents []string // events that are out of order
}

// normalizeTraces normalizes the trace messages that one subscription received in a step. It also returns a map from
// original to normalized hop ids.
func (n *normalizer) normalizeTraces(messages []*message) (shown []any, hops map[string]string) {
	var traces []*trace
	for _, m := range messages {
		traces = append(traces, n.normalizeTrace(m))
	}
	hops = renumberHops(traces)
	slices.SortStableFunc(traces, func(a, b *trace) int {
		return cmp.Or(compareHops(a.renumberedHop, b.renumberedHop), cmp.Compare(canonicalJSON(a.normalized), canonicalJSON(b.normalized)))
	})
	for _, t := range traces {
		shown = append(shown, t.normalized)
	}
	return shown, hops
}

func (n *normalizer) normalizeTrace(m *message) *trace {
	var body any
	data, err := m.decompressed()
	if err == nil {
		body, err = decode(data)
	}
	if err != nil {
		return &trace{normalized: map[string]any{"unreadable": "not JSON: " + err.Error()}}
	}
	t := &trace{normalized: normalizeEnvelope(m)}
	if encoding := m.encoding(); encoding != "" {
		t.normalized["encoding"] = encoding
	}
	maps.Copy(t.normalized, asObject(body))
	for _, key := range []string{"server", "request", "events"} {
		if t.normalized[key] == nil {
			t.missingMembers = append(t.missingMembers, key)
		}
	}
	n.normalizeTraceServer(t)
	n.normalizeTraceRequest(t)
	events := t.events()
	for i, event := range events {
		if event := asObject(event); event != nil {
			n.normalizeTraceEvent(t, i, event)
		}
	}
	if len(events) > 0 {
		sortValues(events[1:])
	}
	if t.missingMembers != nil {
		slices.Sort(t.missingMembers)
		t.normalized["missing"] = slices.Compact(t.missingMembers)
	}
	if t.misplacedEvents != nil {
		t.normalized["order"] = t.misplacedEvents
	}
	return t
}

func (t *trace) events() []any           { return asList(t.normalized["events"]) }
func (t *trace) request() map[string]any { return asObject(t.normalized["request"]) }

// normalizeTraceServer reduces the "server" object of a trace message to its name, cluster and domain.
func (n *normalizer) normalizeTraceServer(t *trace) {
	server := asObject(t.normalized["server"])
	t.server = asString(server["name"])
	shown := map[string]any{"name": n.displayName(t.server)}
	for _, key := range []string{"cluster", "domain"} {
		if value, ok := server[key]; ok {
			shown[key] = value
		}
	}
	for _, key := range []string{"id", "host", "ver", "seq", "time"} {
		if server[key] == nil || server[key] == "" {
			t.missingMembers = append(t.missingMembers, "server."+key)
		}
	}
	t.normalized["server"] = shown
}

// normalizeTraceRequest normalizes the "request" object of a trace message. It shortens header values, and adjusts the
// message size to match.
func (n *normalizer) normalizeTraceRequest(t *trace) {
	for key, list := range asObject(t.request()["header"]) {
		values := asList(list)
		for i, value := range values {
			if text, ok := value.(string); ok {
				short := n.normalizeHeaderValue(key, text)
				values[i] = short
				t.adjustMessageSize(len(short) - len(text))
			}
		}
		if key == hopHeader && len(values) > 0 {
			t.hop = asString(values[0])
		}
	}
}

// adjustMessageSize adds bytes, which may be negative, to the reported size of the traced message.
func (t *trace) adjustMessageSize(bytes int) {
	if size, err := strconv.Atoi(fmt.Sprint(t.request()["msgsize"])); err == nil {
		t.request()["msgsize"] = size + bytes
	}
}

// normalizeTraceEvent normalizes the i-th event. Ingress must be first, a mapping second.
func (n *normalizer) normalizeTraceEvent(t *trace, i int, event map[string]any) {
	kind := asString(event["type"])
	if at, err := time.Parse(time.RFC3339Nano, asString(event["ts"])); err != nil || at.Year() < 2020 {
		t.missingMembers = append(t.missingMembers, kind+".ts")
	}
	delete(event, "ts")
	if kind == "in" || kind == "eg" {
		number, _ := event["cid"].(json.Number)
		delete(event, "cid")
		if cid, err := strconv.ParseUint(number.String(), 10, 64); err != nil || cid == 0 {
			t.missingMembers = append(t.missingMembers, kind+".cid")
		} else if event["kind"] == clientKind { // a client's cid must match the one in its INFO
			event["cid"] = n.displayName(cmp.Or(n.clients[clientKey{t.server, cid}], "?"))
		}
	}
	for key, value := range event {
		text, ok := value.(string)
		switch {
		case !ok:
		case key == "name" || key == "acc":
			event[key] = n.displayName(text)
		case slices.Contains([]string{"subj", "sub", "to", "from", "subject"}, key):
			event[key] = normalizeSubject(text)
		case key == "hop" && text == "":
			delete(event, key)
		}
	}
	if (kind == "in") != (i == 0) || (kind == "sm" && i != 1) {
		t.misplacedEvents = append(t.misplacedEvents, fmt.Sprintf("event %d is %q", i, kind))
	}
}
