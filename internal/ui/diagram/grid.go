package diagram

import "slices"

// cell is a place in the grid: along the direction of the links, and across it.
type cell struct{ along, across int }

// turned returns the column and the row of a cell.
func (c cell) turned(down bool) cell {
	if down {
		return cell{c.across, c.along}
	}
	return c
}

// group is a rectangle of cells with the boxes that stand together.
type group struct {
	name     string
	members  []int
	at, size cell
}

// last returns the cell at the far corner.
func (g *group) last() cell {
	return cell{g.at.along + g.size.along - 1, g.at.across + g.size.across - 1}
}

// grid assigns a cell to each box.
type grid struct {
	limit  int    // of cells across
	cells  []cell // of the boxes
	groups []*group
	taken  map[cell]bool
}

// arrange gives each box a cell, with at most so many across.
func arrange(boxes []Box, links []Link, across int) *grid {
	g := &grid{limit: across, cells: make([]cell, len(boxes)), taken: make(map[cell]bool)}
	senders := firstSenders(len(boxes), links)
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
		g.fill(gr, levels)
		var start cell
		if from := senders[gr.members[0]]; from >= 0 { // the sender comes earlier, so it is placed already
			start = cell{g.cells[from].along + 1, g.cells[from].across}
		}
		g.settle(gr, start)
	}
	return g
}

// firstSenders returns for each box the first one before it that leads to it, -1 for none.
func firstSenders(boxes int, links []Link) []int {
	senders := slices.Repeat([]int{-1}, boxes)
	for _, l := range links {
		if l.From < l.To && senders[l.To] < 0 {
			senders[l.To] = l.From
		}
	}
	return senders
}

// fill places the boxes of a group beside one another, as seen from its first cell. Each level comes after the
// boxes that lead to it.
func (g *grid) fill(gr *group, levels []int) {
	byLevel := slices.Clone(gr.members)
	slices.SortStableFunc(byLevel, func(a, b int) int { return levels[a] - levels[b] })
	next := cell{}
	for i, box := range byLevel {
		if i > 0 && (levels[box] != levels[byLevel[i-1]] || next.across == g.limit) {
			next = cell{along: next.along + 1}
		}
		g.cells[box] = next
		next.across++
		gr.size = cell{next.along + 1, max(gr.size.across, next.across)}
	}
}

// settle gives a group the free place that is nearest to where it should start.
func (g *grid) settle(gr *group, start cell) {
	highest := g.limit - gr.size.across
	for at := start; ; at.along++ {
		for n := range highest + 1 {
			at.across = (min(start.across, highest) + n) % (highest + 1)
			if g.reserve(gr, at) {
				return
			}
		}
	}
}

// reserve places a group if all its cells are free there.
func (g *grid) reserve(gr *group, at cell) bool {
	for i := range gr.size.along {
		for j := range gr.size.across {
			if g.taken[cell{at.along + i, at.across + j}] {
				return false
			}
		}
	}
	for i := range gr.size.along {
		for j := range gr.size.across {
			g.taken[cell{at.along + i, at.across + j}] = true
		}
	}
	gr.at = at
	for _, box := range gr.members {
		g.cells[box] = cell{at.along + g.cells[box].along, at.across + g.cells[box].across}
	}
	return true
}
