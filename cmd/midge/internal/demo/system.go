package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/server"
)

// Server describes one server of the demo. Its Config function returns the server's configuration text. That
// function receives the servers that are already running, keyed by name, so that it can use their addresses.
type Server struct {
	Name   string
	Config func(running map[string]*server.Server) string
}

// Client describes a subscriber in the demo.
type Client struct {
	Server, User   string
	Name           string // connection name, as shown in the trace
	Subject, Queue string // the client's subscription; Queue may be empty
}

// Timeout is the timeout for each step of the demo. It can be short because all servers and clients run in this
// process.
const Timeout = 5 * time.Second

// Accounts is the configuration shared by all demo servers. It defines the accounts of a shop and of its billing
// department.
const Accounts = `listen: "127.0.0.1:-1"
system_account: SYS
accounts {
  SYS { users: [ { user: admin, password: demo } ] }
  SHOP {
    jetstream: enabled, users: [
      { user: shop, password: demo }
      { user: apprentice, password: demo, permissions: { publish: { deny: "orders.>" } } }
      { user: visitor, password: demo, permissions: { subscribe: { deny: "news.staff" } } }
    ]
    mappings: { "orders.new": "orders.v2.new" }
    imports: [ { service: { account: BILLING, subject: "bill.*" }, to: "orders.*.new" } ]
  }
  BILLING {
    jetstream: enabled
    users: [ { user: billing, password: demo } ]
    exports: [
      { service: "bill.*", allow_trace: true }
      { service: "refunds.*" }
    ]
  }
}
`

// clusterServer returns a demo server that belongs to one of the two clusters, EAST or WEST. A server in WEST has a
// gateway to EAST. The seed argument names the server to open a route to, and extraConfig is appended to the
// configuration.
func clusterServer(name, cluster, seed, extraConfig string) Server {
	return Server{name, func(running map[string]*server.Server) string {
		routes, gateways := "", ""
		if f := running[seed]; f != nil {
			routes = fmt.Sprintf(`, routes: ["nats-route://%s"]`, f.ClusterAddr())
		}
		if east := running["EAST-1"]; east != nil && cluster == "WEST" {
			gateways = fmt.Sprintf(`, gateways: [ {name: EAST, url: "nats://%s"} ]`, east.GatewayAddr())
		}
		return Accounts + fmt.Sprintf(`server_name: %s
			cluster { name: %s, listen: "127.0.0.1:-1"%s }
			gateway { name: %s, listen: "127.0.0.1:-1"%s }
			%s`, name, cluster, routes, cluster, gateways, extraConfig)
	}}
}

// The demo system has two clusters of three servers each, joined by gateways, and one leafnode server. EAST-1 runs
// JetStream.
var (
	Servers = []Server{
		clusterServer("EAST-1", "EAST", "EAST-1", `jetstream { store_dir: "DEMO_DIR" }
			http: "127.0.0.1:-1", ui: true`),
		clusterServer("EAST-2", "EAST", "EAST-1", `leafnodes { listen: "127.0.0.1:-1" }, http: "127.0.0.1:-1"`),
		clusterServer("EAST-3", "EAST", "EAST-1", `http: "127.0.0.1:-1"`),
		clusterServer("WEST-1", "WEST", "WEST-1", ""),
		clusterServer("WEST-2", "WEST", "WEST-1", ""),
		clusterServer("WEST-3", "WEST", "WEST-1", ""),
		{"EDGE", func(running map[string]*server.Server) string {
			hub := strings.TrimPrefix(running["EAST-2"].PortsInfo(time.Minute).LeafNodes[0], "nats://")
			return Accounts + fmt.Sprintf(`server_name: EDGE
				mqtt { listen: "127.0.0.1:-1", persistence: false }
				leafnodes { remotes: [ {url: "nats-leaf://shop:demo@%s", account: SHOP} ] }`, hub)
		}},
	}
	Clients = []Client{
		{"EAST-1", "shop", "audit", "orders.>", ""},
		{"EAST-2", "shop", "warehouse", "orders.*.new", ""},
		{"EAST-3", "billing", "accountant", "bill.*", ""},
		{"WEST-1", "shop", "packer-1", "orders.v2.new", "packers"},
		{"WEST-2", "shop", "packer-2", "orders.v2.new", "packers"},
		{"WEST-3", "shop", "statistics", "orders.>", ""},
		{"EDGE", "shop", "counter", "orders.>", ""},
	}
	// orderStream is in the publisher's own account, because a trace does not show the consumers of another.
	orderStream = jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.v2.new"}, NoAck: true, MaxAge: retention}
)

// message is the subject and the payload of the message that the demo traces.
var message = []string{"orders.new", `{"item":"hat"}`}

// dirPlaceholder is the placeholder for the store directory in a demo configuration. configName is the file
// name by which the output refers to these configurations.
const (
	dirPlaceholder = "DEMO_DIR"
	configName     = "demo.conf"
)

// System holds the running servers and clients of the demo. The zero value is ready to use.
type System struct {
	otlp   string                              // URL of an OpenTelemetry collector; may be empty
	extend func(*server.Server, *conf.Options) // see Demo.Extend; may be nil

	dir        string // JetStream store directory
	servers    map[string]*server.Server
	startOrder []*server.Server // the servers in the order they were started
	clients    []*nats.Conn
	workers    []jetstream.ConsumeContext
	archive    jetstream.Consumer // see idleConsumer; nil before startConsumers
	numSlow    atomic.Int64       // how many messages slowWorker has handled
	goroutines group.Group        // reads the messages of device
}

// String describes the client in one line, for the introduction that the demo prints.
func (c Client) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%q of user %q on server %q subscribes to %q", c.Name, c.User, c.Server, c.Subject)
	if c.Queue != "" {
		fmt.Fprintf(&b, " in queue group %q", c.Queue)
	}
	return b.String()
}

// Start starts the servers, waits until they are linked like Servers, and connects the clients. The caller must call
// Stop, also after an error.
func (s *System) Start(servers []Server, clients []Client) (err error) {
	s.dir, err = os.MkdirTemp("", "midge-demo")
	if err != nil {
		return err
	}
	for _, d := range servers {
		if err := s.StartServer(d); err != nil {
			return fmt.Errorf("server %q: %w", d.Name, err)
		}
	}
	if err := waitFor("the servers did not find each other in time", s.allLinksUp); err != nil {
		return err
	}
	for _, c := range clients {
		if err := s.Connect(c); err != nil {
			return fmt.Errorf("client %q: %w", c.Name, err)
		}
	}
	return s.addStream("shop", orderStream)
}

// waitFor waits until isReady returns true. After setupTimeout it returns an error with the given text.
func waitFor(failure string, isReady func() bool) error {
	limit := time.NewTimer(setupTimeout)
	defer limit.Stop()
	look := time.NewTicker(pollInterval)
	defer look.Stop()
	for !isReady() {
		select {
		case <-look.C:
		case <-limit.C:
			return errors.New(failure)
		}
	}
	return nil
}

// pollInterval is how often waitFor checks its condition.
const pollInterval = 5 * time.Millisecond

// allLinksUp reports whether the servers have found each other: every clustered server has a route, and every
// server of EAST and WEST has a gateway to the other cluster.
func (s *System) allLinksUp() bool {
	for _, srv := range s.startOrder {
		routes := 2
		gateways := 1
		leafs := 0
		switch srv.Name() {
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

// addStream creates a stream in the account of a user, and publishes one empty message to each of the given subjects.
func (s *System) addStream(user string, config jetstream.StreamConfig, subjects ...string) error {
	nc, err := nats.Connect(s.startOrder[0].ClientURL(), nats.UserInfo(user, "demo"), nats.Timeout(Timeout), nats.NoReconnect())
	if err != nil {
		return fmt.Errorf("stream %q: %w", config.Name, err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return fmt.Errorf("stream %q: %w", config.Name, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	if _, err := createStream(ctx, js, config); err != nil {
		return fmt.Errorf("stream %q: %w", config.Name, err)
	}
	for _, subject := range subjects {
		if _, err := js.Publish(ctx, subject, nil); err != nil {
			return fmt.Errorf("stream %q: %w", config.Name, err)
		}
	}
	return nil
}

// Server returns the running server with the given name, or nil.
func (s *System) Server(name string) *server.Server { return s.servers[name] }

// StartServer starts one server.
func (s *System) StartServer(d Server) error {
	opts, _, err := conf.Parse(strings.ReplaceAll(d.Config(s.servers), dirPlaceholder, s.dir), configName)
	if err != nil {
		return fmt.Errorf("configuration: %w", err)
	}
	opts.NoSigs = true // the demo handles signals itself
	opts.OTLP = &conf.OTLP{Off: s.otlp == "", URL: s.otlp}
	srv, err := server.NewServer(opts)
	if err != nil {
		return err
	}
	srv.SetLogger(nil, false, false)
	if s.extend != nil {
		s.extend(srv, opts)
	}
	if s.servers == nil {
		s.servers = make(map[string]*server.Server)
	}
	s.servers[d.Name] = srv
	s.startOrder = append(s.startOrder, srv)
	srv.Start()
	if err := srv.StartError(); err != nil {
		return err
	}
	if !srv.ReadyForConnections(Timeout) {
		return errors.New("not ready in time")
	}
	return nil
}

// Connect connects the demo client c to its server and creates its subscription.
func (s *System) Connect(c Client) error {
	nc, err := nats.Connect(s.servers[c.Server].ClientURL(), nats.Name(c.Name), nats.UserInfo(c.User, "demo"),
		nats.Timeout(Timeout), nats.NoReconnect())
	if err != nil {
		return err
	}
	s.clients = append(s.clients, nc)
	// The handler does nothing, because the trace already shows whether a message arrives.
	receive := func(*nats.Msg) {}
	if c.Queue != "" {
		_, err = nc.QueueSubscribe(c.Subject, c.Queue, receive)
	} else {
		_, err = nc.Subscribe(c.Subject, receive)
	}
	if err != nil {
		return err
	}
	return nc.FlushTimeout(Timeout)
}

// Stop stops the clients, then the servers in reverse order.
func (s *System) Stop() {
	for _, w := range s.workers {
		w.Stop()
	}
	for _, nc := range s.clients {
		nc.Close()
	}
	for i := len(s.startOrder) - 1; i >= 0; i-- {
		s.startOrder[i].Shutdown()
	}
	s.goroutines.Wait()
	if err := os.RemoveAll(s.dir); err != nil {
		fmt.Fprintln(os.Stderr, "midge demo:", err)
	}
}
