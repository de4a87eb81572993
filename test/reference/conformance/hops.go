package conformance

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// maxHopDepth limits the recursion through trace messages, in case their hop ids form a cycle.
const maxHopDepth = 12

// hopTree is the trace messages of one traced message.
type hopTree struct {
	byHop      map[string]*trace // by the hop id that the server sent
	renumbered map[string]string // maps each original hop id to its normalized id
}

// renumberHops gives the hops deterministic ids, and returns a map from old to new ids. A server may number its
// outgoing hops in any order, so they are sorted by their downstream events. renumberHops also checks that each
// server's hops are numbered 1 to n. It changes nothing if the traces belong to several messages.
func renumberHops(traces []*trace) map[string]string {
	tree := hopTree{byHop: make(map[string]*trace), renumbered: make(map[string]string)}
	for _, t := range traces {
		if tree.byHop[t.hop] != nil {
			return nil
		}
		tree.byHop[t.hop] = t
	}
	origin := tree.byHop[""]
	if origin == nil {
		return nil
	}
	tree.renumber(origin, 0)
	for _, t := range traces {
		if t.renumberedHop != "" {
			asObject(t.request()["header"])[hopHeader] = []any{t.renumberedHop}
			t.adjustMessageSize(len(t.renumberedHop) - len(t.hop))
		}
		// Sort the events again, because their order depends on the hop ids.
		sortAdjacentWithSameKey(t.events(), func(event any) string {
			if asObject(event)["hop"] == nil {
				return ""
			}
			return "hop"
		})
	}
	return tree.renumbered
}

// renumber assigns new ids to the outgoing hops of t and, recursively, to all hops downstream.
func (tree hopTree) renumber(t *trace, depth int) {
	events := t.hopEvents()
	var received, proper []string
	signatures := make(map[string]string)
	for i, event := range events {
		hop := asString(event["hop"])
		received, proper = append(received, hop), append(proper, childHop(t.hop, i))
		signatures[hop] = tree.eventSignature(event, depth)
	}
	slices.Sort(received)
	slices.Sort(proper)
	if !slices.Equal(received, proper) {
		t.normalized["hop_error"] = received
	}
	slices.SortStableFunc(events, func(a, b map[string]any) int {
		return cmp.Compare(signatures[asString(a["hop"])], signatures[asString(b["hop"])])
	})
	for i, event := range events {
		hop, renumbered := asString(event["hop"]), childHop(t.renumberedHop, i)
		tree.renumbered[hop], event["hop"] = renumbered, renumbered
		if child := tree.byHop[hop]; child != nil && child != t && depth < maxHopDepth {
			child.renumberedHop = renumbered
			tree.renumber(child, depth+1)
		}
	}
}

// eventSignature returns a sort key that describes an event and all events downstream of it, without hop ids.
func (tree hopTree) eventSignature(event map[string]any, depth int) string {
	return canonicalJSON(withoutMember(event, "hop")) + tree.traceSignature(tree.byHop[asString(event["hop"])], depth+1)
}

func (tree hopTree) traceSignature(t *trace, depth int) string {
	if t == nil || depth > maxHopDepth {
		return "-"
	}
	shown, request := maps.Clone(t.normalized), maps.Clone(t.request())
	request["header"] = withoutMember(asObject(request["header"]), hopHeader)
	var events []any
	for _, event := range t.events() {
		events = append(events, withoutMember(asObject(event), "hop"))
	}
	shown["request"], shown["events"] = request, events
	var children []string
	for _, event := range t.hopEvents() {
		children = append(children, tree.eventSignature(event, depth))
	}
	slices.Sort(children)
	return canonicalJSON(shown) + strings.Join(children, "|")
}

// hopEvents returns the events in which the message left for another server.
func (t *trace) hopEvents() (events []map[string]any) {
	for _, event := range t.events() {
		if event := asObject(event); asString(event["hop"]) != "" {
			events = append(events, event)
		}
	}
	return events
}

// childHop returns the id of the i-th outgoing hop, counted from 0, of the server whose hop id is parent.
func childHop(parent string, i int) string {
	return strings.TrimPrefix(parent+"."+strconv.Itoa(i+1), ".")
}

// compareHops orders hops depth first.
func compareHops(a, b string) int {
	return slices.CompareFunc(strings.Split(a, "."), strings.Split(b, "."), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	})
}
