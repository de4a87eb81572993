package tracer

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// This file has the report of midge trace route.

// WriteRouteReport writes the round trips and losses for each server on the paths of messages to one subject, and the
// shares of the members of queue groups. It fails if no trace has come back.
func WriteRouteReport(w io.Writer, subject string, messages []*Message) error {
	r := &routeReport{groups: make(map[string]map[string]int)}
	for _, m := range messages {
		r.add(m)
	}
	return r.print(w, subject)
}

// routeServerStats holds the statistics for one server in the tree of message paths. A server that messages reach by
// several paths has one routeServerStats for each path.
type routeServerStats struct {
	name, ingressKind string          // ingressKind is the kind of connection that the messages arrived on
	numSent           int             // messages sent to this server, whether or not their traces arrived
	roundTrips        []time.Duration // round-trip times of the traces that arrived
	isGap             bool            // a tracing domain that never sends traces; not counted as loss
	children          []*routeServerStats
}

// routeReport aggregates the paths of many messages.
type routeReport struct {
	numMessages int
	root        routeServerStats          // dummy node; its children are the servers that the publisher sent to
	groups      map[string]map[string]int // deliveries by queue group and subscription, and then by member
}

// add adds the path of one traced message to the report.
func (r *routeReport) add(s *Message) {
	r.numMessages++
	if root := s.Collector.Root(); root != nil {
		r.addSubtree(&r.root, root, s)
	}
}

// addSubtree records the server of the trace node n as a child of parent, and then visits the children of n.
func (r *routeReport) addSubtree(parent *routeServerStats, n *link.Node, s *Message) {
	name, by := n.Name(), n.Message.Ingress().Kind.String()
	if n.IsGap() {
		name = "gap"
	}
	i := slices.IndexFunc(parent.children, func(other *routeServerStats) bool { return other.name == name && other.ingressKind == by })
	if i < 0 {
		i = len(parent.children)
		parent.children = append(parent.children, &routeServerStats{name: name, ingressKind: by})
	}
	here := parent.children[i]
	here.numSent++
	here.isGap = n.IsGap()
	if back, ok := s.RoundTrips[n.Hop]; ok && !n.Missing {
		here.roundTrips = append(here.roundTrips, back)
	}
	for i := range n.Message.Events {
		e := &n.Message.Events[i]
		if e.Type == trace.EgressType && e.Queue != "" && e.Error == "" {
			r.countQueueDelivery(n, e)
		}
	}
	for _, child := range n.Children() {
		r.addSubtree(here, child, s)
	}
}

// countQueueDelivery records that the queue group member in the egress event e received a message.
func (r *routeReport) countQueueDelivery(n *link.Node, e *trace.Event) {
	group := fmt.Sprintf("%q by subscription %q", e.Queue, e.Subscription)
	if r.groups[group] == nil {
		r.groups[group] = make(map[string]int)
	}
	name := fmt.Sprintf("%q", e.Name)
	if e.Name == "" {
		name = fmt.Sprintf("client %d", e.CID)
	}
	r.groups[group][fmt.Sprintf("%s on %q", name, n.Name())]++
}

// print writes the report to w. It returns an error if the report has no traces or if writing fails.
func (r *routeReport) print(w io.Writer, topic string) error {
	if len(r.root.children) == 0 {
		return errors.New("no trace came back")
	}
	out := tabwriter.NewWriter(w, 0, 8, 3, ' ', 0)
	fmt.Fprintf(out, "%s on %q, only traced\n\n", wording.Count(r.numMessages, "message"), topic)
	fmt.Fprintf(out, "server\tby\tmessages\tlost\tmedian\tworst\n")
	for _, s := range r.root.children {
		s.print(out, 0)
	}
	for _, group := range slices.Sorted(maps.Keys(r.groups)) {
		members, all := r.groups[group], 0
		for _, n := range members {
			all += n
		}
		fmt.Fprintf(out, "\nqueue group %s\n", group)
		names := slices.SortedFunc(maps.Keys(members), func(a, b string) int {
			return cmp.Or(members[b]-members[a], strings.Compare(a, b))
		})
		for _, name := range names {
			fmt.Fprintf(out, "%s\t%d %%\n", name, percent(members[name], all))
		}
	}
	fmt.Fprintf(out, "\nTimes are round trips, until the server's trace came back.\n")
	return out.Flush()
}

// print writes a table row for s and, recursively, for the servers that s forwarded messages to.
func (s *routeServerStats) print(w io.Writer, depth int) {
	median, worst := "*", "*"
	if len(s.roundTrips) > 0 {
		slices.Sort(s.roundTrips)
		median, worst = s.roundTrips[len(s.roundTrips)/2].Round(time.Microsecond).String(), s.roundTrips[len(s.roundTrips)-1].Round(time.Microsecond).String()
	}
	lost := fmt.Sprintf("%d %%", percent(s.numSent-len(s.roundTrips), s.numSent))
	if s.isGap {
		lost = "*"
	}
	fmt.Fprintf(w, "%s%q\t%s\t%d\t%s\t%s\t%s\n", strings.Repeat("  ", depth), s.name, s.ingressKind, s.numSent, lost, median, worst)
	for _, next := range s.children {
		next.print(w, depth+1)
	}
}

// percent returns part as a percentage of the total, rounded to the nearest integer.
func percent(part, all int) int { return (100*part + all/2) / max(1, all) }
