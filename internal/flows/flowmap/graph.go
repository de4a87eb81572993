package flowmap

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/judge"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// The kinds of nodes, which are CSS classes too. A lane is the room for an edge that passes a column.
const (
	kindSender   = "sender"
	kindSubject  = "subject"
	kindStream   = "stream"
	kindReceiver = "receiver"
	kindLane     = "lane"
)

// node is a box of the map. The template reads the exported fields.
type node struct {
	Kind, Name, Detail, Address string
	Tone                        Tone
	IsGroup, IsAffected         bool
	X, Y                        float64 // of the middle of its left side

	place   flows.Place  // of a subject or stream
	counts  flows.Counts // of its flows
	flows   []*entry     // of an application
	in, out []*edge
	column  int
	beside  [2][]*node // its neighbours in the columns to the left and to the right
}

// edge is a line of the map: a flow, or a hop along a path.
type edge struct {
	Title, Address, Path string
	Tone                 Tone // empty for a hop
	IsAffected           bool
	Width                float64

	from, to *node
	kind     string // of a hop
	rate     float64
	lanes    []*node
}

// graph is the nodes and edges of a map, in an order that depends on names alone.
type graph struct {
	Nodes         []*node
	Edges         []*edge
	Columns       []column
	Width, Height float64
	BoxWidth      float64
	HidesCalls    bool

	options   *Options
	span      time.Duration
	byKey     map[any]*node
	isPartial bool // not all flows are drawn
}

// newGraph returns the graph of the flows that are drawn. The others are grouped, if their place is on the map.
func newGraph(r *flows.Report, o *Options, list []*entry) *graph {
	g := &graph{options: o, span: r.Until.Sub(r.Since), byKey: make(map[any]*node), isPartial: len(list) > maxDrawn}
	list = slices.SortedFunc(slices.Values(list), compareEntries)
	for _, e := range list {
		if e.isDrawn && e.Role == flows.Send {
			g.addFlow(g.clientNode(e), g.placeNode(judge.PlaceOf(e.Key)), e)
			if e.Dropped < e.Messages {
				g.addHops(judge.Follow(r.Paths, judge.PlaceOf(e.Key), false))
			}
		}
	}
	// A subscription gets nothing from a subject whose messages are all dropped or mapped, even if it matches.
	reached := slices.DeleteFunc(slices.Clone(g.Nodes), func(n *node) bool {
		isHop := func(e *edge) bool { return e.kind != "" }
		return !slices.ContainsFunc(n.in, isHop) && (n.counts.Dropped >= n.counts.Messages || judge.IsMappedAway(r.Paths, n.place))
	})
	for _, e := range list {
		if e.isDrawn && e.Role != flows.Send {
			for _, from := range g.sourcesOf(e, reached) {
				g.addFlow(from, g.clientNode(e), e)
			}
		}
	}
	g.removeDeadEnds()
	g.addGroups(list)
	g.describePlaces()
	for _, n := range g.Nodes {
		if len(n.flows) > 0 {
			g.describeClient(n)
		}
	}
	return g
}

func (g *graph) node(key any, n node) *node {
	if g.byKey[key] == nil {
		n.Name = tracepage.SanitizeText(n.Name)
		g.byKey[key] = &n
		g.Nodes = append(g.Nodes, &n)
	}
	return g.byKey[key]
}

func (g *graph) placeNode(p flows.Place) *node {
	n := node{Kind: kindSubject, Name: cmp.Or(p.Stream, p.Subject), place: p}
	if p.Stream != "" {
		n.Kind = kindStream
	}
	n.Address = g.options.filterAddress(n.Name)
	return g.node(p, n)
}

func kindOf(role flows.Role) string {
	if role == flows.Send {
		return kindSender
	}
	return kindReceiver
}

// clientNode returns the box of a flow's application. Each of its consumers has a box of its own.
func (g *graph) clientNode(e *entry) *node {
	n := node{Kind: kindOf(e.Role), Name: e.row.Client}
	if e.Role == flows.Consume && e.Consumer != e.Client {
		n.Name = e.Consumer + " › " + n.Name
	}
	return g.node(flows.Key{Account: e.Account, Role: e.Role, Client: e.Client, Stream: e.Stream, Consumer: e.Consumer}, n)
}

// sourcesOf returns those of the nodes whose messages a flow receives, or else a node for its own place.
func (g *graph) sourcesOf(e *entry, nodes []*node) (sources []*node) {
	for _, n := range nodes {
		if judge.Meet(n.place, judge.PlaceOf(e.Key)) {
			sources = append(sources, n)
		}
	}
	if sources == nil {
		return []*node{g.placeNode(judge.PlaceOf(e.Key))}
	}
	return sources
}

func (g *graph) addEdge(e *edge) {
	g.Edges = append(g.Edges, e)
	e.from.out = append(e.from.out, e)
	e.to.in = append(e.to.in, e)
}

// addFlow adds an edge of a flow, and adds the flow to its application.
func (g *graph) addFlow(from, to *node, e *entry) {
	row, client := e.row, to
	if e.Role == flows.Send {
		client = from
		to.counts.Add(e.Counts)
	}
	line := &edge{
		Title: fmt.Sprintf("%s %s %s: %v", row.Client, row.Does, row.Object, row.Figures), Address: row.Address, Tone: row.Tone,
		IsAffected: g.options.isAffected(e), from: from, to: to, rate: row.Rate,
	}
	g.addEdge(line)
	if !slices.Contains(client.flows, e) { // a subscription with wildcards has an edge from each of its subjects
		client.flows = append(client.flows, e)
		client.counts.Add(e.Counts)
	}
}

// describeClient gives an application its figures. A flow in trouble speaks for it, because a sum would hide that.
func (g *graph) describeClient(n *node) {
	worst := slices.MaxFunc(n.flows, func(a, b *entry) int { return cmp.Compare(a.row.Tone.severity(), b.row.Tone.severity()) })
	n.Tone, n.Address = worst.row.Tone, worst.row.Address
	hasOwnTrouble := func(e *entry) bool { return e.row.Tone != Good && !g.options.isAffected(e) }
	n.IsAffected = n.Tone != Good && !slices.ContainsFunc(n.flows, hasOwnTrouble)
	n.Detail = FiguresOf(worst.Role, n.counts, g.span).String()
	switch {
	case len(n.flows) == 1:
	case n.Tone == Good:
		n.Address = g.options.filterAddress(worst.row.Client)
	default:
		n.Detail = worst.row.remark() + " on " + worst.row.Object
	}
}

// addHops adds the hops that are new and close no circle.
func (g *graph) addHops(hops []flows.Path) {
	for _, hop := range hops {
		from, to := g.placeNode(hop.From), g.placeNode(hop.To)
		isKnown := slices.ContainsFunc(from.out, func(e *edge) bool { return e.to == to })
		if !isKnown && !to.leadsTo(from, make(map[*node]bool)) {
			kind := tracepage.SanitizeText(hop.Kind)
			g.addEdge(&edge{Title: kind + ": " + from.Name + " to " + to.Name, from: from, to: to, kind: kind})
		}
	}
}

func (n *node) leadsTo(target *node, seen map[*node]bool) bool {
	if seen[n] {
		return false
	}
	seen[n] = true
	return n == target || slices.ContainsFunc(n.out, func(e *edge) bool { return e.to.leadsTo(target, seen) })
}

// removeDeadEnds removes the subjects that only a path leads to, and that nobody on the map receives. Otherwise an
// export would bring a box for each account that imports it.
func (g *graph) removeDeadEnds() {
	for _, n := range slices.Backward(slices.Clone(g.Nodes)) {
		isFlow := func(e *edge) bool { return e.kind == "" }
		if n.Kind != kindSubject || len(n.out) > 0 || slices.ContainsFunc(n.in, isFlow) {
			continue
		}
		endsHere := func(e *edge) bool { return e.to == n }
		for _, e := range n.in {
			e.from.out = slices.DeleteFunc(e.from.out, endsHere)
		}
		g.Edges = slices.DeleteFunc(g.Edges, endsHere)
		g.Nodes = slices.DeleteFunc(g.Nodes, func(o *node) bool { return o == n })
		delete(g.byKey, n.place)
	}
}

// addGroups adds one box for the flows that are not drawn on each side of a subject or stream.
func (g *graph) addGroups(list []*entry) {
	sizes := make(map[side]int)
	for _, e := range list {
		place := g.byKey[judge.PlaceOf(e.Key)]
		if e.isDrawn || place == nil {
			continue
		}
		group := g.node(e.side(), node{Kind: kindOf(e.Role), Address: place.Address, IsGroup: true})
		line := &edge{from: place, to: group, Address: place.Address}
		if e.Role == flows.Send {
			line.from, line.to = group, place
			place.counts.Add(e.Counts)
		}
		if sizes[e.side()] == 0 {
			g.addEdge(line)
		}
		sizes[e.side()]++
		group.counts.Add(e.Counts)
		figures := FiguresOf(e.Role, group.counts, g.span)
		group.Name = wording.Count(sizes[e.side()], "more "+group.Kind)
		group.Tone, group.Detail = figures.Tone, figures.String()
		line = slices.Concat(group.in, group.out)[0]
		line.Title = group.Name + ": " + group.Detail
		line.Tone, line.rate = figures.Tone, figures.Rate
	}
}

// describePlaces says under each subject and stream what leads to it, and in which account it is if there are several.
func (g *graph) describePlaces() {
	accounts := make(map[string]bool)
	places := slices.DeleteFunc(slices.Clone(g.Nodes), func(n *node) bool { return n.Kind != kindSubject && n.Kind != kindStream })
	for _, n := range places {
		accounts[n.place.Account] = true
	}
	for _, n := range places {
		n.Detail = n.Kind
		if n.counts.Messages > 0 {
			n.Detail = formatRate(FiguresOf(flows.Send, n.counts, g.span).Rate)
		} else if len(n.in) > 0 {
			n.Detail = cmp.Or(n.in[0].kind, n.Kind)
		}
		if len(accounts) > 1 {
			n.Detail += " · " + g.options.accountName(n.place.Account)
		}
	}
}
