package link

import (
	"time"

	"github.com/midge-nats/midge/trace"
)

// Domain returns the name of the opaque tracing domain that n stands for, or "" if n is not one. [D-6]
func (n *Node) Domain() string {
	if n.Missing || !n.Message.IsOpaque() {
		return ""
	}
	return n.Message.Server.Cluster
}

// IsGap reports whether n stands for a tracing domain from which no trace message came. Only the hop ids of the servers
// behind it show that; without such a server, the domain looks like any missing server. [D-10]
func (n *Node) IsGap() bool {
	return n.Missing && len(n.reportedChildren) > 0 && trace.LeftDomain(n.reportedChildren[0].Hop)
}

// TimeSpent returns the time from n's ingress to its last event. For a gap, it returns the time from the egress before
// the gap to the first ingress behind it, which includes both links. The second result is false if the time is unknown,
// or negative because clocks differ.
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

// LacksTraces reports whether the trace message of n, or of a server behind it, is missing. Gaps do not count.
func (n *Node) LacksTraces() (lacks bool) {
	n.Walk(func(n *Node) { lacks = lacks || n.Missing && !n.IsGap() })
	return lacks
}
