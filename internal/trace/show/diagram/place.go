package diagram

// Box is a rectangle to be placed in a drawing. In the list passed to Place, a box should come after the box that links
// to it.
type Box struct {
	Group  string // boxes with the same group share a frame; "" means no frame
	Height int
}

// Link connects two boxes, identified by their indexes in the list of boxes. Links of the same Kind leave a box along
// a shared line segment.
type Link struct {
	From, To int
	Kind     int // any number that the caller chooses
}

// Options holds the layout options: the width of each box, and the area available to the drawing, in pixels. A
// top-to-bottom drawing may exceed Height.
type Options struct {
	BoxWidth      int
	Width, Height int

	// Undirected means that links have no direction, so they need not all enter boxes from the same side.
	Undirected bool
}

// Point is a position in a drawing, in pixels from the top left corner.
type Point struct{ X, Y int }

// Rect is the position and size of a box or frame.
type Rect struct{ X, Y, Width, Height int }

// Frame is the frame around a group, with space for its name at the top.
type Frame struct {
	Rect
	Group string
}

// Drawing is the computed layout: the positions of all boxes, frames and links.
type Drawing struct {
	Width, Height int
	TopToBottom   bool // the drawing runs from top to bottom, not from left to right
	Boxes         []Rect
	Frames        []Frame
	Links         [][]Point // for each link, a polyline from the edge of one box to the other
}

// Place returns a drawing of boxes and links.
func Place(boxes []Box, links []Link, s Options) *Drawing {
	if len(boxes) == 0 {
		return &Drawing{Width: 2 * margin, Height: 2 * margin}
	}
	d := layOut(boxes, links, s, false, len(boxes))
	if d.Width <= s.Width && d.Height <= s.Height {
		return d
	}
	for columns := max(1, s.Width/(s.BoxWidth+topToBottomColumnGap)); ; columns-- {
		d = layOut(boxes, links, s, true, columns)
		if d.Width <= s.Width || columns == 1 {
			return d
		}
	}
}

// layOut computes the drawing for one direction: top to bottom if down is set, otherwise left to right. maxAcross
// limits the number of boxes side by side.
func layOut(boxes []Box, links []Link, s Options, down bool, maxAcross int) *Drawing {
	g := assignCells(boxes, links, maxAcross)
	columns, rows := g.computePixelPositions(boxes, s.BoxWidth, down)
	d := &Drawing{Width: columns.length, Height: rows.length, TopToBottom: down}
	for i, b := range boxes {
		c := g.cells[i].toColumnAndRow(down)
		d.Boxes = append(d.Boxes, Rect{columns.start[c.along], rows.start[c.across], s.BoxWidth, b.Height})
	}
	for _, gr := range g.groups {
		if gr.name == "" {
			continue
		}
		from, to := gr.at.toColumnAndRow(down), gr.lastCell().toColumnAndRow(down)
		x, y := columns.start[from.along]-framePadding, rows.start[from.across]-framePadding-titleHeight
		d.Frames = append(d.Frames, Frame{Rect{x, y, columns.end(to.along) + framePadding - x, rows.end(to.across) + framePadding - y}, gr.name})
	}
	r := router{drawing: d, cells: g.cells, along: columns, across: rows, undirected: s.Undirected}
	if down {
		r.along, r.across = rows, columns
	}
	d.Links = r.routes(links)
	return d
}
