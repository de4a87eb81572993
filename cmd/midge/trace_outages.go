package main

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/cmd/midge/internal/display"
	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/cmd/midge/internal/tracer"
	"github.com/midge-nats/midge/internal/pubsub/drops"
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
// hasUnusedLeafnode reports whether the message has stayed on a server where its account has a leafnode connection.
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
	answer, err := findDrops(ctx, jsclient.New(nc, api.Prefix, outageTimeout), drops.Query{Since: s.Published, Limit: 1})
	if err != nil {
		return nil, false // midge explain names them too
	}
	for _, gap := range answer.Missing {
		if gap.IsLinkDown && len(lines) < maxOutageLines {
			lines = append(lines, "  "+display.Text(gap.Describe()))
		}
	}
	if len(lines) == 0 {
		return nil, answer.HasLeafnode && len(root.Children()) == 0
	}
	lines = append([]string{"Bring up the links that are down, if the subscriber is behind one:"}, lines...)
	return append(lines, "For the error and its remedy, as a user of the system account, run: "+s.FormatExplainCommand(r)), false
}
