package render

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// mermaidArrows maps each kind of connection to its Mermaid arrow. Failed egresses use failedEdgeFormat instead, a
// dotted line that ends in a cross.
var mermaidArrows = map[trace.Kind]string{
	trace.Client:  "-->",
	trace.Route:   "-->",
	trace.Gateway: "==>",
	trace.Leaf:    "-.->",
}

const failedEdgeFormat = "-. %s .-x"

// Mermaid writes the tree to w as a left-to-right Mermaid flowchart. Servers are drawn as boxes, clients as stadium
// shapes and streams as cylinders. Each link between servers shows its kind, hop id and travel time. The only
// possible errors are write errors from w.
func Mermaid(w io.Writer, root *link.Node) error {
	c := &chart{traceOnly: isTraceOnly(root)}
	c.WriteString("flowchart LR\n")
	in := root.Message.Ingress()
	publisher := c.writeShape("([%s])", connLabel(in.Name, "client", in.CID))
	c.writeEdge(publisher, c.writeServer(root), "-->", in.Subject+mqttLabel(in.MQTT))
	_, err := io.WriteString(w, c.String())
	return err
}

// chart accumulates the text of a Mermaid diagram. It counts the shapes to give each a unique name.
type chart struct {
	strings.Builder
	shapeCount int  // number of shapes written so far
	traceOnly  bool // the message was not delivered or stored
}

// writeShape writes a flowchart node with the given shape format and label, and returns the node's generated name.
func (c *chart) writeShape(format, label string) string {
	name := fmt.Sprintf("n%d", c.shapeCount)
	c.shapeCount++
	fmt.Fprintf(c, "    %s"+format+"\n", name, `"`+label+`"`)
	return name
}

// writeEdge writes an arrow between two shapes, labeled with text unless text is empty.
func (c *chart) writeEdge(from, to, arrow, text string) {
	if text != "" {
		arrow += `|"` + escapeLabel(text) + `"|`
	}
	fmt.Fprintf(c, "    %s %s %s\n", from, arrow, to)
}

// writeServer writes the server n and everything downstream of it, and returns the name of the server's shape.
func (c *chart) writeServer(n *link.Node) string {
	m, me := n.Message, c.writeShape("[%s]", serverLabel(n))
	if n.IsGap() {
		fmt.Fprintf(c, "    style %s fill:none,stroke:none\n", me)
	} else if n.Domain() != "" {
		fmt.Fprintf(c, "    style %s stroke-width:3px\n", me)
	}
	if ending, api := n.Ending(); ending == link.AtAPI {
		c.writeEdge(me, c.writeShape("([%s])", api), "-->", "")
	}
	for _, store := range m.Ingress().MQTT.Stores() {
		c.writeEdge(me, c.writeShape("[(%s)]", store), "-->", "")
	}
	clients := make(map[uint64]string)
	for i := range m.Events {
		e := &m.Events[i]
		switch e.Type {
		case trace.JetStreamType:
			c.writeLink(me, c.writeShape("[(%s)]", escapeLabel("stream "+e.Stream)), "-->", outcome.JudgeStorage(e, c.traceOnly).Label, e.Error)
		case trace.EgressType:
			if !isDeliveryInDomain(n, e) {
				clients[e.CID] = c.writeEgress(n, me, e)
			}
		}
	}
	c.writeResponses(n, me, clients)
	return me
}

// serverLabel returns the text in the box of a server or a tracing domain. [D-15]
func serverLabel(n *link.Node) string {
	if n.IsGap() {
		return describeGap(n, "<br/>")
	}
	m, lines := n.Message, []string{n.Name()}
	if n.Domain() != "" {
		lines = append(lines, "opaque domain")
		if d, ok := n.TimeSpent(); ok {
			lines = append(lines, formatDuration(d)+" inside")
		}
		if slices.ContainsFunc(m.Events, func(e trace.Event) bool { return isDeliveryInDomain(n, &e) }) {
			lines = append(lines, "has receivers")
		}
	} else if m.Server.Cluster != "" && m.Server.Cluster != m.Server.Name {
		lines = append(lines, "cluster "+link.ShortName(m.Server.Cluster))
	}
	if in := m.Ingress(); in.Error != "" {
		lines = append(lines, in.Error)
	}
	if text := describeUnshownDrops(n); text != "" {
		lines = append(lines, text)
	}
	if m.OmittedEvents > 0 {
		lines = append(lines, wording.Count(m.OmittedEvents, "event")+" left out")
	}
	for i := range lines {
		lines[i] = escapeLabel(lines[i])
	}
	return strings.Join(lines, "<br/>")
}

// writeEgress writes an egress and what lies behind it, and returns the name of the receiver's shape.
func (c *chart) writeEgress(n *link.Node, serverNodeID string, e *trace.Event) string {
	arrow, ok := mermaidArrows[e.Kind]
	if !ok {
		arrow = "-->"
	}
	child := n.Child(e)
	if child == nil {
		to := c.writeShape("([%s])", connLabel(e.Name, e.Kind.String(), e.CID))
		text := e.Subscription
		if e.Queue != "" {
			text += " queue " + e.Queue
		}
		c.writeLink(serverNodeID, to, arrow, text+mqttLabel(e.MQTT), describeEgressError(e))
		return to
	}
	text := e.Kind.String()
	if !slices.ContainsFunc(strings.Split(e.Hop, "."), trace.LeftDomain) { // random hop ids are not worth showing
		text += " " + e.Hop
	}
	if d, ok := child.Travel(); ok && !child.Missing && !n.Missing {
		text += ", " + formatDuration(d)
	}
	to := c.writeServer(child)
	c.writeLink(serverNodeID, to, arrow, text, e.Error)
	return to
}

// writeLink writes the arrow for an egress or a stream event. The arrow is labeled with text, unless the failure
// argument holds an error or warning to show instead.
func (c *chart) writeLink(from, to, arrow, text, failure string) {
	switch {
	case failure == "":
		c.writeEdge(from, to, arrow, text)
	case failure == trace.DeliveredNoSupport:
		c.writeEdge(from, to, arrow, "does not trace")
	case failure == trace.DeliveredUntraced:
		c.writeEdge(from, to, arrow, "too large to trace")
	case trace.IsWarning(failure):
		c.writeEdge(from, to, arrow, failure)
	default:
		fmt.Fprintf(c, "    %s "+failedEdgeFormat+" %s\n", from, `"`+escapeLabel(failure)+`"`, to)
	}
}

// mqttLabel returns the text that is added to the arrow from or to an MQTT client, or "" if m is nil.
func mqttLabel(m *trace.MQTT) string {
	if m == nil {
		return ""
	}
	return fmt.Sprintf(" (MQTT topic %s, QoS %d)", m.Topic, m.QoS)
}

// connLabel returns the label of a connection: its name, or its kind and id if it has no name.
func connLabel(name, kind string, cid uint64) string {
	if name == "" && cid == 0 {
		return escapeLabel(kind)
	}
	if name == "" {
		return escapeLabel(fmt.Sprintf("%s %d", kind, cid))
	}
	return escapeLabel(link.ShortName(name))
}

// escapeLabel escapes s so that Mermaid displays it instead of interpreting it. Every character other than letters,
// digits and harmless punctuation becomes an entity code, or U+FFFD if it is not printable.
func escapeLabel(s string) string {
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
