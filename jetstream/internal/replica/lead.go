package replica

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// This file implements the successor's side of an orderly leadership transfer. See transfer.go for the protocol.

const (
	// duplicateTimeout is how long the successor waits for duplicates of forwarded publishes that may still be in
	// flight on a route.
	duplicateTimeout = time.Minute
	// duplicateMargin is the extra time for which a new leader filters duplicate publishes, after the routes have
	// delivered everything in flight. A duplicate may come this late if the publisher's server had not yet queued it on
	// a route.
	duplicateMargin = time.Second
)

// runIncomingTransfer runs the successor's side of a leadership transfer. It holds messages back until two things have
// happened: this replica leads, and the former leader has forwarded its own held messages.
func (rep *Replica) runIncomingTransfer(r *leaderTransferState, from *catchup.LeaderTransferMessage) {
	hasLed := false
	rep.runBetweenTurnsAndWait(func() {
		hasLed = r.termWhenAnnounced != 0
		if !hasLed {
			return
		}
		held := rep.openGate(r)
		if rep.streamTerm == r.termWhenAnnounced {
			rep.stateMachine.Requeue(held)
		}
	})
	if hasLed {
		rep.endTransfer(r)
		return
	}
	rep.pingLinks(from.Leader)
	if rep.sendTransferMessage(from.Leader, &catchup.LeaderTransferMessage{Step: catchup.StepReady, ID: r.id}).Accepted && rep.awaitForwardedMessages(r) {
		rep.awaitSignal(r.leaderDecided, time.After(forwardTimeout))
		rep.awaitConsumerDuplicates(r, from.Leader)
	}
	var filter *duplicateFilter
	var unserved []catchup.HeldMessage
	rep.runBetweenTurnsAndWait(func() { filter, unserved = rep.takeOver(r, from) })
	rep.endTransfer(r)
	if filter != nil {
		rep.retireFilter(filter)
		return
	}
	// Until its last step has been accepted, the former leader takes care of its pulls itself.
	var consumers stream.Handover
	rep.gate.withLock(func() {
		if r.step == catchup.StepLast {
			consumers = r.consumers
		}
	})
	rep.redirect(consumers, unserved)
}

// awaitConsumerDuplicates waits until the gate holds the duplicates of the forwarded messages for consumers; see
// messageGate.intercept. This server then also knows the subscriptions to their reply subjects.
func (rep *Replica) awaitConsumerDuplicates(r *leaderTransferState, leader string) {
	hasAny := false
	rep.gate.withLock(func() { hasAny = slices.ContainsFunc(r.forwarded.list, isForConsumer) })
	if hasAny {
		rep.pingLinks(leader)
		rep.drainInbox()
	}
}

// takeOver opens the successor's gate, and queues the forwarded messages for the stream, followed by those held here.
// It returns the filter for their late duplicates. If the transfer has failed, the filter is nil, and unserved holds
// the messages for consumers that must go to another leader. It runs on the stream's goroutine.
func (rep *Replica) takeOver(r *leaderTransferState, from *catchup.LeaderTransferMessage) (filter *duplicateFilter, unserved []catchup.HeldMessage) {
	sm, held := rep.stateMachine, rep.openGate(r)
	defer sm.ResumeDeliveries()
	var list []catchup.HeldMessage
	if r.step == catchup.StepLast {
		list = r.forwarded.takeAll()
	}
	filter = newDuplicateFilter(list)
	filter.fences = rep.setFencesAfterTransfer(from.Leader)
	list = append(list, slices.DeleteFunc(held, func(m catchup.HeldMessage) bool { return filter.consumeDuplicate(&m) })...)
	if r.step == catchup.StepLast && rep.streamTerm == from.Term+1 {
		rep.gate.withLock(func() { rep.gate.duplicates = append(rep.gate.duplicates, filter) })
		sm.SetInterceptor(rep.gate.intercept)
		sm.TakeOver(r.consumers)
		sm.Requeue(list)
		return filter, nil
	}
	// Forwarding did not finish, or this replica does not lead in the very next term. Drop all publishes, because
	// another leader may have stored them, and also those that are still under way.
	rep.raiseFences(filter.fences)
	sm.DropQueuedPublishes()
	rep.fences.fencedTerm = 0
	_, forConsumers := splitMessages(list)
	if rep.streamTerm != 0 {
		sm.Requeue(forConsumers)
		rep.endPreviousLeaderPulls(rep.streamTerm)
		return nil, nil
	}
	leaderHasStayed := r.step == catchup.StepCancel || (r.step != catchup.StepLast && rep.Leadership().Leader == from.Leader)
	if leaderHasStayed {
		return nil, nil // it has its own copies
	}
	return nil, forConsumers
}

// retireFilter waits until the duplicates of forwarded publishes have arrived, and then removes their filter.
func (rep *Replica) retireFilter(filter *duplicateFilter) {
	arrived := rep.pacer().join(roundTrip{rep.Stream.Env.Account, duplicateTimeout})
	for isWaiting := true; isWaiting; {
		rep.pacer().joinSerials(rep.Stream.Env.Account) // without a number, a new publish could pass for a duplicate
		select {
		case <-arrived:
			isWaiting = false
		case <-rep.Stream.Stopping():
			isWaiting = false
		case <-time.After(serialsRenewal):
		}
	}
	rep.awaitSignal(nil, time.After(duplicateMargin))
	rep.raiseFences(filter.fences) // for a duplicate that comes even later
	_ = rep.Stream.Inspect(func() {
		rep.gate.withLock(func() {
			rep.gate.duplicates = slices.DeleteFunc(rep.gate.duplicates, func(x *duplicateFilter) bool { return x == filter })
			rep.removeIdleGateLocked()
		})
	})
}

// isIncomingLeader reports whether this replica is the successor in a leadership transfer that is in progress.
func (g *messageGate) isIncomingLeader() (yes bool) {
	g.withLock(func() { yes = g.forwarding != nil && !g.forwarding.isOutgoingLeader })
	return yes
}

// awaitForwardedMessages waits until the leader has forwarded all that it held back, and reports whether
// that succeeded. The timeout applies to each protocol step separately, because the number of steps depends on how much
// was published.
func (rep *Replica) awaitForwardedMessages(r *leaderTransferState) bool {
	step := catchup.StepMore
	for step == catchup.StepMore && rep.awaitSignal(r.stepReceived, time.After(forwardTimeout)) {
		rep.gate.withLock(func() { step = r.step })
	}
	return step == catchup.StepLast
}

// holdAsIncomingLeader subscribes the successor for the given term to the subjects of the stream and its consumers, and
// makes it hold messages back. It runs on the stream's goroutine.
//
// A replica that already acts as the leader takes no part in the transfer. If it was elected while the announcement was
// delayed, it may have stored the publishes that will be forwarded. If it has yet to learn that it was deposed, it has
// no fence against those that the announcing leader has stored.
func (rep *Replica) holdAsIncomingLeader(r *leaderTransferState, term uint64) {
	r.termWhenAnnounced = rep.streamTerm
	if rep.streamTerm != 0 {
		return
	}
	rep.stateMachine.SetInterceptor(rep.gate.intercept)
	rep.stateMachine.HoldDeliveries()
	// The leader may have stored what was sent until now.
	rep.gate.withLock(func() { r.held.takeAll() })
	rep.Stream.AbandonSuspension()
	rep.fenceForTerm(term)
	subs := rep.Stream.SubscribeForConsumers()
	rep.gate.withLock(func() { r.consumerSubs = subs })
	for _, subject := range rep.Stream.Config().Subjects {
		// An error can be ignored here, because it occurs again when the replica subscribes as the leader.
		if sub, err := rep.Stream.Subscribe(subject); err == nil {
			rep.gate.withLock(func() { r.subs = append(r.subs, sub) })
		}
	}
}

// takeSubscriptions returns the subscriptions that the successor made during a leadership transfer, and removes them
// from the transfer's state. It is called when the replica begins to lead, so that the stream can adopt them.
func (rep *Replica) takeSubscriptions() (subs []*core.Subscription) {
	rep.gate.withLock(func() {
		if r := rep.gate.forwarding; r != nil && !r.isOutgoingLeader {
			subs, r.subs = r.subs, nil
		}
	})
	return subs
}

// beginIncomingTransfer handles StepAnnounceTransfer by starting the successor's side of a leadership transfer. It
// returns false if the stream is not running yet, or if another transfer is in progress.
func (rep *Replica) beginIncomingTransfer(from *catchup.LeaderTransferMessage) bool {
	if !rep.hasFollowed.Load() {
		return false
	}
	select {
	case rep.transferSlot <- struct{}{}:
	default:
		return false
	}
	r := rep.newLeaderTransferState(from.ID, false)
	rep.gate.withLock(func() { rep.gate.forwarding = r })
	// Queue this first, so that the gate is installed before the stream learns that it leads.
	rep.Stream.RunBetweenTurns(false, func() { rep.holdAsIncomingLeader(r, from.Term+1) })
	rep.Stream.Env.Broker.Go("stream becomes leader", func() { rep.runIncomingTransfer(r, from) })
	return true
}
