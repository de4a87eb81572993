package reference_test

import (
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// probes are the subjects that permissions are tried with.
var probes = []string{"pub.a", "pub.secret", "secret.a", "other"}

// path leads from one client to another, over links or imports. Markers must be able to pass: a marker that arrives
// shows that whatever was sent before it has arrived or never will.
type path struct {
	*run
	from, to *nats.Conn
	markers  string // a subject in which * stands for the name of a marker
}

func (r *run) pathOf(from, to *nats.Conn) path {
	return path{run: r, from: from, to: to, markers: "mark.for.*"}
}

// awaitMarker waits until a new marker has passed.
func (p path) awaitMarker() {
	p.passesMarkerBefore(func() bool { return false })
}

// passesMarkerBefore waits until a new marker has passed or a condition holds, and reports whether it was the former.
func (p path) passesMarkerBefore(condition func() bool) (hasPassed bool) {
	sub := harness.Subscribe(p.t, p.to, strings.Replace(p.markers, "*", newID(), 1))
	defer sub.Unsubscribe()
	harness.WaitUntil(p.t, "a marker arrives", func() bool {
		harness.Publish(p.t, p.from, sub.Subject, "")
		hasPassed = len(p.pending(p.to, sub)) > 0
		return hasPassed || condition()
	})
	return hasPassed
}

// awaitInterest waits until the receiver's subscriptions are known at the sender's server. Interest may travel in
// batches that have no order inside, so a second marker follows the first.
func (p path) awaitInterest() {
	p.awaitMarker()
	p.awaitMarker()
}

// carried returns the subjects whose messages reach subscriptions with the given filters and queue group.
func (p path) carried(filters []string, queue string, subjects []string) string {
	var subs []*nats.Subscription
	for _, filter := range filters {
		sub := testutil.MustIn[*nats.Subscription](p.t)(p.to.QueueSubscribeSync(filter, queue))
		defer sub.Unsubscribe()
		subs = append(subs, sub)
	}
	p.awaitInterest()
	return p.deliveredTo(subs, subjects)
}

// deliveredTo publishes on each subject, and returns those whose messages reach one of the subscriptions.
func (p path) deliveredTo(subs []*nats.Subscription, subjects []string) string {
	prefix := newID() + " "
	for _, subject := range subjects {
		harness.Publish(p.t, p.from, subject, prefix+subject)
	}
	p.awaitMarker()
	var arrived []string
	for _, sub := range subs {
		for _, m := range p.pending(p.to, sub) {
			if subject, ok := strings.CutPrefix(string(m.Data), prefix); ok {
				arrived = append(arrived, subject)
			}
		}
	}
	return listOf(arrived)
}

// noteFlow notes which probes arrive for each kind of subscription. The filter ">" comes last: until its end is known
// everywhere it attracts markers, which then prove nothing.
func (p path) noteFlow(row string) {
	p.note(row, "literal", p.carried(probes, "", probes))
	p.note(row, "queue", p.carried(probes, "q", probes))
	p.note(row, "*.*", p.carried([]string{"*.*"}, "", probes))
	p.note(row, "queue *.*", p.carried([]string{"*.*"}, "q", probes))
	p.note(row, ">", p.carried([]string{">"}, "", probes))
}

// noteFlows notes the flow in both directions.
func (r *run) noteFlows(row string, a, b *nats.Conn) {
	r.pathOf(a, b).noteFlow(row + " there")
	r.pathOf(b, a).noteFlow(row + " back")
}
