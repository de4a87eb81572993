package replica

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// This file contains the code for leadership transfers that both the outgoing leader and its successor use. See
// transfer.go for the protocol.

// newLeaderTransferState returns the state for a new leadership transfer. Each buffer is limited to half the size of
// the stream's inbox, so that the publishes held back by both replicas fit into the successor's inbox.
func (rep *Replica) newLeaderTransferState(id uint64, isLeader bool) *leaderTransferState {
	half := messageBuffer{maxMsgs: rep.Stream.Env.MaxBufferedMsgs/2 + 1, maxBytes: memlimit.Fit(rep.Stream.Env.MaxBufferedBytes)/2 + 1}
	return &leaderTransferState{
		id: id, isOutgoingLeader: isLeader, leaderDecided: make(chan struct{}, 1), stepReceived: make(chan struct{}, 1), held: half, forwarded: half,
	}
}

// closeGate makes the leader hold messages back. It returns the leader's term, or 0 if this replica does not lead. It
// runs on the stream's goroutine.
func (rep *Replica) closeGate(r *leaderTransferState) (term uint64) {
	if rep.streamTerm != 0 {
		subs := rep.Stream.SubscribeForConsumers()
		rep.gate.withLock(func() { rep.gate.forwarding, r.consumerSubs = r, subs })
		rep.stateMachine.SetInterceptor(rep.gate.intercept)
	}
	return rep.streamTerm
}

// openGate stops holding messages back, and returns the held ones. It runs on the stream's goroutine.
func (rep *Replica) openGate(r *leaderTransferState) (held []catchup.HeldMessage) {
	rep.gate.withLock(func() {
		rep.gate.forwarding, held = nil, r.held.takeAll()
		rep.removeIdleGateLocked()
	})
	return held
}

// removeIdleGateLocked stops passing messages through the gate, unless a leadership transfer is in progress or
// duplicates from one may still arrive. It runs on the stream's goroutine.
func (rep *Replica) removeIdleGateLocked() {
	if rep.gate.forwarding == nil && len(rep.gate.duplicates) == 0 {
		rep.stateMachine.SetInterceptor(nil)
	}
}

// endTransfer follows openGate, and lets the next transfer begin. It returns the held messages if the stream has
// stopped before it could open the gate.
func (rep *Replica) endTransfer(r *leaderTransferState) (held []catchup.HeldMessage) {
	rep.unsubscribe(r)
	rep.gate.withLock(func() { held = r.held.takeAll() })
	<-rep.transferSlot
	rep.changed.Notify()
	return held
}

// unsubscribe removes the subscriptions that were kept for a leadership transfer.
func (rep *Replica) unsubscribe(r *leaderTransferState) {
	var subs []*core.Subscription
	rep.gate.withLock(func() {
		subs = append(r.subs, r.consumerSubs...)
		r.subs = nil
		r.consumerSubs = nil
	})
	rep.removeHandlers(subs)
}

func (rep *Replica) removeHandlers(subs []*core.Subscription) {
	for _, sub := range subs {
		rep.Stream.Env.Account.RemoveHandler(sub)
	}
}

// drainInbox waits until the stream has processed what is in its inbox, or has passed it to the gate.
func (rep *Replica) drainInbox() {
	_ = rep.Stream.Inspect(func() {}) // a stream that has stopped has drained its inbox too
}

// redirect ends the pulls that a failed transfer has left with this replica, once the next ones will be served.
// [JC-123]
func (rep *Replica) redirect(consumers stream.Handover, held []catchup.HeldMessage) {
	rep.changed.Await(consumersTimeout, rep.Stream.Stopping(), func() bool { return rep.Leadership().Leader != "" })
	rep.Stream.AwaitConsumers(consumers, consumersTimeout)
	rep.pingLinks(rep.Leadership().Leader)
	rep.Stream.Redirect(consumers, held)
}

// sendTransferMessage sends a step of the forwarding protocol to the other server of a leadership transfer. The
// response is empty if that server has sent none.
func (rep *Replica) sendTransferMessage(server string, step *catchup.LeaderTransferMessage) (a catchup.Response) {
	if rep.opt.SendRequest(server, &catchup.Request{Group: rep.opt.Group, Forwarding: step}, &a) != nil {
		return catchup.Response{}
	}
	return a
}

// handleTransferMessage handles a step of the forwarding protocol from the other server of a leadership transfer, and
// reports whether this replica accepts the step. It does not block.
func (rep *Replica) handleTransferMessage(step *catchup.LeaderTransferMessage) bool {
	if step.Step == catchup.StepAnnounceTransfer {
		return rep.beginIncomingTransfer(step)
	}
	rep.gate.mu.Lock()
	defer rep.gate.mu.Unlock()
	r := rep.gate.forwarding
	if r == nil || r.id != step.ID {
		return false
	}
	for _, part := range step.Consumers {
		if r.consumers.Decode(part) != nil {
			return false
		}
	}
	for _, m := range step.Messages {
		r.forwarded.add(m)
	}
	r.step = step.Step
	signal(r.stepReceived)
	return true
}

// runBetweenTurnsAndWait runs f on the stream's goroutine, between two turns (rounds of handling and committing
// messages). It waits until f returns. If the stream ends first, f does not run.
func (rep *Replica) runBetweenTurnsAndWait(f func()) {
	var once sync.Once
	done := make(chan struct{})
	queued := rep.Stream.RunBetweenTurns(false, func() {
		defer close(done)
		once.Do(f)
	})
	if queued && !rep.awaitSignal(done, nil) {
		once.Do(func() {})
	}
}

// awaitSignal waits to receive from c. It returns false if the timeout channel fires or the stream stops first.
func (rep *Replica) awaitSignal(c <-chan struct{}, timeout <-chan time.Time) bool {
	select {
	case <-c:
		return true
	case <-timeout:
	case <-rep.Stream.Stopping():
	}
	return false
}
