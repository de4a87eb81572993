package tracepage

import (
	"time"

	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// longest bounds times, so that sums of forged times do not overflow.
const longest = 1000 * time.Hour

// arrival is when a message reached a server. Times count from when it entered the first one.
type arrival struct {
	sent time.Duration // by the server before
	at   time.Duration

	// known is false if the server's clock gives an impossible time, or none. The message
	// is then taken to arrive at once.
	known bool
}

// clocks converts the times of all servers to one time line. Differences between the times of
// one server are right. Between two servers only the order is certain: a message arrives after
// it was sent, and before its trace comes back.
type clocks struct {
	start    time.Time                // at the first server
	returned map[string]time.Duration // by hop: from publishing until the server's trace was here
	arrivals map[*link.Node]arrival
	differ   []*link.Node // servers whose clock is wrong, as seen from the first
}

func readClocks(root *link.Node, returned map[string]time.Duration) *clocks {
	c := &clocks{start: root.Message.Ingress().Time, returned: returned, arrivals: make(map[*link.Node]arrival)}
	root.Walk(c.noteArrival) // parents first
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
		if says >= a.sent && says < longest && (!came || says <= back) {
			a.at, a.known = says, true
		} else {
			c.differ = append(c.differ, n)
		}
	}
	c.arrivals[n] = a
}

// at returns when something happened at a server.
func (c *clocks) at(n *link.Node, e *trace.Event) time.Duration {
	return c.arrivals[n].at + since(n, e)
}

// since returns the time from the arrival at a server to one of its events.
func since(n *link.Node, e *trace.Event) time.Duration {
	in := n.Message.Ingress().Time
	if in.IsZero() || e.Time.IsZero() {
		return 0
	}
	return max(0, min(longest, e.Time.Sub(in)))
}
