package diagram

// Layout dimensions, in pixels.
const (
	margin       = 10 // around the drawing
	framePadding = 10 // between a frame and its boxes
	titleHeight  = 20 // height of the title at the top of a frame

	// The gaps between columns and between rows, through which links run. They depend on the drawing's direction.
	leftToRightColumnGap, leftToRightRowGap = 44, 14
	topToBottomColumnGap, topToBottomRowGap = 12, 34
)

// axis holds the pixel positions of either the columns or the rows of the grid.
type axis struct {
	start, size []int // where each column or row begins, and its width or height
	lane        []int // center of the gap before each column or row, and after the last
	laneSpace   []int // how far a link may run from the center of each gap
	length      int   // total width or height, including the margins
}

// lanePosition returns the pixel position of a link that runs in the given lane (a gap between columns or rows). The
// shift argument is the link's distance from the center; it is reduced if the link would leave the lane.
func (a *axis) lanePosition(lane, shift int) int {
	return a.lane[lane] + max(-a.laneSpace[lane], min(a.laneSpace[lane], shift))
}

func (a *axis) end(i int) int { return a.start[i] + a.size[i] }

// frameEdges holds the indexes of the columns (or rows) in which a frame begins or ends.
type frameEdges struct{ begins, ends map[int]bool }

// computePixelPositions computes the pixel positions of the grid's columns and rows.
func (g *grid) computePixelPositions(boxes []Box, boxWidth int, down bool) (columns, rows axis) {
	var width, height []int
	for i, b := range boxes {
		c := g.cells[i].toColumnAndRow(down)
		width, height = padToLength(width, c.along+1), padToLength(height, c.across+1)
		width[c.along] = boxWidth
		height[c.across] = max(height[c.across], b.Height)
	}
	x, y := frameEdges{map[int]bool{}, map[int]bool{}}, frameEdges{map[int]bool{}, map[int]bool{}}
	for _, gr := range g.groups {
		if gr.name == "" {
			continue
		}
		from, to := gr.at.toColumnAndRow(down), gr.lastCell().toColumnAndRow(down)
		x.begins[from.along], x.ends[to.along] = true, true
		y.begins[from.across], y.ends[to.across] = true, true
		width, height = padToLength(width, to.along+1), padToLength(height, to.across+1)
	}
	columnGap, rowGap := leftToRightColumnGap, leftToRightRowGap
	if down {
		columnGap, rowGap = topToBottomColumnGap, topToBottomRowGap
	}
	return newAxis(width, x, columnGap, framePadding), newAxis(height, y, rowGap, framePadding+titleHeight)
}

// padToLength returns list, padded with zeros to a length of at least n.
func padToLength(list []int, n int) []int {
	return append(list, make([]int, max(0, n-len(list)))...)
}

// newAxis lays out columns or rows of the given sizes, leaving a gap between them and extra space for frames.
// frameStartSpace is the extra space, in pixels, that is needed where a frame begins.
func newAxis(size []int, e frameEdges, gap, frameStartSpace int) axis {
	a := axis{size: size}
	at := 0
	for i := range len(size) + 1 {
		free := gap
		if i == 0 || i == len(size) {
			free = margin
		}
		if e.ends[i-1] {
			at += framePadding
		}
		a.lane, a.laneSpace = append(a.lane, at+free/2), append(a.laneSpace, free/2-2)
		at += free
		if i == len(size) {
			break
		}
		if e.begins[i] {
			at += frameStartSpace
		}
		a.start = append(a.start, at)
		at += size[i]
	}
	a.length = at
	return a
}
