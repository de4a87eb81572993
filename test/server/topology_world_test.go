package server_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// accounts are on all servers, each with a user of its name.
var accounts = []string{"A", "B"}

// node is a server: running or not.
type node struct {
	name, ip string
	cluster  string // of the server; its own name for one that is alone
	routed   bool   // is in a cluster
	gateways bool   // its cluster is one of several that are joined by gateways
	hubs     []hub  // that it dials as a leafnode

	srv     *server.Server // nil when stopped
	clients []*client
	log     *testutil.Log
}

// hub is what a leafnode dials, with one account.
type hub struct {
	node    *node
	account string
}

// world is a topology and what happens to it.
type world struct {
	rand  *rand.Rand
	net   *simnet.Network
	nodes []*node
	names int // of clients so far
	story []string
}

// newWorld makes up a topology: one to three clusters of one to three servers,
// all joined by gateways, and up to three leafnodes below any of them or below
// each other, alone or as a cluster of two.
func newWorld(r *rand.Rand) *world {
	w := &world{rand: r, net: simnet.New()}
	clusters := 1 + r.IntN(3)
	for c := range clusters {
		size := 1 + r.IntN(3)
		for i := range size {
			n := w.add(fmt.Sprintf("%c%d", 'C'+rune(c), i+1), "CLUSTER-"+string('C'+rune(c)))
			n.routed, n.gateways = true, clusters > 1
		}
	}
	for l := range r.IntN(4) {
		hubs := slices.Clone(w.nodes)
		h := hubs[r.IntN(len(hubs))]
		account := accounts[r.IntN(len(accounts))]
		name := fmt.Sprintf("LEAF%d", l+1)
		if r.IntN(3) > 0 {
			w.add(name, name).hubs = []hub{{h, account}}
			continue
		}
		for i := range 2 { // both of a cluster dial servers of the same one
			n := w.add(fmt.Sprintf("%s-%d", name, i+1), name)
			n.routed = true
			same := slices.DeleteFunc(slices.Clone(hubs), func(o *node) bool { return o.cluster != h.cluster })
			n.hubs = []hub{{same[r.IntN(len(same))], account}}
		}
	}
	return w
}

func (w *world) add(name, cluster string) *node {
	n := &node{name: name, ip: fmt.Sprintf("10.0.0.%d", len(w.nodes)+1), cluster: cluster, log: new(testutil.Log)}
	w.nodes = append(w.nodes, n)
	return n
}

// The ports of every host.
const (
	routePort   = 6222
	gatewayPort = 7222
	leafPort    = 7422
)

func address(n *node, port int, user string) *url.URL {
	u := &url.URL{Scheme: "nats", Host: fmt.Sprintf("%s:%d", n.ip, port)}
	if user != "" {
		u.User = url.UserPassword(user, "x")
	}
	return u
}

// options returns a node's configuration.
func (w *world) options(n *node) *server.Options {
	o := &server.Options{ServerName: n.name, Host: n.ip, DontListen: true, Network: w.net.Host(n.ip), PingInterval: pingInterval}
	o.Accounts, o.SystemAccount = append(o.Accounts, &conf.Account{Name: "SYS"}), "SYS"
	for _, name := range accounts {
		a := &conf.Account{Name: name}
		o.Accounts = append(o.Accounts, a)
		o.Users = append(o.Users, &conf.User{Username: name, Password: "x", Account: a})
	}
	o.LeafNode = conf.LeafNodeOpts{Host: n.ip, Port: leafPort}
	for _, h := range n.hubs {
		o.LeafNode.Remotes = append(o.LeafNode.Remotes, &conf.RemoteLeafOpts{
			LocalAccount: h.account, URLs: []*url.URL{address(h.node, leafPort, h.account)},
			IgnoreDiscovered: true, // the model knows only the configured hub
		})
	}
	if n.routed {
		o.Cluster = conf.ClusterOpts{Name: n.cluster, Host: n.ip, Port: routePort}
	}
	if n.gateways {
		o.Gateway = conf.GatewayOpts{Name: n.cluster, Host: n.ip, Port: gatewayPort}
	}
	for _, other := range w.nodes {
		switch {
		case other == n:
		case n.routed && other.cluster == n.cluster:
			o.Routes = append(o.Routes, address(other, routePort, ""))
		case n.gateways && other.gateways:
			i := slices.IndexFunc(o.Gateway.Gateways, func(g *conf.RemoteGatewayOpts) bool { return g.Name == other.cluster })
			if i < 0 {
				i = len(o.Gateway.Gateways)
				o.Gateway.Gateways = append(o.Gateway.Gateways, &conf.RemoteGatewayOpts{Name: other.cluster})
			}
			o.Gateway.Gateways[i].URLs = append(o.Gateway.Gateways[i].URLs, address(other, gatewayPort, ""))
		}
	}
	return o
}

// start starts a server that does not run.
func (w *world) start(n *node) error {
	s, err := server.NewServer(w.options(n))
	if err != nil {
		return err
	}
	s.SetLogger(n.log, true, false)
	s.Start()
	n.srv = s
	return s.StartError()
}

// stop stops a server. Its clients are gone.
func (w *world) stop(n *node) {
	n.srv.Shutdown()
	for _, c := range n.clients {
		c.Close()
	}
	n.srv, n.clients = nil, nil
}

// running returns the servers that run.
func (w *world) running() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.srv == nil })
}

// page reads a monitoring page of a server.
func (n *node) page(path string, into any) error {
	rec := httptest.NewRecorder()
	n.srv.MonitorHandler().ServeHTTP(rec, httptest.NewRequest("GET", path, nil))
	return json.Unmarshal(rec.Body.Bytes(), into)
}

// note records a step for the failure report.
func (w *world) note(format string, v ...any) { w.story = append(w.story, fmt.Sprintf(format, v...)) }

// describe draws the topology in words.
func (w *world) describe() string {
	var b strings.Builder
	for _, n := range w.nodes {
		fmt.Fprintf(&b, "%s in %s", n.name, n.cluster)
		for _, h := range n.hubs {
			fmt.Fprintf(&b, ", leafnode of %s for account %s", h.node.name, h.account)
		}
		b.WriteByte('\n')
	}
	return b.String()
}
