package tracing_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/server/otel"
)

// otelAccounts are the same on all servers: orders are mapped, and billed by a service of another account, whose stream
// keeps them. The placeholder says where the shop's traces go.
const otelAccounts = `
	listen: "127.0.0.1:-1"
	system_account: SYS
	accounts {
		SYS { users: [ { user: admin, password: x } ] }
		SHOP {
			users: [ { user: shop, password: x } ]
			%s
			mappings: { "orders.new": "orders.v2.new" }
			imports: [ { service: { account: BILLING, subject: "bill.*" }, to: "orders.*.new" } ]
		}
		BILLING {
			jetstream: enabled
			users: [ { user: billing, password: x } ]
			exports: [ { service: "bill.*", allow_trace: true } ]
		}
	}
`

// names are the servers: two clusters joined by gateways, and a leafnode.
var names = []string{"EAST-1", "EAST-2", "EAST-3", "WEST-1", "WEST-2", "WEST-3", "EDGE"}

// groupServers have one member of the queue group each.
var groupServers = []string{"WEST-1", "WEST-2"}

// exportingSystem is two clusters and a leafnode that export to a collector. One server may be a nats-server, with
// midge trace export beside it.
type exportingSystem struct {
	t                *testing.T
	collector        *collector
	servers          map[string]*server.Server // all except the nats-server
	options          map[string]*server.Options
	urls             map[string]string // of all servers, for clients
	natsServerName   string            // the server that is no midge, or ""
	streamServerName string            // the server with streams

	plain, group []*nats.Subscription // each plain one gets every order, and so does one of the queue group

	clusters      map[string]string // the address of each one's first server
	gateway, leaf int               // ports of EAST-1 and EAST-2
	storeDir      string            // of streams
}

// startExportingSystem starts the system; real is the name of the server that is no midge, or "".
func startExportingSystem(t *testing.T, real string) *exportingSystem {
	s := &exportingSystem{
		t: t, collector: newCollector(t), servers: make(map[string]*server.Server), options: make(map[string]*server.Options),
		urls: make(map[string]string), natsServerName: real, streamServerName: "EAST-1", clusters: make(map[string]string),
		gateway: harness.FreePort(t), leaf: harness.FreePort(t), storeDir: t.TempDir(),
	}
	if real == s.streamServerName {
		s.streamServerName = "EAST-3"
	}
	for _, name := range names {
		s.start(name)
	}
	harness.WaitUntil(t, "the servers find each other", s.linked)
	s.subscribe()
	return s
}

// config returns what a server has to know, midge or not.
func (s *exportingSystem) config(name string) string {
	traces := ""
	if s.natsServerName != "" {
		traces = `msg_trace: { dest: "trace.shop" }` // a nats-server traces only for somebody
	}
	text := fmt.Sprintf(otelAccounts, traces) + fmt.Sprintf("server_name: %s\n", name)
	if cluster, number, ok := strings.Cut(name, "-"); ok {
		block := harness.Cluster{Name: cluster}
		gateways := ""
		port := -1
		if number != "1" {
			block.Routes = []string{s.clusters[cluster]}
		}
		if cluster == "WEST" {
			gateways = fmt.Sprintf(`, gateways: [ {name: EAST, url: "nats://127.0.0.1:%d"} ]`, s.gateway)
		}
		if name == "EAST-1" {
			port = s.gateway
		}
		text += block.String() + fmt.Sprintf("gateway { name: %s, listen: \"127.0.0.1:%d\"%s }\n", cluster, port, gateways)
	}
	switch name {
	case s.streamServerName:
		text += fmt.Sprintf("jetstream { store_dir: %q }\n", s.storeDir)
	case "EAST-2":
		text += fmt.Sprintf("leafnodes { listen: \"127.0.0.1:%d\" }\n", s.leaf)
	case "EDGE":
		text += fmt.Sprintf("leafnodes { remotes: [ {url: \"nats-leaf://shop:x@127.0.0.1:%d\", account: SHOP} ] }\n", s.leaf)
	}
	return text
}

func (s *exportingSystem) start(name string) {
	cluster, number, _ := strings.Cut(name, "-")
	if name == s.natsServerName {
		srv := harness.StartNATSServer(s.t, harness.CurrentNATS, s.config(name))
		s.urls[name] = srv.URL()
		if number == "1" {
			s.clusters[cluster] = srv.ClusterAddr()
		}
		return
	}
	export := fmt.Sprintf("trace { otlp { url: %q, interval: \"20ms\", limit: 0, collector: %v }, jetstream: lifecycle }\n",
		s.collector.URL, s.natsServerName != "")
	opts, _, err := conf.Parse(s.config(name)+export, name)
	if err != nil {
		s.t.Fatal(err)
	}
	opts.NoSigs = true
	srv, err := server.NewServer(opts)
	if err != nil {
		s.t.Fatal(err)
	}
	otel.Enable(srv)
	s.servers[name], s.options[name] = srv, opts
	s.t.Cleanup(srv.Shutdown)
	srv.Start()
	if !srv.ReadyForConnections(time.Minute) {
		s.t.Fatalf("%s is not ready: %v", name, srv.StartError())
	}
	s.urls[name] = srv.ClientURL()
	if number == "1" {
		s.clusters[cluster] = srv.ClusterAddr().String()
	}
}

func (s *exportingSystem) linked() bool {
	for name, srv := range s.servers {
		routes := 2
		gateways := 1
		leafs := 0
		switch name {
		case "EAST-2":
			leafs = 1
		case "EDGE":
			routes = 0
			gateways = 0
			leafs = 1
		}
		if srv.NumRoutes() < routes || srv.NumOutboundGateways() < gateways || srv.NumLeafNodes() < leafs {
			return false
		}
	}
	return true
}

func (s *exportingSystem) connect(name, user string) *nats.Conn {
	return harness.ConnectTo(s.t, s.urls[name], nats.UserInfo(user, "x"), nats.Name(user))
}

// subscribe has orders wanted on all servers.
func (s *exportingSystem) subscribe() {
	js, err := jetstream.New(s.connect(s.streamServerName, "billing"))
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "INVOICES", Subjects: []string{"bill.*"}, NoAck: true}); err != nil {
		s.t.Fatal(err)
	}
	for _, to := range []struct{ server, user, subject string }{
		{"EAST-1", "shop", "orders.>"}, {"EAST-2", "shop", "orders.*.new"}, {"EAST-3", "billing", "bill.*"},
		{"WEST-3", "shop", "orders.>"}, {"EDGE", "shop", "orders.>"},
	} {
		s.plain = append(s.plain, harness.Subscribe(s.t, s.connect(to.server, to.user), to.subject))
	}
	for _, name := range groupServers {
		s.group = append(s.group, harness.QueueSubscribe(s.t, s.connect(name, "shop"), "orders.v2.new", "packers"))
	}
}

// publisherAt connects a publisher and returns when its orders get everywhere.
func (s *exportingSystem) publisherAt(name string) *nats.Conn {
	nc := s.connect(name, "shop")
	pending := func(list []*nats.Subscription) (each []int) {
		for _, sub := range list {
			n, _, err := sub.Pending()
			if err != nil {
				s.t.Fatal(err)
			}
			each = append(each, n)
		}
		return each
	}
	plain, group := pending(s.plain), pending(s.group)
	harness.WaitUntil(s.t, "orders get everywhere from "+name, func() bool {
		harness.Publish(s.t, nc, "orders.new", "x")
		for i, n := range pending(s.plain) {
			if n == plain[i] {
				return false
			}
		}
		return !slices.Equal(pending(s.group), group)
	})
	return nc
}

// export has some servers export and the others not.
func (s *exportingSystem) export(which []string) {
	for name, srv := range s.servers {
		next := *s.options[name]
		if !slices.Contains(which, name) {
			next.OTLP = &conf.OTLP{Off: true}
		}
		if err := srv.ReloadOptions(&next); err != nil {
			s.t.Fatalf("%s: %v", name, err)
		}
	}
}

// numContexts makes each trace unique.
var numContexts atomic.Uint64

// newContext returns a new trace with the publisher's span.
func newContext() (trace, span, header string) {
	random := rand.NewPCG(numContexts.Add(1), 0)
	trace = fmt.Sprintf("%016x%016x", random.Uint64()|1, random.Uint64())
	span = fmt.Sprintf("%016x", random.Uint64()|1)
	return trace, span, "00-" + trace + "-" + span + "-01"
}

// publishOrders publishes the given number of identical messages, all with the same publisher span as their parent.
func publishOrders(t *testing.T, nc *nats.Conn, copies int) (trace, span string) {
	trace, span, header := newContext()
	for range copies {
		if err := nc.PublishMsg(sampled("orders.new", header)); err != nil {
			t.Fatal(err)
		}
	}
	harness.Flush(t, nc)
	return trace, span
}

// awaitGroup waits until the queue group has the orders of a trace, and returns how many each server's member got.
func (s *exportingSystem) awaitGroup(trace string, copies int) map[string]int {
	got := make(map[string]int)
	harness.WaitUntil(s.t, "the queue group has the orders", func() bool {
		for i, sub := range s.group {
			for m, err := sub.NextMsg(0); err == nil; m, err = sub.NextMsg(0) {
				if strings.Contains(m.Header.Get("traceparent"), trace) {
					got[groupServers[i]]++
					copies--
				}
			}
		}
		return copies == 0
	})
	return got
}

// serversOnEveryPath lists the servers that every order passes through. It is random which queue group member gets an
// order, and through which server the order enters the other cluster.
var serversOnEveryPath = []string{"EAST-1", "EAST-2", "EAST-3", "WEST-3", "EDGE"}

// Whichever subset of the servers exports spans, each message becomes one tree below its publisher's span, even if
// several messages are identical. The system is that of midge demo: a mapping, a service import, a stream, a queue
// group, routes, a gateway and a leafnode.
func TestAnySubsetIsOneTree(t *testing.T) {
	seed := testutil.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	s := startExportingSystem(t, "")
	subsets := [][]string{names, {"EAST-1", "EAST-3", "WEST-2", "EDGE"}, {"EAST-2", "WEST-1", "WEST-3"}}
	for range 5 {
		subsets = append(subsets, slices.DeleteFunc(slices.Clone(names), func(string) bool { return random.IntN(2) == 0 }))
	}
	nc, publishers := s.publisherAt("EAST-1"), make(map[string]string)
	for i, which := range subsets {
		s.export(which)
		copies := 1 + 3*(i%2) // alternate between one message and four identical ones
		trace, span := publishOrders(t, nc, copies)
		publishers[trace] = span
		// A server forwards an order before it ends its span, so the next reload has to wait for the whole tree.
		want := s.awaitGroup(trace, copies)
		for _, name := range serversOnEveryPath {
			want[name] = copies
		}
		harness.WaitUntil(t, fmt.Sprintf("the spans of %v in one tree", which), func() bool {
			list := s.collector.trace(trace)
			for _, name := range which {
				if count(list, "route "+name) < want[name] {
					return false
				}
			}
			return checkTree(list, span) == "" && (!slices.Contains(which, "EAST-1") || count(list, "store INVOICES") == copies)
		})
		for _, sp := range s.collector.trace(trace) {
			if name := strings.TrimPrefix(sp.Name, "route "); !slices.Contains(which, name) && sp.Name != "store INVOICES" {
				t.Errorf("%v export, and there is a span of %s", which, name)
			}
			if n := count(s.collector.trace(trace), sp.Name); n > copies {
				t.Errorf("%d spans %s for %d messages", n, sp.Name, copies)
			}
		}
	}
	for _, srv := range s.servers {
		srv.Shutdown() // flushes the pending spans
	}
	if len(s.collector.traces()) > len(subsets) {
		t.Errorf("%d traces of %d", len(s.collector.traces()), len(subsets))
	}
	for trace, publisher := range publishers {
		if text := checkTree(s.collector.trace(trace), publisher); text != "" {
			t.Errorf("trace %s:\n%s", trace, text)
		}
	}
}
