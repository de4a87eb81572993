package tracepage

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Size limits for a page or an SVG image. Browsers can display traces up to these sizes without noticeable delay.
const (
	MaxServers = 300
	MaxSteps   = 5000 // rows in the timeline
)

// Report holds the data about a traced message from which a page is rendered.
type Report struct {
	Root      *link.Node // the first server's trace, the root of the tree of all servers' traces
	Subject   string     // as published
	Size      int        // payload size in bytes
	Delivered bool       // false for a trace-only message
	Published time.Time

	// ReturnTimes is the time from the publish until each server's trace was received, by hop ID.
	ReturnTimes map[string]time.Duration

	// Timeline has what became of the message in streams, and the other messages of its trace id; see timeline.Join. It
	// is nil if the message was not followed.
	Timeline []*timeline.Message

	NumUnlinked int             // number of traces that could not be placed on the message's path
	Explanation *explain.Answer // result of midge explain, or nil if it was not requested
	Build       string          // midge's build version
	InIframe    bool            // the page is shown in an iframe, not saved as a file

	// Response is the verdict on the response to a request, or nil. Unseen says where its trace was blind.
	Response *watch.Response
	Unseen   []string
}

// checkSize returns an error if the trace has too many servers or events to be shown.
func (r *Report) checkSize() error {
	servers, steps := 0, 0
	r.Root.WalkWithResponses(func(n *link.Node) {
		servers++
		steps += len(n.Message.Events)
		for i := range n.Message.Events {
			if e := &n.Message.Events[i]; isForwardToServer(e) && n.Child(e) == nil {
				servers++
			}
		}
	})
	switch {
	case servers > MaxServers:
		return fmt.Errorf("the message passed %d servers, and a page shows %d at most", servers, MaxServers)
	case steps > MaxSteps:
		return fmt.Errorf("the trace has %d events, and a page shows %d at most", steps, MaxSteps)
	}
	return nil
}

// isForwardToServer reports whether e records that the message was forwarded to another server.
func isForwardToServer(e *trace.Event) bool {
	return e.Type == trace.EgressType && (e.Kind == trace.Route || e.Kind == trace.Gateway || e.Kind == trace.Leaf)
}
