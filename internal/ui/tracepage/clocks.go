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
	sentAt time.Duration // when the previous server sent the message
	at     time.Duration // when this server received the message

	// timeKnown is false if the server reported no arrival time or an impossible one. The message is then assumed to have
	// arrived at the moment it was sent.
	timeKnown bool
}

// commonTimeline maps the timestamps of all servers onto one timeline. Differences between timestamps of the same
// server are reliable. Between two servers only the order is certain: a message arrives after it was sent, and before
// its trace is received.
type commonTimeline struct {
	start         time.Time                // arrival time at the first server
	returnTimes   map[string]time.Duration // time from the publish until each server's trace arrived, by hop ID
	arrivals      map[*link.Node]arrival
	skewedServers []*link.Node // servers whose clocks disagree with the first server's
}

// newCommonTimeline places the message's arrival at each server of the tree on the common timeline.
func newCommonTimeline(root *link.Node, returned map[string]time.Duration) *commonTimeline {
	c := &commonTimeline{start: root.Message.Ingress().Time, returnTimes: returned, arrivals: make(map[*link.Node]arrival)}
	root.WalkWithResponses(c.recordArrival) // visits parents before their children
	return c
}

// recordArrival records when the message reached a server.
func (c *commonTimeline) recordArrival(n *link.Node) {
	if n.Request != nil {
		c.recordResponseArrival(n)
		return
	}
	var a arrival
	if n.Parent == nil {
		a.timeKnown = !c.start.IsZero()
		c.arrivals[n] = a
		return
	}
	a.sentAt = c.eventTime(n.Parent, n.Via)
	if n.Parent.IsGap() {
		a.sentAt = c.arrivals[n.Parent].at // it is not known when the message left
	}
	a.at = a.sentAt
	if in := n.Message.Ingress().Time; !n.Missing && !in.IsZero() && !c.start.IsZero() {
		says := in.Sub(c.start)
		back, came := c.returnTimes[n.Hop]
		if says >= a.sentAt && says < maxDuration && (!came || says <= back || n.IsOnWayBack()) {
			a.at, a.timeKnown = says, true
		} else {
			c.skewedServers = append(c.skewedServers, n)
		}
	}
	c.arrivals[n] = a
}

// eventTime returns the time of the event e at server n, on the common timeline.
func (c *commonTimeline) eventTime(n *link.Node, e *trace.Event) time.Duration {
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
