package diagram

import "slices"

// firstPortOffset is the distance from the top of a box, in pixels, at which horizontal links attach to it. This is the
// middle of the text line that shows the box's name.
const firstPortOffset = 15

// router finds the paths of links.
type router struct {
	drawing       *Drawing
	cells         []cell
	along, across axis // the axis in the direction of the links, and the axis perpendicular to it
	undirected    bool
}

// trunk is the segment that a box's outgoing links of one kind share.
type trunk struct{ box, kind int }

// trunkOffsets are the pixel shifts that keep a trunk apart from other trunks. The exit field shifts the point where
// the trunk leaves its box, and the lane field shifts its position within the lane (the gap between rows or columns).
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
	trunks := r.spreadTrunks(links)
	var all [][]Point
	for _, l := range links {
		if r.undirected && r.cells[l.From].along == r.cells[l.To].along {
			all = append(all, r.routeWithinLevel(l, trunks[trunk{l.From, l.Kind}]))
			continue
		}
		all = append(all, r.route(l, r.entryPosition(l.To, arrived[l.To], arriving[l.To]), trunks[trunk{l.From, l.Kind}]))
		arrived[l.To]++
	}
	return all
}

// orientForward orients undirected links so that none points backwards.
func (r *router) orientForward(links []Link) []Link {
	links = slices.Clone(links)
	for i, l := range links {
		if from, to := r.cells[l.From], r.cells[l.To]; from.along > to.along || from.along == to.along && from.across > to.across {
			links[i].From, links[i].To = l.To, l.From
		}
	}
	return links
}

// areNeighbours reports whether the two boxes of l are directly side by side, in adjacent cells of the same level.
func (r *router) areNeighbours(l Link) bool {
	from, to := r.cells[l.From], r.cells[l.To]
	return from.along == to.along && to.across == from.across+1
}

// routeWithinLevel returns the path between two boxes of the same level, that is, with the same "along" coordinate. The
// path is straight if the boxes are side by side, and otherwise runs through the next lane.
func (r *router) routeWithinLevel(l Link, o trunkOffsets) []Point {
	a, b := r.drawing.Boxes[l.From], r.drawing.Boxes[l.To]
	down := r.drawing.TopToBottom
	if r.areNeighbours(l) {
		if down {
			return []Point{{a.X + a.Width, a.Y + firstPortOffset}, {b.X, b.Y + firstPortOffset}}
		}
		return []Point{{a.X + a.Width/2, a.Y + a.Height}, {b.X + b.Width/2, b.Y}}
	}
	lane := r.along.lanePosition(r.cells[l.From].along+1, o.lane)
	if down {
		from, to := a.X+a.Width/2+o.exit, b.X+b.Width/2
		return []Point{{from, a.Y + a.Height}, {from, lane}, {to, lane}, {to, b.Y + b.Height}}
	}
	from, to := a.Y+firstPortOffset+o.exit, b.Y+firstPortOffset
	return []Point{{a.X + a.Width, from}, {lane, from}, {lane, to}, {b.X + b.Width, to}}
}

// spreadTrunks assigns offsets to the trunks so that they run side by side and can be told apart. A box's first trunk
// leaves at the top and runs on the far side of the lane, which keeps the trunks from crossing.
func (r *router) spreadTrunks(links []Link) map[trunk]trunkOffsets {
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

// entryPosition returns the position, across the direction of the links, at which the nth incoming link enters a box. The last
// parameter is the box's total number of incoming links.
func (r *router) entryPosition(box, nth, total int) int {
	b := r.drawing.Boxes[box]
	if r.drawing.TopToBottom {
		return b.X + (nth+1)*b.Width/(total+1)
	}
	return b.Y + firstPortOffset + nth*min(firstPortOffset, max(0, b.Height-2*firstPortOffset)/max(1, total-1))
}

// route returns the path of a link. The path leaves the source box into the next lane, crosses to the lane in front
// of the target box if that is a different lane, and then enters the target box.
func (r *router) route(l Link, port int, o trunkOffsets) []Point {
	from, to := r.cells[l.From], r.cells[l.To]
	out, in := r.drawing.Boxes[l.From], r.drawing.Boxes[l.To]
	begin, leave, end := out.X+out.Width, out.Y+firstPortOffset+o.exit, in.X
	if r.drawing.TopToBottom {
		begin, leave, end = out.Y+out.Height, out.X+out.Width/2+o.exit, in.Y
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
