package server_test

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/server"
)

// The servers of a cluster are behind one name, which each of them dials, and so do
// another cluster and a leafnode. The name leads to the dialing server itself as well,
// and to one that does not respond. The links also come up if the resolver has to wait
// for a first or second name server that is down. [R-6] [R-50] [G-7] [L-21]
func TestServersBehindOneName(t *testing.T) {
	for _, delay := range []time.Duration{0, 1500 * time.Millisecond, 11 * time.Second} {
		t.Run(fmt.Sprint("lookups take ", delay), func(t *testing.T) { connectBehindOneName(t, delay) })
	}
}

func connectBehindOneName(t *testing.T, nameDelay time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		const name = "cluster.test"
		w := &world{net: simnet.New()}
		at := func(port string) []*url.URL { return []*url.URL{{Scheme: "nats", Host: name + ":" + port}} }
		ips := []string{"10.0.0.99"}
		for _, s := range []string{"C1", "C2", "C3", "C4"} {
			n := w.add(s, "C")
			n.routed, n.gateways = true, true
			ips = append(ips, n.ip)
		}
		far, leaf := w.add("D1", "D"), w.add("LEAF", "LEAF")
		far.routed, far.gateways = true, true
		w.net.SetNames(map[string][]string{name: ips})
		w.net.SetNameDelay(nameDelay)
		for _, n := range w.nodes {
			w.net.Cut(simnet.PairOf(n.ip, ips[0]), simnet.Silent)
			o := w.options(n)
			switch n {
			case far:
				o.Gateway.Gateways = []*conf.RemoteGatewayOpts{{Name: "C", URLs: at("7222")}}
			case leaf:
				o.LeafNode.Remotes = []*conf.RemoteLeafOpts{
					{LocalAccount: "A", URLs: []*url.URL{{Scheme: "nats", Host: name, User: url.UserPassword("A", "x")}}},
				}
			default:
				o.Routes, o.Gateway.Gateways = at("6222"), nil
			}
			s, err := server.NewServer(o)
			if err != nil {
				t.Fatal(err)
			}
			s.SetLogger(n.log, true, false)
			s.Start()
			n.srv = s
			<-time.After(5 * time.Second) // the first of them is alone for a while
		}
		<-time.After(settleDuration + 2*nameDelay)
		synctest.Wait()
		for _, n := range w.nodes {
			var routes struct {
				Routes []struct {
					Name string `json:"remote_name"`
				}
			}
			var gateways struct {
				Outbound map[string]any `json:"outbound_gateways"`
			}
			var leafs struct{ Leafnodes int }
			for path, into := range map[string]any{"/routez": &routes, "/gatewayz": &gateways, "/leafz": &leafs} {
				if err := n.page(path, into); err != nil {
					t.Fatal(err)
				}
			}
			found := make(map[string]bool)
			for _, r := range routes.Routes {
				found[r.Name] = true
			}
			switch {
			case n == leaf && leafs.Leafnodes != 1,
				n != leaf && len(gateways.Outbound) != 1,
				n.cluster == "C" && len(found) != 3:
				t.Errorf("%s has routes to %v, gateways to %v and %d leafnodes; log:\n%s",
					n.name, found, gateways.Outbound, leafs.Leafnodes, strings.Join(n.log.Lines(), "\n"))
			}
		}
		for _, n := range w.running() {
			w.stop(n)
		}
	})
}

// A server that is waiting for a name server stops at once.
func TestShutdownEndsLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{net: simnet.New()}
		w.net.SetNameDelay(time.Hour)
		n := w.add("C1", "C")
		n.routed, n.gateways = true, true
		urls := []*url.URL{{Scheme: "nats", Host: "cluster.test:6222"}}
		o := w.options(n)
		o.Routes, o.Gateway.Gateways = urls, []*conf.RemoteGatewayOpts{{Name: "D", URLs: urls}}
		o.LeafNode.Remotes = []*conf.RemoteLeafOpts{{LocalAccount: "A", URLs: urls}}
		s, err := server.NewServer(o)
		if err != nil {
			t.Fatal(err)
		}
		s.SetLogger(n.log, true, false)
		s.Start()
		n.srv = s
		<-time.After(5 * time.Second)
		began := time.Now()
		w.stop(n)
		if took := time.Since(began); took > time.Second {
			t.Errorf("the shutdown took %v", took)
		}
	})
}

// Some servers behind a host name accept connections but never send anything, as frozen servers do. They only briefly
// delay another cluster or a new server in reaching the other servers behind that name. [G-7]
func TestSilentServersAreSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{net: simnet.New()}
		first := w.add("C1", "C")
		second := w.add("C2", "C")
		far := w.add("D1", "D")
		first.routed = true
		second.routed = true
		first.gateways = true
		far.gateways = true
		ips := []string{first.ip}
		for i := range 8 {
			ip := fmt.Sprintf("10.0.0.%d", 90+i)
			for _, port := range []string{":6222", ":7222"} {
				mute, err := w.net.Host(ip).Listen(ip + port)
				if err != nil {
					t.Fatal(err)
				}
				defer mute.Close()
			}
			ips = append(ips, ip)
		}
		w.net.SetNames(map[string][]string{"cluster.test": ips})
		at := func(port string) []*url.URL { return []*url.URL{{Scheme: "nats", Host: "cluster.test:" + port}} }
		for _, n := range w.nodes {
			o := w.options(n)
			o.Routes, o.Gateway.Gateways = nil, nil
			switch n {
			case second:
				o.Routes = at("6222")
			case far:
				o.Gateway.Gateways = []*conf.RemoteGatewayOpts{{Name: "C", URLs: at("7222")}}
			}
			s, err := server.NewServer(o)
			if err != nil {
				t.Fatal(err)
			}
			s.SetLogger(n.log, true, false)
			s.Start()
			n.srv = s
		}
		<-time.After(time.Minute)
		var gateways struct {
			Outbound map[string]any `json:"outbound_gateways"`
		}
		var routes struct {
			Routes []any `json:"routes"`
		}
		if err := errors.Join(far.page("/gatewayz", &gateways), second.page("/routez", &routes)); err != nil {
			t.Fatal(err)
		}
		if len(gateways.Outbound) != 1 || len(routes.Routes) == 0 {
			t.Errorf("after a minute there are %d gateways and %d routes; log:\n%s",
				len(gateways.Outbound), len(routes.Routes), strings.Join(slices.Concat(far.log.Lines(), second.log.Lines()), "\n"))
		}
		for _, n := range w.running() {
			w.stop(n)
		}
	})
}

// The servers of a cluster are behind a load balancer with one address. Until other servers start, the balancer
// connects the first server to itself.
func TestServersBehindOneAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{net: simnet.New()}
		var ips []string
		for _, s := range []string{"C1", "C2", "C3"} {
			n := w.add(s, "C")
			n.routed = true
			ips = append(ips, n.ip)
		}
		w.net.SetNames(map[string][]string{"cluster.test": {"10.0.0.99"}})
		w.net.SetBalancers(map[string][]string{"10.0.0.99": ips})
		for _, n := range w.nodes {
			o := w.options(n)
			o.Routes, o.Gateway.Gateways = []*url.URL{{Scheme: "nats", Host: "cluster.test:6222"}}, nil
			s, err := server.NewServer(o)
			if err != nil {
				t.Fatal(err)
			}
			s.SetLogger(n.log, true, false)
			s.Start()
			n.srv = s
			<-time.After(10 * time.Second)
		}
		<-time.After(5 * time.Minute)
		synctest.Wait()
		for _, n := range w.nodes {
			var routes struct {
				Routes []struct {
					Name string `json:"remote_name"`
				}
			}
			if err := n.page("/routez", &routes); err != nil {
				t.Fatal(err)
			}
			found := make(map[string]bool)
			for _, r := range routes.Routes {
				found[r.Name] = true
			}
			if len(found) != 2 {
				t.Errorf("%s has routes to %v; log:\n%s", n.name, found, strings.Join(n.log.Lines(), "\n"))
			}
		}
		for _, n := range w.running() {
			w.stop(n)
		}
	})
}

// Two servers of a cluster get each other's address, as containers do after a cut, and then lose their old connections
// one after the other. Each is dialed again, at the current address.
func TestServersThatSwapAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{net: simnet.New()}
		first, second := w.add("C1", "C"), w.add("C2", "C")
		place := func(a, b *node) {
			w.net.SetBalancers(map[string][]string{"10.1.0.1": {a.ip}, "10.1.0.2": {b.ip}})
			w.net.SetNames(map[string][]string{a.name: {"10.1.0.1"}, b.name: {"10.1.0.2"}})
		}
		place(first, second)
		for _, n := range w.nodes {
			n.routed = true
			o := w.options(n)
			o.Routes = []*url.URL{{Scheme: "nats", Host: "C1:6222"}, {Scheme: "nats", Host: "C2:6222"}}
			s, err := server.NewServer(o)
			if err != nil {
				t.Fatal(err)
			}
			s.SetLogger(n.log, true, false)
			s.Start()
			n.srv = s
		}
		routes := func(n *node) (accounts []string) {
			var page struct{ Routes []struct{ Account string } }
			if err := n.page("/routez", &page); err != nil {
				t.Fatal(err)
			}
			for _, r := range page.Routes {
				accounts = append(accounts, r.Account)
			}
			slices.Sort(accounts)
			return accounts
		}
		whole := []string{"", "", "", "SYS"}
		check := func(when string) {
			<-time.After(settleDuration)
			synctest.Wait()
			for _, n := range w.nodes {
				if got := routes(n); !slices.Equal(got, whole) {
					t.Errorf("%s %s has routes for %q, want %q; log:\n%s", when, n.name, got, whole, strings.Join(n.log.Lines(), "\n"))
				}
			}
		}
		check("at first")
		place(second, first)
		for i, c := range w.net.Conns() {
			c.Reset()
			check(fmt.Sprintf("after the end of connection %d", i+1))
		}
		for _, n := range w.running() {
			w.stop(n)
		}
	})
}
