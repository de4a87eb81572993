package replica

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// What a leader and its successor both do in an orderly change of leader (handover.go).

// newForwarding returns a relay. What both copies hold fits into one inbox.
func (rep *Replica) newForwarding(id uint64, gives bool) *forwarding {
	half := pile{maxMsgs: rep.Stream.Env.MaxBufferedMsgs/2 + 1, maxBytes: rep.Stream.Env.MaxBufferedBytes/2 + 1}
	return &forwarding{id: id, gives: gives, settled: make(chan struct{}, 1), heard: make(chan struct{}, 1), held: half, passed: half}
}

// closeGate has a leader hold publishes from now on, and returns its term, 0 if it does not lead. It runs on
// the stream's goroutine.
func (rep *Replica) closeGate(r *forwarding) (term uint64) {
	if rep.lead != 0 {
		rep.gate.change(func() { rep.gate.forwarding = r })
		rep.machine.Divert(rep.gate.divert)
	}
	return rep.lead
}

// openGate ends a relay and returns what it has held. If then is not nil it is called with that between
// the stream's turns and under the gate's lock, before any later publish passes.
func (rep *Replica) openGate(r *forwarding, then func(held []catchup.Publish)) (held []catchup.Publish) {
	rep.awaitTurn(func() {
		rep.gate.change(func() {
			if rep.gate.forwarding = nil; then != nil {
				then(r.held.takeAll())
			}
			rep.removeIdleGate()
		})
	})
	rep.unsubscribe(r)
	rep.gate.change(func() { held = r.held.takeAll() })
	<-rep.forwarding
	return held
}

// removeIdleGate takes a gate that has nothing to do out of the way of publishes. It runs on the stream's
// goroutine, under the gate's lock.
func (rep *Replica) removeIdleGate() {
	if rep.gate.forwarding == nil && len(rep.gate.twins) == 0 {
		rep.machine.Divert(nil)
	}
}

// unsubscribe ends the subscriptions of a relay.
func (rep *Replica) unsubscribe(r *forwarding) {
	var subs []*core.Subscription
	rep.gate.change(func() { subs, r.subs = r.subs, nil })
	for _, sub := range subs {
		rep.Stream.Env.Account.Unhandle(sub)
	}
}

// sendStep sends a step to the other server, and reports whether that takes part in the relay.
func (rep *Replica) sendStep(server string, step *catchup.Forwarding) bool {
	var a catchup.Response
	return rep.opt.Ask(server, &catchup.Request{Group: rep.opt.Group, Relay: step}, &a) == nil && a.Accepted
}

// serveForwarding takes a step from the other server, and reports whether this one takes part in the relay.
// It does not wait.
func (rep *Replica) serveForwarding(step *catchup.Forwarding) bool {
	if step.Step == catchup.StepExpect {
		return rep.beginTakingLead(step)
	}
	rep.gate.mu.Lock()
	defer rep.gate.mu.Unlock()
	r := rep.gate.forwarding
	if r == nil || r.id != step.ID {
		return false
	}
	for _, p := range step.Publishes {
		r.passed.add(p)
	}
	if r.complete = step.Step == catchup.StepLast; step.Step != catchup.StepMore {
		signal(r.heard)
	}
	return true
}

// awaitTurn runs f between the stream's turns and waits for it. If the stream ends first, f does not run.
func (rep *Replica) awaitTurn(f func()) {
	var once sync.Once
	done := make(chan struct{})
	queued := rep.Stream.RunBetweenTurns(false, func() {
		defer close(done)
		once.Do(f)
	})
	if queued && !rep.await(done, nil) {
		once.Do(func() {})
	}
}

// await reports whether c has an element before it is late and before the stream ends.
func (rep *Replica) await(c <-chan struct{}, late <-chan time.Time) bool {
	select {
	case <-c:
		return true
	case <-late:
	case <-rep.Stream.Quit():
	}
	return false
}
