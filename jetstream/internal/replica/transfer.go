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

// A leadership transfer loses no publish, because the stream's subjects always have a subscriber, and
// publishes that arrive meanwhile are forwarded: [JC-40] [JC-92] [JC-93]
//
//  1. The leader holds publishes instead of storing them, tells its successor, and starts the transfer.
//  2. The successor subscribes, holds publishes too, and reports when all servers know of that.
//  3. The former leader waits for publishes in flight, unsubscribes, and forwards what it has held.
//  4. The successor stores that, and then what it has held itself, except for twins (gate.go).
//
// So the publishes of one client keep their order. No step is repeated, and a successor that misses
// one drops all that it holds: a failure leaves publishes unanswered, but stores none twice.

const (
	// routeTimeout is how long a step waits for a server that does not answer on its routes.
	routeTimeout = 500 * time.Millisecond
	// forwardTimeout is how long a leader and its successor wait for each other's next step.
	forwardTimeout = 3 * time.Second
	// forwardBytes is roughly how much is forwarded in one step.
	forwardBytes = 512 << 10
)

var errBusy = errors.New("the stream has too much to do to hand over")

// TransferLeadership transfers leadership to the named server or, if server is empty, to the one with the
// longest log, once the replicas know of everything that this one has delivered.
func (rep *Replica) TransferLeadership(server string) error {
	if !rep.Leadership().Leads {
		return raft.ErrNotLeader
	}
	begun := make(chan error, 1)
	rep.givers.Add(1)
	rep.Stream.Env.Broker.Go("stream transfers leadership", func() { rep.giveLead(server, begun) })
	select {
	case err := <-begun:
		return err
	case <-time.After(transferTimeout):
		return errBusy
	}
}

// PrepareTransfer implements raft.Transferrer.
func (rep *Replica) PrepareTransfer() { rep.PrepareTransferTo("") }

// PrepareTransferTo is TransferLeadership without waiting. It does nothing while an earlier call is at work.
func (rep *Replica) PrepareTransferTo(server string) {
	if rep.transferring.Swap(true) {
		return
	}
	rep.givers.Add(1)
	rep.Stream.Env.Broker.Go("stream transfers leadership", func() {
		defer rep.transferring.Store(false)
		rep.giveLead(server, make(chan error, 1))
	})
}

// CancelTransfer implements raft.Transferrer.
func (rep *Replica) CancelTransfer() {
	rep.runInTurn(true, func() error {
		rep.gate.noteSettled()
		return nil
	})
}

// giveLead runs the leader's side of a transfer. begun receives nil once the Raft transfer has begun, or the
// error.
func (rep *Replica) giveLead(server string, begun chan<- error) {
	defer rep.givers.Add(-1)
	led := rep.Leadership()
	select {
	case rep.forwarding <- struct{}{}:
	case <-rep.Stream.Quit():
		begun <- raft.ErrNotLeader
		return
	}
	if led.Leads && rep.Leadership() != led { // an earlier call has done it
		<-rep.forwarding
		begun <- nil
		return
	}
	r, successor := rep.newForwarding(rand.Uint64(), true), rep.chooseSuccessor(server)
	term := uint64(0)
	if successor != "" {
		rep.awaitTurn(func() { term = rep.closeGate(r) })
	}
	if term == 0 || !rep.sendStep(successor, &catchup.Forwarding{Step: catchup.StepExpect, ID: r.id, Leader: rep.opt.Server, Term: term}) {
		rep.resumeStoring(r, term)        // no forwarding, as with an earlier version
		_ = rep.Stream.Inspect(func() {}) // what was held is stored first
		begun <- rep.transferLead(server)
		return
	}
	err := rep.transferLead(successor)
	if begun <- err; err == nil {
		rep.await(r.settled, nil)
	}
	stays := false
	if rep.awaitTurn(func() { stays = rep.lead == term }); stays {
		rep.resumeStoring(r, term)
		rep.sendStep(successor, &catchup.Forwarding{Step: catchup.StepCancel, ID: r.id})
		return
	}
	rep.await(r.heard, time.After(forwardTimeout))
	rep.Stream.Env.Broker.AwaitRoutes(routeTimeout)
	rep.unsubscribe(r)
	_ = rep.Stream.Inspect(func() {}) // the inbox has passed the gate
	rep.forwardHeld(successor, r.id, rep.openGate(r, nil))
}

// chooseSuccessor returns the voter with the longest log, among those on a server if one is named.
// It returns "" if none can be reached.
func (rep *Replica) chooseSuccessor(server string) string {
	var best raft.Progress
	for _, c := range rep.Progress() {
		if c.Role&raft.Voter != 0 && !c.Gone && (server == "" || c.Server == server) && (best.Server == "" || c.Lag < best.Lag) {
			best = c
		}
	}
	return best.Server
}

// transferLead starts the group's leadership transfer.
func (rep *Replica) transferLead(server string) error {
	done := make(chan error, 1)
	queued := rep.Stream.RunBetweenTurns(false, func() {
		rep.machine.BeginTransfer(func() error {
			err := rep.runOnGroups(func() error {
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
	case <-rep.Stream.Quit():
		return raft.ErrNotLeader
	}
}

// resumeStoring ends a forwarding, and stores the held publishes here if this replica still leads in term.
func (rep *Replica) resumeStoring(r *forwarding, term uint64) {
	rep.openGate(r, func(held []catchup.Publish) {
		if term != 0 && rep.lead == term {
			rep.machine.PutBack(held)
		}
	})
}

// forwardHeld sends the successor the publishes that this replica has held.
func (rep *Replica) forwardHeld(successor string, id uint64, held []catchup.Publish) {
	for {
		n := 0
		for size := 0; n < len(held) && size < forwardBytes; n++ {
			size += held[n].Size()
		}
		step := &catchup.Forwarding{Step: catchup.StepMore, ID: id, Publishes: held[:n]}
		if held = held[n:]; len(held) == 0 {
			step.Step = catchup.StepLast
		}
		if !rep.sendStep(successor, step) || len(held) == 0 {
			return
		}
	}
}

// keepSubscriptions keeps an outgoing leader subscribed to the stream's subjects when it begins to follow. It
// runs on the stream's goroutine.
func (rep *Replica) keepSubscriptions() {
	rep.gate.change(func() {
		if r := rep.gate.forwarding; r != nil && r.isLeader {
			r.subs = append(r.subs, rep.keepSubjects(rep.Stream.TakeSubscriptions())...)
		}
	})
}

// keepSubjects returns the subscriptions that are to the stream's subjects, and ends the others.
func (rep *Replica) keepSubjects(subs []*core.Subscription) []*core.Subscription {
	return slices.DeleteFunc(subs, func(sub *core.Subscription) bool {
		other := !slices.Contains(rep.Stream.Config().Subjects, sub.Subject())
		if other {
			rep.Stream.Env.Account.Unhandle(sub)
		}
		return other
	})
}
