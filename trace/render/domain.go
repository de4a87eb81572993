package render

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// writeDomain writes an opaque domain as one box, followed by the links on which the message left it. [D-15]
func (p *textWriter) writeDomain(n *link.Node, depth int) {
	inside := &textWriter{Options: p.Options}
	inside.WriteString("Opaque domain " + strconv.Quote(n.Name()))
	if d, ok := n.TimeSpent(); ok {
		inside.WriteString(", " + formatDuration(d) + " inside")
	}
	inside.WriteByte('\n')
	inside.writeIngress(n, 0)
	for i := range n.Message.Events {
		if e := &n.Message.Events[i]; isDeliveryInDomain(n, e) {
			inside.startLine(n, e, 0, styleOf(e.Kind).arrow, "Clients or streams inside\n")
		}
	}
	inside.writeEndReason(n, 0)
	p.writeBox(strings.Split(strings.TrimSuffix(inside.String(), "\n"), "\n"), depth)
	p.writeEgressesLeavingDomain(n, depth)
}

func (p *textWriter) writeBox(lines []string, depth int) {
	indent, width := strings.Repeat("    ", depth), 0
	for _, line := range lines {
		width = max(width, utf8.RuneCountInString(line))
	}
	border := indent + "+" + strings.Repeat("-", width+2) + "+\n"
	p.WriteString(border)
	for _, line := range lines {
		p.WriteString(indent + "| " + line + strings.Repeat(" ", width-utf8.RuneCountInString(line)) + " |\n")
	}
	p.WriteString(border)
}

// writeGap writes a domain that sent no trace message, followed by the links on which the message left it. [D-15]
func (p *textWriter) writeGap(n *link.Node, depth int) {
	p.WriteString(strings.Repeat("    ", depth) + "... " + describeGap(n, ", ") + "\n")
	p.writeEgressesLeavingDomain(n, depth)
}

func describeGap(n *link.Node, separator string) string {
	text := "Gap: a domain that shows no trace"
	if d, ok := n.TimeSpent(); ok {
		text += separator + formatDuration(d) + " across"
	}
	return text
}

func (p *textWriter) writeEgressesLeavingDomain(n *link.Node, depth int) {
	for i := range n.Message.Events {
		if e := &n.Message.Events[i]; e.Type == trace.EgressType && !isDeliveryInDomain(n, e) {
			p.writeEgress(n, e, depth)
		}
	}
}

// isDeliveryInDomain reports whether e is the one event that stands for all receivers in an opaque domain. [D-7]
func isDeliveryInDomain(n *link.Node, e *trace.Event) bool {
	return e.Type == trace.EgressType && e.Kind == trace.Client && e.Error == "" && n.Domain() != ""
}
