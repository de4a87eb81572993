package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/cmd/midge/internal/remedy"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// maxRecordingBytes is the maximum size of a recorded trace file, in bytes.
const maxRecordingBytes = 64 << 20

func (p *program) traceExpectCommand() *cobra.Command {
	f, servers := &traceFlags{}, false
	c := &cobra.Command{
		Use:   "expect FILE",
		Short: "Compare the path of a message with a recorded one",
		Long: `Trace a message on the subject of a recorded trace, and compare its receivers: clients,
queue groups, streams and accounts, and their clusters. If the path has changed, the
differences are printed, with exit status 1.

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

// compareWithRecording traces a new message on the subject of a recorded trace, and compares its path with the recorded one.
func (p *program) compareWithRecording(f *traceFlags, file string, servers bool) error {
	topic, recorded, err := readRecording(file)
	if err != nil {
		return remedy.With(fmt.Errorf("recorded trace %q: %w", file, err), "record one with midge trace SUBJECT --json >%s", file)
	}
	request, err := f.request([]string{topic})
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
	want, got := comparableSteps(recorded, servers), comparableSteps(result.Collector.Root(), servers)
	gone, added := subtractLines(want, got), subtractLines(got, want)
	if len(gone)+len(added) == 0 {
		fmt.Fprintf(p.stdout, "%q takes the path in %s: %s\n", topic, file, formatCount(len(want), "step"))
		return nil
	}
	fmt.Fprintf(p.stdout, "%q takes another path than in %s:\n", topic, file)
	for _, l := range gone {
		fmt.Fprintf(p.stdout, "- %s\n", l)
	}
	for _, l := range added {
		fmt.Fprintf(p.stdout, "+ %s\n", l)
	}
	return exitError(1)
}

// readRecording reads a file written by midge trace --json. It returns the traced subject and the root of the trace
// tree.
func readRecording(file string) (string, *link.Node, error) {
	in, err := os.Open(file)
	if err != nil {
		return "", nil, err
	}
	defer func() { _ = in.Close() }() // the file is only read, so the error does not matter
	data, err := io.ReadAll(io.LimitReader(in, maxRecordingBytes+1))
	if err != nil {
		return "", nil, err
	}
	if len(data) > maxRecordingBytes {
		return "", nil, fmt.Errorf("larger than %d MB", maxRecordingBytes>>20)
	}
	var recording struct {
		Subject  string
		Complete bool
		Messages []*trace.Message
	}
	if err := json.Unmarshal(data, &recording); err != nil {
		return "", nil, err
	}
	var c link.Collector
	for _, m := range recording.Messages {
		c.Add(m)
	}
	root := c.Root()
	switch {
	case root == nil || !subject.ValidLiteral(recording.Subject):
		return "", nil, fmt.Errorf("it contains no trace")
	case !c.Complete():
		return "", nil, fmt.Errorf("not all servers had responded")
	}
	return recording.Subject, root, nil
}

// comparableSteps describes a trace as a sorted list of steps. It omits details that vary between messages on the same
// path, such as which queue group member was chosen. If the servers argument is true, the steps name the server of each
// event; otherwise they name only its cluster.
func comparableSteps(root *link.Node, servers bool) (list []string) {
	add := func(format string, v ...any) { list = append(list, fmt.Sprintf(format, v...)) }
	root.Walk(func(n *link.Node) {
		area, place := clusterOrServerName(n), clusterOrServerName(n)
		if servers {
			place = n.Message.Server.Name
		}
		if in := n.Message.Ingress(); in.Error != "" {
			add("%q: %s", place, in.Error)
		}
		for i := range n.Message.Events {
			e, outcome := &n.Message.Events[i], ""
			if e.Error != "" {
				outcome = ": " + e.Error
			}
			switch e.Type {
			case trace.MappingType:
				add("%q: mapped to %q", place, e.To)
			case trace.ServiceImportType, trace.StreamExportType:
				add("%q: into account %q as %q", place, e.Account, e.To)
			case trace.JetStreamType:
				add("%q: stream %q, subject %q%s", area, e.Stream, e.StoredSubject, outcome)
			case trace.EgressType:
				if child := n.Child(e); child != nil && clusterOrServerName(child) != area {
					add("%q: by %v to %q%s", area, e.Kind, clusterOrServerName(child), outcome)
				} else if child == nil && e.Kind != trace.Client {
					add("%q: by %v to %q%s", place, e.Kind, e.Name, outcome)
				} else if child == nil && e.Queue != "" && outcome == "" {
					add("%q: queue group %q by subscription %q", area, e.Queue, e.Subscription)
				} else if child == nil {
					add("%q: client %q by subscription %q%s", place, e.Name, e.Subscription, outcome)
				}
			}
		}
	})
	slices.Sort(list)
	return list
}

// clusterOrServerName returns the cluster name of the node's server, or the server name if the server is not in a
// cluster.
func clusterOrServerName(n *link.Node) string {
	if s := &n.Message.Server; s.Cluster != "" {
		return s.Cluster
	}
	return n.Message.Server.Name
}

// subtractLines returns the elements of a that are not in b. Each element of b cancels only one equal element of a.
func subtractLines(a, b []string) (rest []string) {
	b = slices.Clone(b)
	for _, l := range a {
		if i := slices.Index(b, l); i >= 0 {
			b = slices.Delete(b, i, i+1)
		} else {
			rest = append(rest, l)
		}
	}
	return rest
}
