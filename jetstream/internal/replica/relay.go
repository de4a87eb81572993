package replica

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// What a leader and its successor both do in an orderly change of leader (handover.go).

// newRelay returns a relay. What both copies hold fits into one inbox.
func (m *Member) newRelay(id uint64, gives bool) *relay {
	half := pile{maxMsgs: m.Stream.Env.MaxBufferedMsgs/2 + 1, maxBytes: m.Stream.Env.MaxBufferedBytes/2 + 1}
	return &relay{id: id, gives: gives, settled: make(chan struct{}, 1), heard: make(chan struct{}, 1), held: half, passed: half}
}

// closeGate has a leader hold publishes from now on, and returns its term, 0 if it does not lead. It runs on
// the stream's goroutine.
func (m *Member) closeGate(r *relay) (term uint64) {
	if m.lead != 0 {
		m.gate.change(func() { m.gate.relay = r })
		m.copy.Divert(m.gate.divert)
	}
	return m.lead
}

// openGate ends a relay and returns what it has held. If then is not nil it is called with that between
// the stream's turns and under the gate's lock, before any later publish passes.
func (m *Member) openGate(r *relay, then func(held []catchup.Publish)) (held []catchup.Publish) {
	m.awaitTurn(func() {
		m.gate.change(func() {
			if m.gate.relay = nil; then != nil {
				then(r.held.takeAll())
			}
			m.removeIdleGate()
		})
	})
	m.unsubscribe(r)
	m.gate.change(func() { held = r.held.takeAll() })
	<-m.relaying
	return held
}

// removeIdleGate takes a gate that has nothing to do out of the way of publishes. It runs on the stream's
// goroutine, under the gate's lock.
func (m *Member) removeIdleGate() {
	if m.gate.relay == nil && len(m.gate.twins) == 0 {
		m.copy.Divert(nil)
	}
}

// unsubscribe ends the subscriptions of a relay.
func (m *Member) unsubscribe(r *relay) {
	var subs []*core.Subscription
	m.gate.change(func() { subs, r.subs = r.subs, nil })
	for _, sub := range subs {
		m.Stream.Env.Account.Unhandle(sub)
	}
}

// sendStep sends a step to the other server, and reports whether that takes part in the relay.
func (m *Member) sendStep(server string, step *catchup.Relay) bool {
	var a catchup.Answer
	return m.opt.Ask(server, &catchup.Question{Group: m.opt.Group, Relay: step}, &a) == nil && a.Accepted
}

// answerRelay takes a step from the other server, and reports whether this one takes part in the relay.
// It does not wait.
func (m *Member) answerRelay(step *catchup.Relay) bool {
	if step.Step == catchup.StepExpect {
		return m.beginTakingLead(step)
	}
	m.gate.mu.Lock()
	defer m.gate.mu.Unlock()
	r := m.gate.relay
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
func (m *Member) awaitTurn(f func()) {
	var once sync.Once
	done := make(chan struct{})
	queued := m.Stream.RunBetweenTurns(false, func() {
		defer close(done)
		once.Do(f)
	})
	if queued && !m.await(done, nil) {
		once.Do(func() {})
	}
}

// await reports whether c has an element before it is late and before the stream ends.
func (m *Member) await(c <-chan struct{}, late <-chan time.Time) bool {
	select {
	case <-c:
		return true
	case <-late:
	case <-m.Stream.Quit():
	}
	return false
}
