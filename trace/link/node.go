package link

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/trace"
)

// Node is one server in the tree.
type Node struct {
	// Message is the trace message that the server published, or a placeholder if Missing is set.
	Message *trace.Message

	// Missing is set if the server's trace message did not arrive.
	Missing bool

	// Hop is the hop id under which the server received the message. It is empty for the root.
	Hop string

	// Parent is the server that forwarded the message to this server, and Via is the parent's egress event for it.
	// Both are nil for the root.
	Parent *Node
	Via    *trace.Event

	// Responses has the first server of each traced response to the message that began at this server. Such a node has
	// no Parent, and its Request is this node. [I-40]
	Responses []*Node
	Request   *Node

	// children holds all child nodes, keyed by hop id. reportedChildren lists, in hop id order, only the children
	// for which a trace message arrived, either from the child itself or from one of its descendants.
	children         map[string]*Node
	reportedChildren []*Node
}

// Child returns the node of the server that n's egress e led to. It returns nil for an egress to a client, and for a
// server that was not reached or does not support tracing.
func (n *Node) Child(e *trace.Event) *Node {
	if e.Type != trace.EgressType {
		return nil
	}
	return n.children[e.Hop]
}

// Children returns the servers to which n forwarded the message, in the order of n's egress events.
func (n *Node) Children() []*Node {
	list := make([]*Node, 0, len(n.children))
	seen := make(map[string]bool, len(n.children))
	for i := range n.Message.Events {
		if c := n.Child(&n.Message.Events[i]); c != nil && !seen[c.Hop] {
			seen[c.Hop] = true
			list = append(list, c)
		}
	}
	return list
}

// Walk calls f for n and all its descendants, parents first. It does nothing if n is nil.
func (n *Node) Walk(f func(*Node)) {
	if n == nil {
		return
	}
	f(n)
	for _, c := range n.Children() {
		c.Walk(f)
	}
}

// Since returns the time from the ingress at the root to the event e of this server. The result may be negative,
// because the servers' clocks differ. The second result is false if either time is unknown.
func (n *Node) Since(e *trace.Event) (time.Duration, bool) {
	root := n
	for root.Parent != nil || root.Request != nil {
		root = cmp.Or(root.Parent, root.Request)
	}
	return durationBetween(root.Message.Ingress().Time, e.Time)
}

// Travel returns how long the message took from the egress at the parent to the ingress at this server. The two times
// come from different clocks. The second result is false for the root, and if either time is unknown.
func (n *Node) Travel() (time.Duration, bool) {
	if n.Via == nil {
		return 0, false
	}
	return durationBetween(n.Via.Time, n.Message.Ingress().Time)
}

func durationBetween(from, to time.Time) (time.Duration, bool) {
	if from.IsZero() || to.IsZero() {
		return 0, false
	}
	return to.Sub(from), true
}
