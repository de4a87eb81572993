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

// load returns recorded trace messages of nats-server 2.15 by their traces, those of
// lower positions first.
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
		slices.SortStableFunc(list, ByPosition)
	}
	if len(traces) != want {
		t.Fatalf("%d traces in %s, want %d", len(traces), file, want)
	}
	return traces
}

func mustEnter(t *testing.T, r *Registry, m *trace.Message) IDs {
	t.Helper()
	ids, ok := r.AssignIDs(m, time.Now())
	if !ok {
		t.Fatalf("the trace message %d of %s gets no ids", m.Server.Seq, m.Server.Name)
	}
	return ids
}

// forwarded reports whether a server sent a copy to another under a hop id.
func forwarded(from *trace.Message, hop, to string) bool {
	return slices.ContainsFunc(from.Events, func(e trace.Event) bool {
		return e.Type == trace.EgressType && e.Hop == hop && e.Name == to
	})
}

// Trace messages, four and eight of them for equal messages, become the way that each
// message took. [O-20]
func TestEachMessageTakesItsOwnWay(t *testing.T) {
	for id, list := range load(t, "captured.jsonl", 7) {
		var r Registry
		at := make(map[trace.SpanID]*trace.Message)
		below := make(map[string]bool)
		for _, m := range list {
			ids := mustEnter(t, &r, m)
			if at[ids.Span.SpanID] != nil {
				t.Errorf("trace %s: %s and %s have one id", id, at[ids.Span.SpanID].Server.Name, m.Server.Name)
			}
			at[ids.Span.SpanID] = m
			p, _ := FindPlace(m)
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

// A server from before tracing passes the hop id on as it came, to two leafnodes
// here: they hang below the server that gave it, each with an id of its own.
func TestServersBehindAnOldOne(t *testing.T) {
	for _, list := range load(t, "old-between.jsonl", 1) {
		var r Registry
		made := make(map[string]trace.SpanID)
		for _, m := range list {
			ids := mustEnter(t, &r, m)
			p, _ := FindPlace(m)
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

// The trace message of a server between was lost: what is behind it hangs below the
// server before, unless another exporter may have seen it. [O-21]
func TestLostTraceMessage(t *testing.T) {
	for _, list := range load(t, "lost.jsonl", 1) {
		var alone Registry
		shared := Registry{SeesPartialTraces: true}
		var origin trace.SpanID
		seen := false
		for _, m := range list {
			ids, other := mustEnter(t, &alone, m), mustEnter(t, &shared, m)
			p, _ := FindPlace(m)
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

// A trace message that comes twice, as through two subscriptions, is exported once
// more at most, and ids are never given twice.
func TestRepeatedTraceMessage(t *testing.T) {
	for _, list := range load(t, "lost.jsonl", 1) {
		var r Registry
		given := make(map[trace.SpanID]bool)
		for range 3 {
			ids, ok := r.AssignIDs(list[0], time.Now())
			if ok && given[ids.Span.SpanID] {
				t.Fatalf("the id %v is given twice", ids.Span.SpanID)
			}
			given[ids.Span.SpanID] = true
		}
	}
}

func TestRegisterForgets(t *testing.T) {
	var r Registry
	now := time.Now()
	for id := range 5 {
		for _, list := range load(t, "captured.jsonl", 7) {
			for _, m := range list {
				m.Server.Seq += uint64(id) * 1000
				r.AssignIDs(m, now)
			}
		}
		now = now.Add(generationLifetime)
	}
	if n := len(r.current.assignedIDs) + len(r.older.assignedIDs); n == 0 || n > 2*58 {
		t.Errorf("remembers %d ids of 5 minutes, want those of the last two at most", n)
	}
}

// How a server exports its spans.
type role int

const (
	silent role = iota
	announces
	spokenFor // by somebody with a register
	roles
)

var serverNames = []string{"EAST-1", "EAST-2", "WEST-1", "WEST-2", "EDGE"}

// divisions calls f with every way to give each server a role.
func divisions(first role, f func(roles map[string]role)) {
	given := make(map[string]role)
	var give func(i int)
	give = func(i int) {
		if i == len(serverNames) {
			f(given)
			return
		}
		for r := first; r < roles; r++ {
			given[serverNames[i]] = r
			give(i + 1)
		}
	}
	give(0)
}

// Whichever servers export, by themselves or through somebody who speaks for them:
// there is one tree below the publisher's span, and no id twice.
func TestAnySubsetIsOneTree(t *testing.T) {
	traces := load(t, "captured.jsonl", 7)
	divisions(silent, func(given map[string]role) {
		for id, list := range traces {
			tree, _ := play(t, list, given, false)
			if wrong := broken(tree); wrong != "" {
				t.Fatalf("%v, trace %s: %s", given, id, wrong)
			}
		}
	})
}

// Where somebody speaks for all servers that do not announce, and the others know
// it, each server hangs below the one it had the message from. [O-17]
func TestNestingBesideACollector(t *testing.T) {
	traces := load(t, "captured.jsonl", 7)
	divisions(announces, func(given map[string]role) {
		for id, list := range traces {
			if len(list) > 6 {
				continue // messages alike can be taken for one another
			}
			tree, want := play(t, list, given, true)
			for i := range tree {
				if tree[i] != want[i] {
					t.Fatalf("%v, trace %s: %s hangs below %v, want %v", given, id, list[i].Server.Name, tree[i].parent, want[i].parent)
				}
			}
		}
	})
}

type node struct{ id, parent trace.SpanID }

// play has servers export one trace. The copies carry the announcement of the last
// server above that made one, as servers pass it on. The second result is the way
// that the message really took, in the same ids.
func play(t *testing.T, list []*trace.Message, given map[string]role, collector bool) (tree, way []node) {
	var truth, r Registry
	carried := make(map[trace.SpanID]string)      // the announcement in a server's copies
	called := make(map[trace.SpanID]trace.SpanID) // the id of a server's span; both by its true id
	for _, m := range list {
		real := mustEnter(t, &truth, m)
		self, from := real.Span.SpanID, real.Parent
		msg, announcement := *m, carried[from]
		if announcement != "" {
			msg.Request.Header = maps.Clone(m.Request.Header)
			msg.Request.Header[trace.ParentHeader] = []string{announcement}
			msg.Request.Size += len(trace.ParentHeader) + len(": ") + len(announcement) + len("\r\n")
		}
		p, _ := FindPlace(&msg)
		n := node{id: deriveID("random", self.String()), parent: p.HeaderSpan}
		carried[self] = announcement
		switch given[m.Server.Name] {
		case silent:
			continue
		case spokenFor:
			ids := mustEnter(t, &r, &msg)
			n = node{ids.Span.SpanID, ids.Parent}
		case announces:
			if collector {
				n.parent = p.ParentSpanID()
			}
			a := trace.Announcement{SpanContext: trace.SpanContext{TraceID: p.Trace, SpanID: n.id, Flags: p.Flags}, Position: p.Position}
			carried[self] = a.String()
		}
		called[self] = n.id
		above, ok := called[from]
		if !ok {
			above = from // the publisher's
		}
		tree, way = append(tree, n), append(way, node{n.id, above})
	}
	return tree, way
}

// broken returns why spans are not one tree below the publisher's, "" if they are.
func broken(tree []node) string {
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
		if !strings.HasPrefix(id.String(), "00000000000000a") { // the publishers' in the recordings
			return fmt.Sprintf("a way up ends at %v", id)
		}
	}
	return ""
}
