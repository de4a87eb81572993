package link

import (
	"cmp"
	"slices"
	"strings"

	"github.com/midge-nats/midge/trace"
)

// Missing is the ingress error in the placeholder for a trace message that did not arrive.
const Missing = "This trace event was missing"

// Unknown is the server name in a placeholder if the real name cannot be inferred.
const Unknown = "<Unknown>"

// Root builds the tree from the trace messages added so far, with placeholders for missing servers, and returns its
// root. It returns nil if no message fits into the tree yet. Messages added afterwards appear in the result of the
// next call; nodes that were already returned do not change.
func (c *Collector) Root() *Node {
	if c.root == nil && len(c.byHop) == 0 {
		return nil
	}
	nodes := make(map[string]*Node, len(c.byHop)+1)
	if c.root != nil {
		nodes[""] = newNode("", c.root)
	}
	for hop, m := range c.byHop {
		nodes[hop] = newNode(hop, m)
	}
	for _, hop := range sortedHops(nodes) {
		for ; hop != "" && nodes[parentHop(hop)] == nil; hop = parentHop(hop) {
			nodes[parentHop(hop)] = newPlaceholder(parentHop(hop))
		}
	}
	// Process the deepest nodes first, so that a placeholder is filled in from all its children before it is used to
	// fill in its parent.
	for _, hop := range sortedHops(nodes) {
		if hop == "" {
			continue
		}
		n, parent := nodes[hop], nodes[parentHop(hop)]
		n.Parent = parent
		parent.reportedChildren = append(parent.reportedChildren, n)
		if parent.Missing {
			parent.fillPlaceholderFromChild(n)
		}
	}
	root := nodes[""]
	root.connectChildren()
	c.attachResponses(root)
	return root
}

func newNode(hop string, m *trace.Message) *Node {
	return &Node{Hop: hop, Message: m, children: make(map[string]*Node)}
}

// newPlaceholder returns a placeholder node for a server whose trace message did not arrive.
func newPlaceholder(hop string) *Node {
	kind := trace.Client
	if hop != "" {
		kind = trace.Route
	}
	n := newNode(hop, &trace.Message{
		Server: trace.ServerInfo{Name: Unknown},
		Events: []trace.Event{{Type: trace.InType, Kind: kind, Error: Missing}},
	})
	n.Missing = true
	return n
}

// fillPlaceholderFromChild fills in the placeholder n from a child's ingress event. That event names n's server. Its
// time is used as n's ingress time, unless another child received the message earlier.
func (n *Node) fillPlaceholderFromChild(child *Node) {
	in, from := n.Message.Ingress(), child.Message.Ingress()
	if n.Message.Server.Name == Unknown && from.Name != "" {
		n.Message.Server.Name = from.Name
	}
	if !from.Time.IsZero() && (in.Time.IsZero() || from.Time.Before(in.Time)) {
		in.Time = from.Time
	}
}

// connectChildren links each child of n to the egress that led to it, recursively. It adds an egress for a child that
// has none, and a placeholder child for an egress whose trace message is missing.
func (n *Node) connectChildren() {
	n.addMissingEgresses()
	kids := make(map[string]*Node, len(n.reportedChildren))
	for _, k := range n.reportedChildren {
		kids[k.Hop] = k
	}
	for i := range n.Message.Events {
		e := &n.Message.Events[i]
		if !isEgressToChildHop(e, n.Hop) || n.children[e.Hop] != nil {
			continue
		}
		child := kids[e.Hop]
		if child == nil {
			if e.Error != "" {
				continue // a failed egress produces no trace message
			}
			child = newPlaceholder(e.Hop)
		}
		child.Parent, child.Via = n, e
		n.children[e.Hop] = child
		if child.Missing {
			if child.Message.Server.Name == Unknown && e.Name != "" {
				child.Message.Server.Name = e.Name
			}
			in := child.Message.Ingress()
			in.Kind, in.Name = e.Kind, n.Message.Server.Name
		}
		child.connectChildren()
	}
}

// addMissingEgresses adds an egress event for each child that n's trace message does not mention. It modifies a copy of
// the message, because the original belongs to the caller.
func (n *Node) addMissingEgresses() {
	known := make(map[string]bool)
	for i := range n.Message.Events {
		if e := &n.Message.Events[i]; isEgressToChildHop(e, n.Hop) {
			known[e.Hop] = true
		}
	}
	var added []trace.Event
	for _, k := range n.reportedChildren {
		if known[k.Hop] {
			continue
		}
		in := k.Message.Ingress()
		added = append(added, trace.Event{
			Type: trace.EgressType, Time: in.Time, Kind: in.Kind, Name: k.Message.Server.Name, Hop: k.Hop,
		})
	}
	if len(added) > 0 {
		m := *n.Message
		m.Events = slices.Concat(m.Events, added)
		n.Message = &m
	}
}

// sortedHops returns the hop ids of the nodes, deepest first, with siblings in numeric order.
func sortedHops(nodes map[string]*Node) []string {
	hops := make([]string, 0, len(nodes))
	for hop := range nodes {
		hops = append(hops, hop)
	}
	slices.SortFunc(hops, func(a, b string) int {
		return cmp.Or(strings.Count(b, ".")-strings.Count(a, "."), len(a)-len(b), strings.Compare(a, b))
	})
	return hops
}
