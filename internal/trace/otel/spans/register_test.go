package spans

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/trace"
)

// load returns the recorded nats-server 2.15 trace messages in a file, grouped by trace id. Within a trace, the
// messages of upstream servers come first.
func load(t testing.TB, file string, want int) map[trace.TraceID][]*trace.Message {
	t.Helper()
	data, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	traces := make(map[trace.TraceID][]*trace.Message)
	for line := range bytes.Lines(data) {
		m, err := trace.Parse(line, "")
		if err != nil {
			t.Fatal(err)
		}
		c, ok := m.Request.Context()
		if !ok {
			t.Fatalf("%s has no context: %s", m.Server.Name, line)
		}
		traces[c.TraceID] = append(traces[c.TraceID], m)
	}
	for _, list := range traces {
		slices.SortStableFunc(list, CompareHopCount)
	}
	if len(traces) != want {
		t.Fatalf("%d traces in %s, want %d", len(traces), file, want)
	}
	return traces
}

func mustAssignIDs(t *testing.T, r *Registry, m *trace.Message) IDs {
	t.Helper()
	ids, ok := r.assignIDsOf(m, time.Now())
	if !ok {
		t.Fatalf("the trace message %d of %s gets no ids", m.Server.Seq, m.Server.Name)
	}
	return ids
}

// forwarded reports whether a trace message shows that its server forwarded the message to the named server with the
// given hop id.
func forwarded(from *trace.Message, hop, to string) bool {
	return slices.ContainsFunc(from.Events, func(e trace.Event) bool {
		return e.Type == trace.EgressType && e.Hop == hop && e.Name == to
	})
}

// The spans reproduce the path that each message took, even if four or eight identical messages were published under
// the same span. [O-20]
func TestSpansFollowEachMessagePath(t *testing.T) {
	for id, list := range load(t, "captured.jsonl", 7) {
		var r Registry
		at := make(map[trace.SpanID]*trace.Message)
		below := make(map[string]bool)
		for _, m := range list {
			ids := mustAssignIDs(t, &r, m)
			if at[ids.Span.SpanID] != nil {
				t.Errorf("trace %s: %s and %s have one id", id, at[ids.Span.SpanID].Server.Name, m.Server.Name)
			}
			at[ids.Span.SpanID] = m
			p, _ := FindTracePosition(m)
			if p.Position == trace.Origin {
				if ids.Parent != p.HeaderSpan {
					t.Errorf("trace %s: %s is not below the publisher", id, m.Server.Name)
				}
				continue
			}
			from := at[ids.Parent]
			if from == nil || !forwarded(from, p.Position, m.Server.Name) || from.Server.Name != m.Ingress().Name {
				t.Errorf("trace %s: %s at %s hangs below %v, which did not forward to it", id, m.Server.Name, p.Position, ids.Parent)
			}
			child := ids.Parent.String() + " " + p.Position
			if below[child] {
				t.Errorf("trace %s: two servers at %s below one", id, p.Position)
			}
			below[child] = true
		}
	}
}

// A server that is too old to support tracing forwards the hop id unchanged, here to two leafnodes. The spans of both
// leafnodes get distinct ids, and their parent is the span of the server that assigned the hop id.
func TestServersBehindServerWithoutTracing(t *testing.T) {
	for _, list := range load(t, "old-between.jsonl", 1) {
		var r Registry
		made := make(map[string]trace.SpanID)
		for _, m := range list {
			ids := mustAssignIDs(t, &r, m)
			p, _ := FindTracePosition(m)
			want := made["EAST-1"]
			switch m.Server.Name {
			case "EAST-1":
				want = p.HeaderSpan
			case "WEST-1":
				want = made["WEST-2"]
			}
			if ids.Parent != want {
				t.Errorf("%s hangs below %v, want %v", m.Server.Name, ids.Parent, want)
			}
			made[m.Server.Name] = ids.Span.SpanID
		}
		if made["EDGE"] == made["EDGE-2"] {
			t.Errorf("both leafnodes have the id %v", made["EDGE"])
		}
	}
}

// If the trace message of an intermediate server is lost, the span of the next server becomes a child of the nearest
// upstream server's span. With SeesPartialTraces it keeps the missing span as its parent, because another exporter may
// have seen that trace message. [O-21]
func TestLostTraceMessage(t *testing.T) {
	for _, list := range load(t, "lost.jsonl", 1) {
		var alone Registry
		shared := Registry{SeesPartialTraces: true}
		var origin trace.SpanID
		seen := false
		for _, m := range list {
			ids, other := mustAssignIDs(t, &alone, m), mustAssignIDs(t, &shared, m)
			p, _ := FindTracePosition(m)
			switch p.Position {
			case trace.Origin:
				origin = ids.Span.SpanID
			case "1.1":
				seen = true
				if ids.Parent != origin {
					t.Errorf("%s hangs below %v, want %v", m.Server.Name, ids.Parent, origin)
				}
				if other.Parent != p.ParentSpanID() {
					t.Errorf("%s hangs below %v, want %v, which another exporter has seen", m.Server.Name, other.Parent, p.ParentSpanID())
				}
			}
		}
		if !seen {
			t.Error("no server at 1.1")
		}
	}
}

// A trace message may arrive more than once, for example through two subscriptions. It is then exported at most one
// more time, and no span id is assigned twice.
func TestRepeatedTraceMessage(t *testing.T) {
	for _, list := range load(t, "lost.jsonl", 1) {
		var r Registry
		given := make(map[trace.SpanID]bool)
		for range 3 {
			ids, ok := r.assignIDsOf(list[0], time.Now())
			if ok && given[ids.Span.SpanID] {
				t.Fatalf("the id %v is given twice", ids.Span.SpanID)
			}
			given[ids.Span.SpanID] = true
		}
	}
}

func TestRegistryForgetsOldIDs(t *testing.T) {
	var r Registry
	now := time.Now()
	for id := range 5 {
		for _, list := range load(t, "captured.jsonl", 7) {
			for _, m := range list {
				m.Server.Seq += uint64(id) * 1000
				r.assignIDsOf(m, now)
			}
		}
		now = now.Add(generationLifetime)
	}
	if n := len(r.current.assignedIDs) + len(r.older.assignedIDs); n == 0 || n > 2*58 {
		t.Errorf("remembers %d ids of 5 minutes, want those of the last two at most", n)
	}
}

// role says how a server's spans are exported: not at all, by the server itself (which announces its span id to the
// next server), or by an external exporter.
type role int

const (
	exportsNothing role = iota
	exportsOwnSpans
	usesExternalExporter // exported by an external exporter that uses a Registry
	numRoles
)

var serverNames = []string{"EAST-1", "EAST-2", "WEST-1", "WEST-2", "EDGE"}

// forEachRoleAssignment calls f with every way to give each server a role.
func forEachRoleAssignment(first role, f func(roles map[string]role)) {
	given := make(map[string]role)
	var give func(i int)
	give = func(i int) {
		if i == len(serverNames) {
			f(given)
			return
		}
		for r := first; r < numRoles; r++ {
			given[serverNames[i]] = r
			give(i + 1)
		}
	}
	give(0)
}

// The spans form one tree under the publisher's span and have unique ids, no matter which servers export their own
// spans, use an external exporter, or export nothing.
func TestAnySubsetIsOneTree(t *testing.T) {
	traces := load(t, "captured.jsonl", 7)
	forEachRoleAssignment(exportsNothing, func(given map[string]role) {
		for id, list := range traces {
			tree, _ := simulateExport(t, list, given, false)
			if wrong := findTreeDefect(tree); wrong != "" {
				t.Fatalf("%v, trace %s: %s", given, id, wrong)
			}
		}
	})
}

// Suppose that an external exporter covers every server that does not export its own spans, and that the remaining
// servers know this. Then the parent of each server's span is the span of the server that forwarded the message to it.
// [O-17]
func TestNestingWithExternalExporter(t *testing.T) {
	traces := load(t, "captured.jsonl", 7)
	forEachRoleAssignment(exportsOwnSpans, func(given map[string]role) {
		for id, list := range traces {
			if len(list) > 6 {
				continue // identical messages can be confused with each other
			}
			tree, want := simulateExport(t, list, given, true)
			for i := range tree {
				if tree[i] != want[i] {
					t.Fatalf("%v, trace %s: %s hangs below %v, want %v", given, id, list[i].Server.Name, tree[i].parent, want[i].parent)
				}
			}
		}
	})
}

type node struct{ id, parent trace.SpanID }

// simulateExport simulates the export of one trace by servers with the given roles. As on real servers, a forwarded
// message carries the span id announced by the nearest upstream server that announced one. The first result holds the
// exported spans. The second holds the path that the message really took, with the same span ids.
func simulateExport(t *testing.T, list []*trace.Message, given map[string]role, collector bool) (tree, way []node) {
	var truth, r Registry
	carried := make(map[trace.SpanID]string)      // the announcement that each server forwards
	called := make(map[trace.SpanID]trace.SpanID) // each server's exported span id; both maps are keyed by its id in truth
	for _, m := range list {
		real := mustAssignIDs(t, &truth, m)
		self, from := real.Span.SpanID, real.Parent
		msg, announcement := *m, carried[from]
		if announcement != "" {
			msg.Request.Header = maps.Clone(m.Request.Header)
			msg.Request.Header[trace.ParentHeader] = []string{announcement}
			msg.Request.Size += len(trace.ParentHeader) + len(": ") + len(announcement) + len("\r\n")
		}
		p, _ := FindTracePosition(&msg)
		n := node{id: deriveSpanID("random", self.String()), parent: p.HeaderSpan}
		carried[self] = announcement
		switch given[m.Server.Name] {
		case exportsNothing:
			continue
		case usesExternalExporter:
			ids := mustAssignIDs(t, &r, &msg)
			n = node{ids.Span.SpanID, ids.Parent}
		case exportsOwnSpans:
			if collector {
				n.parent = p.ParentSpanID()
			}
			a := trace.Announcement{SpanContext: trace.SpanContext{TraceID: p.Trace, SpanID: n.id, Flags: p.Flags}, Position: p.Position}
			carried[self] = a.String()
		}
		called[self] = n.id
		above, ok := called[from]
		if !ok {
			above = from // the publisher's span
		}
		tree, way = append(tree, n), append(way, node{n.id, above})
	}
	return tree, way
}

// findTreeDefect returns the reason why the spans do not form one tree under the publisher's span, or "" if they do.
func findTreeDefect(tree []node) string {
	parent := make(map[trace.SpanID]trace.SpanID)
	for _, n := range tree {
		if _, twice := parent[n.id]; twice {
			return fmt.Sprintf("the id %v is there twice", n.id)
		}
		parent[n.id] = n.parent
	}
	for id := range parent {
		for range tree {
			if up, ok := parent[id]; ok {
				id = up
			}
		}
		if !strings.HasPrefix(id.String(), "00000000000000a") { // the prefix of publishers' span ids in the recordings
			return fmt.Sprintf("a way up ends at %v", id)
		}
	}
	return ""
}

// The spans of outsiders form one tree across a private domain: for identical messages, although the domain redacts a
// header and removes another, and if it is silent. [D-11]
func TestOneTreeAcrossDomain(t *testing.T) {
	seq := uint64(0)
	message := func(server, hop, secret, to, nextHop string) *trace.Message {
		seq++
		m := &trace.Message{
			Server: trace.ServerInfo{Name: server, ID: server, Seq: seq},
			Request: trace.Request{Size: 500, Header: map[string][]string{
				"traceparent": {"00-4bf92f3577b34da6a3ce929d0e0e4736-b7ad6b7169203331-01"}, "Authorization": {secret},
			}},
			Events: []trace.Event{{Type: trace.InType, Time: time.Unix(int64(seq), 0)}, {Type: trace.EgressType, Name: to, Hop: nextHop}},
		}
		name, value := trace.ViewHeader, "full"
		if hop != "" {
			name = trace.HopHeader
			value = hop
			m.Events[0].Kind = trace.Leaf
		}
		m.Request.Header[name] = []string{value}
		m.Request.Size += len(name + ": " + value + "\r\n")
		return m
	}
	for _, partial := range []bool{false, true} {
		for _, secret := range []string{"s", trace.Redacted} {
			r := &Registry{SeesPartialTraces: partial}
			for i := range 4 {
				exit := fmt.Sprint("1.48201937", i)
				hub := message("HUB", "1", secret, "WEST", exit)
				hub.Server = trace.ServerInfo{Name: "HUB", Cluster: "acme"}
				east, inside := mustAssignIDs(t, r, message("EAST", "", "s", "HUB", "1")), mustAssignIDs(t, r, hub)
				if west := mustAssignIDs(t, r, message("WEST", exit, "s", "", "")); inside.Parent != east.Span.SpanID || west.Parent != inside.Span.SpanID {
					t.Errorf("partial %v, header %q: the spans of message %d are no chain", partial, secret, i)
				}
			}
		}
		r := &Registry{SeesPartialTraces: partial}
		east := mustAssignIDs(t, r, message("EAST", "", "s", "HUB", "1"))
		if west := mustAssignIDs(t, r, message("WEST", "1.482019374", "s", "", "")); west.Parent != east.Span.SpanID {
			t.Errorf("partial %v: the span behind a silent domain is not below the one before it", partial)
		}
	}
}

// assignIDsOf is like AssignIDs, and also returns false if m has no trace context.
func (r *Registry) assignIDsOf(m *trace.Message, now time.Time) (IDs, bool) {
	p, ok := FindTracePosition(m)
	if !ok {
		return IDs{}, false
	}
	return r.AssignIDs(m, &p, now)
}
