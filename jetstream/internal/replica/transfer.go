package replica

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A leadership transfer loses no message, because the subjects of the stream and of its consumers always have a
// subscriber, and what arrives during the transfer is forwarded: [JC-40] [JC-92] [JC-93] [JC-122]
//
//  1. The leader has the servers number the messages of its account. It then holds publishes, pulls and
//     acknowledgements back, notifies its successor, and starts the Raft transfer.
//  2. The successor sets a fence (fence.go), subscribes and holds messages back too. It reports to the leader when all
//     servers know of its subscriptions.
//  3. The former leader waits for messages in flight, unsubscribes, and forwards its held messages and its waiting
//     pulls.
//  4. The successor takes over the pulls. It processes the forwarded messages, and then its own held messages, except
//     for duplicates of the forwarded ones (duplicates.go). Only now do its consumers deliver.
//
// So the publishes of one client keep their order. No step is retried, and a successor that misses a step drops all
// its held publishes. A failure therefore leaves publishes unacknowledged, but never stores one twice. The replica that
// is left with pulls ends them, once the stream has a leader that serves the next ones. [JC-123]

const (
	// transferTimeout is how long a step-down waits for its Raft transfer to begin.
	transferTimeout = 2 * time.Second
	// routeTimeout is how long a step of the transfer waits for a round trip on the routes to other servers.
	routeTimeout = 500 * time.Millisecond
	// serialsTimeout is how long a leader waits for each round trip of a request for serial numbers.
	serialsTimeout = routeTimeout / 2
	// forwardTimeout is how long a leader and its successor wait for each other's next step.
	forwardTimeout = 3 * time.Second
	// consumersTimeout is how long a replica waits for another leader to open the consumers. A successor may be waiting
	// for the next step meanwhile.
	consumersTimeout = forwardTimeout - 2*routeTimeout
	// forwardChunkBytes is the approximate size of what is forwarded in one request.
	forwardChunkBytes = 512 << 10
	// heldMessageOverheadBytes is what the encoding adds to a small message.
	heldMessageOverheadBytes = 32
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
	rep.Stream.Env.Broker.Go("stream transfers leadership", func() {
		defer rep.endOutgoingTransfer()
		rep.runOutgoingTransfer(server, begun)
	})
	select {
	case err := <-begun:
		return err
	case <-time.After(transferTimeout):
		return errBusy
	}
}

// PrepareTransfer implements raft.LeadershipTransferPreparer.
func (rep *Replica) PrepareTransfer() { rep.PrepareTransferTo("") }

// PrepareTransferTo is like TransferLeadership, but does not wait, and chooses another server if the named one does not
// respond. It does nothing while the transfer from an earlier call is still in progress. A server may call it for all
// its streams at once.
func (rep *Replica) PrepareTransferTo(server string) {
	if rep.transferring.Swap(true) {
		return
	}
	rep.outgoingTransfers.Add(1)
	rep.Stream.Env.Broker.Go("stream transfers leadership", func() {
		defer rep.endOutgoingTransfer()
		defer rep.transferring.Store(false)
		release := rep.pacer().admit(rep.Stream.Stopping())
		if release == nil {
			return
		}
		defer release()
		if server != "" && bestSuccessor(rep.ListSuccessors(), server) == "" {
			server = ""
		}
		rep.runOutgoingTransfer(server, make(chan error, 1))
	})
}

func (rep *Replica) endOutgoingTransfer() {
	rep.outgoingTransfers.Add(-1)
	rep.changed.Notify()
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
	var term uint64
	var reply catchup.Response
	if successor != "" {
		rep.awaitSerials()
		rep.runBetweenTurnsAndWait(func() { term = rep.closeGate(r) })
	}
	if term != 0 {
		reply = rep.sendTransferMessage(successor,
			&catchup.LeaderTransferMessage{Step: catchup.StepAnnounceTransfer, ID: r.id, Leader: rep.opt.Server, Term: term})
	}
	if term != 0 && !reply.Accepted {
		// Nothing can be forwarded, for example because the successor does not respond. Choose again, because it may
		// have become unreachable meanwhile.
		rep.resumeStoringPublishes(r, term)
		successor = rep.chooseSuccessor(server)
	}
	err := errNoSuccessor
	if successor != "" {
		err = rep.startRaftTransfer(successor)
	}
	result <- err
	if err == nil && term != 0 {
		rep.awaitSignal(r.leaderDecided, nil)
	}
	if rep.cancelIfStillLeader(r, term) {
		if reply.Accepted {
			rep.sendTransferMessage(successor, &catchup.LeaderTransferMessage{Step: catchup.StepCancel, ID: r.id})
		}
		return
	}
	rep.finishOutgoingTransfer(r, successor, &reply)
}

// awaitSerials returns when the messages that the stream has yet to process have serial numbers. It does not wait for a
// link that is overdue.
func (rep *Replica) awaitSerials() {
	rep.awaitSignal(rep.pacer().joinSerials(rep.Stream.Env.Account), nil)
	rep.drainInbox()
}

// cancelIfStillLeader ends a transfer that has not begun, or that has left this replica the leader in the given term.
// It reports whether that was the case.
func (rep *Replica) cancelIfStillLeader(r *leaderTransferState, term uint64) (isCanceled bool) {
	rep.runBetweenTurnsAndWait(func() {
		isCanceled = term == 0 || rep.streamTerm == term
		if isCanceled {
			rep.stateMachine.Requeue(rep.openGate(r))
		}
	})
	if isCanceled {
		rep.endTransfer(r)
	}
	return isCanceled
}

// finishOutgoingTransfer passes on what a former leader has held back. reply is the successor's response to the
// announcement.
func (rep *Replica) finishOutgoingTransfer(r *leaderTransferState, successor string, reply *catchup.Response) {
	var consumers stream.Handover
	rep.gate.withLock(func() { consumers = r.consumers })
	if reply.Accepted {
		rep.awaitSignal(r.stepReceived, time.After(forwardTimeout))
	} else {
		rep.Stream.AwaitConsumers(consumers, consumersTimeout) // until then, only this server subscribes for them
	}
	rep.pingLinks(successor)
	rep.unsubscribe(r)
	rep.drainInbox()
	var held []catchup.HeldMessage
	rep.runBetweenTurnsAndWait(func() { held = rep.openGate(r) })
	held = append(held, rep.endTransfer(r)...)
	if !reply.Accepted {
		rep.Stream.Redirect(consumers, held)
		return
	}
	parts, isEncoded := consumers.Encode()
	switch {
	case !rep.forward(successor, r.id, held, parts):
		rep.redirect(consumers, held)
	case !isEncoded:
		rep.redirect(consumers, nil)
	}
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

// ListSuccessors is like ListReplicas, but first pings the routes. A member whose server does not respond counts as
// unreachable, unless no other can lead. A frozen server looks online for longer than the stream may wait for it.
// [JC-127]
func (rep *Replica) ListSuccessors() []raft.Progress {
	rep.pingRoutes(routeTimeout)
	all := rep.ListReplicas()
	list := slices.Clone(all)
	for i := range list {
		list[i].Unreachable = list[i].Unreachable || rep.Stream.Env.Broker.IsRouteOverdue(list[i].Server, routeTimeout)
	}
	if bestSuccessor(list, "") == "" {
		return all
	}
	return list
}

// chooseSuccessor returns the server of the reachable voter with the longest log, or "" if there is none. If server
// is not empty, only that server is considered.
func (rep *Replica) chooseSuccessor(server string) string {
	if server == "" {
		return bestSuccessor(rep.ListSuccessors(), "")
	}
	return bestSuccessor(rep.ListReplicas(), server)
}

func bestSuccessor(replicas []raft.Progress, server string) string {
	var best raft.Progress
	for _, c := range replicas {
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

// resumeStoringPublishes makes an outgoing leader store publishes again, and returns when it has stored the held ones.
// They are dropped if it no longer leads in the given term.
func (rep *Replica) resumeStoringPublishes(r *leaderTransferState, term uint64) {
	rep.runBetweenTurnsAndWait(func() {
		var publishes []catchup.HeldMessage
		rep.gate.withLock(func() {
			publishes, r.held.list = splitMessages(r.held.list)
			r.storesPublishes = true
		})
		if rep.streamTerm == term {
			rep.stateMachine.Requeue(publishes)
		}
	})
	rep.drainInbox()
}

// forward sends the successor the held messages and the encoded consumers, and reports whether it has accepted all.
func (rep *Replica) forward(successor string, id uint64, held []catchup.HeldMessage, consumers []json.RawMessage) bool {
	for {
		step, size := &catchup.LeaderTransferMessage{Step: catchup.StepMore, ID: id}, 0
		for ; len(consumers) > 0 && size < forwardChunkBytes; consumers = consumers[1:] {
			step.Consumers, size = append(step.Consumers, consumers[0]), size+len(consumers[0])
		}
		for ; len(held) > 0 && size < forwardChunkBytes; held = held[1:] {
			step.Messages, size = append(step.Messages, held[0]), size+held[0].Size()+heldMessageOverheadBytes
		}
		if len(consumers)+len(held) == 0 {
			step.Step = catchup.StepLast
		}
		isAccepted := rep.sendTransferMessage(successor, step).Accepted
		if !isAccepted || step.Step == catchup.StepLast {
			return isAccepted
		}
	}
}

// handOverIfOutgoingLeader keeps the subscriptions and the waiting pulls of an outgoing leader that is about to follow.
// It runs on the stream's goroutine.
func (rep *Replica) handOverIfOutgoingLeader() {
	var r *leaderTransferState
	rep.gate.withLock(func() { r = rep.gate.forwarding })
	if r == nil || !r.isOutgoingLeader || r.hasHandedOver {
		return
	}
	r.hasHandedOver = true
	consumers, subs := rep.stateMachine.HandOver()
	if r.storesPublishes { // nobody would get them, and "no responders" makes their clients retry
		rep.removeHandlers(subs)
		subs = nil
	}
	rep.gate.withLock(func() { r.consumers, r.subs = consumers, subs })
}
