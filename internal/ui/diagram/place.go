package diagram

// Box is something to be placed. Boxes are given in the order in which they are reached.
type Box struct {
	Group  string // the boxes of a group stand in one frame; one without a group stands alone
	Height int
}

// Link leads from a box to another, by their places in the list. Links of one kind leave a
// box together.
type Link struct {
	From, To int
	Kind     int
}

// Space is the size available to a drawing. A top-to-bottom drawing may be taller.
type Space struct {
	BoxWidth      int
	Width, Height int

	// BothWays means that links have no direction, so they need not enter a box on the same side as others.
	BothWays bool
}

// Point is a place on a drawing, in pixels from its top left corner.
type Point struct{ X, Y int }

// Rect is where a box or frame is.
type Rect struct{ X, Y, Width, Height int }

// Frame is the frame around a group, with space for its name at the top.
type Frame struct {
	Rect
	Group string
}

// Drawing is where everything is.
type Drawing struct {
	Width, Height int
	Down          bool // from top to bottom
	Boxes         []Rect
	Frames        []Frame
	Links         [][]Point // each from the edge of one box to that of the other, in straight pieces
}

// Place returns a drawing of boxes and links.
func Place(boxes []Box, links []Link, s Space) *Drawing {
	if len(boxes) == 0 {
		return &Drawing{Width: 2 * margin, Height: 2 * margin}
	}
	d := layOut(boxes, links, s, false, len(boxes))
	if d.Width <= s.Width && d.Height <= s.Height {
		return d
	}
	for columns := max(1, s.Width/(s.BoxWidth+downColumnGap)); ; columns-- {
		if d = layOut(boxes, links, s, true, columns); d.Width <= s.Width || columns == 1 {
			return d
		}
	}
}

// layOut returns the drawing in one direction, with so many boxes across it at most.
func layOut(boxes []Box, links []Link, s Space, down bool, across int) *Drawing {
	g := arrange(boxes, links, across)
	columns, rows := g.measure(boxes, s.BoxWidth, down)
	d := &Drawing{Width: columns.length, Height: rows.length, Down: down}
	for i, b := range boxes {
		c := g.cells[i].turned(down)
		d.Boxes = append(d.Boxes, Rect{columns.start[c.along], rows.start[c.across], s.BoxWidth, b.Height})
	}
	for _, gr := range g.groups {
		if gr.name == "" {
			continue
		}
		from, to := gr.at.turned(down), gr.last().turned(down)
		x, y := columns.start[from.along]-pad, rows.start[from.across]-pad-titleHeight
		d.Frames = append(d.Frames, Frame{Rect{x, y, columns.end(to.along) + pad - x, rows.end(to.across) + pad - y}, gr.name})
	}
	r := router{drawing: d, cells: g.cells, along: columns, across: rows, bothWays: s.BothWays}
	if down {
		r.along, r.across = rows, columns
	}
	d.Links = r.routes(links)
	return d
}
