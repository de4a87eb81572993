package replica

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// This file implements the successor's side of an orderly leadership transfer. See transfer.go for the protocol.

const (
	// duplicateTimeout is how long the successor waits for duplicates of forwarded publishes that may still be in flight
	// on a route.
	duplicateTimeout = time.Minute
	// duplicateMargin is the extra time for which a new leader filters duplicate publishes, after the routes have
	// delivered everything in flight. A duplicate may come this late if the publisher's server had not yet queued it on a
	// route.
	duplicateMargin = time.Second
)

// runIncomingTransfer runs the successor's side of a leadership transfer. It holds publishes back until two things have
// happened: this replica leads, and the former leader has forwarded its own held publishes. It then queues the
// forwarded publishes for the stream, followed by those held here.
func (rep *Replica) runIncomingTransfer(r *leaderTransferState, from *catchup.LeaderTransferMessage) {
	acc := rep.Stream.Env.Account
	var ownTerm uint64
	if rep.runBetweenTurnsAndWait(func() { ownTerm = r.termWhenAnnounced }); ownTerm != 0 {
		rep.resumeStoringPublishes(r, ownTerm)
		return
	}
	acc.PingRoutesAndHubsAndWait(routeTimeout)
	if rep.sendTransferMessage(from.Leader, &catchup.LeaderTransferMessage{Step: catchup.StepReady, ID: r.id}) && rep.awaitForwardedPublishes(r) {
		rep.awaitSignal(r.leaderDecided, time.After(forwardTimeout))
	}
	var t *duplicateFilter
	var fences []core.Fence
	rep.openPublishGate(r, func(held []catchup.PendingPublish) {
		fences = rep.setFencesAfterTransfer(from.Leader)
		// Drop all publishes if forwarding did not finish, or if this replica does not lead in the very next term.
		// Another leader may then have stored them, and also those that are still under way.
		if r.step != catchup.StepLastPublishes || rep.streamTerm != from.Term+1 {
			rep.raiseFences(fences)
			rep.stateMachine.DropQueuedPublishes()
			rep.fences.fencedTerm = 0
			return
		}
		t = newDuplicateFilter(r.forwarded.list)
		rep.gate.duplicates = append(rep.gate.duplicates, t)
		rep.stateMachine.RequeuePublishes(append(r.forwarded.takeAll(), slices.DeleteFunc(held, func(p catchup.PendingPublish) bool { return t.consumeDuplicate(&p) })...))
	})
	acc.PingRoutesAndHubsAndWait(duplicateTimeout)
	rep.awaitSignal(nil, time.After(duplicateMargin))
	rep.raiseFences(fences) // they take the filter's place for a duplicate that comes even later
	_ = rep.Stream.Inspect(func() {
		rep.gate.withLock(func() {
			rep.gate.duplicates = slices.DeleteFunc(rep.gate.duplicates, func(x *duplicateFilter) bool { return x == t })
			rep.removeIdlePublishGate()
		})
	})
}

// isIncomingLeader reports whether this replica is the successor in a leadership transfer that is in progress.
func (g *publishGate) isIncomingLeader() (yes bool) {
	g.withLock(func() { yes = g.forwarding != nil && !g.forwarding.isOutgoingLeader })
	return yes
}

// awaitForwardedPublishes waits until the leader has forwarded all publishes that it held back, and reports whether
// that succeeded. The timeout applies to each protocol step separately, because the number of steps depends on how much
// was published.
func (rep *Replica) awaitForwardedPublishes(r *leaderTransferState) bool {
	step := catchup.StepMorePublishes
	for step == catchup.StepMorePublishes && rep.awaitSignal(r.stepReceived, time.After(forwardTimeout)) {
		rep.gate.withLock(func() { step = r.step })
	}
	return step == catchup.StepLastPublishes
}

// holdAsIncomingLeader subscribes the successor for the given term to the stream's subjects, and makes it hold publishes back. It
// runs on the stream's goroutine.
//
// A replica that already acts as the leader takes no part in the transfer. If it was elected while the announcement was delayed,
// it may have stored the publishes that will be forwarded. If it has yet to learn that it was deposed, it has no fence against
// those that the announcing leader has stored.
func (rep *Replica) holdAsIncomingLeader(r *leaderTransferState, term uint64) {
	if r.termWhenAnnounced = rep.streamTerm; rep.streamTerm != 0 {
		return
	}
	rep.stateMachine.SetPublishInterceptor(rep.gate.intercept)
	// The leader may have stored what was sent until now.
	rep.gate.withLock(func() { r.held.takeAll() })
	rep.fenceForTerm(term)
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
		if r := rep.gate.forwarding; r != nil {
			subs, r.subs = r.subs, nil
		}
	})
	return rep.filterStreamSubscriptions(subs)
}

// beginIncomingTransfer handles StepAnnounceTransfer by starting the successor's side of a leadership transfer. It returns false if
// the stream is not running yet, or if another transfer is in progress.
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
