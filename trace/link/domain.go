package link

import (
	"time"

	"github.com/midge-nats/midge/trace"
)

// Domain returns the domain's name if n represents an opaque tracing domain (a group of servers shown as one hop), and
// otherwise "". [D-6]
func (n *Node) Domain() string {
	if n.Missing || !n.Message.IsOpaque() {
		return ""
	}
	return n.Message.Server.Cluster
}

// IsGap reports whether n is a gap: a tracing domain that sent no trace message. A gap is recognized by the hop ids of
// the servers downstream of it. If none of them reported, the domain looks like any other missing server. [D-10]
func (n *Node) IsGap() bool {
	return n.Missing && len(n.reportedChildren) > 0 && trace.LeftDomain(n.reportedChildren[0].Hop)
}

// TimeSpent returns the time from n's ingress to its last event. For a gap (see [Node.IsGap]), it returns the time from
// the upstream server's egress to the first downstream ingress, including the links into and out of the domain. The
// second result is false if the time is unknown, or if clock skew makes it negative.
func (n *Node) TimeSpent() (spent time.Duration, known bool) {
	if n.Missing {
		spent, known = n.Travel()
		return spent, known && spent >= 0 && !n.Parent.Missing
	}
	for i := 1; i < len(n.Message.Events); i++ {
		if d, ok := durationBetween(n.Message.Ingress().Time, n.Message.Events[i].Time); ok && d >= 0 {
			spent, known = max(spent, d), true
		}
	}
	return spent, known
}

// LacksTraces reports whether the trace message of n, or of a server downstream of n, is missing. A gap (see
// [Node.IsGap]) does not count as missing.
func (n *Node) LacksTraces() (lacks bool) {
	n.Walk(func(n *Node) { lacks = lacks || (n.Missing && !n.IsGap()) })
	return lacks
}
