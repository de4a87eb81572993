package render

import (
	"strconv"
	"strings"

	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// writeResponses writes the way back of each response that began at the server n. [I-40]
func (p *textWriter) writeResponses(n *link.Node, depth int) {
	for _, first := range n.Responses {
		p.startLine(first, first.Message.Ingress(), depth, "<--", describeResponse(first, strconv.Quote)+"\n")
		p.writeNode(first, depth+1)
	}
}

// describeResponse says where the response came from, and how long it took to come. first is its first server.
func describeResponse(first *link.Node, quote func(string) string) string {
	r, in := first.Message.Response, first.Message.Ingress()
	text := "Response"
	switch {
	case r == nil:
		return text
	case r.Responder != "":
		text += " from " + quote(r.Responder)
	case in.Kind == trace.Account:
		text += " out of account " + quote(in.Name)
	case in.Name != "":
		text += " from beyond " + quote(link.ShortName(in.Name))
	}
	return text + " after " + formatDuration(r.ServiceTime)
}

// describeUnshownDrops returns why the server n has dropped a response, or "" if it has not or an event says so.
func describeUnshownDrops(n *link.Node) string {
	if reasons := n.UnshownDrops(); len(reasons) > 0 {
		return "Response dropped: " + strings.Join(reasons, ", ")
	}
	return ""
}

// writeResponses draws the way back of each response that began at the server n, whose shape is named server. clients
// has the shapes of its clients by connection id.
func (c *chart) writeResponses(n *link.Node, server string, clients map[uint64]string) {
	for _, first := range n.Responses {
		from, in := server, first.Message.Ingress()
		if shape, ok := clients[in.CID]; ok && in.Kind == trace.Client {
			from = shape
		}
		c.writeEdge(from, c.writeServer(first), "-->", describeResponse(first, func(name string) string { return name }))
	}
}
