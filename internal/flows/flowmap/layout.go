package flowmap

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// The sizes of the drawing, in pixels.
const (
	preferredWidth           = 1240
	minBoxWidth, maxBoxWidth = 188, 260
	boxHeight                = 44
	preferredColumnGap       = 88
	laneHeight               = 8
	minColumnGap, rowGap     = 56, 10
	headHeight               = 30
	thinnestEdge, edgeRange  = 1.5, 12
)

// numSweeps is how often the columns are ordered from left to right and back. More sweeps remove hardly a crossing.
const numSweeps = 6

// column is the title above a column.
type column struct {
	X     float64
	Title string
}

// layOut places the nodes and routes the edges. Parts that have no edge between them stand one below the other.
func (g *graph) layOut() {
	last := g.assignColumns()
	g.addLanes()
	g.BoxWidth = float64(min(max((preferredWidth-last*preferredColumnGap)/(last+1), minBoxWidth), maxBoxWidth))
	pitch := max(g.BoxWidth+minColumnGap, math.Floor((preferredWidth-g.BoxWidth)/float64(last)))
	g.Width, g.Height = pitch*float64(last)+g.BoxWidth, headHeight
	for _, part := range g.parts(last + 1) {
		arrange(part)
		nodes := slices.Concat(part...)
		top := math.Inf(1)
		for _, o := range nodes {
			top = min(top, o.Y-o.height()/2)
		}
		shift := g.Height - top
		for _, o := range nodes {
			o.X, o.Y = pitch*float64(o.column), math.Round(o.Y+shift)
			g.Height = max(g.Height, o.Y+o.height()/2+rowGap)
		}
	}
	for i := range last + 1 {
		g.Columns = append(g.Columns, column{pitch * float64(i), g.columnTitle(i)})
	}
	g.routeEdges()
}

// parts returns the columns of each part. In a large system, the parts that need attention come first. In a small one
// they are in sight anyway, and keep their places.
func (g *graph) parts(numColumns int) [][][]*node {
	var first, rest [][][]*node
	needsAttention := func(n *node) bool {
		return slices.ContainsFunc(n.flows, func(e *entry) bool { return e.rank&rankTroubled != 0 })
	}
	seen := make(map[*node]bool)
	for _, n := range g.Nodes {
		if seen[n] {
			continue
		}
		part := make([][]*node, numColumns)
		n.collect(part, seen)
		if g.isPartial && slices.ContainsFunc(slices.Concat(part...), needsAttention) {
			first = append(first, part)
		} else {
			rest = append(rest, part)
		}
	}
	return append(first, rest...)
}

// assignColumns puts each node to the right of all that lead to it, and returns the column of the receivers. It also
// gives each hop the rate of what reaches its start, which is the most that can take it.
func (g *graph) assignColumns() (last int) {
	isDone := make(map[*node]bool)
	var visit func(n *node)
	visit = func(n *node) {
		if isDone[n] {
			return
		}
		isDone[n] = true
		n.column = map[string]int{kindSubject: 1, kindStream: 2}[n.Kind]
		rate := 0.0
		for _, e := range n.in {
			visit(e.from)
			n.column = max(n.column, e.from.column+1)
			rate += e.rate
		}
		for _, e := range n.out {
			// A subscription with wildcards gets no more from one subject than is sent on it.
			if e.kind != "" || (n.Kind == kindSubject && rate > 0 && e.rate > rate) {
				e.rate = rate
			}
		}
	}
	last = 2
	for _, n := range g.Nodes {
		visit(n)
		if n.Kind != kindReceiver {
			last = max(last, n.column+1)
		}
	}
	for _, n := range g.Nodes {
		if n.Kind == kindReceiver {
			n.column = last
		}
	}
	return last
}

// addLanes makes room for each edge in the columns that it passes, so that it crosses no box.
func (g *graph) addLanes() {
	for _, e := range g.Edges {
		for i := e.from.column + 1; i < e.to.column; i++ {
			e.lanes = append(e.lanes, &node{Kind: kindLane, column: i})
		}
		way := e.way()
		for i, n := range way[1:] {
			n.beside[0] = append(n.beside[0], way[i])
			way[i].beside[1] = append(way[i].beside[1], n)
		}
	}
}

func (e *edge) way() []*node { return slices.Concat([]*node{e.from}, e.lanes, []*node{e.to}) }

func (n *node) height() float64 {
	if n.Kind == kindLane {
		return laneHeight
	}
	return boxHeight
}

// collect adds n and all that is connected to it to their columns. Depth first, a tree gets no crossing.
func (n *node) collect(columns [][]*node, seen map[*node]bool) {
	if seen[n] {
		return
	}
	seen[n] = true
	n.Y = float64(len(columns[n.column]) * (boxHeight + rowGap))
	columns[n.column] = append(columns[n.column], n)
	for _, o := range slices.Concat(n.beside[0], n.beside[1]) {
		o.collect(columns, seen)
	}
}

// arrange moves each node towards the middle of its neighbours, which shortens the edges and undoes most crossings.
func arrange(columns [][]*node) {
	for range numSweeps {
		for _, nodes := range columns {
			align(nodes, 0)
		}
		for _, nodes := range slices.Backward(columns) {
			align(nodes, 1)
		}
	}
	align(columns[len(columns)-1], 0)
}

// align places the nodes of a column as near as possible to their neighbours on one side, without overlap.
func align(nodes []*node, side int) {
	for _, n := range nodes {
		neighbours := n.beside[side]
		if len(neighbours) == 0 {
			neighbours = n.beside[1-side]
		}
		n.Y = 0
		for _, o := range neighbours {
			n.Y += o.Y / float64(len(neighbours))
		}
	}
	slices.SortStableFunc(nodes, func(a, b *node) int { return cmp.Compare(math.Round(a.Y), math.Round(b.Y)) })
	// Nodes that would overlap are joined into a run, which moves by the mean of what its nodes ask for.
	type run struct {
		first, size int
		shift       float64
	}
	var runs []run
	offset := 0.0
	for i, n := range nodes {
		packed := offset + n.height()/2
		offset += n.height() + rowGap
		r := run{i, 1, n.Y - packed}
		n.Y = packed
		for len(runs) > 0 && runs[len(runs)-1].shift > r.shift {
			above := runs[len(runs)-1]
			runs = runs[:len(runs)-1]
			size := above.size + r.size
			r = run{above.first, size, (above.shift*float64(above.size) + r.shift*float64(r.size)) / float64(size)}
		}
		runs = append(runs, r)
	}
	for _, r := range runs {
		for _, n := range nodes[r.first : r.first+r.size] {
			n.Y += r.shift
		}
	}
}

func (g *graph) columnTitle(i int) string {
	var titles []string
	for _, kind := range []string{kindSender, kindSubject, kindStream, kindReceiver} {
		if slices.ContainsFunc(g.Nodes, func(n *node) bool { return n.column == i && n.Kind == kind }) {
			titles = append(titles, kind+"s")
		}
	}
	return strings.Join(titles, " and ")
}

// routeEdges gives each edge its curve and its width. The width grows with the root of the rate, so that a small flow
// stays visible beside one that is a thousand times as large.
func (g *graph) routeEdges() {
	highest := math.SmallestNonzeroFloat64
	for _, e := range g.Edges {
		highest = max(highest, e.rate)
	}
	for _, e := range g.Edges {
		e.Width = thinnestEdge + math.Round(edgeRange*math.Sqrt(e.rate/highest))
		way := e.way()
		x, y := e.from.X+g.BoxWidth, e.from.port(1, way[1])
		path := fmt.Appendf(nil, "M%g %g", x, y)
		for i, n := range way[1:] {
			middle, nextY := (x+n.X)/2, n.port(0, way[i])
			path = fmt.Appendf(path, "C%g %g %g %g %g %g", middle, y, middle, nextY, n.X, nextY)
			x, y = n.X+g.BoxWidth, nextY
			if n.Kind == kindLane {
				path = fmt.Appendf(path, "H%g", x)
			}
		}
		e.Path = string(path)
	}
}

// port returns the height at which the edge to a neighbour meets one side of n. The edges fan out in the order of their
// other ends.
func (n *node) port(side int, neighbour *node) float64 {
	const maxSpacing, room = 8, boxHeight - 20
	numAbove, numGaps := 0.0, float64(len(n.beside[side])-1)
	for _, o := range n.beside[side] {
		if o.Y < neighbour.Y {
			numAbove++
		}
	}
	return math.Round(n.Y + (numAbove-numGaps/2)*min(maxSpacing, room/max(numGaps, 1)))
}
