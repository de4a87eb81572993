package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/trace/tracer"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace/link"
)

const (
	// outageTimeout is short, because the trace is complete without the answer.
	outageTimeout  = time.Second
	maxOutageLines = 5
)

const unusedLeafnodeRemedy = "This server has a leafnode connection, but it has no interest in the subject. " +
	"If the service is behind it, the connection may be bound to the wrong account. "

// describeOutages returns lines about the links that are down, if a message has found no subscriber. The search for drops names
// them to an ordinary user, as far as its permissions and the tracing domains allow. [I-24]
// hasUnusedLeafnode reports whether the message has stayed on a server where its account has a leafnode connection, and
// no rule of that connection explains it.
func describeOutages(nc *nats.Conn, r *tracer.Request, s *tracer.Message) (lines []string, hasUnusedLeafnode bool) {
	root := s.Collector.Root()
	if root == nil || !root.Message.Midge {
		return nil, false
	}
	if ending, _ := root.Ending(); ending != link.NoInterest {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), outageTimeout)
	defer cancel()
	answer, err := jsclient.New(nc, api.Prefix, outageTimeout).FindDrops(ctx, drops.Query{Since: s.Published, Limit: 1})
	if err != nil {
		return nil, false // midge explain names them too
	}
	down := slices.DeleteFunc(answer.Missing, func(g drops.Gap) bool { return !g.IsLinkDown })
	if len(down) == 0 {
		return nil, answer.HasLeafnode && len(root.Children()) == 0 && !s.MayBeHiddenByRule()
	}
	lines = []string{"Bring up the links that are down, if the subscriber is behind one:"}
	var commands []string
	for _, gap := range down[:min(len(down), maxOutageLines)] {
		line, command := gap.Describe(), "as a user of the system account, run: "+s.FormatExplainCommand(r)
		if gap.Behind != "" { // an explanation here sees that far only if the servers share the system account
			name := link.ShortName(gap.Behind)
			line += fmt.Sprintf(" (behind the leafnode connection to %q)", name)
			command = fmt.Sprintf("as a user of the system account of server %q, run: midge explain %s --account ACCOUNT --server URL", name, shell.Quote(r.Subject))
		}
		lines = append(lines, "  "+wording.Text(line))
		if command = "For the error and its remedy, " + command; !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
	}
	if len(down) > maxOutageLines {
		lines = append(lines, fmt.Sprintf("  and %d more", len(down)-maxOutageLines))
	}
	return append(lines, commands...), false
}
