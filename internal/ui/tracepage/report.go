package tracepage

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/monitor/explain"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Limits of a page and of a picture, below which browsers show them without delay.
const (
	MaxServers = 300
	MaxSteps   = 5000
)

// Report is what is known of a traced message.
type Report struct {
	Root      *link.Node
	Subject   string // as published
	Size      int    // of the payload, in bytes
	Delivered bool   // false if it was only traced
	Published time.Time

	// Returned is how long after publishing the trace of each server came back, by its hop.
	Returned map[string]time.Duration

	Later    []Later         // what became of the message in streams
	Unlinked int             // number of traces that are not in the tree
	Why      *explain.Answer // of a server or configuration, nil if none was asked
	Build    string          // of midge
	Framed   bool            // the page is shown within another one, not saved as a file
}

// errTooLarge returns the error for a message with too many servers or events to be shown.
func errTooLarge(servers, steps int) error {
	if servers > MaxServers {
		return fmt.Errorf("the message passed %d servers, and a page shows %d at most", servers, MaxServers)
	}
	return fmt.Errorf("the trace has %d events, and a page shows %d at most", steps, MaxSteps)
}

// check returns why a message cannot be shown, nil if it can.
func (r *Report) check() error {
	servers, steps := 0, 0
	r.Root.Walk(func(n *link.Node) {
		servers++
		steps += len(n.Message.Events)
		for i := range n.Message.Events {
			if e := &n.Message.Events[i]; isForward(e) && n.Child(e) == nil {
				servers++
			}
		}
	})
	if servers > MaxServers || steps > MaxSteps {
		return errTooLarge(servers, steps)
	}
	return nil
}

// isForward reports whether an event is the way to another server.
func isForward(e *trace.Event) bool {
	return e.Type == trace.EgressType && (e.Kind == trace.Route || e.Kind == trace.Gateway || e.Kind == trace.Leaf)
}
