package flowmap

// This file is a layered layout: columns in the direction of the messages, and in each the order with few crossings.

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// The sizes of the drawing, in pixels. Those of text agree with map.css.
const (
	pageWidth            = 1200
	minScale             = 0.75 // below which a wide map scrolls
	minWidth, maxWidth   = 64, 230
	rowHeight            = 16
	rowGap, partGap      = 10, 28
	minGap, maxGap       = 26, 100 // between columns
	arrowLength          = 8
	thinnest, widthRange = 1.25, 4
)

// fontSizes are those of the classes of rows, with room for bold letters and marks. A rate has none, because it would
// move the map.
var fontSizes = map[string]float64{"": 12, "name": 15, "note": 11, "marked": 15}

// numSweeps is how often the columns are ordered from left to right and back. More sweeps remove hardly a crossing.
const numSweeps = 6

// assignColumns puts each drawn node to the right of those that send to it, apart from the edges that close a cycle.
func assignColumns(g *graph) map[*node]int {
	order := orderNodes(g)
	columns := make(map[*node]int)
	for _, n := range order {
		column := 0
		for _, o := range n.neighbours() {
			if c, isEarlier := columns[o]; isEarlier {
				column = max(column, c+1)
			}
		}
		columns[n] = column
	}
	// A node with nothing to its left moves up to its nearest neighbour.
	for _, n := range order {
		if others := n.neighbours(); columns[n] == 0 && len(others) > 0 {
			columns[n] = columns[slices.MinFunc(others, func(a, b *node) int { return columns[a] - columns[b] })] - 1
		}
	}
	return columns
}

func (n *node) neighbours() (list []*node) {
	for _, e := range n.edges {
		if e.isDrawn {
			list = append(list, e.from, e.to)
		}
	}
	return slices.DeleteFunc(list, func(o *node) bool { return o == n })
}

// orderNodes returns the drawn nodes in an order against which few edges run, by the heuristic of Eades, Lin and Smyth.
func orderNodes(g *graph) []*node {
	var first, last []*node
	rest := slices.DeleteFunc(slices.Clone(g.nodes), func(n *node) bool { return !n.isDrawn })
	for len(rest) > 0 {
		in, out := make(map[*node]int), make(map[*node]int)
		for _, e := range g.edges {
			if e.isDrawn && slices.Contains(rest, e.from) && slices.Contains(rest, e.to) {
				out[e.from]++
				in[e.to]++
			}
		}
		var next *node
		if i := slices.IndexFunc(rest, func(n *node) bool { return in[n] == 0 }); i >= 0 {
			next = rest[i]
			first = append(first, next)
		} else if i := slices.IndexFunc(rest, func(n *node) bool { return out[n] == 0 }); i >= 0 {
			next = rest[i]
			last = slices.Insert(last, 0, next)
		} else {
			// Among equals, a cycle begins where messages enter it, or else at an application that talks to many.
			next = slices.MaxFunc(rest, func(a, b *node) int {
				bySurplus := cmp.Compare(out[a]-in[a], out[b]-in[b])
				return cmp.Or(bySurplus, a.countEdgesFrom(first)-b.countEdgesFrom(first), len(b.key.Stream)-len(a.key.Stream), len(a.edges)-len(b.edges))
			})
			first = append(first, next)
		}
		rest = slices.DeleteFunc(rest, func(n *node) bool { return n == next })
	}
	return append(first, last...)
}

func (n *node) countEdgesFrom(nodes []*node) int {
	return len(slices.DeleteFunc(n.neighbours(), func(o *node) bool { return !slices.Contains(nodes, o) }))
}

// part is the shapes that lines connect, column by column.
type part struct {
	columns       [][]*shape
	shapes        []*shape
	width, height float64
}

// layOut places the shapes and routes the strokes. The parts fill the page like words, the largest first.
func (p *picture) layOut() {
	for _, s := range p.Strokes {
		for i := range s.way[1:] {
			connect(s.way[i], s.way[i+1])
		}
	}
	var parts []*part
	seen := make(map[*shape]bool)
	for _, s := range p.Shapes {
		if !seen[s] {
			parts = append(parts, newPart(s, seen))
		}
	}
	slices.SortStableFunc(parts, func(a, b *part) int {
		if len(p.LeftOut) > 0 && a.tone() != b.tone() { // a large map is not in sight at once
			return b.tone().compare(a.tone())
		}
		return len(b.shapes) - len(a.shapes)
	})
	var x, y float64
	for _, next := range parts {
		if x > 0 && x+next.width > pageWidth {
			x, y = 0, p.Height+partGap
		}
		for _, s := range next.shapes {
			s.X += x
			s.Y += y
		}
		p.Width, p.Height = max(p.Width, x+next.width), max(p.Height, y+next.height)
		x += next.width + 2*partGap
	}
	p.routeStrokes()
}

// ShownWidth returns the width on the page.
func (p *picture) ShownWidth() float64 {
	return max(min(p.Width, pageWidth), math.Round(p.Width*minScale))
}

// Top returns the upper edge of s.
func (s *shape) Top() float64 { return s.Y - s.H/2 }

// isBox relies on the labels having the columns between those of the boxes.
func (s *shape) isBox() bool { return s.Kind != "" && s.column%2 == 0 }

func connect(a, b *shape) {
	if a.column > b.column {
		a, b = b, a
	}
	if !slices.Contains(a.beside[1], b) {
		a.beside[1] = append(a.beside[1], b)
		b.beside[0] = append(b.beside[0], a)
	}
}

// newPart lays out s and all that is connected to it, from the origin.
func newPart(s *shape, seen map[*shape]bool) *part {
	p := &part{}
	p.collect(s, seen)
	p.columns = slices.DeleteFunc(p.columns, func(column []*shape) bool { return column == nil })
	arrange(p.columns)
	top := slices.MinFunc(p.shapes, func(a, b *shape) int { return cmp.Compare(a.Top(), b.Top()) }).Top()
	for _, column := range p.columns {
		var width, rise float64
		for _, s := range column {
			s.Y = math.Round(s.Y - top)
			width = max(width, s.W)
			for _, o := range s.beside[0] {
				rise = max(rise, math.Abs(s.Y-o.Y))
			}
		}
		if p.width > 0 {
			p.width += min(minGap+math.Round(rise/5), maxGap) // steep lines need room to be told apart
		}
		for _, s := range column {
			s.X, s.W = p.width, width
			p.height = max(p.height, s.Y+s.H/2)
		}
		p.width += width
	}
	return p
}

func (p *part) tone() Tone {
	return slices.MaxFunc(p.shapes, func(a, b *shape) int { return a.Tone.compare(b.Tone) }).Tone
}

// collect adds s and all that is connected to it to their columns. Depth first, a tree gets no crossing.
func (p *part) collect(s *shape, seen map[*shape]bool) {
	if seen[s] {
		return
	}
	seen[s] = true
	s.measure()
	for len(p.columns) <= s.column {
		p.columns = append(p.columns, nil)
	}
	s.Y = float64(len(p.columns[s.column]) * (2*rowHeight + rowGap))
	p.columns[s.column] = append(p.columns[s.column], s)
	p.shapes = append(p.shapes, s)
	for _, o := range slices.Concat(s.beside[0], s.beside[1]) {
		p.collect(o, seen)
	}
}

func (s *shape) measure() {
	padding := 20.0
	if !s.isBox() {
		padding = 4
	}
	width := 0.0
	for _, row := range s.Rows {
		width = max(width, tracepage.EstimateWidth(row.Text)*fontSizes[row.Class])
	}
	s.W, s.H = min(max(math.Ceil(width)+padding+6, minWidth), maxWidth), float64(len(s.Rows))*rowHeight+padding
}

// arrange moves each shape towards the middle of its neighbours, which shortens the lines and undoes most crossings.
func arrange(columns [][]*shape) {
	for range numSweeps {
		for _, shapes := range columns {
			align(shapes, 0)
		}
		for _, shapes := range slices.Backward(columns) {
			align(shapes, 1)
		}
	}
	align(columns[len(columns)-1], 0)
}

// align places the shapes of a column as near as possible to their neighbours on one side, without overlap.
func align(shapes []*shape, side int) {
	for _, n := range shapes {
		neighbours := n.beside[side]
		if len(neighbours) == 0 {
			neighbours = n.beside[1-side]
		}
		if len(neighbours) > 0 {
			n.Y = 0
		}
		for _, o := range neighbours {
			n.Y += o.Y / float64(len(neighbours))
		}
	}
	slices.SortStableFunc(shapes, func(a, b *shape) int { return cmp.Compare(math.Round(a.Y), math.Round(b.Y)) })
	// Shapes that would overlap are joined into a run, which moves by the mean of what its shapes ask for.
	type run struct {
		first, size int
		shift       float64
	}
	var runs []run
	offset := 0.0
	for i, n := range shapes {
		packed := offset + n.H/2
		offset += n.H + rowGap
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
		for _, n := range shapes[r.first : r.first+r.size] {
			n.Y += r.shift
		}
	}
}

// routeStrokes gives each stroke its curve and its width. The width grows with the root of the rate, so that a small
// flow stays visible beside one that is a thousand times as large.
func (p *picture) routeStrokes() {
	most := uint64(1)
	for _, s := range p.Strokes {
		most = max(most, s.messages)
	}
	for _, s := range p.Strokes {
		s.Width = thinnest + math.Round(2*widthRange*math.Sqrt(float64(s.messages)/float64(most)))/2
		x, y := s.way[0].port(s.way[1])
		s.Path = fmt.Sprintf("M%g %g", x, y)
		for i, next := range s.way[1:] {
			nextX, nextY := next.port(s.way[i])
			direction := math.Copysign(1, nextX-x)
			if next.isBox() {
				nextX -= direction * arrowLength
				s.Arrow = fmt.Sprintf("M%g %gv10l%g -5z", nextX, nextY-5, direction*arrowLength)
			}
			middle := (x + nextX) / 2
			s.Path += fmt.Sprintf("C%g %g %g %g %g %g", middle, y, middle, nextY, nextX, nextY)
			x, y = nextX+direction*next.W, nextY
			if next.Kind == "" {
				s.Path += fmt.Sprintf("H%g", x)
			}
		}
	}
}

// port returns where the line to a neighbour meets s. The lines fan out in the order of their other ends.
func (s *shape) port(neighbour *shape) (x, y float64) {
	const maxSpacing, margin = 11, 12
	x, others := s.X, s.beside[0]
	if neighbour.column > s.column {
		x, others = s.X+s.W, s.beside[1]
	}
	if !s.isBox() {
		return x, s.Y
	}
	numAbove, numGaps := 0.0, float64(len(others)-1)
	for _, o := range others {
		if o.Y < neighbour.Y {
			numAbove++
		}
	}
	return x, math.Round(s.Y + (numAbove-numGaps/2)*min(maxSpacing, (s.H-margin)/max(numGaps, 1)))
}
