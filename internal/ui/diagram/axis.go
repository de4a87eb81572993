package diagram

// Measures, in pixels.
const (
	margin      = 10 // around the drawing
	pad         = 10 // between a frame and its boxes
	titleHeight = 20 // of a frame's name

	// The free space between columns and between rows, where links run.
	rightColumnGap, rightRowGap = 44, 14
	downColumnGap, downRowGap   = 12, 34
)

// axis holds the positions of the columns, or of the rows.
type axis struct {
	start, size []int
	lane        []int // the middle of the free space before each, and after the last
	room        []int // free space on both sides of it
	length      int
}

// beside returns a line in a lane that is shifted from its middle, as far as there is space.
func (a *axis) beside(lane, shift int) int {
	return a.lane[lane] + max(-a.room[lane], min(a.room[lane], shift))
}

func (a *axis) end(i int) int { return a.start[i] + a.size[i] }

// edges records where frames begin and end along an axis.
type edges struct{ begins, ends map[int]bool }

// measure returns where the columns and rows are.
func (g *grid) measure(boxes []Box, boxWidth int, down bool) (columns, rows axis) {
	var width, height []int
	for i, b := range boxes {
		c := g.cells[i].turned(down)
		width, height = grown(width, c.along+1), grown(height, c.across+1)
		width[c.along] = boxWidth
		height[c.across] = max(height[c.across], b.Height)
	}
	x, y := edges{map[int]bool{}, map[int]bool{}}, edges{map[int]bool{}, map[int]bool{}}
	for _, gr := range g.groups {
		if gr.name == "" {
			continue
		}
		from, to := gr.at.turned(down), gr.last().turned(down)
		x.begins[from.along], x.ends[to.along] = true, true
		y.begins[from.across], y.ends[to.across] = true, true
		width, height = grown(width, to.along+1), grown(height, to.across+1)
	}
	columnGap, rowGap := rightColumnGap, rightRowGap
	if down {
		columnGap, rowGap = downColumnGap, downRowGap
	}
	return newAxis(width, x, columnGap, pad), newAxis(height, y, rowGap, pad+titleHeight)
}

// grown returns a list that has at least n numbers.
func grown(list []int, n int) []int {
	return append(list, make([]int, max(0, n-len(list)))...)
}

// newAxis lines up columns or rows, with a gap between them and space for frames. head is what a frame takes
// where it begins.
func newAxis(size []int, e edges, gap, head int) axis {
	a := axis{size: size}
	at := 0
	for i := range len(size) + 1 {
		free := gap
		if i == 0 || i == len(size) {
			free = margin
		}
		if e.ends[i-1] {
			at += pad
		}
		a.lane, a.room = append(a.lane, at+free/2), append(a.room, free/2-2)
		at += free
		if i == len(size) {
			break
		}
		if e.begins[i] {
			at += head
		}
		a.start = append(a.start, at)
		at += size[i]
	}
	a.length = at
	return a
}
