package replica

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// The successor's part in an orderly leadership transfer; transfer.go describes the steps.

const (
	// twinTimeout is how long a twin may be on its way over a route.
	twinTimeout = time.Minute
	// twinMargin is for a twin that its server has not yet queued for the route.
	twinMargin = time.Second
)

// takeLead holds publishes until this replica leads and has those of the leader before it.
func (rep *Replica) takeLead(r *forwarding, from *catchup.Forwarding) {
	broker := rep.Stream.Env.Broker
	// Publishes that are already in flight to this server, for other subscribers, may have been stored by the
	// leader.
	broker.AwaitRoutes(routeTimeout)
	_ = rep.Stream.Inspect(func() {
		rep.gate.change(func() { r.held.takeAll() })
		rep.subscribe(r)
	})
	broker.AwaitRoutes(routeTimeout)
	if rep.sendStep(from.Leader, &catchup.Forwarding{Step: catchup.StepReady, ID: r.id}) && rep.awaitForwarded(r) {
		rep.await(r.settled, time.After(forwardTimeout))
	}
	var t *twins
	rep.openGate(r, func(held []catchup.Publish) {
		if r.step != catchup.StepLast || rep.lead != from.Term+1 { // a leader in between may have stored them
			return
		}
		t = newTwins(r.forwarded.list)
		rep.gate.twins = append(rep.gate.twins, t)
		rep.machine.PutBack(append(r.forwarded.takeAll(), slices.DeleteFunc(held, func(p catchup.Publish) bool { return t.consume(&p) })...))
	})
	broker.AwaitRoutes(twinTimeout)
	rep.await(nil, time.After(twinMargin))
	_ = rep.Stream.Inspect(func() {
		rep.gate.change(func() {
			rep.gate.twins = slices.DeleteFunc(rep.gate.twins, func(x *twins) bool { return x == t })
			rep.removeIdleGate()
		})
	})
}

// isSuccessor reports whether this replica is the successor in a forwarding.
func (g *gate) isSuccessor() (takes bool) {
	g.change(func() { takes = g.forwarding != nil && !g.forwarding.isLeader })
	return takes
}

// awaitForwarded waits for the leader's last step, and reports whether it has forwarded all that it has held.
// The timeout applies to each step, since their number depends on how much was published.
func (rep *Replica) awaitForwarded(r *forwarding) bool {
	step := catchup.StepMore
	for step == catchup.StepMore && rep.await(r.heard, time.After(forwardTimeout)) {
		rep.gate.change(func() { step = r.step })
	}
	return step == catchup.StepLast
}

// subscribe subscribes a successor to the stream's subjects, unless it leads already. It runs on the
// stream's goroutine.
func (rep *Replica) subscribe(r *forwarding) {
	if rep.lead != 0 {
		return
	}
	for _, subject := range rep.Stream.Config().Subjects {
		if sub, err := rep.Stream.Subscribe(subject); err == nil { // an error recurs when the replica leads
			rep.gate.change(func() { r.subs = append(r.subs, sub) })
		}
	}
}

// takeSubscriptions removes and returns the forwarding's subscriptions, for a replica that begins to lead.
func (rep *Replica) takeSubscriptions() (subs []*core.Subscription) {
	rep.gate.change(func() {
		if r := rep.gate.forwarding; r != nil {
			subs, r.subs = r.subs, nil
		}
	})
	return rep.keepSubjects(subs)
}

// beginTakingLead makes this replica the successor, and reports whether it can be.
func (rep *Replica) beginTakingLead(from *catchup.Forwarding) bool {
	if !rep.follows.Load() {
		return false
	}
	select {
	case rep.forwarding <- struct{}{}:
	default:
		return false
	}
	r := rep.newForwarding(from.ID, false)
	rep.gate.change(func() { rep.gate.forwarding = r })
	rep.Stream.RunBetweenTurns(false, func() { rep.machine.Divert(rep.gate.divert) }) // before it hears that it leads
	rep.Stream.Env.Broker.Go("stream becomes leader", func() { rep.takeLead(r, from) })
	return true
}
