package stream

import (
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/trace"
)

// A stream is closed and opened again when it gains or loses its Raft group, or moves from memory to disk. Its clients
// do not notice: its subscriptions stay, their messages wait in an inbox of their own, and the new Stream takes over
// both. [JC-124]

// maxResumeWait is how long a publish that is to be acknowledged may wait for the new Stream. Its client gives up after
// five seconds, and may publish it again. Other messages wait for as long as it takes, because nobody repeats them.
const maxResumeWait = 4 * time.Second

// Suspension stands in for a stream from Stream.Suspend until its successor serves. Any goroutine may use it.
type Suspension struct {
	// Immutable after construction.
	streamID string
	entrance *entrance
	waiting  *inbox

	mu          sync.Mutex           // guards the fields below
	stream      *Stream              // the suspended stream; nil once the suspension has ended
	subjectSubs []*core.Subscription // until the successor takes them
	otherSubs   []*core.Subscription // for consumers and direct gets
	consumers   Handover
}

// Suspend makes a leader finish the input that it has, call last on its goroutine, and take no more. It returns when
// all that is committed. The caller then closes the stream, and either calls Succeed on a new Stream, or abandons the
// suspension.
func (s *Stream) Suspend(last func()) *Suspension {
	u := &Suspension{streamID: s.ID, entrance: s.entrance, waiting: newInbox(s.Env.MaxBufferedMsgs, s.Env.MaxBufferedBytes), stream: s}
	u.otherSubs, u.subjectSubs = s.SubscribeForConsumers(), s.takeSubscriptions(isForPublishes)
	u.otherSubs = append(u.otherSubs, s.takeSubscriptions(isForDirectGets)...)
	s.isRelocated.Store(true)
	committed := make(chan struct{})
	isQueued := s.inbox.closeInto(u.waiting, inboxItem{kind: itemCall, call: func() {
		last()
		for _, src := range s.sources {
			src.StopKeepingOriginConsumer()
		}
		s.mustCommit = s.IsLeader()
		s.sources = nil
		s.holdsDeliveries = true
		s.sourceCount.Store(0)
		u.consumers = s.handOverConsumers()
		s.AfterTurn(func(error) { close(committed) })
	}})
	if isQueued {
		select {
		case <-committed:
		case <-s.done:
		}
	}
	return u
}

// Succeed makes s the successor of a suspended stream, unless that is another stream or the suspension has ended. Call
// it before Open. u may be nil.
func (s *Stream) Succeed(u *Suspension) {
	if u.isActive() && u.streamID == s.ID {
		s.suspension, s.entrance = u, u.entrance
	}
}

// Succeeds reports whether Succeed has left it to s to end the suspension u.
func (s *Stream) Succeeds(u *Suspension) bool { return s.suspension == u }

// IsResuming reports whether this replica is about to get the messages of a suspended stream. Nobody else has served
// the stream since, so the replica needs no fence of its own.
func (sm *StateMachine) IsResuming() bool { return sm.stream.suspension.isActive() }

// AbandonSuspension gives up the messages of the stream that s succeeds, if there are any. Call it on the stream's
// goroutine.
func (s *Stream) AbandonSuspension() {
	if s.suspension.Abandon() {
		s.entrance.stream.Store(s)
	}
}

// limitSuspension tells the clients of the waiting pulls to pull again if s has not resumed the suspension in time, as
// when a replica waits for a second one.
func (s *Stream) limitSuspension() {
	u := s.suspension
	if u == nil {
		return
	}
	endPulls := func() {
		u.mu.Lock()
		consumers := u.consumers
		u.consumers = Handover{}
		u.mu.Unlock()
		s.Redirect(consumers, nil)
	}
	time.AfterFunc(maxResumeWait, func() { s.Enqueue(endPulls) })
}

// resumeSuspension takes over the pulls and the waiting messages of the stream that s succeeds.
func (s *Stream) resumeSuspension() {
	u := s.suspension
	old, consumers, subs := u.end()
	if old == nil {
		return
	}
	s.takeOverConsumers(consumers)
	u.waiting.closeInto(s.inbox)
	s.inbox.pushFront(slices.DeleteFunc(u.waiting.takeAll(turnInput{}).items, func(it inboxItem) bool {
		isLate := it.kind == itemPublish && len(it.reply) > 0 && !s.Config().NoAck && mono.Since(it.arrived) > maxResumeWait
		if isLate {
			s.dropSuspendedPublish(s.publisher, &it)
		}
		return isLate
	}))
	s.entrance.stream.Store(s)
	s.removeHandlers(subs)
}

// Abandon ends a suspension that no stream will resume, and reports whether it was still active. The waiting publishes
// get no response. u may be nil.
func (u *Suspension) Abandon() bool {
	s, consumers, subs := u.end()
	if s == nil {
		return false
	}
	s.removeHandlers(subs)
	u.waiting.close()
	var held []catchup.HeldMessage
	p := s.Env.Broker.NewPublisher(core.KindJetStream)
	for _, it := range u.waiting.takeAll(turnInput{}).items {
		held = append(held, it.toHeldMessage())
		if it.kind == itemPublish {
			s.dropSuspendedPublish(p, &it)
		}
	}
	p.EndBatch()
	s.Redirect(consumers, held)
	return true
}

// dropSuspendedPublish records that a publish that has waited in a suspension is not stored. Any goroutine may call it,
// so it cannot use Observe.
func (s *Stream) dropSuspendedPublish(p *core.Publisher, it *inboxItem) {
	if it.traced == nil || !it.traced.recorder.Only() {
		d := &event.Drop{Reason: drops.StreamNoLeader, Subject: it.subject, Header: it.header, Published: it.subject, Reply: it.reply, Sender: it.sender}
		s.Env.Account.RecordDropsOn(d.Subject, d.Reason, 1, func() drops.Record { return s.describeDrop(d) })
		s.countLostInFlows(d)
	}
	if it.traced != nil {
		it.traced.event.Complete(trace.Outcome{Error: ErrNotLeader.Error(), Drop: drops.StreamNoLeader.String()})
		p.FinishTrace(it.traced.recorder)
	}
}

func (u *Suspension) isActive() bool {
	if u == nil {
		return false
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.stream != nil
}

// takeSubjectSubs returns the subscriptions to the stream's subjects, for the successor to serve. u may be nil.
func (u *Suspension) takeSubjectSubs() (subs []*core.Subscription) {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	subs, u.subjectSubs = u.subjectSubs, nil
	return subs
}

// end ends the suspension, and returns what it has held. s is nil if it has ended before, or if u is nil.
func (u *Suspension) end() (s *Stream, consumers Handover, subs []*core.Subscription) {
	if u == nil {
		return nil, consumers, nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	s = u.stream
	consumers = u.consumers
	subs = append(u.subjectSubs, u.otherSubs...)
	u.stream = nil
	u.consumers = Handover{}
	u.subjectSubs = nil
	u.otherSubs = nil
	return s, consumers, subs
}
