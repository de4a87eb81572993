package render

import (
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// treeTotals holds the totals over the whole tree, for the summary.
type treeTotals struct {
	egress        map[trace.Kind]int // number of successful egresses, by kind of connection
	otherEgresses int                // egresses to connections of an unexpected kind
	domains       int                // number of opaque domains with receivers inside
	accounts      []string           // accounts that have responded without showing their receivers, quoted
	errorCount    int                // number of failed egresses and JetStream events
	undecided     int                // number of streams that may or may not store the message
	streams       []string           // streams that received the message, each as "<stream>" on "<server>"
	mqttStores    []string           // names of the MQTT stores that took the message
	missing       []string           // names of the servers whose trace message did not arrive
	truncations   []string           // notes on events and headers omitted from truncated trace messages
	links         []linkTiming
	skewed        bool          // a time was negative, so the servers' clocks differ
	elapsed       time.Duration // time from the first ingress to the last event
}

// linkTiming is one server-to-server link that the message traveled over, formatted for display.
type linkTiming struct {
	label      string // the two server names with an arrow between them, such as "N1" --> "N0"
	travelTime string
}

func computeTotals(root *link.Node) treeTotals {
	t := treeTotals{egress: make(map[trace.Kind]int)}
	t.addOutcome(outcome.Judge(root))
	root.WalkWithResponses(func(n *link.Node) {
		name := strconv.Quote(n.Name())
		if n.Missing && !n.IsGap() {
			t.missing = append(t.missing, name)
		}
		if omitted := n.Message.OmittedEvents; omitted > 0 {
			t.truncations = append(t.truncations, name+" left out "+wording.Count(omitted, "event"))
		}
		if omitted := n.Message.OmittedHeaders; omitted > 0 {
			t.truncations = append(t.truncations, name+" left out "+wording.Count(omitted, "header"))
		}
		if in := n.Message.Ingress(); in.Kind == trace.Account && !slices.Contains(t.accounts, strconv.Quote(in.Name)) {
			t.accounts = append(t.accounts, strconv.Quote(in.Name))
		}
		for i := range n.Message.Events {
			t.add(n, &n.Message.Events[i])
		}
		if n.Parent != nil && !n.Missing && !n.Parent.Missing {
			t.addLink(n, name)
		}
	})
	return t
}

// addOutcome adds the receivers and failures to the totals.
func (t *treeTotals) addOutcome(o *outcome.Outcome) {
	t.egress[trace.Client], t.domains = len(outcome.Select(o.Receivers, outcome.Client)), len(outcome.Select(o.Receivers, outcome.Domain))
	for _, r := range outcome.Select(o.Receivers, outcome.Stream) {
		t.streams = append(t.streams, strconv.Quote(r.Name)+" on "+strconv.Quote(r.Node.Name()))
	}
	for _, r := range outcome.Select(o.Receivers, outcome.MQTTStore) {
		t.mqttStores = append(t.mqttStores, r.Name)
	}
	t.undecided = len(outcome.Select(o.Unseen, outcome.Stream))
	for _, f := range outcome.Select(o.Failures, outcome.Client, outcome.Link, outcome.Stream) {
		if f.Event.Error != "" {
			t.errorCount++
		}
	}
}

// add adds the time of the event e of the node n to the totals, and counts e if it passes the message to another
// server.
func (t *treeTotals) add(n *link.Node, e *trace.Event) {
	if d, ok := n.Since(e); ok {
		t.elapsed = max(t.elapsed, d)
		t.skewed = t.skewed || d < 0
	}
	isToServer := e.Type == trace.EgressType && e.Kind != trace.Client
	if !isToServer || outcome.HasFailed(e) || n.IsOnWayBack() {
		return
	}
	if kindStyles[e.Kind].label == "" {
		t.otherEgresses++
	} else {
		t.egress[e.Kind]++
	}
}

func (t *treeTotals) addLink(n *link.Node, name string) {
	d, ok := n.Travel()
	if !ok {
		return
	}
	arrow := styleOf(n.Via.Kind).arrow
	after := formatDuration(d)
	if d < 0 {
		t.skewed = true
	}
	t.links = append(t.links, linkTiming{strconv.Quote(n.Parent.Name()) + " " + arrow + " " + name, after})
}

// writeSummary writes the part of the output after the legend: the link timings, the egress counts and the warnings.
func (p *textWriter) writeSummary(root *link.Node) {
	t := computeTotals(root)
	if p.Timestamps {
		p.writeTimings(&t)
	}
	p.WriteString("\nEgress count: " + t.formatEgressCounts() + "\n")
	if p.traceOnly {
		p.WriteString("Trace only: nothing was delivered or stored\n")
	}
	if len(t.streams) > 1 {
		p.warn(strconv.Itoa(len(t.streams)) + " streams received the message: " + strings.Join(t.streams, ", "))
	}
	if len(t.missing) > 0 {
		p.warn("no trace came from " + strings.Join(t.missing, ", "))
	}
	for _, cut := range t.truncations {
		p.warn(cut + " to keep its trace within max_payload")
	}
	if p.Unlinked > 0 {
		p.warn(wording.Count(p.Unlinked, "trace") + " had no place in the tree")
	}
	if p.Timestamps && t.skewed {
		p.warn("the clocks of the servers differ, times between them mislead")
	}
}

func (p *textWriter) warn(text string) { p.WriteString("Warning: " + text + "\n") }

// writeTimings writes the travel time of the message over each link, and the total time.
func (p *textWriter) writeTimings(t *treeTotals) {
	if len(t.links) > 0 {
		p.WriteString("\nLinks:\n")
	}
	width := 0
	for _, l := range t.links {
		width = max(width, utf8.RuneCountInString(l.label))
	}
	for _, l := range t.links {
		pad := strings.Repeat(" ", width-utf8.RuneCountInString(l.label))
		p.WriteString("  " + l.label + pad + "  " + l.travelTime + "\n")
	}
	p.WriteString("\nFrom the first ingress to the last event: " + formatDuration(t.elapsed) + "\n")
}

// formatEgressCounts formats the egress counts per kind of connection, such as "2 clients, 1 router".
func (t *treeTotals) formatEgressCounts() string {
	var list []string
	for _, k := range []trace.Kind{trace.Client, trace.Route, trace.Gateway, trace.Leaf} {
		if n := t.egress[k]; n > 0 {
			list = append(list, wording.CountIrregular(n, strings.ToLower(kindStyles[k].label), kindStyles[k].plural))
		}
	}
	if t.otherEgresses > 0 {
		list = append(list, wording.Count(t.otherEgresses, "other connection"))
	}
	if n := len(t.streams); n > 0 {
		list = append(list, wording.Count(n, "stream"))
	}
	if t.undecided > 0 {
		list = append(list, wording.Count(t.undecided, "undecided stream"))
	}
	list = append(list, t.mqttStores...)
	if t.domains > 0 {
		list = append(list, "receivers in "+wording.Count(t.domains, "opaque domain"))
	}
	for _, name := range t.accounts {
		list = append(list, "receivers in account "+name)
	}
	if t.errorCount > 0 {
		list = append(list, wording.Count(t.errorCount, "error"))
	}
	if list == nil {
		return "none"
	}
	return strings.Join(list, ", ")
}

// isTraceOnly reports whether the message was trace-only, according to the first server whose trace message arrived.
// [T-7]
func isTraceOnly(root *link.Node) bool {
	for n := root; ; {
		if !n.Missing {
			h := n.Message.Request.Header
			return len(h[trace.DestHeader]) > 0 && len(h[trace.OnlyHeader]) > 0 && trace.IsYes(h[trace.OnlyHeader][0])
		}
		children := n.Children()
		if len(children) == 0 {
			return false
		}
		n = children[0]
	}
}

// formatEventTime formats the time from the first ingress to the event e, or returns "?" if it is unknown.
func formatEventTime(n *link.Node, e *trace.Event) string {
	d, ok := n.Since(e)
	if !ok {
		return "?"
	}
	return formatDuration(d)
}

// formatDuration formats d, rounded to a readable number of digits. A negative duration is shown as clock skew.
func formatDuration(d time.Duration) string {
	if d < 0 {
		return "Skew " + formatDuration(-max(d, -1<<62))
	}
	return wording.Latency(d)
}
