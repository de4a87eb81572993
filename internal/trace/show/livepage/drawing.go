package livepage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/trace/show/diagram"
)

// maxDrawnServers is the maximum number of servers in a drawing. Larger systems are not drawn.
const maxDrawnServers = 40

// maxFullMeshServers is the largest cluster size for which all routes are drawn. In larger clusters only routes with
// pending bytes are drawn; the frame around the servers implies the full mesh.
const maxFullMeshServers = 4

// cardHeight is the height of a server's box in the drawing, in pixels. It fits the server name and two lines of
// text.
const cardHeight = 64

// drawingSizes are the display sizes for which drawings are made: a desktop screen and a phone.
var drawingSizes = []diagram.Options{
	{BoxWidth: 184, Width: 1000, Height: 900, Undirected: true},
	{BoxWidth: 150, Width: 370, Undirected: true},
}

// Drawing holds the positions of the servers and links of a view.
type Drawing struct {
	Width  int             `json:"width"`
	Height int             `json:"height"`
	Boxes  []diagram.Rect  `json:"boxes"` // one per server, in the order of View.Servers
	Frames []diagram.Frame `json:"frames"`
	Lines  []Line          `json:"lines"`
}

// Line is a link on the drawing.
type Line struct {
	Link int    `json:"link"` // index in View.Links
	Path string `json:"path"`
}

// draw adds the drawings to the view, or a note instead if there are too many servers to draw.
func (v *View) draw() {
	v.Drawings = []*Drawing{}
	if len(v.Servers) > maxDrawnServers {
		v.Notes = append(v.Notes,
			fmt.Sprintf("A drawing shows %d servers at most, and there are %d. The list of servers has them all.", maxDrawnServers, len(v.Servers)))
		return
	}
	boxes := make([]diagram.Box, len(v.Servers))
	for i, s := range v.Servers {
		boxes[i] = diagram.Box{Group: s.Cluster, Height: cardHeight}
	}
	links, drawn := v.drawnLinks()
	for _, space := range drawingSizes {
		d := diagram.Place(boxes, links, space)
		out := &Drawing{
			Width: d.Width, Height: d.Height, Lines: []Line{},
			Boxes: append([]diagram.Rect{}, d.Boxes...), Frames: append([]diagram.Frame{}, d.Frames...), // copied so that JSON has [] instead of null
		}
		for i, way := range d.Links {
			out.Lines = append(out.Lines, Line{drawn[i], svgPath(way)})
		}
		v.Drawings = append(v.Drawings, out)
	}
}

// drawnLinks returns the links to draw and, for each of them, its index in v.Links. Unlike v.Links, the result is not
// sorted by pending bytes, so that the layout does not change from one view to the next.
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
		clusters := v.clustersAtEnds(l)
		switch l.Kind {
		case kindRoute:
			if l.Pending == 0 && members[clusters[0]] > maxFullMeshServers {
				continue
			}
		// Draw only one gateway link per pair of clusters, and let it stand for the link with the most pending bytes,
		// which is the first in v.Links.
		case kindGateway:
			if joined[clusters] {
				continue
			}
			joined[clusters] = true
			i = slices.IndexFunc(v.Links, func(o LinkView) bool { return o.Kind == kindGateway && v.clustersAtEnds(o) == clusters })
		}
		links, drawn = append(links, diagram.Link{From: l.From, To: l.To, Kind: len(l.Kind)}), append(drawn, i)
	}
	return links, drawn
}

func (v *View) clustersAtEnds(l LinkView) [2]string {
	return [2]string{v.Servers[l.From].Cluster, v.Servers[l.To].Cluster}
}

// svgPath formats a polyline as SVG path data.
func svgPath(way []diagram.Point) string {
	var b strings.Builder
	for i, p := range way {
		fmt.Fprintf(&b, "%c%d %d", "ML"[min(i, 1)], p.X, p.Y)
	}
	return b.String()
}
