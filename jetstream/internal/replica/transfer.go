package replica

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// A leadership transfer loses no publish, because the stream's subjects always have a subscriber, and publishes that
// arrive during the transfer are forwarded: [JC-40] [JC-92] [JC-93]
//
//  1. The leader holds publishes back instead of storing them, notifies its successor, and starts the
//     Raft transfer.
//  2. The successor sets a fence (fence.go), subscribes and holds publishes back too. It reports to the leader when all servers
//     know of its subscriptions.
//  3. The former leader waits for publishes in flight, unsubscribes, and forwards its held publishes.
//  4. The successor stores the forwarded publishes, and then its own held publishes, except for
//     duplicates of the forwarded ones (gate.go).
//
// So the publishes of one client keep their order. No step is retried, and a successor that misses a step drops all
// its held publishes. A failure therefore leaves publishes unacknowledged, but never stores one twice.

const (
	// routeTimeout is how long a step of the transfer waits for a round trip on the routes to other servers.
	routeTimeout = 500 * time.Millisecond
	// forwardTimeout is how long a leader and its successor wait for each other's next step.
	forwardTimeout = 3 * time.Second
	// forwardChunkBytes is the approximate size of the publishes that are forwarded in one request.
	forwardChunkBytes = 512 << 10
)

var errBusy = errors.New("the stream is too busy to transfer leadership")

// TransferLeadership transfers leadership to the named server or, if server is empty, to the voter with the longest
// log. The transfer begins only after all of this leader's consumer deliveries have been proposed to the group.
func (rep *Replica) TransferLeadership(server string) error {
	if !rep.Leadership().Leads {
		return raft.ErrNotLeader
	}
	begun := make(chan error, 1)
	rep.outgoingTransfers.Add(1)
	rep.Stream.Env.Broker.Go("stream transfers leadership", func() { rep.runOutgoingTransfer(server, begun) })
	select {
	case err := <-begun:
		return err
	case <-time.After(transferTimeout):
		return errBusy
	}
}

// PrepareTransfer implements raft.LeadershipTransferPreparer.
func (rep *Replica) PrepareTransfer() { rep.PrepareTransferTo("") }

// PrepareTransferTo is like TransferLeadership, but does not wait. It does nothing while the transfer from an earlier
// call is still in progress.
func (rep *Replica) PrepareTransferTo(server string) {
	if rep.transferring.Swap(true) {
		return
	}
	rep.outgoingTransfers.Add(1)
	rep.Stream.Env.Broker.Go("stream transfers leadership", func() {
		defer rep.transferring.Store(false)
		rep.runOutgoingTransfer(server, make(chan error, 1))
	})
}

// CancelTransfer implements raft.LeadershipTransferPreparer.
func (rep *Replica) CancelTransfer() {
	rep.queueOnStreamGoroutine(true, func() error {
		rep.gate.signalLeaderDecided()
		return nil
	})
}

// runOutgoingTransfer runs the outgoing leader's side of a leadership transfer. It sends one value on the result
// channel: nil once the Raft transfer has started, or the error that prevented the start.
func (rep *Replica) runOutgoingTransfer(server string, result chan<- error) {
	defer rep.changed.Notify()
	defer rep.outgoingTransfers.Add(-1)
	led := rep.Leadership()
	select {
	case rep.transferSlot <- struct{}{}:
	case <-rep.Stream.Stopping():
		result <- raft.ErrNotLeader
		return
	}
	// If leadership changed while this call waited for the semaphore, an earlier call has already done the transfer.
	if led.Leads && rep.Leadership() != led {
		<-rep.transferSlot
		result <- nil
		return
	}
	r, successor := rep.newLeaderTransferState(rand.Uint64(), true), rep.chooseSuccessor(server)
	term := uint64(0)
	if successor != "" {
		rep.runBetweenTurnsAndWait(func() { term = rep.closePublishGate(r) })
	}
	if term == 0 || !rep.sendTransferMessage(successor, &catchup.LeaderTransferMessage{Step: catchup.StepAnnounceTransfer, ID: r.id, Leader: rep.opt.Server, Term: term}) {
		// Publishes cannot be forwarded, for example because the successor does not respond. Transfer leadership
		// without forwarding them.
		rep.resumeStoringPublishes(r, term)
		// Inspect acts as a barrier: the publishes that were held back are stored before the transfer begins.
		_ = rep.Stream.Inspect(func() {})
		// Choose again, because the successor may have become unreachable meanwhile.
		if successor = rep.chooseSuccessor(server); successor == "" {
			result <- errNoSuccessor
		} else {
			result <- rep.startRaftTransfer(successor)
		}
		return
	}
	err := rep.startRaftTransfer(successor)
	if result <- err; err == nil {
		rep.awaitSignal(r.leaderDecided, nil)
	}
	stays := false
	if rep.runBetweenTurnsAndWait(func() { stays = rep.streamTerm == term }); stays {
		rep.resumeStoringPublishes(r, term)
		rep.sendTransferMessage(successor, &catchup.LeaderTransferMessage{Step: catchup.StepCancel, ID: r.id})
		return
	}
	rep.awaitSignal(r.stepReceived, time.After(forwardTimeout))
	rep.Stream.Env.Account.PingRoutesAndHubsAndWait(routeTimeout)
	rep.unsubscribe(r)
	// Wait until the stream has drained its input queue, so that the publishes in it are forwarded too.
	_ = rep.Stream.Inspect(func() {})
	rep.forwardHeldPublishes(successor, r.id, rep.openPublishGate(r, nil))
}

var errNoSuccessor = errors.New("no other replica can lead")

// ListReplicas is like Progress, but a member whose replica is not open counts as unreachable. It is not current, and a
// transfer to it would stop the stream until it times out. [JC-41]
func (rep *Replica) ListReplicas() []raft.Progress {
	list := rep.Progress()
	for i := range list {
		list[i].Unreachable = list[i].Unreachable || rep.opt.LacksReplica(list[i].Server)
	}
	return list
}

// chooseSuccessor returns the server of the reachable voter with the longest log, or "" if there is none. If server
// is not empty, only that server is considered.
func (rep *Replica) chooseSuccessor(server string) string {
	var best raft.Progress
	for _, c := range rep.ListReplicas() {
		isCandidate := c.Role&raft.Voter != 0 && !c.Unreachable && !c.IsUnready && (server == "" || c.Server == server)
		if isCandidate && (best.Server == "" || c.Lag < best.Lag) {
			best = c
		}
	}
	return best.Server
}

// startRaftTransfer starts the Raft leadership transfer, once the stream has proposed all outstanding changes,
// including its consumers' deliveries.
func (rep *Replica) startRaftTransfer(server string) error {
	done := make(chan error, 1)
	queued := rep.Stream.RunBetweenTurns(false, func() {
		rep.stateMachine.BeginLeadershipTransfer(func() error {
			err := rep.runOnRaftGoroutine(func() error {
				if rep.group == nil || rep.term == 0 {
					return raft.ErrNotLeader
				}
				return rep.group.TransferLeadership(server)
			})
			done <- err
			return err
		})
	})
	if !queued {
		return errBusy
	}
	select {
	case err := <-done:
		return err
	case <-rep.Stream.Stopping():
		return raft.ErrNotLeader
	}
}

// resumeStoringPublishes stops holding publishes back. If this replica still leads in the given term, the held
// publishes are requeued for the local stream; otherwise they are dropped.
func (rep *Replica) resumeStoringPublishes(r *leaderTransferState, term uint64) {
	rep.openPublishGate(r, func(held []catchup.PendingPublish) {
		if term != 0 && rep.streamTerm == term {
			rep.stateMachine.RequeuePublishes(held)
		}
	})
}

// forwardHeldPublishes sends the successor the publishes that this replica has held back.
func (rep *Replica) forwardHeldPublishes(successor string, id uint64, held []catchup.PendingPublish) {
	for {
		n := 0
		for size := 0; n < len(held) && size < forwardChunkBytes; n++ {
			size += held[n].Size()
		}
		step := &catchup.LeaderTransferMessage{Step: catchup.StepMorePublishes, ID: id, Publishes: held[:n]}
		if held = held[n:]; len(held) == 0 {
			step.Step = catchup.StepLastPublishes
		}
		if !rep.sendTransferMessage(successor, step) || len(held) == 0 {
			return
		}
	}
}

// keepSubsIfOutgoingLeader keeps an outgoing leader subscribed to the stream's subjects when it begins to follow. It
// runs on the stream's goroutine.
func (rep *Replica) keepSubsIfOutgoingLeader() {
	rep.gate.withLock(func() {
		if r := rep.gate.forwarding; r != nil && r.isOutgoingLeader {
			r.subs = append(r.subs, rep.filterStreamSubscriptions(rep.Stream.TakeSubscriptions())...)
		}
	})
}

// filterStreamSubscriptions returns the subscriptions in subs whose subject is one of the stream's configured subjects.
// It unsubscribes the others.
func (rep *Replica) filterStreamSubscriptions(subs []*core.Subscription) []*core.Subscription {
	return slices.DeleteFunc(subs, func(sub *core.Subscription) bool {
		other := !slices.Contains(rep.Stream.Config().Subjects, sub.Subject())
		if other {
			rep.Stream.Env.Account.RemoveHandler(sub)
		}
		return other
	})
}
