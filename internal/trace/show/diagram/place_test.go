package diagram

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

var desktopOptions = Options{BoxWidth: 180, Width: 1000, Height: 800}

// areDisjoint reports whether two rectangles do not overlap.
func areDisjoint(a, b Rect) bool {
	return a.X+a.Width <= b.X || b.X+b.Width <= a.X || a.Y+a.Height <= b.Y || b.Y+b.Height <= a.Y
}

// inside reports whether a rectangle is within another.
func inside(a, b Rect) bool {
	return a.X >= b.X && a.Y >= b.Y && a.X+a.Width <= b.X+b.Width && a.Y+a.Height <= b.Y+b.Height
}

// segmentRect returns the line segment from a to b as a rectangle of zero width or height.
func segmentRect(a, b Point) Rect {
	return Rect{min(a.X, b.X), min(a.Y, b.Y), max(a.X, b.X) - min(a.X, b.X), max(a.Y, b.Y) - min(a.Y, b.Y)}
}

// checkDrawing returns what is wrong with a drawing, "" if nothing is.
func checkDrawing(boxes []Box, links []Link, d *Drawing, bothWays bool) string {
	if len(d.Boxes) != len(boxes) || len(d.Links) != len(links) {
		return fmt.Sprintf("%d boxes and %d links, want %d and %d", len(d.Boxes), len(d.Links), len(boxes), len(links))
	}
	for i, a := range d.Boxes {
		if !inside(a, Rect{0, 0, d.Width, d.Height}) {
			return fmt.Sprintf("box %d is outside: %v", i, a)
		}
		for j, b := range d.Boxes[:i] {
			if !areDisjoint(a, b) {
				return fmt.Sprintf("boxes %d and %d overlap: %v, %v", j, i, b, a)
			}
		}
		for _, f := range d.Frames {
			if belongs := boxes[i].Group == f.Group; (belongs && !inside(a, f.Rect)) || (!belongs && !areDisjoint(a, f.Rect)) {
				return fmt.Sprintf("box %d of %q and the frame of %q: %v, %v", i, boxes[i].Group, f.Group, a, f.Rect)
			}
		}
	}
	for i, a := range d.Frames {
		for _, b := range d.Frames[:i] {
			if !areDisjoint(a.Rect, b.Rect) {
				return fmt.Sprintf("the frames of %q and %q overlap", a.Group, b.Group)
			}
		}
	}
	for i, way := range d.Links {
		if fault := checkLink(links[i], way, d, bothWays); fault != "" {
			return fmt.Sprintf("link %d, %v, %v: %s", i, links[i], way, fault)
		}
	}
	return ""
}

func checkLink(l Link, way []Point, d *Drawing, bothWays bool) string {
	touches := func(p Point, box int) bool {
		b := d.Boxes[box]
		above, beside := p.X > b.X && p.X < b.X+b.Width && (p.Y == b.Y || p.Y == b.Y+b.Height), p.Y > b.Y &&
			p.Y < b.Y+b.Height && (p.X == b.X || p.X == b.X+b.Width)
		return (bothWays && (above || beside)) || (d.TopToBottom && above) || (!d.TopToBottom && beside)
	}
	begin, end := way[0], way[len(way)-1]
	if (!touches(begin, l.From) || !touches(end, l.To)) && !(bothWays && touches(begin, l.To) && touches(end, l.From)) {
		return "does not join its boxes"
	}
	for i := range way[1:] {
		a, b := way[i], way[i+1]
		if a.X != b.X && a.Y != b.Y {
			return "is not straight"
		}
		p := segmentRect(a, b)
		if !inside(p, Rect{0, 0, d.Width, d.Height}) {
			return "is outside"
		}
		for j, box := range d.Boxes {
			if !areDisjoint(p, box) {
				return fmt.Sprintf("crosses box %d", j)
			}
		}
	}
	return ""
}

// A small system (two clusters of three joined by a gateway, and a leafnode) is drawn from left to right on a desktop
// screen, and from top to bottom on a phone.
func TestPlaceSmallSystem(t *testing.T) {
	boxes := []Box{{"", 30}, {"EAST", 140}, {"EAST", 60}, {"EAST", 60}, {"", 60}, {"WEST", 60}, {"WEST", 60}, {"WEST", 60}}
	links := []Link{{0, 1, 0}, {1, 2, 1}, {1, 3, 1}, {3, 4, 3}, {1, 5, 2}, {5, 6, 1}, {5, 7, 1}}
	wide := Place(boxes, links, desktopOptions)
	if fault := checkDrawing(boxes, links, wide, false); fault != "" || wide.TopToBottom {
		t.Errorf("wide: down is %v, %s", wide.TopToBottom, fault)
	}
	for i, l := range links {
		if wide.Boxes[l.From].X >= wide.Boxes[l.To].X {
			t.Errorf("link %d does not go to the right", i)
		}
	}
	if len(wide.Frames) != 2 {
		t.Errorf("%d frames, want one for each cluster", len(wide.Frames))
	}
	narrow := Place(boxes, links, Options{BoxWidth: 150, Width: 370, Height: 1000})
	if fault := checkDrawing(boxes, links, narrow, false); fault != "" || !narrow.TopToBottom || narrow.Width > 370 {
		t.Errorf("narrow: down is %v, %d wide, %s", narrow.TopToBottom, narrow.Width, fault)
	}
	if empty := Place(nil, nil, desktopOptions); empty.Width <= 0 || len(empty.Boxes) != 0 {
		t.Errorf("nothing makes %+v", empty)
	}
}

// Two hundred servers of one cluster are laid out in rows instead of one very long column.
func TestPlaceLargeCluster(t *testing.T) {
	boxes, links := []Box{{"", 30}}, []Link{{0, 1, 0}}
	for i := range 200 {
		boxes = append(boxes, Box{"BIG", 50})
		if i > 0 {
			links = append(links, Link{1, i + 1, 1})
		}
	}
	d := Place(boxes, links, desktopOptions)
	if fault := checkDrawing(boxes, links, d, false); fault != "" {
		t.Fatal(fault)
	}
	if d.Width > desktopOptions.Width || d.Height > 200*50/2 {
		t.Errorf("%d by %d pixels", d.Width, d.Height)
	}
}

// In any random graph, no boxes or frames overlap, and each link joins its two boxes without crossing a box.
func TestPlaceAnySystem(t *testing.T) {
	from, to := testutil.SeedRange(500)
	for seed := from; seed < to; seed++ {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var boxes []Box
		var links []Link
		for i := range 1 + rnd.IntN(30) {
			boxes = append(boxes, Box{Group: strings.Repeat("g", rnd.IntN(6)), Height: 30 + rnd.IntN(150)})
			if i > 0 {
				links = append(links, Link{rnd.IntN(i), i, rnd.IntN(5)})
			}
		}
		for range rnd.IntN(5) { // extra links, which may be duplicates, lead backward, or be self-loops
			links = append(links, Link{rnd.IntN(len(boxes)), rnd.IntN(len(boxes)), 0})
		}
		s := Options{BoxWidth: 150, Width: 200 + rnd.IntN(1500), Height: rnd.IntN(2000)}
		for _, s.Undirected = range []bool{false, true} {
			if fault := checkDrawing(boxes, links, Place(boxes, links, s), s.Undirected); fault != "" {
				t.Fatalf("seed %d: %v %v in %+v: %s", seed, boxes, links, s, fault)
			}
		}
	}
}
