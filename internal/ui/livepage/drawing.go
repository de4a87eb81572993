package livepage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/ui/diagram"
)

// maxDrawn is the largest number of servers for which there is a drawing.
const maxDrawn = 40

// maxMesh is the size of a cluster up to which all its routes are drawn. In larger ones the frame
// around the servers has to do: each server has a route to each other one.
const maxMesh = 4

// cardHeight is that of a server on the drawing: its name and two lines.
const cardHeight = 64

// The spaces that drawings are made for: a screen and a phone.
var spaces = []diagram.Space{
	{BoxWidth: 168, Width: 1060, Height: 900, BothWays: true},
	{BoxWidth: 150, Width: 370, BothWays: true},
}

// Drawing holds the positions of the servers and links of a view.
type Drawing struct {
	Width  int             `json:"width"`
	Height int             `json:"height"`
	Boxes  []diagram.Rect  `json:"boxes"` // of the servers, in their order
	Frames []diagram.Frame `json:"frames"`
	Lines  []Line          `json:"lines"`
}

// Line is a link on the drawing.
type Line struct {
	Link int    `json:"link"` // its place in the list
	Path string `json:"path"`
}

// draw adds the drawings, or a note if there are too many servers.
func (v *View) draw() {
	v.Drawings = []*Drawing{}
	if len(v.Servers) > maxDrawn {
		v.Notes = append(v.Notes, fmt.Sprintf("A drawing shows %d servers at most, and there are %d. The lists below have them.", maxDrawn, len(v.Servers)))
		return
	}
	boxes := make([]diagram.Box, len(v.Servers))
	for i, s := range v.Servers {
		boxes[i] = diagram.Box{Group: s.Cluster, Height: cardHeight}
	}
	links, drawn := v.drawnLinks()
	for _, space := range spaces {
		d := diagram.Place(boxes, links, space)
		out := &Drawing{
			Width: d.Width, Height: d.Height, Lines: []Line{},
			Boxes: append([]diagram.Rect{}, d.Boxes...), Frames: append([]diagram.Frame{}, d.Frames...), // an empty list, not null
		}
		for i, way := range d.Links {
			out.Lines = append(out.Lines, Line{drawn[i], path(way)})
		}
		v.Drawings = append(v.Drawings, out)
	}
}

// drawnLinks returns the links of the drawing, and the index in the view of each. Their order does
// not depend on pending bytes, so that servers stay in place.
func (v *View) drawnLinks() (links []diagram.Link, drawn []int) {
	members, joined := make(map[string]int), make(map[[2]string]bool)
	for _, s := range v.Servers {
		members[s.Cluster]++
	}
	order := make([]int, len(v.Links))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int { return v.Links[i].compare(&v.Links[j]) })
	for _, i := range order {
		l := v.Links[i]
		clusters := v.clustersOf(l)
		switch l.Kind {
		case byRoute:
			if l.Pending == 0 && members[clusters[0]] > maxMesh {
				continue
			}
		case byGateway: // one per pair of clusters: the first, which has the most pending bytes
			if joined[clusters] {
				continue
			}
			joined[clusters] = true
			i = slices.IndexFunc(v.Links, func(o LinkView) bool { return o.Kind == byGateway && v.clustersOf(o) == clusters })
		}
		links, drawn = append(links, diagram.Link{From: l.From, To: l.To, Kind: len(l.Kind)}), append(drawn, i)
	}
	return links, drawn
}

func (v *View) clustersOf(l LinkView) [2]string {
	return [2]string{v.Servers[l.From].Cluster, v.Servers[l.To].Cluster}
}

// path returns a line as an SVG path.
func path(way []diagram.Point) string {
	var b strings.Builder
	for i, p := range way {
		fmt.Fprintf(&b, "%c%d %d", "ML"[min(i, 1)], p.X, p.Y)
	}
	return b.String()
}
