package diagram

import "slices"

// cell is a position in the grid. In a left-to-right drawing, "along" is the column and "across" is the row. In a
// top-to-bottom drawing it is the other way round, so "along" always counts in the direction of the links.
type cell struct{ along, across int }

// toColumnAndRow returns c with the column in its "along" field and the row in its "across" field. The down argument
// says that the drawing runs from top to bottom, in which case the two fields are swapped.
func (c cell) toColumnAndRow(down bool) cell {
	if down {
		return cell{c.across, c.along}
	}
	return c
}

// group is a set of boxes that are placed together, and the rectangle of cells that they occupy.
type group struct {
	name     string
	members  []int // box indexes
	at, size cell  // the rectangle's first cell, and its size in cells
}

// lastCell returns the cell of the group's bottom right corner.
func (g *group) lastCell() cell {
	return cell{g.at.along + g.size.along - 1, g.at.across + g.size.across - 1}
}

// grid assigns a cell to each box.
type grid struct {
	maxAcross int    // maximum number of cells side by side, perpendicular to the links
	cells     []cell // cell of each box, by box index
	groups    []*group
	occupied  map[cell]bool
}

// assignCells assigns a grid cell to each box. maxAcross limits the number of cells side by side, perpendicular to the
// direction of the links.
func assignCells(boxes []Box, links []Link, maxAcross int) *grid {
	g := &grid{maxAcross: maxAcross, cells: make([]cell, len(boxes)), occupied: make(map[cell]bool)}
	senders := firstPredecessors(len(boxes), links)
	byName, levels := make(map[string]*group), make([]int, len(boxes))
	for i, b := range boxes {
		gr := byName[b.Group]
		if gr == nil || b.Group == "" {
			gr = &group{name: b.Group}
			byName[b.Group] = gr
			g.groups = append(g.groups, gr)
		}
		gr.members = append(gr.members, i)
		if from := senders[i]; from >= 0 && b.Group != "" && boxes[from].Group == b.Group {
			levels[i] = levels[from] + 1
		}
	}
	for _, gr := range g.groups {
		g.arrangeMembers(gr, levels)
		var start cell
		// Start next to the box that links to the group. That box has a lower index, so it has already been placed.
		if from := senders[gr.members[0]]; from >= 0 {
			start = cell{g.cells[from].along + 1, g.cells[from].across}
		}
		g.placeGroup(gr, start)
	}
	return g
}

// firstPredecessors returns, for each box, the index of the first earlier box that links to it, or -1 if there is none.
func firstPredecessors(boxes int, links []Link) []int {
	senders := slices.Repeat([]int{-1}, boxes)
	for _, l := range links {
		if l.From < l.To && senders[l.To] < 0 {
			senders[l.To] = l.From
		}
	}
	return senders
}

// arrangeMembers positions the boxes of a group relative to the group's first cell. levels holds, for each box, the
// length of the chain of links within the group that leads to the box. Boxes of the same level are placed side by side,
// and the levels follow each other in ascending order.
func (g *grid) arrangeMembers(gr *group, levels []int) {
	byLevel := slices.Clone(gr.members)
	slices.SortStableFunc(byLevel, func(a, b int) int { return levels[a] - levels[b] })
	next := cell{}
	for i, box := range byLevel {
		if i > 0 && (levels[box] != levels[byLevel[i-1]] || next.across == g.maxAcross) {
			next = cell{along: next.along + 1}
		}
		g.cells[box] = next
		next.across++
		gr.size = cell{next.along + 1, max(gr.size.across, next.across)}
	}
}

// placeGroup places a group at the first free position that it finds, searching forward from the start cell.
func (g *grid) placeGroup(gr *group, start cell) {
	highest := g.maxAcross - gr.size.across
	for at := start; ; at.along++ {
		for n := range highest + 1 {
			at.across = (min(start.across, highest) + n) % (highest + 1)
			if g.tryPlaceGroup(gr, at) {
				return
			}
		}
	}
}

// tryPlaceGroup places the group with its first cell at the given position, if all cells that it needs are free. It
// reports whether the group was placed.
func (g *grid) tryPlaceGroup(gr *group, at cell) bool {
	for i := range gr.size.along {
		for j := range gr.size.across {
			if g.occupied[cell{at.along + i, at.across + j}] {
				return false
			}
		}
	}
	for i := range gr.size.along {
		for j := range gr.size.across {
			g.occupied[cell{at.along + i, at.across + j}] = true
		}
	}
	gr.at = at
	for _, box := range gr.members {
		g.cells[box] = cell{at.along + g.cells[box].along, at.across + g.cells[box].across}
	}
	return true
}
