package replica

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// This file contains the code for leadership transfers that both the outgoing leader and its successor use. See
// transfer.go for the protocol.

// newLeaderTransferState returns the state for a new leadership transfer. Each buffer is limited to half the size of
// the stream's inbox, so that the publishes held back by both replicas fit into the successor's inbox.
func (rep *Replica) newLeaderTransferState(id uint64, isLeader bool) *leaderTransferState {
	half := publishBuffer{maxMsgs: rep.Stream.Env.MaxBufferedMsgs/2 + 1, maxBytes: rep.Stream.Env.MaxBufferedBytes/2 + 1}
	return &leaderTransferState{id: id, isOutgoingLeader: isLeader, leaderDecided: make(chan struct{}, 1), stepReceived: make(chan struct{}, 1), held: half, forwarded: half}
}

// closePublishGate makes the leader hold publishes back instead of storing them. It returns the leader's term, or 0 if
// this replica does not lead. It runs on the stream's goroutine.
func (rep *Replica) closePublishGate(r *leaderTransferState) (term uint64) {
	if rep.streamTerm != 0 {
		rep.gate.withLock(func() { rep.gate.forwarding = r })
		rep.stateMachine.SetPublishInterceptor(rep.gate.intercept)
	}
	return rep.streamTerm
}

// openPublishGate stops holding publishes back at the end of a leadership transfer. It passes the held publishes to
// callback or, if callback is nil, returns them. The callback runs on the stream's goroutine and under the gate's lock,
// before the stream processes any later publish.
func (rep *Replica) openPublishGate(r *leaderTransferState, callback func(held []catchup.PendingPublish)) (held []catchup.PendingPublish) {
	rep.runBetweenTurnsAndWait(func() {
		rep.gate.withLock(func() {
			if rep.gate.forwarding = nil; callback != nil {
				callback(r.held.takeAll())
			}
			rep.removeIdlePublishGate()
		})
	})
	rep.unsubscribe(r)
	rep.gate.withLock(func() { held = r.held.takeAll() })
	<-rep.transferSlot
	return held
}

// removeIdlePublishGate stops passing publishes through the publishGate, unless a leadership transfer is in progress or
// duplicates from one may still arrive. It runs on the stream's goroutine, under the gate's lock.
func (rep *Replica) removeIdlePublishGate() {
	if rep.gate.forwarding == nil && len(rep.gate.duplicates) == 0 {
		rep.stateMachine.SetPublishInterceptor(nil)
	}
}

// unsubscribe removes the subscriptions that were kept for a leadership transfer.
func (rep *Replica) unsubscribe(r *leaderTransferState) {
	var subs []*core.Subscription
	rep.gate.withLock(func() { subs, r.subs = r.subs, nil })
	for _, sub := range subs {
		rep.Stream.Env.Account.RemoveHandler(sub)
	}
}

// sendTransferMessage sends a step of the forwarding protocol to the other server of a leadership transfer, and reports
// whether that server accepted the step.
func (rep *Replica) sendTransferMessage(server string, step *catchup.LeaderTransferMessage) bool {
	var a catchup.Response
	return rep.opt.SendRequest(server, &catchup.Request{Group: rep.opt.Group, Forwarding: step}, &a) == nil && a.Accepted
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
	for _, p := range step.Publishes {
		r.forwarded.add(p)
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
