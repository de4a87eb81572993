package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/cmd/midge/internal/demo"
	"github.com/midge-nats/midge/internal/base/remedy"
)

// demoFlags are the flags of midge demo.
type demoFlags struct {
	pages       pageOutputFlags // --html and --svg
	fault       string          // name of the fault to show; empty for the normal demo
	keepRunning bool
	opaque      bool   // show the message to an outsider and to an insider of a tracing domain
	otlp        string // URL of an OpenTelemetry collector
}

func (p *program) demoCommand() *cobra.Command {
	f := &demoFlags{}
	c := &cobra.Command{
		Use:   "demo",
		Short: "Start a small shop, and show its flows and one of its orders",
		Long: `Start a small shop inside this process, on free ports of this machine: two clusters
and a leafnode, with services, subscribers, an MQTT device, and a stream with three
consumers. One of its services is slow. The demo finds it with midge flows, and
then shows the timeline of an order that this service has handled.`,
		Example: `  midge demo
  midge demo --keep                # leave it running, and see the map on the live page
  midge demo --html trace.html     # also draw the order's way through the servers
  midge demo --fault denied        # why does this message not arrive?
  midge demo --fault stuck         # why has this consumer stopped?
  midge demo --fault response      # why does this request time out?
  midge demo --opaque              # a hub that hides its inside
  midge demo --otlp http://127.0.0.1:4318     # show the trace in Jaeger, Tempo, ...`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return p.runDemo(f) },
	}
	f.pages.register(c.Flags())
	c.Flags().StringVar(&f.fault, "fault", "", "show something that goes wrong, and why; `name` is one of "+strings.Join(demo.FaultNames(), ", "))
	c.Flags().BoolVar(&f.keepRunning, "keep", false, "leave the system running until Ctrl-C")
	c.Flags().StringVar(&f.otlp, "otlp", "", "send the trace to the OpenTelemetry collector at this `url` too")
	c.Flags().BoolVar(&f.opaque, "opaque", false, "hide the clusters in a tracing domain, and trace as an outsider and as an insider")
	c.MarkFlagsMutuallyExclusive("fault", "otlp", "opaque")
	if err := c.RegisterFlagCompletionFunc("fault", cobra.FixedCompletions(demo.FaultNames(), cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic(err) // fails only if the flag is not defined
	}
	return c
}

// runDemo implements `midge demo`. It starts servers and clients, shows a scenario, and shuts everything down.
func (p *program) runDemo(f *demoFlags) error {
	fault, err := f.findFault()
	if err != nil {
		return err
	}
	d := &demo.Demo{
		Fault: fault, IsOpaque: f.opaque, HasTraffic: f.keepRunning && fault == nil, OTLP: f.otlp,
		Pages:  demo.Pages{HTML: f.pages.html, SVG: f.pages.svg},
		Stdout: p.stdout, Getenv: p.getenv, Trace: p.traceForDemo, RunCommand: p.runForDemo, Extend: addTelemetryAndLivePage,
	}
	defer d.Stop()
	if err := d.Run(); err != nil {
		return err
	}
	if f.keepRunning {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		fmt.Fprint(p.stdout, "\nRunning until Ctrl-C. "+d.DescribeUse())
		<-ctx.Done()
	}
	return nil
}

// findFault returns the fault that --fault names, or nil. It fails if --html or --svg cannot be written for that fault.
func (f *demoFlags) findFault() (*demo.Fault, error) {
	if f.fault == "" {
		return nil, nil
	}
	fault, err := demo.FindFault(f.fault)
	if err != nil {
		return nil, err
	}
	if !fault.HasTrace() && len(f.pages.outputFiles()) > 0 {
		return nil, remedy.With(fmt.Errorf("demo: --html and --svg draw a trace, and --fault %s has none", f.fault), "use --keep, and open the live page")
	}
	if err := f.pages.check(); err != nil {
		return nil, fmt.Errorf("demo: %w", err)
	}
	return fault, nil
}

// traceForDemo implements demo.Demo.Trace.
func (p *program) traceForDemo(t demo.TraceCommand) (published time.Time, err error) {
	tracing := *p
	if t.Timeline != nil {
		tracing.stdout = io.Discard
	}
	published, err = tracing.trace(&traceFlags{
		connect: connectFlags{server: t.Server, user: t.User, password: t.Password},
		pages:   pageOutputFlags{html: t.Pages.HTML, svg: t.Pages.SVG},
		header:  t.Header, explain: t.Explain, follow: t.Follow, deliver: true, timeout: demo.Timeout, timeline: t.Timeline,
	}, t.Args)
	if errors.As(err, new(silentExitError)) { // a verdict is what the demo is there to show
		err = nil
	}
	return published, err
}

// runForDemo implements demo.Demo.RunCommand.
func (p *program) runForDemo(args []string) (hasAnswer bool) {
	isolated := *p
	isolated.getenv = func(string) string { return "" } // the user's own credentials are not for the demo's servers
	return isolated.runCommand(args) != exitNoAnswer    // exitUnhealthy is what the demo is there to show
}
