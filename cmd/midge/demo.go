package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/server/otel"
)

// demoServer describes one server of the demo. Its config function returns the server's configuration text. That
// function receives the servers that are already running, keyed by name, so that it can use their addresses.
type demoServer struct {
	name   string
	config func(running map[string]*server.Server) string
}

// demoClient describes a subscriber in the demo.
type demoClient struct {
	server, user   string
	name           string // connection name, as shown in the trace
	subject, queue string // the client's subscription; queue may be empty
}

// demoTimeout is the timeout for each step of the demo. It can be short because all servers and clients run in this
// process.
const demoTimeout = 5 * time.Second

// demoAccounts is the configuration shared by all demo servers. It defines the accounts of a shop and of its billing
// department.
const demoAccounts = `listen: "127.0.0.1:-1"
system_account: SYS
accounts {
  SYS { users: [ { user: admin, password: demo } ] }
  SHOP {
    users: [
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

// demoClusterServer returns a demo server that belongs to one of the two clusters, EAST or WEST. A server in WEST has a
// gateway to EAST. The seed argument names the server to open a route to, and extraConfig is appended to the
// configuration.
func demoClusterServer(name, cluster, seed, extraConfig string) demoServer {
	return demoServer{name, func(running map[string]*server.Server) string {
		routes, gateways := "", ""
		if f := running[seed]; f != nil {
			routes = fmt.Sprintf(`, routes: ["nats-route://%s"]`, f.ClusterAddr())
		}
		if east := running["EAST-1"]; east != nil && cluster == "WEST" {
			gateways = fmt.Sprintf(`, gateways: [ {name: EAST, url: "nats://%s"} ]`, east.GatewayAddr())
		}
		return demoAccounts + fmt.Sprintf(`server_name: %s
			cluster { name: %s, listen: "127.0.0.1:-1"%s }
			gateway { name: %s, listen: "127.0.0.1:-1"%s }
			%s`, name, cluster, routes, cluster, gateways, extraConfig)
	}}
}

// The demo system has two clusters of three servers each, joined by gateways, and one leafnode server. EAST-1 runs
// JetStream.
var (
	demoServers = []demoServer{
		demoClusterServer("EAST-1", "EAST", "EAST-1", `jetstream { store_dir: "DEMO_DIR" }
			http: "127.0.0.1:-1", ui: true`),
		demoClusterServer("EAST-2", "EAST", "EAST-1", `leafnodes { listen: "127.0.0.1:-1" }`),
		demoClusterServer("EAST-3", "EAST", "EAST-1", ""),
		demoClusterServer("WEST-1", "WEST", "WEST-1", ""),
		demoClusterServer("WEST-2", "WEST", "WEST-1", ""),
		demoClusterServer("WEST-3", "WEST", "WEST-1", ""),
		{"EDGE", func(running map[string]*server.Server) string {
			hub := strings.TrimPrefix(running["EAST-2"].PortsInfo(time.Minute).LeafNodes[0], "nats://")
			return demoAccounts + fmt.Sprintf(`server_name: EDGE
				mqtt { listen: "127.0.0.1:-1", persistence: false }
				leafnodes { remotes: [ {url: "nats-leaf://shop:demo@%s", account: SHOP} ] }`, hub)
		}},
	}
	demoClients = []demoClient{
		{"EAST-1", "shop", "audit", "orders.>", ""},
		{"EAST-2", "shop", "warehouse", "orders.*.new", ""},
		{"EAST-3", "billing", "accountant", "bill.*", ""},
		{"WEST-1", "shop", "packer-1", "orders.v2.new", "packers"},
		{"WEST-2", "shop", "packer-2", "orders.v2.new", "packers"},
		{"WEST-3", "shop", "statistics", "orders.>", ""},
		{"EDGE", "shop", "counter", "orders.>", ""},
	}
	demoStream = jetstream.StreamConfig{Name: "INVOICES", Subjects: []string{"bill.*"}, NoAck: true}
)

// demoMessage is the subject and the payload of the message that the demo traces.
var demoMessage = []string{"orders.new", `{"item":"hat"}`}

// demoDirPlaceholder is the placeholder for the store directory in a demo configuration. demoConfigName is the file
// name by which the output refers to these configurations.
const (
	demoDirPlaceholder = "DEMO_DIR"
	demoConfigName     = "demo.conf"
)

// demoSystem holds the running servers and clients of the demo.
type demoSystem struct {
	dir        string // JetStream store directory
	otlp       string // URL of an OpenTelemetry collector; may be empty
	servers    map[string]*server.Server
	startOrder []*server.Server // the servers in the order they were started
	clients    []*nats.Conn
	goroutines group.Group // reads the messages of demoDevice
}

// demoFlags are the flags of midge demo.
type demoFlags struct {
	pages       pageOutputFlags // --html and --svg
	fault       string          // name of the demoFault to show; empty for the normal demo
	keepRunning bool
	opaque      bool   // show the message to an outsider and to an insider of a tracing domain
	otlp        string // URL of an OpenTelemetry collector
}

func (p *program) demoCommand() *cobra.Command {
	f := &demoFlags{}
	c := &cobra.Command{
		Use:   "demo",
		Short: "Start a small system and show a traced message",
		Long: `Start a small NATS system inside this process, on free ports of this machine, send
one message through it, and show where it went: through a subject mapping, into a
second account and its stream, over routes, a gateway and a leafnode, to wildcard
subscribers, one member of a queue group and an MQTT device.`,
		Example: `  midge demo
  midge demo --html trace.html     # the same as a diagram
  midge demo --fault denied        # why does this message not arrive?
  midge demo --fault stuck         # why has this consumer stopped?
  midge demo --fault response      # why does this request time out?
  midge demo --opaque              # a hub that hides its inside
  midge demo --keep     # leave it running, to try midge trace on it
  midge demo --otlp http://127.0.0.1:4318     # show the trace in Jaeger, Tempo, ...`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return p.demo(f) },
	}
	f.pages.register(c.Flags())
	c.Flags().StringVar(&f.fault, "fault", "", "show something that goes wrong, and why; `name` is one of "+strings.Join(faultNames(), ", "))
	c.Flags().BoolVar(&f.keepRunning, "keep", false, "leave the system running until Ctrl-C")
	c.Flags().StringVar(&f.otlp, "otlp", "", "send the trace to the OpenTelemetry collector at this `url` too")
	c.Flags().BoolVar(&f.opaque, "opaque", false, "hide the clusters in a tracing domain, and trace as an outsider and as an insider")
	c.MarkFlagsMutuallyExclusive("fault", "otlp", "opaque")
	if err := c.RegisterFlagCompletionFunc("fault", cobra.FixedCompletions(faultNames(), cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic(err) // fails only if the flag is not defined
	}
	return c
}

// demo implements `midge demo`. It starts servers and clients, traces one message, and shuts everything down.
func (p *program) demo(d *demoFlags) error {
	f := &traceFlags{pages: d.pages, deliver: true, timeout: demoTimeout, header: []string{"Order-Id: 42"}}
	var span *demoSpan
	var fault *demoFault
	var err error
	if d.fault != "" {
		if fault, err = findFault(d.fault); err != nil {
			return err
		}
		if err := fault.checkPages(&d.pages); err != nil {
			return fmt.Errorf("demo: %w", err)
		}
	}
	if d.otlp != "" {
		if span, err = p.newDemoSpan(d.otlp); err != nil {
			return fmt.Errorf("demo: %w", err)
		}
		f.header = append(f.header, span.traceparentHeader())
	}
	s, err := startDemo(d.servers(fault), demoClients, d.otlp)
	if s != nil {
		defer s.stop()
	}
	if err == nil && fault != nil {
		err = fault.prepare(s)
	}
	if err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	if err := s.connectDevice(); err != nil {
		return fmt.Errorf("demo: MQTT device: %w", err)
	}
	var published time.Time
	template, user, commands := "trace SUBJECT", "shop", []string{"trace orders.new"}
	switch {
	case d.opaque:
		err = p.traceOpaqueDemo(f, s)
	case fault != nil && fault.investigation != nil:
		template, user, commands = fault.investigation.template, fault.user, fault.investigation.commands
		err = p.investigateDemo(s, fault, d.pages)
	default:
		published, err = p.traceDemo(f, s, fault)
	}
	if err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	if span != nil {
		if err := p.sendDemoSpan(span, published); err != nil {
			return err
		}
	}
	fmt.Fprintf(p.stdout, "\nThe same with your own system:  midge %s --server nats://HOST:4222\n", template)
	if d.hasBackgroundTraffic() {
		stop, err := s.startTraffic()
		defer stop()
		if err != nil {
			return fmt.Errorf("demo traffic: %w", err)
		}
	}
	if d.keepRunning {
		p.keepDemoRunning(s, user, commands)
	}
	return nil
}

// keepDemoRunning prints the address of the live page and the commands that user can try, and waits for Ctrl-C.
func (p *program) keepDemoRunning(s *demoSystem, user string, commands []string) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	text := fmt.Sprintf("\nRunning until Ctrl-C. Look at it:\n  http://%v/ui/\nTry:\n", s.startOrder[0].MonitorAddr())
	for _, command := range commands {
		text += fmt.Sprintf("  midge %s %s\n", command, s.formatConnectFlags(user))
	}
	fmt.Fprint(p.stdout, text)
	<-ctx.Done()
}

// traceDemo prints a description of the demo system and traces the demo message. If fault is not nil, it prints the
// fault scenario instead, traces the scenario's message, and explains why that message is not delivered.
func (p *program) traceDemo(f *traceFlags, s *demoSystem, fault *demoFault) (published time.Time, err error) {
	first := s.startOrder[0].ClientURL()
	f.connect = connectFlags{server: first, user: "shop", password: "demo"}
	if fault != nil {
		fault.printScenario(p.stdout)
		f.connect.user = fault.user
		// Turn on --explain for all faults except a rejection by a stream, which --explain does not cover.
		if fault.stream == nil {
			f.explain = strings.Replace(first, "://", "://admin:demo@", 1)
		}
		return p.trace(f, []string{fault.subject})
	}
	fmt.Fprintf(p.stdout, "A system of %s and %s:\n", wording.Count(len(s.startOrder), "server"), wording.Count(len(s.clients)+1, "receiver"))
	for _, c := range demoClients {
		fmt.Fprintf(p.stdout, "    %v\n", c)
	}
	fmt.Fprintf(p.stdout, "    %v by MQTT\n\n", demoDevice)
	return p.trace(f, demoMessage)
}

// String describes the client in one line, for the introduction that the demo prints.
func (c demoClient) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%q of user %q on server %q subscribes to %q", c.name, c.user, c.server, c.subject)
	if c.queue != "" {
		fmt.Fprintf(&b, " in queue group %q", c.queue)
	}
	return b.String()
}

// startDemo starts the servers and connects the clients. On error it also returns the partly started system, which
// the caller must stop.
func startDemo(servers []demoServer, clients []demoClient, otlp string) (*demoSystem, error) {
	dir, err := os.MkdirTemp("", "midge-demo")
	if err != nil {
		return nil, err
	}
	s := &demoSystem{dir: dir, otlp: otlp, servers: map[string]*server.Server{}}
	for _, d := range servers {
		if err := s.startServer(d); err != nil {
			return s, fmt.Errorf("server %q: %w", d.name, err)
		}
	}
	if err := waitForDemo("the servers did not find each other in time", s.allLinksUp); err != nil {
		return s, err
	}
	for _, c := range clients {
		if err := s.connect(c); err != nil {
			return s, fmt.Errorf("client %q: %w", c.name, err)
		}
	}
	return s, s.addStream(demoStream)
}

// waitForDemo waits until isReady returns true. After demoTimeout it returns an error with the given text.
func waitForDemo(failure string, isReady func() bool) error {
	limit := time.NewTimer(demoTimeout)
	defer limit.Stop()
	look := time.NewTicker(demoPollInterval)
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

// demoPollInterval is how often waitForDemo checks its condition.
const demoPollInterval = 5 * time.Millisecond

// allLinksUp reports whether the servers have found each other: every clustered server has a route, and every
// server of EAST and WEST has a gateway to the other cluster.
func (s *demoSystem) allLinksUp() bool {
	for _, srv := range s.startOrder {
		routes, gateways, leafs := 2, 1, 0
		switch srv.Name() {
		case "EAST-2":
			leafs = 1
		case "EDGE":
			routes, gateways, leafs = 0, 0, 1
		}
		if srv.NumRoutes() < routes || srv.NumOutboundGateways() < gateways || srv.NumLeafNodes() < leafs {
			return false
		}
	}
	return true
}

// addStream creates a stream in the BILLING account, and publishes one empty message to each of the given subjects.
func (s *demoSystem) addStream(config jetstream.StreamConfig, subjects ...string) error {
	nc, err := nats.Connect(s.startOrder[0].ClientURL(), nats.UserInfo("billing", "demo"), nats.Timeout(demoTimeout), nats.NoReconnect())
	if err != nil {
		return fmt.Errorf("stream %q: %w", config.Name, err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return fmt.Errorf("stream %q: %w", config.Name, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), demoSetupTimeout)
	defer cancel()
	if _, err := createDemoStream(ctx, js, config); err != nil {
		return fmt.Errorf("stream %q: %w", config.Name, err)
	}
	for _, subject := range subjects {
		if _, err := js.Publish(ctx, subject, nil); err != nil {
			return fmt.Errorf("stream %q: %w", config.Name, err)
		}
	}
	return nil
}

func (s *demoSystem) startServer(d demoServer) error {
	opts, _, err := conf.Parse(strings.ReplaceAll(d.config(s.servers), demoDirPlaceholder, s.dir), demoConfigName)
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
	otel.Enable(srv)
	if opts.UI {
		addLivePage(srv, opts)
	}
	s.servers[d.name] = srv
	s.startOrder = append(s.startOrder, srv)
	srv.Start()
	if err := srv.StartError(); err != nil {
		return err
	}
	if !srv.ReadyForConnections(demoTimeout) {
		return errors.New("not ready in time")
	}
	return nil
}

// connect connects the demo client c to its server and creates its subscription.
func (s *demoSystem) connect(c demoClient) error {
	nc, err := nats.Connect(s.servers[c.server].ClientURL(), nats.Name(c.name), nats.UserInfo(c.user, "demo"),
		nats.Timeout(demoTimeout), nats.NoReconnect())
	if err != nil {
		return err
	}
	s.clients = append(s.clients, nc)
	// The handler does nothing, because the trace already shows whether a message arrives.
	receive := func(*nats.Msg) {}
	if c.queue != "" {
		_, err = nc.QueueSubscribe(c.subject, c.queue, receive)
	} else {
		_, err = nc.Subscribe(c.subject, receive)
	}
	if err != nil {
		return err
	}
	return nc.FlushTimeout(demoTimeout)
}

// stop stops the clients, then the servers in reverse order.
func (s *demoSystem) stop() {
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
