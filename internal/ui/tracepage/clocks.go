package tracepage

import (
	"time"

	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// maxDuration is the upper limit for durations taken from a trace, so that sums of forged timestamps cannot overflow.
const maxDuration = 1000 * time.Hour

// arrival records when a message reached a server. Times are relative to the moment the message entered the first
// server.
type arrival struct {
	sent time.Duration // when the previous server sent the message
	at   time.Duration

	// known is false if the server reported no arrival time or an impossible one. The message is then assumed to have
	// arrived at the moment it was sent.
	known bool
}

// clocks maps the timestamps of all servers onto one timeline. Differences between timestamps of the same server are
// reliable. Between two servers only the order is certain: a message arrives after it was sent, and before its trace
// is received.
type clocks struct {
	start    time.Time                // arrival time at the first server
	returned map[string]time.Duration // time from the publish until each server's trace arrived, by hop ID
	arrivals map[*link.Node]arrival
	skewed   []*link.Node // servers whose clocks disagree with the first server's
}

func readClocks(root *link.Node, returned map[string]time.Duration) *clocks {
	c := &clocks{start: root.Message.Ingress().Time, returned: returned, arrivals: make(map[*link.Node]arrival)}
	root.Walk(c.noteArrival) // Walk visits parents before their children
	return c
}

// noteArrival records when the message reached a server.
func (c *clocks) noteArrival(n *link.Node) {
	var a arrival
	if n.Parent == nil {
		a.known = !c.start.IsZero()
		c.arrivals[n] = a
		return
	}
	a.sent = c.at(n.Parent, n.Via)
	a.at = a.sent
	if in := n.Message.Ingress().Time; !n.Missing && !in.IsZero() && !c.start.IsZero() {
		says := in.Sub(c.start)
		back, came := c.returned[n.Hop]
		if says >= a.sent && says < maxDuration && (!came || says <= back) {
			a.at, a.known = says, true
		} else {
			c.skewed = append(c.skewed, n)
		}
	}
	c.arrivals[n] = a
}

// at returns the time of the event e at server n, on the common timeline.
func (c *clocks) at(n *link.Node, e *trace.Event) time.Duration {
	return c.arrivals[n].at + sinceArrival(n, e)
}

// sinceArrival returns the time between the message's arrival at server n and the event e on that server.
func sinceArrival(n *link.Node, e *trace.Event) time.Duration {
	in := n.Message.Ingress().Time
	if in.IsZero() || e.Time.IsZero() {
		return 0
	}
	return max(0, min(maxDuration, e.Time.Sub(in)))
}
