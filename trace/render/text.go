// Package render displays the tree of a traced message, either as text for a terminal or as a Mermaid diagram for a
// web page. [ADR-41] [trace.md 15]
//
// Names, subjects and errors come from the network. They are quoted, so that they cannot end a line, move the cursor
// or be mistaken for another field.
package render

import (
	"io"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Options choose what Text shows.
type Options struct {
	// Timestamps prefixes each event with the time since the message entered the first server, and adds the travel
	// time of each link. Because the servers' clocks differ, a time can be negative; it is then labeled as skew.
	Timestamps bool

	// Unlinked is the number of trace messages that had no place in the tree. If it is positive, Text prints a warning.
	Unlinked int
}

// Legend explains the arrows that start the lines of Text's output.
const Legend = "Legend: Client: --C Router: --> Gateway: ==> Leafnode: ~~> JetStream: --J Error: --X"

// kindStyle describes how one kind of connection is displayed.
type kindStyle struct {
	label   string // printed before the connection's name
	idLabel string // printed before the connection's id
	arrow   string
	plural  string // plural of the kind's name, as in "2 clients"
}

var kindStyles = map[trace.Kind]kindStyle{
	trace.Client:  {"Client", "cid", "--C", "clients"},
	trace.Route:   {"Router", "rid", "-->", "routers"},
	trace.Gateway: {"Gateway", "gid", "==>", "gateways"},
	trace.Leaf:    {"Leafnode", "lid", "~~>", "leafnodes"},
}

// internalSources labels the ingress of a response or a republished message, which does not come from a connection.
var internalSources = map[trace.Kind]string{trace.System: "Service", trace.Account: "Account", trace.JetStream: "Stream"}

// styleOf returns the display style for k. Unexpected kinds get a generic style, because a hostile or future server
// may send any value.
func styleOf(k trace.Kind) kindStyle {
	if l, ok := kindStyles[k]; ok {
		return l
	}
	if label, ok := internalSources[k]; ok {
		return kindStyle{label: label, arrow: "-->"}
	}
	return kindStyle{"Connection", "id", "-->", "other connections"}
}

// Text writes the tree to w as text. Servers appear in the order in which the message reached them, each with its
// ingress, mapping, service imports, stream exports, streams and egresses. A legend, the number of egresses per kind
// and any warnings follow. The only possible errors are write errors from w.
func Text(w io.Writer, root *link.Node, o Options) error {
	p := &textWriter{Options: o, traceOnly: isTraceOnly(root)}
	p.writeNode(root, 0)
	p.WriteString("\n" + Legend + "\n")
	p.writeSummary(root)
	_, err := io.WriteString(w, p.String())
	return err
}

// Tree is like [Text], but writes only the servers and their events, without the legend and the totals.
func Tree(w io.Writer, root *link.Node, o Options) error {
	p := &textWriter{Options: o, traceOnly: isTraceOnly(root)}
	p.writeNode(root, 0)
	_, err := io.WriteString(w, p.String())
	return err
}

// textWriter accumulates the output of Text.
type textWriter struct {
	strings.Builder
	Options
	traceOnly bool // the message was not delivered or stored
}

// writeNode writes the server n and all servers downstream of it.
func (p *textWriter) writeNode(n *link.Node, depth int) {
	defer p.writeResponses(n, depth)
	switch {
	case n.Domain() != "":
		p.writeDomain(n, depth)
		return
	case n.IsGap():
		p.writeGap(n, depth)
		return
	}
	p.writeIngress(n, depth)
	for _, typ := range []trace.EventType{
		trace.MappingType, trace.ServiceImportType, trace.StreamExportType, trace.JetStreamType, trace.EgressType,
	} {
		for i := range n.Message.Events {
			if e := &n.Message.Events[i]; e.Type == typ {
				p.writeEvent(n, e, depth)
			}
		}
	}
	for _, store := range n.Message.Ingress().MQTT.Stores() {
		p.WriteString(strings.Repeat("    ", depth) + "--J " + store + "\n")
	}
	p.writeEndReason(n, depth)
}

func (p *textWriter) writeIngress(n *link.Node, depth int) {
	in := n.Message.Ingress()
	srv := &n.Message.Server
	l := styleOf(n.Message.Ingress().Kind)
	p.startLine(n, in, depth, "", l.label)
	p.writeName(in.Name)
	if !n.Missing && n.Domain() == "" && l.idLabel != "" {
		p.writeConnID(l, in.CID)
	}
	if n.Domain() == "" && (in.Kind == trace.Client || in.Kind == trace.Gateway) {
		p.writeField("cluster", link.ShortName(srv.Cluster))
	}
	p.writeField("server", link.ShortName(srv.Name))
	p.writeField("version", srv.Version)
	p.writeMQTT(in.MQTT)
	p.writeField("fault", in.Fault)
	p.WriteByte('\n')
	if in.Error != "" {
		p.writeFailure(depth, in.Error)
	}
}

func (p *textWriter) writeEvent(n *link.Node, e *trace.Event, depth int) {
	switch e.Type {
	case trace.MappingType:
		p.startLine(n, e, depth, "   ", "Mapping")
		p.writeField("subject", e.To)
	case trace.ServiceImportType:
		p.startLine(n, e, depth, "   ", "Service Import")
		p.writeField("from", e.From)
		p.writeField("to", e.To)
		p.writeField("account", e.Account)
	case trace.StreamExportType:
		p.startLine(n, e, depth, "   ", "Stream Export")
		p.writeField("subject", e.To)
		p.writeField("account", e.Account)
	case trace.JetStreamType:
		p.writeStream(n, e, depth)
	case trace.EgressType:
		p.writeEgress(n, e, depth)
		return
	}
	p.WriteByte('\n')
}

func (p *textWriter) writeStream(n *link.Node, e *trace.Event, depth int) {
	mark := "--J"
	if e.Error != "" {
		mark = "--X"
	}
	p.startLine(n, e, depth, mark, "JetStream")
	p.writeField("action", outcome.JudgeStorage(e, p.traceOnly).Label)
	p.writeField("stream", e.Stream)
	p.writeField("subject", e.StoredSubject)
	p.writeField("error", e.Error)
	if e.Error == "" || e.Duplicate { // for a rejected message, wait times would distract from the error
		p.writeStreamDetail(&e.StreamDetail)
	}
}

// writeStreamDetail writes the fields of d that the server has reported. [D-30]
func (p *textWriter) writeStreamDetail(d *trace.StreamDetail) {
	if d.Seq != 0 {
		p.WriteString(" seq:" + strconv.FormatUint(d.Seq, 10))
	}
	if d.Duplicate {
		p.WriteString(" duplicate:true")
	}
	if d.TurnWait > 0 {
		p.WriteString(" wait_turn:" + formatDuration(d.TurnWait))
	}
	if d.DiskWait > 0 {
		p.WriteString(" wait_disk:" + formatDuration(d.DiskWait))
	}
	if d.MajorityWait > 0 || d.Replicas != "" {
		p.WriteString(" wait_majority:" + formatDuration(d.MajorityWait))
	}
	p.writeField("replicas", strings.Join(d.Replicas.List(), ", "))
}

func (p *textWriter) writeEgress(n *link.Node, e *trace.Event, depth int) {
	l := styleOf(e.Kind)
	mark, severity := l.arrow, "error"
	if trace.IsWarning(e.Error) {
		severity = "warning"
	} else if e.Error != "" {
		mark = "--X"
	}
	p.startLine(n, e, depth, mark, l.label)
	p.writeName(e.Name)
	child := n.Child(e)
	if e.CID != 0 || (child == nil && n.Domain() == "") {
		p.writeConnID(l, e.CID)
	}
	p.writeField("subject", e.Subscription)
	p.writeField("queue", e.Queue)
	p.writeField("account", e.Account)
	p.writeMQTT(e.MQTT)
	p.writeField(severity, describeEgressError(e))
	if !e.StaysInDomain {
		p.writeField("rule", e.Rule)
	}
	p.WriteByte('\n')
	if child != nil {
		p.writeNode(child, depth+1)
	}
}

// describeEgressError returns the error of an egress. At the border of a JetStream domain the error speaks of a
// permission where there is none, so the rule takes its place.
func describeEgressError(e *trace.Event) string {
	if e.StaysInDomain {
		return "Not delivered because " + e.Rule
	}
	return e.Error
}

// writeMQTT writes the fields of an MQTT client's ingress or egress. m may be nil.
func (p *textWriter) writeMQTT(m *trace.MQTT) {
	if m == nil {
		return
	}
	p.writeField("mqtt", trace.MQTTVersionName(m.Version))
	p.writeField("topic", m.Topic)
	p.WriteString(" qos:" + strconv.Itoa(m.QoS))
	if m.Retain {
		p.WriteString(" retain:true")
	}
}

// writeEndReason writes why the message went no further than the server n, unless one of n's events already shows the
// reason.
func (p *textWriter) writeEndReason(n *link.Node, depth int) {
	indent := strings.Repeat("    ", depth+1)
	if end := outcome.FindEnding(n); end != nil {
		_, line := end.DescribeEnding()
		if end.Place == outcome.Nowhere {
			p.writeFailure(depth, wording.Capitalize(line))
		} else {
			p.WriteString(indent + wording.Capitalize(line) + "\n")
		}
	}
	if text := describeUnshownDrops(n); text != "" {
		p.writeFailure(depth, text)
	}
	if rule := n.Message.Ingress().Rule; rule != "" {
		p.WriteString(indent + "Note: " + wording.QuoteIfUnsafe(rule) + "\n")
	}
}

func (p *textWriter) writeFailure(depth int, text string) {
	p.WriteString(strings.Repeat("    ", depth) + "--X " + wording.QuoteIfUnsafe(text) + "\n")
}

// startLine writes the start of an event's line: the indentation, the arrow, the time if timestamps are on, and the
// first word.
func (p *textWriter) startLine(n *link.Node, e *trace.Event, depth int, mark, word string) {
	p.WriteString(strings.Repeat("    ", depth))
	if mark != "" {
		p.WriteString(mark + " ")
	}
	if p.Timestamps {
		p.WriteString("[" + formatEventTime(n, e) + "] ")
	}
	p.WriteString(word)
}

func (p *textWriter) writeName(s string) {
	if s != "" {
		p.WriteString(" " + strconv.Quote(link.ShortName(s)))
	}
}

func (p *textWriter) writeConnID(l kindStyle, cid uint64) {
	p.WriteString(" " + l.idLabel + ":" + strconv.FormatUint(cid, 10))
}

// writeField writes name:"value", unless the value is empty.
func (p *textWriter) writeField(name, value string) {
	if value != "" {
		p.WriteString(" " + name + ":" + strconv.Quote(value))
	}
}
