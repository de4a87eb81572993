package timeline

import (
	"time"

	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Upper limits for durations, so that sums of forged timestamps cannot overflow.
const (
	maxTransit  = 1000 * time.Hour   // on the way through the servers
	maxDuration = 50_000 * time.Hour // in a stream
)

// Arrival records when a message reached a server. Times are relative to the moment the message entered the first
// server.
type Arrival struct {
	SentAt time.Duration // when the previous server sent the message
	At     time.Duration // when this server received the message

	// TimeKnown is false if the server reported no arrival time or an impossible one. The message is then assumed to
	// have arrived at the moment it was sent.
	TimeKnown bool
}

// Clocks maps the timestamps of all servers onto one timeline. Differences between timestamps of the same
// server are reliable. Between two servers only the order is certain: a message arrives after it was sent, and before
// its trace is received.
type Clocks struct {
	start       time.Time                // arrival time at the first server
	ReturnTimes map[string]time.Duration // time from the publish until each server's trace arrived, by hop ID
	Arrivals    map[*link.Node]Arrival
	Skewed      []*link.Node // servers whose clocks disagree with the first server's
}

// NewClocks places the message's arrival at each server of the tree on the common timeline.
func NewClocks(root *link.Node, returned map[string]time.Duration) *Clocks {
	c := &Clocks{start: root.Message.Ingress().Time, ReturnTimes: returned, Arrivals: make(map[*link.Node]Arrival)}
	root.WalkWithResponses(c.recordArrival) // visits parents before their children
	return c
}

// recordArrival records when the message reached a server.
func (c *Clocks) recordArrival(n *link.Node) {
	if n.Request != nil {
		c.recordResponseArrival(n)
		return
	}
	var a Arrival
	if n.Parent == nil {
		a.TimeKnown = !c.start.IsZero()
		c.Arrivals[n] = a
		return
	}
	a.SentAt = c.EventTime(n.Parent, n.Via)
	if n.Parent.IsGap() {
		a.SentAt = c.Arrivals[n.Parent].At // it is not known when the message left
	}
	a.At = a.SentAt
	if in := n.Message.Ingress().Time; !n.Missing && !in.IsZero() && !c.start.IsZero() {
		says := in.Sub(c.start)
		back, came := c.ReturnTimes[n.Hop]
		fitsDeparture := says >= a.SentAt && says < maxTransit
		fitsReturn := !came || says <= back || n.IsOnWayBack()
		if fitsDeparture && fitsReturn {
			a.At, a.TimeKnown = says, true
		} else {
			c.Skewed = append(c.Skewed, n)
		}
	}
	c.Arrivals[n] = a
}

// EventTime returns the time of the event e at server n, on the common timeline.
func (c *Clocks) EventTime(n *link.Node, e *trace.Event) time.Duration {
	return c.Arrivals[n].At + SinceArrival(n, e)
}

// SinceArrival returns the time between the message's arrival at server n and the event e on that server.
func SinceArrival(n *link.Node, e *trace.Event) time.Duration {
	in := n.Message.Ingress().Time
	if in.IsZero() || e.Time.IsZero() {
		return 0
	}
	return max(0, min(maxTransit, e.Time.Sub(in)))
}

// recordResponseArrival records when a response reached its first server, which had delivered the request.
func (c *Clocks) recordResponseArrival(n *link.Node) {
	delivered := c.Arrivals[n.Request]
	a := Arrival{At: delivered.At + SinceArrival(n.Request, n.Message.Ingress()), TimeKnown: delivered.TimeKnown && !n.Missing}
	a.SentAt = a.At
	if n.Message.Response != nil {
		a.SentAt = min(max(a.At-n.Message.Response.ServiceTime, delivered.At), a.At)
	}
	c.Arrivals[n] = a
}
