package server_test

import (
	"fmt"
	"maps"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// via is how a message came to a server.
type via int

const (
	byClient via = iota
	byRoute
	byGateway
	bySpoke // this server is the hub
	byHub   // this server is the spoke
)

// reach models which servers a message would reach if all of them had interest, and from which server each would get
// it. It accounts for the forwarding rules of the protocols and for network partitions, but not for interest.
type reach struct {
	world        *world
	account      string
	outbound     map[*node]map[string]*node // by server and cluster: whom the gateway is connected to
	from         map[*node]*node
	reachedTwice []*node // a message would come to them again
}

func (w *world) reach(start *node, account string, outbound map[*node]map[string]*node) *reach {
	r := &reach{world: w, account: account, outbound: outbound, from: make(map[*node]*node)}
	r.visit(start, nil, byClient, "")
	return r
}

func (r *reach) visit(n, from *node, how via, origin string) {
	if _, again := r.from[n]; again {
		r.reachedTwice = append(r.reachedTwice, n)
		return
	}
	r.from[n] = from
	for _, o := range r.world.running() {
		if o == n || r.world.net.IsCut(o.ip, n.ip) {
			continue
		}
		switch {
		case n.routed && o.cluster == n.cluster && how != byRoute && how != byHub:
			r.visit(o, n, byRoute, origin)
		case o != from && o.dials(n, r.account) && o.cluster != origin: // [L-10]
			r.visit(o, n, byHub, n.cluster)
		case o != from && n.dials(o, r.account) && how != byRoute:
			r.visit(o, n, bySpoke, n.cluster)
		}
	}
	if how == byClient || how == bySpoke || how == byHub {
		for _, o := range r.outbound[n] { // [G-21]
			r.visit(o, n, byGateway, "")
		}
	}
}

// dials reports whether a server is a spoke of another one.
func (n *node) dials(o *node, account string) bool { return slices.Contains(n.hubs, hub{o, account}) }

// path returns the servers from the first one to n.
func (r *reach) path(n *node) (path []*node) {
	for ; n != nil; n = r.from[n] {
		path = append(path, n)
	}
	return path
}

// gatewaysOut asks each server which remote server its outbound gateways are connected to, since it may choose any
// server of a cluster. It also checks that each server has a gateway to every reachable cluster.
func (w *world) gatewaysOut() (map[*node]map[string]*node, error) {
	all := make(map[*node]map[string]*node)
	for _, n := range w.running() {
		if !n.gateways {
			continue
		}
		var page struct {
			Outbound map[string]struct {
				Connection struct {
					IP string `json:"ip"`
				} `json:"connection"`
			} `json:"outbound_gateways"`
		}
		if err := n.page("/gatewayz", &page); err != nil {
			return nil, err
		}
		all[n] = make(map[string]*node)
		for name, g := range page.Outbound {
			i := slices.IndexFunc(w.nodes, func(o *node) bool { return o.ip == g.Connection.IP })
			if i < 0 || w.nodes[i].srv == nil {
				return nil, fmt.Errorf("%s has a gateway to %s at %s, where nobody is", n.name, name, g.Connection.IP)
			}
			all[n][name] = w.nodes[i]
		}
		for _, o := range w.running() {
			if o.gateways && o.cluster != n.cluster && !w.net.IsCut(n.ip, o.ip) && all[n][o.cluster] == nil {
				return nil, fmt.Errorf("%s has no gateway to %s, though %s can be reached", n.name, o.cluster, o.name)
			}
		}
	}
	return all, nil
}

// expected are the subscriptions that a message is for: each of the plain ones,
// and of each queue group one.
type expected struct {
	plain  []*subscription
	groups map[string][]*subscription
}

func (r *reach) expect(subj string) *expected {
	e := &expected{groups: make(map[string][]*subscription)}
	for n := range r.from {
		for _, c := range n.clients {
			if c.account != r.account {
				continue
			}
			for _, s := range c.subs {
				switch {
				case !subject.Matches(subj, s.subject):
				case s.queue == "":
					e.plain = append(e.plain, s)
				default:
					e.groups[s.queue] = append(e.groups[s.queue], s)
				}
			}
		}
	}
	return e
}

// check compares the subscriptions that got a message with the expected ones.
func (e *expected) check(got []*subscription) error {
	count := make(map[*subscription]int)
	for _, s := range got {
		count[s]++
	}
	for _, s := range e.plain {
		if count[s] != 1 {
			return fmt.Errorf("subscription %v got it %d times, want once", s, count[s])
		}
		delete(count, s)
	}
	for queue, members := range e.groups {
		n := 0
		for _, s := range members {
			n += count[s]
			delete(count, s)
		}
		if n != 1 {
			return fmt.Errorf("queue group %q of %v got it %d times, want once", queue, members, n)
		}
	}
	for s, n := range maps.All(count) {
		return fmt.Errorf("subscription %v got it %d times, want never", s, n)
	}
	return nil
}
