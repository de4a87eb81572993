package demo

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/server"
)

// Demo is one run of the demo. At most one of Fault, IsOpaque and OTLP may be set.
type Demo struct {
	Fault      *Fault // nil for the normal demo
	IsOpaque   bool   // show the message to an outsider and to an insider of a tracing domain
	OTLP       string // URL of an OpenTelemetry collector
	HasTraffic bool   // keep the system busy after the scenario
	Pages      Pages

	Stdout io.Writer
	Getenv func(string) string
	// Trace runs midge trace --deliver, and returns when it has published the message.
	Trace func(TraceCommand) (published time.Time, err error)
	// RunCommand runs midge with the given arguments, and reports whether it has found an answer.
	RunCommand func(args []string) (hasAnswer bool)
	// Extend adds the export of spans, the metrics and the live page to a server that has not started.
	Extend func(*server.Server, *conf.Options)

	system  *System
	span    *publisherSpan // nil without OTLP
	traffic *traffic
}

// Pages names the files for the diagrams of a trace. Each may be empty.
type Pages struct{ HTML, SVG string }

// TraceCommand holds the arguments and flags of midge trace.
type TraceCommand struct {
	Args                   []string
	Server, User, Password string
	Header                 []string
	Explain                string
	Follow                 time.Duration
	Pages                  Pages
	Timeline               io.Writer // if not nil, it gets the timeline, and nothing is printed
}

// Run starts the system and shows the scenario. The system keeps running. The caller must call Stop, also after an
// error.
func (d *Demo) Run() error {
	if err := d.start(); err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	published, err := d.showScenario()
	if err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	if d.span != nil {
		if err := d.span.send(d.Stdout, published); err != nil {
			return err
		}
	}
	template := "flows"
	if d.Fault.IsInvestigation() {
		template = d.Fault.investigation.template
	} else if d.Fault != nil || d.IsOpaque {
		template = "trace SUBJECT"
	}
	fmt.Fprintf(d.Stdout, "\nThe same with your own system:  midge %s --server nats://HOST:4222\n", template)
	if d.HasTraffic {
		if err := d.traffic.startBackground(); err != nil {
			return fmt.Errorf("demo traffic: %w", err)
		}
	}
	return nil
}

func (d *Demo) start() (err error) {
	if d.OTLP != "" {
		d.span, err = newPublisherSpan(d.OTLP, d.Getenv)
		if err != nil {
			return err
		}
	}
	d.system = &System{otlp: d.OTLP, extend: d.Extend}
	d.traffic = &traffic{system: d.system, done: make(chan struct{})}
	if err := d.system.Start(d.configureServers(), Clients); err != nil {
		return err
	}
	if d.Fault != nil {
		if err := d.Fault.prepare(d.system); err != nil {
			return err
		}
	}
	if err := d.system.connectDevice(); err != nil {
		return fmt.Errorf("MQTT device: %w", err)
	}
	return nil
}

// showScenario prints the scenario and what the commands say about it. For the normal demo, it returns when the message
// was published.
func (d *Demo) showScenario() (published time.Time, err error) {
	switch {
	case d.IsOpaque:
		return published, d.showOpaqueDomain()
	case d.Fault.IsInvestigation():
		return published, d.investigate()
	case d.Fault != nil:
		return published, d.traceFault()
	}
	return d.showShop()
}

// traceFault traces the fault's message, and explains why that message is not delivered.
func (d *Demo) traceFault() error {
	d.Fault.printScenario(d.Stdout)
	t := d.newTraceCommand(d.Fault.user, []string{d.Fault.subject})
	if d.Fault.stream == nil { // --explain does not cover a rejection by a stream
		t.Explain = strings.Replace(t.Server, "://", "://admin:demo@", 1)
	}
	_, err := d.Trace(t)
	return err
}

func (d *Demo) newTraceCommand(user string, args []string) TraceCommand {
	t := TraceCommand{
		Args: args, Server: d.system.startOrder[0].ClientURL(), User: user, Password: "demo", Pages: d.Pages,
	}
	if d.span != nil {
		t.Header = append(t.Header, d.span.traceparentHeader())
	}
	return t
}

// DescribeUse returns the addresses of the live page and the metrics, and some commands to try.
func (d *Demo) DescribeUse() string {
	user, commands := "shop", []string{"flows", "find " + tracedOrder, "trace orders.new"}
	if d.Fault.IsInvestigation() {
		user, commands = d.Fault.user, d.Fault.investigation.commands
	}
	text := fmt.Sprintf("Look at it:\n  http://%v/ui/\nThe metrics of the cluster EAST:\n", d.system.startOrder[0].MonitorAddr())
	for _, name := range []string{"EAST-1", "EAST-2", "EAST-3"} {
		text += fmt.Sprintf("  http://%v/metrics\n", d.system.servers[name].MonitorAddr())
	}
	text += "Try:\n"
	for _, command := range commands {
		text += fmt.Sprintf("  midge %s %s\n", command, d.system.formatConnectFlags(user))
	}
	return text
}

// Stop stops whatever Run has started.
func (d *Demo) Stop() {
	if d.system != nil {
		d.traffic.stop()
		d.system.Stop()
	}
}

// configureServers returns the servers to start. If the demo has background traffic, all servers of the cluster EAST
// run JetStream, the account SHOP has its messages sampled for tracing, and the account BILLING has a trace
// destination. With --opaque, the clusters form one tracing domain.
func (d *Demo) configureServers() (list []Server) {
	for _, s := range Servers {
		list = append(list, Server{s.Name, func(running map[string]*server.Server) string {
			config, traceOptions := s.Config(running), ""
			if d.Fault != nil {
				config = d.Fault.withAddedUser(config)
			}
			if d.IsOpaque && s.Name == "EDGE" {
				config = withoutImports(config)
			} else if d.IsOpaque {
				config, traceOptions = withInsiderUser(config), domainOptions
			}
			if d.HasTraffic {
				config = strings.Replace(config, "BILLING {", `BILLING { msg_trace: { dest: "traces" }`, 1)
				if strings.HasPrefix(s.Name, "EAST") {
					config += fmt.Sprintf("\njetstream { store_dir: \"%s/%s\", cluster_size: 3 }", dirPlaceholder, s.Name)
				}
				traceOptions += "\n" + `sample: [ {account: SHOP, subject: "orders.>", rate: 1}, {account: SHOP, subject: "order.*", rate: 1} ]`
			}
			return config + "\ntrace { " + traceOptions + " }"
		}})
	}
	return list
}
