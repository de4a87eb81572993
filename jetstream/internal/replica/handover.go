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

// An orderly change of leader costs no publish, because the stream's subjects always have a
// subscriber, and what comes meanwhile is relayed: [JC-40] [JC-92] [JC-93]
//
//  1. The leader holds publishes instead of storing them, tells its successor, and hands over.
//  2. The successor subscribes, holds publishes too, and says when all servers know of that.
//  3. The former leader waits for what is on its way, unsubscribes, and passes on what it has held.
//  4. The successor stores that, and then what it has held itself, except for twins (gate.go).
//
// So the publishes of one client keep their order. No step is repeated, and a successor that misses
// one drops all that it holds: a failure leaves publishes unanswered, but stores none twice.

const (
	// routePatience is how long a step waits for a server that does not answer on its routes.
	routePatience = 500 * time.Millisecond
	// relayPatience is how long a leader and its successor wait for each other.
	relayPatience = 3 * time.Second
	// relayBytes is roughly how much is passed on in one step.
	relayBytes = 512 << 10
)

var errBusy = errors.New("the stream has too much to do to hand over")

// HandOver transfers leadership to the named server or, if server is empty, to the one with the
// longest log, once the copies know of everything that this one has delivered.
func (m *Member) HandOver(server string) error {
	if !m.Leadership().Leads {
		return raft.ErrNotLeader
	}
	begun := make(chan error, 1)
	m.givers.Add(1)
	m.Stream.Env.Broker.Go("stream hands over", func() { m.giveLead(server, begun) })
	select {
	case err := <-begun:
		return err
	case <-time.After(handOverPatience):
		return errBusy
	}
}

// Resign implements quorum.Resigner.
func (m *Member) Resign() { m.ResignTo("") }

// ResignTo is HandOver without waiting. It does nothing while an earlier call is at work.
func (m *Member) ResignTo(server string) {
	if m.resigning.Swap(true) {
		return
	}
	m.givers.Add(1)
	m.Stream.Env.Broker.Go("stream hands over", func() {
		defer m.resigning.Store(false)
		m.giveLead(server, make(chan error, 1))
	})
}

// Stay implements quorum.Resigner.
func (m *Member) Stay() {
	m.runInTurn(true, func() error {
		m.gate.noteSettled()
		return nil
	})
}

// giveLead is the leader's part. begun gets whether the group has begun to hand over.
func (m *Member) giveLead(server string, begun chan<- error) {
	defer m.givers.Add(-1)
	led := m.Leadership()
	select {
	case m.relaying <- struct{}{}:
	case <-m.Stream.Quit():
		begun <- raft.ErrNotLeader
		return
	}
	if led.Leads && m.Leadership() != led { // an earlier call has done it
		<-m.relaying
		begun <- nil
		return
	}
	r, successor := m.newRelay(rand.Uint64(), true), m.chooseSuccessor(server)
	term := uint64(0)
	if successor != "" {
		m.awaitTurn(func() { term = m.closeGate(r) })
	}
	if term == 0 || !m.sendStep(successor, &catchup.Relay{Step: catchup.StepExpect, ID: r.id, Leader: m.opt.Server, Term: term}) {
		m.resumeStoring(r, term)        // without a relay, as to an earlier version
		_ = m.Stream.Inspect(func() {}) // what was held is stored first
		begun <- m.transferLead(server)
		return
	}
	err := m.transferLead(successor)
	if begun <- err; err == nil {
		m.await(r.settled, nil)
	}
	stays := false
	if m.awaitTurn(func() { stays = m.lead == term }); stays {
		m.resumeStoring(r, term)
		m.sendStep(successor, &catchup.Relay{Step: catchup.StepCancel, ID: r.id})
		return
	}
	m.await(r.heard, time.After(relayPatience))
	m.Stream.Env.Broker.AwaitRoutes(routePatience)
	m.unsubscribe(r)
	_ = m.Stream.Inspect(func() {}) // the inbox has passed the gate
	m.passOn(successor, r.id, m.openGate(r, nil))
}

// chooseSuccessor returns the voter with the longest log, among those on a server if one is named.
// It returns "" if none can be reached.
func (m *Member) chooseSuccessor(server string) string {
	var best raft.Copy
	for _, c := range m.Copies() {
		if c.Role&raft.Voter != 0 && !c.Gone && (server == "" || c.Server == server) && (best.Server == "" || c.Lag < best.Lag) {
			best = c
		}
	}
	return best.Server
}

// transferLead has the group begin to hand over.
func (m *Member) transferLead(server string) error {
	done := make(chan error, 1)
	queued := m.Stream.RunBetweenTurns(false, func() {
		m.copy.HandOver(func() error {
			err := m.runOnGroups(func() error {
				if m.group == nil || m.term == 0 {
					return raft.ErrNotLeader
				}
				return m.group.HandOver(server)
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
	case <-m.Stream.Quit():
		return raft.ErrNotLeader
	}
}

// resumeStoring ends a relay whose leader stores what it has held itself, if it still leads in term.
func (m *Member) resumeStoring(r *relay, term uint64) {
	m.openGate(r, func(held []catchup.Publish) {
		if term != 0 && m.lead == term {
			m.copy.PutBack(held)
		}
	})
}

// passOn sends the successor what this copy has held.
func (m *Member) passOn(successor string, id uint64, held []catchup.Publish) {
	for {
		n := 0
		for size := 0; n < len(held) && size < relayBytes; n++ {
			size += held[n].Size()
		}
		step := &catchup.Relay{Step: catchup.StepMore, ID: id, Publishes: held[:n]}
		if held = held[n:]; len(held) == 0 {
			step.Step = catchup.StepLast
		}
		if !m.sendStep(successor, step) || len(held) == 0 {
			return
		}
	}
}

// keepSubscriptions keeps a leader that hands over subscribed to the stream's subjects when it begins to
// follow. It runs on the stream's goroutine.
func (m *Member) keepSubscriptions() {
	m.gate.change(func() {
		if r := m.gate.relay; r != nil && r.gives {
			r.subs = append(r.subs, m.keepSubjects(m.Stream.TakeSubscriptions())...)
		}
	})
}

// keepSubjects returns the subscriptions that are to the stream's subjects, and ends the others.
func (m *Member) keepSubjects(subs []*core.Subscription) []*core.Subscription {
	return slices.DeleteFunc(subs, func(sub *core.Subscription) bool {
		other := !slices.Contains(m.Stream.Config().Subjects, sub.Subject())
		if other {
			m.Stream.Env.Account.Unhandle(sub)
		}
		return other
	})
}
