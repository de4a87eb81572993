package route_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/nats-io/nats.go"
)

// startPooledServer starts a server of cluster C with the given name, cluster options and routes. The server has four
// accounts. Each account has one user, whose name is the account's name.
func startPooledServer(t *testing.T, name string, cluster conf.ClusterOpts, routes ...string) *server.Server {
	t.Helper()
	cluster.Name, cluster.Host = "C", "127.0.0.1"
	if cluster.Port == 0 {
		cluster.Port = -1
	}
	opts := &server.Options{ServerName: name, Host: "127.0.0.1", Port: -1, Cluster: cluster}
	for _, acc := range []string{"APP", "BPP", "ACC1", "PIN"} {
		a := &conf.Account{Name: acc}
		opts.Accounts = append(opts.Accounts, a)
		opts.Users = append(opts.Users, &conf.User{Username: acc, Password: "p", Account: a})
	}
	for _, r := range routes {
		opts.Routes = append(opts.Routes, &url.URL{Scheme: "nats-route", Host: r})
	}
	return harness.StartWithOptions(t, opts)
}

// routeAccounts returns a sorted list with one element for each route connection of s: the account that the connection
// is dedicated to, or "" for a pool connection.
func routeAccounts(t *testing.T, s *server.Server) (accounts []string) {
	t.Helper()
	w := httptest.NewRecorder()
	s.MonitorHandler().ServeHTTP(w, httptest.NewRequest("GET", "/routez", nil))
	var z struct {
		Routes []struct {
			Account string `json:"account"`
		} `json:"routes"`
	}
	if err := json.Unmarshal(w.Body.Bytes(), &z); err != nil {
		t.Fatal(err)
	}
	for _, r := range z.Routes {
		accounts = append(accounts, r.Account)
	}
	slices.Sort(accounts)
	return accounts
}

// awaitRouteAccounts waits until s has exactly one route connection for each element of want. An element is the name of
// a dedicated account, or "" for a pool connection.
func awaitRouteAccounts(t *testing.T, s *server.Server, want ...string) {
	t.Helper()
	slices.Sort(want)
	var got []string
	deadline := time.Now().Add(20 * time.Second)
	for got = routeAccounts(t, s); !slices.Equal(got, want) && time.Now().Before(deadline); got = routeAccounts(t, s) {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-t.Context().Done():
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s has routes for %q, want %q", s.Name(), got, want)
	}
}

func connectAs(t *testing.T, s *server.Server, user string) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect(s.ClientURL(), nats.UserInfo(user, "p"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}

// checkDeliveryInAllAccounts checks that, in each account, messages are delivered in both directions between the
// servers a and b.
func checkDeliveryInAllAccounts(t *testing.T, a, b *server.Server) {
	t.Helper()
	for _, acc := range []string{"APP", "BPP", "ACC1", "PIN"} {
		na, nb := connectAs(t, a, acc), connectAs(t, b, acc)
		harness.AwaitDelivery(t, na, nb, "to.b")
		harness.AwaitDelivery(t, nb, na, "to.a")
	}
}

// Two servers are connected by a pool of connections plus dedicated connections. All of them are reestablished after
// one server restarts.
func TestPool(t *testing.T) {
	pinned := conf.ClusterOpts{PinnedAccounts: []string{"PIN"}}
	a := startPooledServer(t, "A", pinned)
	b := startPooledServer(t, "B", pinned, a.ClusterAddr().String())
	awaitRouteAccounts(t, a, "", "", "", "$SYS", "PIN")
	awaitRouteAccounts(t, b, "", "", "", "$SYS", "PIN")
	checkDeliveryInAllAccounts(t, a, b)
	if a.NumRoutes() != 1 {
		t.Errorf("A has routes to %d servers", a.NumRoutes())
	}
	b.Shutdown()
	awaitRouteAccounts(t, a)
	b = startPooledServer(t, "B", pinned, a.ClusterAddr().String())
	awaitRouteAccounts(t, a, "", "", "", "$SYS", "PIN")
	checkDeliveryInAllAccounts(t, a, b)
}

// Two servers dial each other, and a third dials one of them and learns of the other by gossip. Each pair of servers
// ends up with exactly one pool.
func TestPoolsOfServersThatDialEachOther(t *testing.T) {
	port := harness.FreePort(t)
	a := startPooledServer(t, "A", conf.ClusterOpts{}, fmt.Sprintf("127.0.0.1:%d", port))
	b := startPooledServer(t, "B", conf.ClusterOpts{Port: port}, a.ClusterAddr().String())
	c := startPooledServer(t, "C", conf.ClusterOpts{}, a.ClusterAddr().String())
	for _, s := range []*server.Server{a, b, c} {
		awaitRouteAccounts(t, s, "", "", "", "", "", "", "$SYS", "$SYS")
	}
	checkDeliveryInAllAccounts(t, a, b)
	checkDeliveryInAllAccounts(t, b, c)
}

// Two servers with different pool sizes use the larger size. If either server has pooling turned off, a single
// connection carries all accounts.
func TestPoolsOfDifferentSize(t *testing.T) {
	for _, size := range []struct {
		a, b int
		want []string
	}{
		{5, 2, []string{"", "", "", "", "", "$SYS"}},
		{2, 5, []string{"", "", "", "", "", "$SYS"}},
		{1, 1, []string{"", "$SYS"}},
		{3, -1, []string{""}},
		{-1, 3, []string{""}},
	} {
		t.Run(fmt.Sprint(size.a, size.b), func(t *testing.T) {
			a := startPooledServer(t, "A", conf.ClusterOpts{PoolSize: size.a})
			b := startPooledServer(t, "B", conf.ClusterOpts{PoolSize: size.b}, a.ClusterAddr().String())
			awaitRouteAccounts(t, a, size.want...)
			awaitRouteAccounts(t, b, size.want...)
			checkDeliveryInAllAccounts(t, a, b)
		})
	}
}

// A route is refused if it asks for a pool slot that does not exist, or for an account that cannot have a dedicated
// connection. The error texts are the same as in nats-server.
func TestInvalidPoolSlotOrAccountIsRefused(t *testing.T) {
	a := startPooledServer(t, "A", conf.ClusterOpts{PinnedAccounts: []string{"GHOST"}})
	for says, want := range map[string]string{
		`"route_pool_size":3,"route_pool_idx":3`:        "Invalid route pool index: 3 - pool size is 3",
		`"route_pool_size":3,"route_pool_idx":-1`:       "Invalid route pool index: -1 - pool size is 3",
		`"route_pool_size":3,"route_account":"APP"`:     `No route for account "APP"`,
		`"route_pool_size":3,"route_account":"GHOST"`:   `Unable to lookup account "GHOST": account missing`,
		`"route_account":"$SYS","route_pool_size":0`:    `Not possible to have a dedicated route for account "$SYS" between those servers`,
		`"route_pool_size":1000000,"route_pool_idx":-9`: "Invalid route pool index: -9 - pool size is 256",
	} {
		nc, err := net.Dial("tcp", a.ClusterAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		if err := nc.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(nc, "CONNECT {\"name\":\"X\",\"cluster\":\"C\"}\r\nINFO {\"server_id\":\"X\",\"server_name\":\"X\",\"cluster\":\"C\",%s}\r\n", says)
		got := ""
		for lines := bufio.NewScanner(nc); lines.Scan(); {
			if strings.HasPrefix(lines.Text(), "-ERR") {
				got = lines.Text()
			}
		}
		if got != "-ERR '"+want+"'" {
			t.Errorf("%s got the response %q, want %q", says, got, want)
		}
		if err := nc.Close(); err != nil {
			t.Log(err)
		}
	}
}
