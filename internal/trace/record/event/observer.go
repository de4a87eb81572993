package event

// This file is on the hot path: it runs for every delivery and acknowledgement.

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// Consumer is what an Observer may ask of its consumer. It can change nothing.
type Consumer interface {
	State() *store.ConsumerState
	Marks() *store.Marks
	Config() *api.ConsumerConfig
}

// Shared is what the observers of one stream have in common.
type Shared struct {
	NumConsumers int
	Bytes        int64 // the memory of their records
	// OutcomesChanged, if not nil, is called when the delivery of a message has taken an unusual course. It must be
	// very cheap.
	OutcomesChanged func()
}

// Observer keeps what a stream's leader has seen of one consumer's messages, in bounded memory. It is owned by the
// stream's goroutine.
type Observer struct {
	consumer Consumer
	shared   *Shared
	charged  int64 // its part of shared.Bytes

	numEndings uint64

	Outcomes
	Holders
	attemptLog
}

// NewObserver returns an Observer that has seen nothing.
func NewObserver(c Consumer, shared *Shared) Observer { return Observer{consumer: c, shared: shared} }

func (o *Observer) noteChange() {
	o.charge()
	if changed := o.shared.OutcomesChanged; changed != nil {
		changed()
	}
}

// Observe takes an event before the consumer's state has it; only a delivery may be there already. It adds what it
// knows of the delivery to e, and reports whether e is news, unlike a repeated answer. An answer without a Delivery is
// about the last one.
func (o *Observer) Observe(e *Event, isPending bool) (isNews bool) {
	switch {
	case e.Kind == Delivered:
		o.addDelivery(e)
	case isPending && e.Kind == Acknowledged && e.Delivery <= 1 && o.findList(e.Seq) == nil && o.countDeliveries(e.Seq) == 1:
		o.endFirstTry(e)
	case isPending:
		o.endDelivery(e)
	case e.Kind == Acknowledged && !e.IsImplied:
		return o.addLateAck(e)
	case e.Kind == Terminated:
		return o.addLateTermination(e)
	default:
		return false
	}
	return true
}

// endFirstTry takes the acknowledgement of a pending message to which nothing else has happened.
func (o *Observer) endFirstTry(e *Event) {
	run := o.findRun(e.Seq)
	e.Delivery = 1
	if !e.IsImplied {
		e.Client = run.holder
	}
	if run.firstDelivered != 0 {
		e.Took = time.Duration(max(e.Time-run.firstDelivered, 0))
	}
	o.addFirstTry(firstTry{e.Seq, run.firstDelivered, e.Time, run.holder, e.IsImplied})
}

// endDelivery takes any other event about a pending message.
func (o *Observer) endDelivery(e *Event) {
	last := o.currentAttempt(e.Seq)
	answered := cmp.Or(e.Delivery, last.delivery)
	e.Delivery = min(answered, last.delivery)
	if e.Kind == Removed { // a limit may remove many, whose attempts would displace all others
		e.Client = last.client
	} else {
		l := o.ensureList(e.Seq)
		l.find(answered).finish(e)
		// The answer to an earlier delivery ends the last one too, but says nothing about the client that has it.
		if a := l.last(); a.end == Delivered {
			a.end, a.ended = 0, e.Time
		}
	}
	if e.Kind == GivenUp || e.Kind == Terminated || e.Kind == Removed {
		o.addEnding(e)
	}
}

// addLateAck takes the acknowledgement of a message that is not pending. Another delivery may have been acknowledged
// first, or the message was given up or removed.
func (o *Observer) addLateAck(e *Event) (isNews bool) {
	if o.bySeq[e.Seq].find(e.Delivery).finish(e) {
		o.noteChange()
		isNews = true
	} else if t := o.findFirstTry(e.Seq); t != nil && e.Delivery == 1 {
		t.isImplied = false
	}
	x := o.consumer.Marks().Find(e.Seq)
	kind := EndOf(x.Outcome)
	if kind != GivenUp && kind != Removed {
		return isNews
	}
	end := o.FindEnding(e.Seq)
	if !end.Is(kind) {
		end = o.addEnding(&Event{Kind: kind, Seq: e.Seq, Delivery: max(uint64(x.Deliveries), e.Delivery)})
	}
	end.IsAcked, end.Time = true, e.Time
	e.After.Kind = end.Kind
	o.noteChange()
	return true
}

// addLateTermination takes the termination of a message that is not pending. It changes nothing if a client may have
// acknowledged the message. It is news if only the acknowledgement of a later message has ended the wait for this one.
func (o *Observer) addLateTermination(e *Event) (isNews bool) {
	if x := o.consumer.Marks().Find(e.Seq); x.Outcome.IsFailure() || x.Outcome == store.OutcomeDismissed {
		return false
	}
	if o.mayBeAcknowledged(e.Seq) {
		return false
	}
	a := o.bySeq[e.Seq].find(e.Delivery)
	if t := o.findFirstTry(e.Seq); a == nil && t != nil {
		a = new(t.asAttempt())
	}
	isNews = a != nil && a.isImplied
	a.finish(e)
	o.addEnding(e)
	return isNews
}

// mayBeAcknowledged reports whether a client may have acknowledged a message that is not pending and has not failed.
func (o *Observer) mayBeAcknowledged(seq uint64) bool {
	policy := o.consumer.Config().AckPolicy
	switch {
	case policy == api.AckNone, o.consumer.Marks().Find(seq).Outcome == store.OutcomeRemovedPending:
		return false
	case policy == api.AckExplicit:
		return true
	}
	if l := o.bySeq[seq]; l != nil {
		return slices.ContainsFunc(l.attempts, func(a attempt) bool { return (a.end == Acknowledged && !a.isImplied) || a.lateAck != 0 })
	}
	t := o.findFirstTry(seq)
	return t == nil || !t.isImplied
}

// IsNamed reports whether id is neither nil nor the stand-in for a client that is not known yet.
func IsNamed(id *core.ClientIdentity) bool { return id != nil && *id != core.ClientIdentity{} }

// ShowClient returns what an answer may say about a client. [I-3]
func ShowClient(id *core.ClientIdentity, asker disclosure.Asker) *api.ClientIdentity {
	if !IsNamed(id) || !asker.SeesClients() {
		return nil
	}
	return &api.ClientIdentity{Name: id.Name, User: asker.ShowUser(id.User), Server: id.Server}
}
