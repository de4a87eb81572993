package replica

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// The successor's part in an orderly change of leader; handover.go describes the steps.

const (
	// twinPatience is how long a twin may be on its way over a route.
	twinPatience = time.Minute
	// twinMargin is for a twin that its server has not yet queued for the route.
	twinMargin = time.Second
)

// takeLead holds publishes until this copy leads and has those of the leader before it.
func (m *Member) takeLead(r *relay, from *catchup.Relay) {
	broker, late := m.Stream.Env.Broker, time.After(relayPatience)
	// What is on its way here already, for other subscribers, may have been stored by the leader.
	broker.AwaitRoutes(routePatience)
	_ = m.Stream.Inspect(func() {
		m.gate.change(func() { r.held.takeAll() })
		m.subscribe(r)
	})
	broker.AwaitRoutes(routePatience)
	if m.sendStep(from.Leader, &catchup.Relay{Step: catchup.StepReady, ID: r.id}) && m.await(r.heard, late) && m.gate.isComplete(r) {
		m.await(r.settled, late)
	}
	var t *twins
	m.openGate(r, func(held []catchup.Publish) {
		if !r.complete || m.lead != from.Term+1 { // a leader in between may have stored them
			return
		}
		t = newTwins(r.passed.list)
		m.gate.twins = append(m.gate.twins, t)
		m.copy.PutBack(append(r.passed.takeAll(), slices.DeleteFunc(held, func(p catchup.Publish) bool { return t.strike(&p) })...))
	})
	broker.AwaitRoutes(twinPatience)
	m.await(nil, time.After(twinMargin))
	_ = m.Stream.Inspect(func() {
		m.gate.change(func() {
			m.gate.twins = slices.DeleteFunc(m.gate.twins, func(x *twins) bool { return x == t })
			m.removeIdleGate()
		})
	})
}

// isTakingOver reports whether this copy is the successor in a relay.
func (g *gate) isTakingOver() (takes bool) {
	g.change(func() { takes = g.relay != nil && !g.relay.gives })
	return takes
}

// isComplete reports whether the leader has passed on all that it has held.
func (g *gate) isComplete(r *relay) (complete bool) {
	g.change(func() { complete = r.complete })
	return complete
}

// subscribe subscribes a successor to the stream's subjects, unless it leads already. It runs on the
// stream's goroutine.
func (m *Member) subscribe(r *relay) {
	if m.lead != 0 {
		return
	}
	for _, subject := range m.Stream.Config().Subjects {
		if sub, err := m.Stream.Subscribe(subject); err == nil { // else it fails again, when the copy leads
			m.gate.change(func() { r.subs = append(r.subs, sub) })
		}
	}
}

// takeSubscriptions returns those of a relay, for a copy that begins to lead.
func (m *Member) takeSubscriptions() (subs []*core.Subscription) {
	m.gate.change(func() {
		if r := m.gate.relay; r != nil {
			subs, r.subs = r.subs, nil
		}
	})
	return m.keepSubjects(subs)
}

// beginTakingLead makes this copy the successor, and reports whether it can be.
func (m *Member) beginTakingLead(from *catchup.Relay) bool {
	if !m.follows.Load() {
		return false
	}
	select {
	case m.relaying <- struct{}{}:
	default:
		return false
	}
	r := m.newRelay(from.ID, false)
	m.gate.change(func() { m.gate.relay = r })
	m.Stream.RunBetweenTurns(false, func() { m.copy.Divert(m.gate.divert) }) // before it hears that it leads
	m.Stream.Env.Broker.Go("stream takes over", func() { m.takeLead(r, from) })
	return true
}
