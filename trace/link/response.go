package link

import (
	"slices"

	"github.com/midge-nats/midge/trace"
)

// maxResponses limits the responses to one request that a collector keeps. Each server traces at most one.
const maxResponses = 64

// response gathers the trace messages of one response.
type response struct {
	Collector
	id, requestHop string
	parts          []*trace.Response
}

// addToResponse adds the trace message of a response, and reports whether it fits into that response's tree.
func (c *Collector) addToResponse(m *trace.Message) bool {
	i := slices.IndexFunc(c.responses, func(r *response) bool { return r.id == m.Response.ID })
	if i < 0 && len(c.responses) < maxResponses {
		i = len(c.responses)
		c.responses = append(c.responses, &response{id: m.Response.ID, requestHop: m.Response.RequestHop})
	}
	if i < 0 || !c.responses[i].place(m) {
		c.unlinked = append(c.unlinked, m)
		return false
	}
	c.responses[i].parts = append(c.responses[i].parts, m.Response)
	return true
}

// EachResponse calls f for each response to the traced request, in the order in which they became known. parts has what
// each server did with the response, and complete is true if all servers on its way have been heard from. [I-40]
func (c *Collector) EachResponse(f func(parts []*trace.Response, complete bool)) {
	for _, r := range c.responses {
		f(r.parts, r.Complete())
	}
}

// attachResponses hangs the tree of each response under the server that delivered the request, or else under the root.
func (c *Collector) attachResponses(root *Node) {
	if len(c.responses) == 0 {
		return
	}
	byHop := make(map[string]*Node)
	root.Walk(func(n *Node) { byHop[n.Hop] = n })
	for _, r := range c.responses {
		first := r.Root()
		if first == nil {
			continue
		}
		first.Request = byHop[r.requestHop]
		if first.Request == nil {
			first.Request = root
		}
		first.Request.Responses = append(first.Request.Responses, first)
	}
}

// WalkWithResponses is like Walk, and also visits the servers on the way of each response.
func (n *Node) WalkWithResponses(f func(*Node)) {
	n.Walk(func(n *Node) {
		f(n)
		for _, first := range n.Responses {
			first.Walk(f)
		}
	})
}

// IsOnWayBack reports whether n is a server on the way of a response.
func (n *Node) IsOnWayBack() bool {
	for n.Parent != nil {
		n = n.Parent
	}
	return n.Request != nil
}

// UnshownDrops returns the reasons for which the server n has dropped a response, unless an event of n shows a failure.
func (n *Node) UnshownDrops() []string {
	hasFailed := func(e trace.Event) bool { return e.Error != "" && !trace.IsWarning(e.Error) }
	if r := n.Message.Response; r != nil && !r.Received && !slices.ContainsFunc(n.Message.Events, hasFailed) {
		return r.Drops
	}
	return nil
}
