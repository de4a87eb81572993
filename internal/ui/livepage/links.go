package livepage

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/ui/tracepage"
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
		for _, r := range s.routez.Routes {
			if to, ok := l.byID[r.ID]; ok {
				l.addLink(i, to, kindRoute, r.RTT, r.Pending)
			}
		}
		for _, g := range s.gatewayz.Gateways {
			if to, ok := l.byID[g.Connection.ID]; ok {
				l.addLink(i, to, kindGateway, g.Connection.RTT, g.Connection.Pending)
			}
		}
		for _, f := range s.leafz.Leafs {
			if to, ok := l.leafnodeIndex(f.Name); ok {
				l.addLink(i, to, kindLeafnode, f.RTT, 0)
			}
		}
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
	l.view.Servers = append(l.view.Servers, ServerView{Name: tracepage.Clean(name), In: -1, Out: -1, Outside: true})
	return l.byName[name], true
}

// addLink merges one connection into the link between two servers, creating the link if necessary.
func (l *linkBuilder) addLink(from, to int, kind, rtt string, pending int64) {
	if from == to {
		return
	}
	key := LinkView{From: min(from, to), To: max(from, to), Kind: kind}
	link := l.links[key]
	if link == nil {
		link = &LinkView{From: key.From, To: key.To, Kind: kind}
		l.links[key] = link
	}
	if d, err := time.ParseDuration(rtt); err == nil {
		link.RTT = max(link.RTT, float64(d)/float64(time.Millisecond))
	}
	if pending > toleratedPendingBytes {
		link.Pending += pending
	}
}

// compare orders links by the indexes of their servers, and then by kind.
func (l *LinkView) compare(o *LinkView) int {
	return cmp.Or(cmp.Compare(l.From, o.From), cmp.Compare(l.To, o.To), cmp.Compare(l.Kind, o.Kind))
}
