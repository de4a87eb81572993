package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/internal/trace/show/tracer"
)

// maxRouteCount is the maximum value of midge trace route --count. The limit exists because all traces are kept in
// memory until the report is printed.
const maxRouteCount = 1000

// routeFlags are the flags of midge trace route.
type routeFlags struct {
	traceFlags
	count    int           // number of messages to trace
	interval time.Duration // time between two messages
}

func (p *program) traceRouteCommand() *cobra.Command {
	f := &routeFlags{}
	c := &cobra.Command{
		Use:   "route SUBJECT",
		Short: "Trace many messages and measure round trips and losses",
		Long: `Trace several messages on SUBJECT, one after the other, and show for each server on
their path the number of messages, the share of lost traces, and the round trip: the time
until the server's trace came back, or * if none did. Queue groups are shown with the share
of each member.

The messages are only traced: nobody receives them.`,
		Example: `  midge trace route orders.new --count 50
  midge trace -- route       # traces a message to the subject "route"`,
		Args: requireOneArgument,
		RunE: func(_ *cobra.Command, args []string) error { return p.traceRoute(f, args[0]) },
	}
	f.register(c.Flags(), p.getenv)
	c.Flags().IntVar(&f.count, "count", 10, "`number` of messages")
	c.Flags().DurationVar(&f.interval, "interval", 100*time.Millisecond, "time between two messages")
	return c
}

// traceRoute traces the messages and prints the report.
func (p *program) traceRoute(f *routeFlags, topic string) error {
	request, err := f.request([]string{topic})
	switch {
	case err != nil:
		return err
	case f.count < 1 || f.count > maxRouteCount:
		return fmt.Errorf("--count %d: it takes 1 to %d messages", f.count, maxRouteCount)
	}
	t, err := f.connectTracer(request)
	if err != nil {
		return err
	}
	defer t.Conn().Close()
	list, err := t.TraceRepeatedly(f.count, f.interval, f.timeout)
	if err != nil {
		return err
	}
	return tracer.WriteRouteReport(p.stdout, topic, list)
}
