package render

import (
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// edges maps each kind of connection to its Mermaid arrow. Failed egresses use failedEdge instead, a dotted line that
// ends in a cross.
var edges = map[trace.Kind]string{
	trace.Client:  "-->",
	trace.Route:   "-->",
	trace.Gateway: "==>",
	trace.Leaf:    "-.->",
}

const failedEdge = "-. %s .-x"

// Mermaid writes the tree to w as a left-to-right Mermaid flowchart. Servers are drawn as boxes, clients as stadium
// shapes and streams as cylinders. Each link between servers shows its kind, hop id and travel time. The only
// possible errors are write errors from w.
func Mermaid(w io.Writer, root *link.Node) error {
	c := &chart{}
	c.WriteString("flowchart LR\n")
	in := root.Message.Ingress()
	publisher := c.shape("([%s])", caption(in.Name, "client", in.CID))
	c.edge(publisher, c.server(root), "-->", in.Subject)
	_, err := io.WriteString(w, c.String())
	return err
}

// chart accumulates the text of a Mermaid diagram. It counts the shapes to give each a unique name.
type chart struct {
	strings.Builder
	shapes int
}

// shape writes a flowchart node with the given shape format and label, and returns the node's generated name.
func (c *chart) shape(format, label string) string {
	name := fmt.Sprintf("n%d", c.shapes)
	c.shapes++
	fmt.Fprintf(c, "    %s"+format+"\n", name, `"`+label+`"`)
	return name
}

// edge writes an arrow between two shapes, labeled with text unless text is empty.
func (c *chart) edge(from, to, arrow, text string) {
	if text != "" {
		arrow += `|"` + label(text) + `"|`
	}
	fmt.Fprintf(c, "    %s %s %s\n", from, arrow, to)
}

// server writes the server n and everything downstream of it, and returns the name of the server's shape.
func (c *chart) server(n *link.Node) string {
	m, in := n.Message, n.Message.Ingress()
	text := label(m.Server.Name)
	if m.Server.Cluster != "" && m.Server.Cluster != m.Server.Name {
		text += "<br/>" + label("cluster "+m.Server.Cluster)
	}
	if in.Error != "" {
		text += "<br/>" + label(in.Error)
	}
	if m.OmittedEvents > 0 {
		text += "<br/>" + label(plural(m.OmittedEvents, "event", "events")+" left out")
	}
	me := c.shape("[%s]", text)
	for i := range m.Events {
		e := &m.Events[i]
		switch e.Type {
		case trace.JetStreamType:
			c.link(me, c.shape("[(%s)]", label("stream "+e.Stream)), "-->", action(e), e.Error)
		case trace.EgressType:
			c.egress(n, me, e)
		}
	}
	return me
}

func (c *chart) egress(n *link.Node, me string, e *trace.Event) {
	arrow, ok := edges[e.Kind]
	if !ok {
		arrow = "-->"
	}
	child := n.Child(e)
	if child == nil {
		to := c.shape("([%s])", caption(e.Name, e.Kind.String(), e.CID))
		text := e.Subscription
		if e.Queue != "" {
			text += " queue " + e.Queue
		}
		c.link(me, to, arrow, text, e.Error)
		return
	}
	text := e.Kind.String() + " " + e.Hop
	if d, ok := child.Travel(); ok && !child.Missing && !n.Missing {
		text += ", " + duration(d)
	}
	c.link(me, c.server(child), arrow, text, e.Error)
}

// link writes the arrow for an egress or a stream event. If failure is not empty, the arrow shows that error or
// warning instead of text.
func (c *chart) link(from, to, arrow, text, failure string) {
	switch failure {
	case "":
		c.edge(from, to, arrow, text)
	case trace.DeliveredNoSupport:
		c.edge(from, to, arrow, "does not trace")
	case trace.DeliveredUntraced:
		c.edge(from, to, arrow, "too large to trace")
	default:
		fmt.Fprintf(c, "    %s "+failedEdge+" %s\n", from, `"`+label(failure)+`"`, to)
	}
}

// caption returns the label of a connection: its name, or its kind and id.
func caption(name, kind string, cid uint64) string {
	if name == "" {
		return label(fmt.Sprintf("%s %d", kind, cid))
	}
	return label(name)
}

// label escapes s so that Mermaid displays it instead of interpreting it. Every character other than letters, digits
// and harmless punctuation becomes an entity code, or U+FFFD if it is not printable.
func label(s string) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case unicode.IsLetter(r), unicode.IsDigit(r), strings.ContainsRune(" ._-:,$>*/()", r):
			b.WriteRune(r)
		case unicode.IsPrint(r):
			fmt.Fprintf(&b, "#%d;", r)
		default:
			b.WriteRune('\ufffd')
		}
	}
	return b.String()
}
