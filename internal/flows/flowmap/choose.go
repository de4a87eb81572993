package flowmap

// This file chooses what to draw of a graph that is too large to read.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/flows"
)

const (
	maxNodes = 40
	maxEdges = 50
	// maxChosen is the limit for a graph that cannot be drawn whole. More small lines would hide the large ones.
	maxChosen = 30
	// fairShare is how many edges a node gets before the others have had their turn. Otherwise one logger, or one
	// service that everybody calls, would fill the map.
	fairShare = 6
)

// The parts of a candidate's rank.
const (
	rankKept = 1 << iota
	rankTroubled
)

// candidate is an edge, or a node by itself, which is then both ends of an edge without lines.
type candidate struct {
	*edge
	id   string // a collision only keeps another edge on the map
	rank int
}

// listCandidates returns those with findings first, then those of the previous map, and then the busiest.
func (o *Options) listCandidates(g *graph) (list []candidate) {
	kept := strings.Split(o.Kept, ".")
	add := func(e *edge, isTroubled bool) {
		c := candidate{edge: e, id: idOf(e.from.key, e.to.key)}
		if isTroubled {
			c.rank += rankTroubled
		}
		if slices.Contains(kept, c.id) {
			c.rank += rankKept
		}
		list = append(list, c)
	}
	for _, n := range g.nodes {
		alone := &edge{from: n, to: n}
		for _, f := range n.loose {
			alone.messages += f.Messages
		}
		if n.finding != nil || len(n.edges) == 0 {
			add(alone, n.finding != nil)
		}
	}
	for _, e := range g.edges {
		add(e, slices.ContainsFunc(e.lines, func(l flows.Line) bool { return o.toneOf(l.From, l.To) != "" }))
	}
	slices.SortStableFunc(list, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.rank, a.rank), cmp.Compare(b.messages, a.messages))
	})
	return list
}

// choose marks the nodes and edges to draw, and returns the value for Options.Kept. It goes on until nothing more
// fits, so the next map has no room for what has merely become busier.
func (o *Options) choose(g *graph) string {
	var ids []string
	numEdges := make(map[*node]int) // of each node that is drawn
	list, limit := o.listCandidates(g), maxChosen
	if len(g.nodes) <= maxNodes && len(g.edges) <= maxEdges {
		limit = len(list)
	}
	for _, share := range []int{fairShare, limit} {
		for _, c := range list {
			numNodes := len(numEdges)
			for _, n := range slices.Compact([]*node{c.from, c.to}) {
				if !n.isDrawn {
					numNodes++
				}
			}
			hasHadShare := c.rank&rankKept == 0 && max(numEdges[c.from], numEdges[c.to]) >= share
			if c.isDrawn || hasHadShare || numNodes > maxNodes || len(ids) == limit {
				continue
			}
			c.isDrawn = true
			c.from.isDrawn, c.to.isDrawn = true, true
			numEdges[c.from]++
			numEdges[c.to]++
			ids = append(ids, c.id)
		}
	}
	return strings.Join(ids, ".")
}
