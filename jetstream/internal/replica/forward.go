package replica

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// The steps of a leadership transfer that the leader and its successor have in common (transfer.go).

// newForwarding returns a forwarding whose buffers are sized so that what both replicas hold fits into one
// inbox.
func (rep *Replica) newForwarding(id uint64, isLeader bool) *forwarding {
	half := publishBuffer{maxMsgs: rep.Stream.Env.MaxBufferedMsgs/2 + 1, maxBytes: rep.Stream.Env.MaxBufferedBytes/2 + 1}
	return &forwarding{id: id, isLeader: isLeader, settled: make(chan struct{}, 1), heard: make(chan struct{}, 1), held: half, forwarded: half}
}

// closeGate makes a leader hold publishes, and returns its term, 0 if it does not lead. It runs on the
// stream's goroutine.
func (rep *Replica) closeGate(r *forwarding) (term uint64) {
	if rep.lead != 0 {
		rep.gate.change(func() { rep.gate.forwarding = r })
		rep.machine.Divert(rep.gate.divert)
	}
	return rep.lead
}

// openGate ends a forwarding and returns the publishes that it has held. If then is not nil, it gets them
// instead, between the stream's turns and under the gate's lock, before any later publish passes.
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

// removeIdleGate removes a gate that has nothing to do from the publish path. It runs on the stream's
// goroutine, under the gate's lock.
func (rep *Replica) removeIdleGate() {
	if rep.gate.forwarding == nil && len(rep.gate.twins) == 0 {
		rep.machine.Divert(nil)
	}
}

// unsubscribe ends the subscriptions of a forwarding.
func (rep *Replica) unsubscribe(r *forwarding) {
	var subs []*core.Subscription
	rep.gate.change(func() { subs, r.subs = r.subs, nil })
	for _, sub := range subs {
		rep.Stream.Env.Account.Unhandle(sub)
	}
}

// sendStep sends a step to the other server, and reports whether that takes part in the forwarding.
func (rep *Replica) sendStep(server string, step *catchup.Forwarding) bool {
	var a catchup.Response
	return rep.opt.Ask(server, &catchup.Request{Group: rep.opt.Group, Forwarding: step}, &a) == nil && a.Accepted
}

// serveForwarding handles a step from the other server, and reports whether this one takes part in the
// forwarding. It does not block.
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
		r.forwarded.add(p)
	}
	r.step = step.Step
	signal(r.heard)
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

// await receives from c, and reports whether it did so before late fired or the stream ended.
func (rep *Replica) await(c <-chan struct{}, late <-chan time.Time) bool {
	select {
	case <-c:
		return true
	case <-late:
	case <-rep.Stream.Quit():
	}
	return false
}
