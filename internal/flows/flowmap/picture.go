package flowmap

// This file turns the chosen nodes and edges into boxes, labels and lines. The template reads the exported fields.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/summary"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

const (
	maxSubjects = 3 // in one label, or under one heading of a box
	maxLeftOut  = 300
)

// clientNotes explain the names that no client has.
var clientNotes = map[string]string{
	"": "unnamed clients", "*": "clients named by an id", flows.Other: "clients not told apart",
	flows.OtherServers: "workers on a nats-server", flows.OtherAccounts: "workers behind an import",
}

// looseHeadings stand in a box above the flows that have no line.
var looseHeadings = map[flows.Role]string{flows.Send: "no receiver seen:", flows.Receive: "no sender seen:", flows.Consume: "no delivery seen:"}

// text is one row of a box or label.
type text struct {
	Text, Class, Address string
	Tone                 Tone
}

// shape is the box of a node, a label, or without rows the room for a line that passes a column.
type shape struct {
	Kind, Title string // Kind is a CSS class
	Tone        Tone
	Rows        []text
	X, Y, W, H  float64 // Y is that of the middle

	column int
	beside [2][]*shape // its neighbours in the columns to the left and to the right
}

// stroke is the part of a line before or after its label.
type stroke struct {
	Title, Address, Path, Arrow string
	Tone                        Tone
	Width                       float64

	way      []*shape // in the direction of the messages
	messages uint64
}

// picture is what the template draws.
type picture struct {
	Shapes        []*shape
	Strokes       []*stroke
	LeftOut       []text
	Width, Height float64
	HidesCalls    bool

	options  *Options
	span     time.Duration
	messages map[flows.Key]uint64 // of each flow
}

// newPicture returns the picture of what is chosen of a graph, before its layout.
func newPicture(r *flows.Report, g *graph, o *Options) *picture {
	p := &picture{options: o, span: r.Until.Sub(r.Since), messages: make(map[flows.Key]uint64)}
	for i := range r.Flows {
		p.messages[r.Flows[i].Key] = r.Flows[i].Messages
	}
	hasManyAccounts := slices.ContainsFunc(g.nodes, func(n *node) bool { return n.key.Account != g.nodes[0].key.Account })
	boxes := make(map[*node]*shape)
	columns := assignColumns(g)
	for _, n := range g.nodes {
		if n.isDrawn {
			boxes[n] = p.newBox(n, hasManyAccounts)
			boxes[n].column = 2 * columns[n] // the labels stand between
			p.Shapes = append(p.Shapes, boxes[n])
		} else if len(p.LeftOut) < maxLeftOut {
			p.LeftOut = append(p.LeftOut, p.nameOf(n))
		}
	}
	// The edges of a node that would have the same label share it, and part behind it.
	var names []string
	bundles := make(map[string][]*edge)
	for _, e := range g.edges {
		if !e.isDrawn {
			continue
		}
		name := fmt.Sprint(e.from.key, columns[e.from] < columns[e.to])
		for _, row := range p.listSubjects(e.lines) {
			name += "\n" + row.Text
		}
		if bundles[name] == nil {
			names = append(names, name)
		}
		bundles[name] = append(bundles[name], e)
	}
	for _, name := range names {
		p.addBundle(bundles[name], boxes)
	}
	return p
}

func (p *picture) nameOf(n *node) text {
	name := cmp.Or(tracepage.SanitizeText(n.key.Stream), clientName(n.key))
	return text{Text: name, Class: "name", Address: p.options.filterAddress(name), Tone: toneOfFinding(n.finding)}
}

func note(s string) text { return text{Text: s, Class: "note"} }

func (p *picture) newBox(n *node, hasManyAccounts bool) *shape {
	name := p.nameOf(n)
	box := &shape{Kind: "box application", Title: name.Text, Tone: name.Tone, Rows: []text{name}}
	if n.key.Stream != "" {
		box.Kind = "box stream"
		box.Rows = append(box.Rows, note("stream"))
	} else if about := clientNotes[n.key.Client]; about != "" {
		box.Rows = append(box.Rows, note(about))
	}
	if hasManyAccounts {
		box.Rows = append(box.Rows, note("in "+p.options.accountName(n.key.Account)))
	}
	if f := n.finding; f != nil {
		box.Title = tracepage.SanitizeProse(f.Text)
		row := text{strings.ReplaceAll(string(f.Kind), "_", " "), "marked", name.Address, name.Tone}
		if f.Flow.Role != "" {
			row.Address = p.options.flowAddress(f.Flow)
		}
		box.Rows = append(box.Rows, row)
	}
	addList := func(heading string, rows []text) {
		if len(rows) > 0 {
			box.Rows = slices.Concat(box.Rows, []text{note(heading)}, shorten(rows, name.Address))
		}
	}
	addList("to itself:", p.listSubjects(n.ownLines))
	for _, role := range []flows.Role{flows.Send, flows.Receive, flows.Consume} {
		var rows []text
		for _, f := range n.loose {
			if f.Role == role {
				rows = append(rows, p.linkTo(f.Key, objectOf(f.Key)))
			}
		}
		addList(looseHeadings[role], rows)
	}
	if left := slices.DeleteFunc(slices.Clone(n.edges), func(e *edge) bool { return e.isDrawn }); len(left) > 0 {
		box.Rows = append(box.Rows, text{Text: wording.CountThousands(len(left), "line") + " not drawn", Class: "note", Address: name.Address})
	}
	return box
}

func (p *picture) linkTo(k flows.Key, label string) text {
	return text{Text: tracepage.SanitizeText(label), Address: p.options.flowAddress(k), Tone: p.options.toneOf(k)}
}

// listSubjects returns what the messages of some lines were sent on, or through which consumer they came.
func (p *picture) listSubjects(lines []flows.Line) (rows []text) {
	for _, l := range lines {
		var row text
		switch {
		case l.From.Role == flows.Send:
			row = p.linkTo(l.From, objectOf(l.From))
		case l.To.Role == flows.Receive:
			row = p.linkTo(l.To, "republished to "+l.To.Subject)
		case l.To.Role == flows.Send:
			row = p.linkTo(l.To, "reads")
		case l.To.Role == "":
			row.Text = "copies"
		case l.To.Consumer == summary.Ephemeral:
			row = p.linkTo(l.To, "ephemeral consumer")
		default:
			row = p.linkTo(l.To, "consumer "+l.To.Consumer)
		}
		if i := slices.IndexFunc(rows, func(o text) bool { return o.Text == row.Text }); i < 0 {
			rows = append(rows, row)
		} else if row.Tone.compare(rows[i].Tone) > 0 {
			rows[i] = row
		}
	}
	return rows
}

// shorten returns the first rows, those with findings first, and a link to the rest.
func shorten(rows []text, address string) []text {
	slices.SortFunc(rows, func(a, b text) int { return cmp.Or(b.Tone.compare(a.Tone), cmp.Compare(a.Text, b.Text)) })
	if len(rows) <= maxSubjects+1 {
		return rows
	}
	return append(rows[:maxSubjects], text{Text: fmt.Sprintf("and %d more", len(rows)-maxSubjects), Class: "note", Address: address})
}

// addBundle adds the label of some edges from one node, a stroke to it, and one from it for each edge.
func (p *picture) addBundle(edges []*edge, boxes map[*node]*shape) {
	from, sender := boxes[edges[0].from], p.nameOf(edges[0].from)
	step := cmp.Compare(boxes[edges[0].to].column, from.column)
	var lines []flows.Line
	for _, e := range edges {
		lines = append(lines, e.lines...)
	}
	label := &shape{Kind: "label", column: from.column + step, Rows: shorten(p.listSubjects(lines), sender.Address)}
	first := label.Rows[0]
	trunk := &stroke{Address: first.Address, way: []*shape{from, label}}
	p.Shapes = append(p.Shapes, label)
	p.Strokes = append(p.Strokes, trunk)
	way := []*shape{label}
	for _, e := range edges {
		to := boxes[e.to]
		length := (to.column - label.column) * step
		for len(way) < length {
			way = append(way, &shape{column: label.column + len(way)*step})
		}
		receiver := slices.MaxFunc(e.lines, func(a, b flows.Line) int { return p.options.toneOf(a.To).compare(p.options.toneOf(b.To)) }).To
		p.Strokes = append(p.Strokes, &stroke{
			Title:   fmt.Sprintf("%s to %s: %s", sender.Text, p.nameOf(e.to).Text, p.formatRate(e.messages)),
			Address: cmp.Or(p.options.flowAddress(receiver), first.Address), Tone: p.options.toneOf(receiver),
			way: append(slices.Clone(way[:length]), to), messages: e.messages,
		})
		trunk.messages += e.messages
		for _, l := range e.lines {
			trunk.Tone = worse(trunk.Tone, p.options.toneOf(l.From))
		}
	}
	if sent := p.countSent(edges[0].lines); sent > 0 {
		trunk.messages = min(trunk.messages, sent) // a message that several receive is still one
	}
	trunk.Title = fmt.Sprintf("From %s: %s", sender.Text, p.formatRate(trunk.messages))
	label.Title = trunk.Title
	label.Rows = append(label.Rows, text{Text: p.formatRate(trunk.messages), Class: "rate"})
}

// countSent returns how many messages the flows at the start of some lines have sent. It is 0 for a stream.
func (p *picture) countSent(lines []flows.Line) (sent uint64) {
	for _, l := range slices.CompactFunc(slices.Clone(lines), func(a, b flows.Line) bool { return a.From == b.From }) {
		sent += p.messages[l.From]
	}
	return sent
}

func (p *picture) formatRate(messages uint64) string {
	return formatRate(float64(messages) / max(p.span.Seconds(), 1))
}
