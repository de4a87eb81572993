package livepage

import (
	"cmp"
	"maps"
	"slices"
)

// The kinds of links, with the names that traces use.
const (
	kindRoute    = "route"
	kindGateway  = "gateway"
	kindLeafnode = "leafnode"
)

// toleratedPendingBytes is the number of pending bytes that a connection may have without being shown as slow. It is
// not zero, because the page's own requests count as pending bytes too. It is smaller than one full write of a server.
const toleratedPendingBytes = 16 << 10

// linkBuilder builds the list of links, merging the reports from the two ends of each link.
type linkBuilder struct {
	view   *View
	byID   map[string]int         // index in view.Servers, by server ID
	byName map[string]int         // index in view.Servers, by server name
	links  map[LinkView]*LinkView // keyed by From, To and Kind
}

// linksOf returns the links between the given servers, those with the most pending bytes first. The servers must be in
// the same order as v.Servers. If a link leads to a leafnode server that does not respond, for example because it uses
// another system account, linksOf appends that server to v.Servers.
func (v *View) linksOf(shown []*server) []LinkView {
	l := &linkBuilder{view: v, byID: make(map[string]int), byName: make(map[string]int), links: make(map[LinkView]*LinkView)}
	for i, s := range shown {
		l.byID[s.ID], l.byName[s.Name] = i, i
	}
	for i, s := range shown {
		l.addLinksOf(i, s)
	}
	list := make([]LinkView, 0, len(l.links))
	for _, link := range l.links {
		list = append(list, *link)
	}
	slices.SortFunc(list, func(a, b LinkView) int {
		return cmp.Or(cmp.Compare(b.Pending, a.Pending), a.compare(&b))
	})
	return list
}

// leafnodeIndex returns the index of the server at the other end of a leafnode connection.
func (l *linkBuilder) leafnodeIndex(name string) (int, bool) {
	if at, ok := l.byName[name]; ok {
		return at, true
	}
	if name == "" || len(l.view.Servers) >= maxShownServers {
		return 0, false
	}
	l.byName[name] = len(l.view.Servers)
	l.view.Servers = append(l.view.Servers,
		ServerView{Name: serverName(name), In: unknown, Out: unknown, Drops: unknown, Outside: true})
	return l.byName[name], true
}

// linkEnd holds the combined statistics of all connections of one kind from one server to another.
type linkEnd struct {
	rtt              float64 // highest round-trip time, in milliseconds
	pending, in, out int64
}

// linkEnds holds a server's links of one kind, by the other server's ID or, for leafnodes, its name.
type linkEnds map[string]linkEnd

func (ends linkEnds) add(remote string, c connStats, pending int64) {
	if pending <= toleratedPendingBytes {
		pending = 0
	}
	e := ends[remote]
	ends[remote] = linkEnd{max(e.rtt, milliseconds(c.RTT)), e.pending + pending, e.in + c.In, e.out + c.Out}
}

func (z routez) ends() linkEnds {
	ends := linkEnds{}
	for _, r := range z.Routes {
		ends.add(r.ID, r.connStats, r.Pending)
	}
	return ends
}

func (z gatewayz) ends() linkEnds {
	ends := linkEnds{}
	for _, g := range z.Gateways {
		ends.add(g.Connection.ID, g.Connection.connStats, g.Connection.Pending)
	}
	return ends
}

func (z leafz) ends() linkEnds {
	ends := linkEnds{}
	for _, f := range z.Leafs {
		ends.add(f.Name, f.connStats, 0)
	}
	return ends
}

// addLinksOf adds the links that s reports, unless its reports are out of date. index is the position of s in
// View.Servers.
func (l *linkBuilder) addLinksOf(index int, s *server) {
	if s.silence > 0 {
		return
	}
	byID := func(id string) (int, bool) { i, ok := l.byID[id]; return i, ok }
	addLinks(l, index, kindRoute, &s.routez, byID)
	addLinks(l, index, kindGateway, &s.gatewayz, byID)
	addLinks(l, index, kindLeafnode, &s.leafz, l.leafnodeIndex)
}

// addLinks merges one server's report into the links of one kind. The find function returns the index of the server at
// the other end.
func addLinks[T interface{ ends() linkEnds }](l *linkBuilder, from int, kind string, report *lastTwoResponses[T], find func(string) (int, bool)) {
	latest, previous := report.latest.ends(), report.previous.ends()
	for _, remote := range slices.SortedFunc(maps.Keys(latest), compareNames) {
		to, ok := find(remote)
		if !ok || to == from {
			continue
		}
		key := LinkView{From: min(from, to), To: max(from, to), Kind: kind}
		link := l.links[key]
		if link == nil {
			link = &LinkView{From: key.From, To: key.To, Kind: kind, Forward: unknown, Back: unknown}
			l.links[key] = link
		}
		end := latest[remote]
		link.RTT, link.Pending = max(link.RTT, end.rtt), link.Pending+end.pending
		sent, received := &link.Forward, &link.Back
		if from > to {
			sent, received = received, sent
		}
		// Prefer the sender's count to the receiver's. A gateway has one connection for each direction, and only the
		// outbound one is read from each server's report.
		*sent = report.rate(previous[remote].out, end.out)
		if *received == unknown {
			*received = report.rate(previous[remote].in, end.in)
		}
	}
}

// compare orders links by the indexes of their servers, and then by kind.
func (l *LinkView) compare(o *LinkView) int {
	return cmp.Or(cmp.Compare(l.From, o.From), cmp.Compare(l.To, o.To), cmp.Compare(l.Kind, o.Kind))
}
