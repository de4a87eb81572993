package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/show/tracer"
)

func (p *program) traceExpectCommand() *cobra.Command {
	f, servers := &traceFlags{}, false
	c := &cobra.Command{
		Use:   "expect FILE",
		Short: "Compare the path of a message with a recorded one",
		Long: `Trace a message with the subject, headers and size of a recorded one, and compare its
receivers: clients, queue groups, streams and accounts, and their clusters. If the path
has changed, the differences are printed, with exit status 1.

Times are ignored, and so is what servers choose for each message: the member of a queue
group, and the server through which it enters another cluster. The message is only
traced, so nobody receives it.`,
		Example: `  midge trace orders.new --json >orders.json      # record
  midge trace expect orders.json --server nats://10.0.0.5:4222
  midge trace -- expect                           # traces a message to the subject "expect"`,
		Args: requireOneArgument,
		RunE: func(_ *cobra.Command, args []string) error { return p.compareWithRecording(f, args[0], servers) },
	}
	f.register(c.Flags(), p.getenv)
	c.Flags().BoolVar(&servers, "servers", false, "also compare the servers of clients and accounts, not only their clusters")
	return c
}

// compareWithRecording traces a new message on the subject of a recorded trace, and compares its path with the recorded
// one.
func (p *program) compareWithRecording(f *traceFlags, file string, servers bool) error {
	recorded, err := readRecordedTrace(file)
	if err != nil {
		return remedy.With(fmt.Errorf("recorded trace: %w", err), "record one with midge trace SUBJECT --json >%s", file)
	}
	request, err := recorded.request(f)
	if err != nil {
		return err
	}
	t, err := f.connectTracer(request)
	if err != nil {
		return err
	}
	defer t.Conn().Close()
	ctx, cancel := context.WithTimeout(context.Background(), f.timeout)
	defer cancel()
	result, err := t.Trace(ctx)
	if err != nil {
		return err
	}
	topic := recorded.Subject
	gone, added, numSteps := tracer.ComparePaths(recorded.root, result.Collector.Root(), servers)
	if len(gone)+len(added) == 0 {
		fmt.Fprintf(p.stdout, "%q takes the path in %s: %s\n", topic, file, wording.Count(numSteps, "step"))
		return nil
	}
	fmt.Fprintf(p.stdout, "%q takes another path than in %s:\n", topic, file)
	for _, l := range gone {
		fmt.Fprintf(p.stdout, "- %s\n", l)
	}
	for _, l := range added {
		fmt.Fprintf(p.stdout, "+ %s\n", l)
	}
	return silentExitError(1)
}
