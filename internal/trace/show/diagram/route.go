package diagram

import "slices"

// firstLinkOffset is the distance in pixels from the top of a box to the point where its first horizontal link
// attaches. That point is level with the middle of the box's name.
const firstLinkOffset = 15

// router finds the paths of links.
type router struct {
	drawing       *Drawing
	cells         []cell
	along, across axis // the axis in the direction of the links, and the axis perpendicular to it
	undirected    bool
}

// trunk identifies the line on which all links of one kind leave a box, before they branch toward their targets.
type trunk struct{ box, kind int }

// trunkOffsets keep the line that leaves a box from overlapping other such lines. The exit field shifts the point where
// the line leaves the box, and the lane field shifts the line within the gap between rows or columns. Both are in
// pixels.
type trunkOffsets struct{ exit, lane int }

// routes returns the path of each link, in the same order as links.
func (r *router) routes(links []Link) [][]Point {
	if r.undirected {
		links = r.orientForward(links)
	}
	arriving, arrived := make([]int, len(r.cells)), make([]int, len(r.cells))
	for _, l := range links {
		arriving[l.To]++
	}
	trunks := r.assignTrunkOffsets(links)
	var all [][]Point
	for _, l := range links {
		if r.undirected && r.cells[l.From].along == r.cells[l.To].along {
			all = append(all, r.routeWithinLevel(l, trunks[trunk{l.From, l.Kind}]))
			continue
		}
		all = append(all, r.route(l, r.incomingLinkPosition(l.To, arrived[l.To], arriving[l.To]), trunks[trunk{l.From, l.Kind}]))
		arrived[l.To]++
	}
	return all
}

// orientForward returns a copy of the undirected links in which From is always the box that comes first in the grid.
func (r *router) orientForward(links []Link) []Link {
	links = slices.Clone(links)
	for i, l := range links {
		if from, to := r.cells[l.From], r.cells[l.To]; from.along > to.along || (from.along == to.along && from.across > to.across) {
			links[i].From, links[i].To = l.To, l.From
		}
	}
	return links
}

// areNeighbours reports whether l.To is directly below l.From in a left-to-right drawing, or directly to its right in a
// top-to-bottom drawing.
func (r *router) areNeighbours(l Link) bool {
	from, to := r.cells[l.From], r.cells[l.To]
	return from.along == to.along && to.across == from.across+1
}

// routeWithinLevel returns the path between two boxes in the same column of a left-to-right drawing, or in the same row
// of a top-to-bottom drawing. The path is straight if the boxes are adjacent, and otherwise runs through the gap after
// that column or row.
func (r *router) routeWithinLevel(l Link, o trunkOffsets) []Point {
	a, b := r.drawing.Boxes[l.From], r.drawing.Boxes[l.To]
	down := r.drawing.TopToBottom
	if r.areNeighbours(l) {
		if down {
			return []Point{{a.X + a.Width, a.Y + firstLinkOffset}, {b.X, b.Y + firstLinkOffset}}
		}
		return []Point{{a.X + a.Width/2, a.Y + a.Height}, {b.X + b.Width/2, b.Y}}
	}
	lane := r.along.lanePosition(r.cells[l.From].along+1, o.lane)
	if down {
		from, to := a.X+a.Width/2+o.exit, b.X+b.Width/2
		return []Point{{from, a.Y + a.Height}, {from, lane}, {to, lane}, {to, b.Y + b.Height}}
	}
	from, to := a.Y+firstLinkOffset+o.exit, b.Y+firstLinkOffset
	return []Point{{a.X + a.Width, from}, {lane, from}, {lane, to}, {b.X + b.Width, to}}
}

// assignTrunkOffsets shifts the lines that leave the boxes, so that they run side by side and can be told apart. To
// avoid crossings, the line that starts highest on a box makes its turn farthest from that box.
func (r *router) assignTrunkOffsets(links []Link) map[trunk]trunkOffsets {
	const apart, most = 6, 5
	all, lanes := make(map[trunk]trunkOffsets), make(map[int][]trunk)
	ofBox := make(map[int]int)
	for _, l := range links {
		if r.undirected && r.areNeighbours(l) { // links between adjacent boxes do not use a lane
			continue
		}
		t, lane := trunk{l.From, l.Kind}, r.cells[l.From].along
		if _, ok := all[t]; !ok {
			all[t] = trunkOffsets{exit: min(ofBox[l.From], 2) * apart}
			ofBox[l.From]++
			lanes[lane] = append(lanes[lane], t)
		}
	}
	for _, list := range lanes {
		middle := (min(len(list), most) - 1) * apart / 2
		for n, t := range list {
			all[t] = trunkOffsets{all[t].exit, middle - n%most*apart}
		}
	}
	return all
}

// incomingLinkPosition returns where the nth of a box's incoming links enters the box: a y coordinate in a
// left-to-right drawing, and an x coordinate in a top-to-bottom drawing. total is the number of incoming links.
func (r *router) incomingLinkPosition(box, nth, total int) int {
	b := r.drawing.Boxes[box]
	if r.drawing.TopToBottom {
		return b.X + (nth+1)*b.Width/(total+1)
	}
	return b.Y + firstLinkOffset + nth*min(firstLinkOffset, max(0, b.Height-2*firstLinkOffset)/max(1, total-1))
}

// route returns the path of a link. The path leaves the source box into the gap after that box, crosses to the gap
// before the target box if that is a different gap, and then enters the target box.
func (r *router) route(l Link, port int, o trunkOffsets) []Point {
	from, to := r.cells[l.From], r.cells[l.To]
	out, in := r.drawing.Boxes[l.From], r.drawing.Boxes[l.To]
	begin := out.X + out.Width
	leave := out.Y + firstLinkOffset + o.exit
	end := in.X
	if r.drawing.TopToBottom {
		begin = out.Y + out.Height
		leave = out.X + out.Width/2 + o.exit
		end = in.Y
	}
	lane := r.along.lanePosition(from.along+1, o.lane)
	way := []Point{{begin, leave}, {lane, leave}}
	if to.along != from.along+1 {
		over := r.across.lane[to.across]
		way = append(way, Point{lane, over})
		lane = r.along.lanePosition(to.along, o.lane)
		way = append(way, Point{lane, over})
	}
	way = append(way, Point{lane, port}, Point{end, port})
	if r.drawing.TopToBottom {
		for i, p := range way {
			way[i] = Point{p.Y, p.X}
		}
	}
	return way
}
