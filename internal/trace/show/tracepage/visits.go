package tracepage

import (
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// serverVisit is the message's arrival at one server, whether or not that server sent a trace. A message can visit a
// server more than once.
type serverVisit struct {
	node          *link.Node   // nil if no trace is expected from this server
	via           *trace.Event // the previous server's egress event; nil at the first server
	previousVisit int          // index of the previous visit; -1 at the first server
	depth         int          // number of hops from the first server
	timeline.Arrival
	fault       *deliveryFailure // why the message did not reach the server, or nil
	cluster     string           // "" for a server that is not in a cluster
	isOnWayBack bool             // it is the response that arrives
}

// collectVisits returns all visits of the message in depth-first order, so each visit comes after the visit that
// forwarded the message to it. Those of responses come last.
func collectVisits(root *link.Node, c *timeline.Clocks) []serverVisit {
	var all []serverVisit
	var add func(n *link.Node, from, depth int)
	add = func(n *link.Node, from, depth int) {
		me := len(all)
		all = append(all, serverVisit{node: n, via: n.Via, previousVisit: from, depth: depth, Arrival: c.Arrivals[n]})
		all[me].cluster = clusterOf(all, &all[me])
		for i := range n.Message.Events {
			e := &n.Message.Events[i]
			if !isForwardToServer(e) {
				continue
			}
			if child := n.Child(e); child != nil {
				if child.Via == e {
					add(child, me, depth+1)
				}
				continue
			}
			sent := c.EventTime(n, e)
			v := serverVisit{via: e, previousVisit: me, depth: depth + 1, Arrival: timeline.Arrival{SentAt: sent, At: sent}, fault: deliveryFailureOf(e)}
			v.cluster = clusterOf(all, &v)
			all = append(all, v)
		}
	}
	add(root, -1, 0)
	there := len(all)
	for i := range there {
		if n := all[i].node; n != nil {
			for _, first := range n.Responses {
				if findAcknowledgedEvent(first) == nil {
					add(first, i, 0)
				}
			}
		}
	}
	for i := there; i < len(all); i++ {
		all[i].isOnWayBack = true
	}
	return all
}

// server returns the name of the server or tracing domain.
func (v *serverVisit) server() string {
	if v.isDomainWithoutTrace() {
		return "gap"
	}
	if v.node != nil {
		return v.node.Name()
	}
	return link.ShortName(v.via.Name)
}

// isOpaqueDomain reports whether the visit is to a tracing domain that shows only where the message entered and left
// it. [D-5]
func (v *serverVisit) isOpaqueDomain() bool { return v.node != nil && v.node.Domain() != "" }

// isDomainWithoutTrace reports whether the visit is to a tracing domain that sent no trace. [D-10]
func (v *serverVisit) isDomainWithoutTrace() bool { return v.node != nil && v.node.IsGap() }

// formatTimeInDomain describes how long the message was in a tracing domain. It returns "" if that is unknown.
func (w *waterfall) formatTimeInDomain(v *serverVisit) string {
	d, ok := v.node.TimeSpent()
	switch {
	case ok && v.isOpaqueDomain():
		return wording.Latency(d) + " inside"
	case ok && len(w.Skewed) == 0:
		return wording.Latency(d) + " across"
	}
	return ""
}

// clusterOf returns the cluster of a visited server, or "" if it has none. A cluster name equal to the server name
// counts as none, because a standalone server may report itself that way. If the server sent no trace but was reached
// over a route, it is in the same cluster as the previous server.
func clusterOf(all []serverVisit, v *serverVisit) string {
	if v.isOpaqueDomain() || v.isDomainWithoutTrace() {
		return ""
	}
	if v.node != nil && !v.node.Missing {
		if s := &v.node.Message.Server; s.Cluster != s.Name {
			return link.ShortName(s.Cluster)
		}
	} else if v.via != nil && v.via.Kind == trace.Route {
		return all[v.previousVisit].cluster
	}
	return ""
}

// sentNoTrace reports whether the server got the message but sent no trace.
func (v *serverVisit) sentNoTrace() bool { return v.fault == nil && (v.node == nil || v.node.Missing) }

// transitTime returns the message's transit time from the previous server. It returns false if the timestamps do not
// allow computing that time.
func (v *serverVisit) transitTime() (time.Duration, bool) {
	return v.At - v.SentAt, v.via != nil && v.TimeKnown && !v.node.Parent.IsGap()
}
