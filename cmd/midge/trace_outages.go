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

// describeOutages returns lines about the links that are down, if a message has found no subscriber. The search for drops names
// them to an ordinary user, as far as its permissions and the tracing domains allow. [I-24]
func describeOutages(nc *nats.Conn, r *tracer.Request, s *tracer.Message) (lines []string) {
	root := s.Collector.Root()
	if root == nil || !root.Message.Midge {
		return nil
	}
	if ending, _ := root.Ending(); ending != link.NoInterest {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), outageTimeout)
	defer cancel()
	answer, err := findDrops(ctx, jsclient.New(nc, api.Prefix, outageTimeout), drops.Query{Since: s.Published, Limit: 1})
	if err != nil {
		return nil // midge explain names them too
	}
	for _, gap := range answer.Missing {
		if gap.IsLinkDown && len(lines) < maxOutageLines {
			lines = append(lines, "  "+display.Text(gap.Describe()))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	lines = append([]string{"Bring up the links that are down, if the subscriber is behind one:"}, lines...)
	return append(lines, "For the error and its remedy, as a user of the system account, run: "+s.FormatExplainCommand(r))
}
