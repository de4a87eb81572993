package flowmap

// This file gathers the flows and lines of a report by application and stream.

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/midge-nats/midge/internal/flows"
)

// node is an application or a stream.
type node struct {
	key      flows.Key      // has only Account, and either Client and ByUser, or Stream
	finding  *flows.Finding // the worst about its flows
	loose    []*flows.Flow  // those that have no line
	ownLines []flows.Line   // from the node to itself
	edges    []*edge        // to and from other nodes
	isDrawn  bool
}

// edge is all the lines from one node to another.
type edge struct {
	from, to *node
	lines    []flows.Line
	messages uint64
	isDrawn  bool
}

// graph has the nodes and edges of a report, in an order that depends on names alone.
type graph struct {
	nodes []*node
	edges []*edge
}

// nodeKey returns the key of the node that a flow or stream belongs to.
func nodeKey(k flows.Key) flows.Key {
	if k.Role == "" {
		return k
	}
	return flows.Key{Account: k.Account, Client: k.Client, ByUser: k.ByUser}
}

func newGraph(r *flows.Report, findings []flows.Finding) *graph {
	nodes := make(map[flows.Key]*node)
	nodeOf := func(k flows.Key) *node {
		k = nodeKey(k)
		if nodes[k] == nil {
			nodes[k] = &node{key: k}
		}
		return nodes[k]
	}
	g := &graph{}
	edges := make(map[[2]*node]*edge)
	for _, l := range r.Lines {
		from, to := nodeOf(l.From), nodeOf(l.To)
		if from == to {
			from.ownLines = append(from.ownLines, l)
			continue
		}
		e := edges[[2]*node{from, to}]
		if e == nil {
			e = &edge{from: from, to: to}
			edges[[2]*node{from, to}] = e
			g.edges = append(g.edges, e)
			from.edges = append(from.edges, e)
			to.edges = append(to.edges, e)
		}
		e.lines = append(e.lines, l)
		e.messages += l.Messages
	}
	hasLine := endsOf(r.Lines)
	for i := range r.Flows {
		if f := &r.Flows[i]; !hasLine[f.Key] {
			n := nodeOf(f.Key)
			n.loose = append(n.loose, f)
		}
	}
	for i, f := range findings {
		key := flows.Key{Account: f.Account, Client: flows.FoldName(f.Client)}
		if f.Flow.Role != "" {
			key = nodeKey(f.Flow)
		} else if f.Stream != "" {
			key = flows.Key{Account: f.Account, Stream: f.Stream}
		}
		if n := nodes[key]; n != nil && n.finding == nil && (f.Flow.Role != "" || key.Client+key.Stream != "") {
			n.finding = &findings[i]
		}
	}
	g.nodes = slices.SortedFunc(maps.Values(nodes), func(a, b *node) int {
		return cmp.Or(cmp.Compare(a.key.Client, b.key.Client), a.key.Compare(b.key)) // streams have no Client, and come first
	})
	return g
}

// idOf returns a short name for some keys, which is safe in an address.
func idOf(keys ...flows.Key) string {
	return fmt.Sprintf("%x", crc32.ChecksumIEEE(fmt.Append(nil, keys)))
}
