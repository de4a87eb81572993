package consumer

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

// RemovedAfterDelivery is the detail for a message that was removed while it was pending. Its acknowledgement may still
// come, or may have been forgotten.
const RemovedAfterDelivery = "it was delivered and then removed, and may have been handled"

// StateOfMessage returns what the consumer has done with the message at seq. subj is the message's subject, or nil if
// the message is gone. Call it on the stream's goroutine. [I-21]
func (c *Consumer) StateOfMessage(seq uint64, subj []byte) api.ConsumerMessageState {
	st, x := c.state.State(), c.Marks().Find(seq)
	s := api.ConsumerMessageState{Name: c.name, Retrying: x.IsRetried && subj != nil}
	isAhead := seq > st.Delivered.Stream && seq >= c.startSeq
	switch p, isPending := st.GetPending(seq); {
	case isPending:
		m := c.describePending(p, disclosure.Operator())
		s.State = api.StateUnacknowledged
		s.Deliveries = m.Deliveries
		s.Time = m.FirstDelivered
		s.NextDelivery = m.NextDelivery
		s.Holder = m.Holder
	case event.EndOf(x.Outcome) != 0, x.Outcome == store.OutcomeDismissed:
		c.describeEnding(&s, seq, x)
	case subj == nil:
		c.describeGone(&s, seq, x.Outcome)
	case isAhead && c.MatchesSubject(subj) && (x.Outcome == 0 || seq >= c.nextSeq):
		c.describeUndelivered(&s, seq)
	default:
		c.describeStored(&s, seq, subj, x.Outcome)
	}
	if s.State == api.StateFiltered && s.Detail == "" {
		s.Filters = c.cfg.Filters()
	}
	return s
}

// describeEnding describes a message whose deliveries have ended without an acknowledgement, as its mark x says.
func (c *Consumer) describeEnding(s *api.ConsumerMessageState, seq uint64, x store.Mark) {
	s.State, s.Deliveries = api.StateTerminated, uint64(x.Deliveries)
	switch x.Outcome {
	case store.OutcomeGivenUp:
		s.State = api.StateMaxDeliveries
	case store.OutcomeRemovedPending:
		s.State, s.Missed = api.StateUnacknowledged, true
		s.Detail = RemovedAfterDelivery
	case store.OutcomeDismissed:
		s.Dismissed = true
	}
	e := c.observer.FindEnding(seq)
	if x.Outcome == store.OutcomeDismissed || !e.Is(event.EndOf(x.Outcome)) {
		return
	}
	s.Deliveries, s.Reason = e.Deliveries, e.Reason
	s.Holder = event.ShowClient(e.Client, disclosure.Operator())
	if e.Kind != event.Removed {
		s.Time = new(clock.UnixTime(e.Time))
	}
	if e.After.Kind == event.Nak {
		s.LastFailure, s.Detail = api.FailedByNak, "the client refused the last one with NAK"
	} else if e.After.Kind == event.TimedOut {
		s.LastFailure = api.FailedByTimeout
		s.Detail = "no acknowledgement of the last one arrived in time; the ack wait is " + c.ackWait(seq, e.Deliveries).String()
	}
}

// describeStored describes a stored message that the consumer will not deliver, and whose outcome may be 0.
func (c *Consumer) describeStored(s *api.ConsumerMessageState, seq uint64, subj []byte, o store.Outcome) {
	isMeant := c.wasMeantFor(seq, subj)
	hasHadTurn := seq <= c.reached() && o != store.OutcomeSkipped && c.matchedAtItsTurn(seq, subj)
	switch {
	case !isMeant && !hasHadTurn:
		s.State = api.StateFiltered
		if c.MatchesSubject(subj) {
			s.Detail = "the filter has been changed since the message arrived"
		}
	case o == store.OutcomeSkipped:
		s.State, s.Detail = api.StateBeforeStart, "the consumer was reset past it, was created again, or could not read it"
		s.Skipped = true
	case seq < c.startSeq && c.cfg.DeliverPolicy != api.DeliverAll:
		c.describeBeforeStart(s)
	case !hasHadTurn:
		s.State, s.Detail = api.StateBeforeStart, "the consumer got another filter while the message waited"
		s.Skipped = true
	case seq <= c.lastPerSubjectEnd && c.observer.Passed.Has(seq):
		s.State, s.Detail = api.StateBeforeStart, beforeLastPerSubject
	default:
		c.describeFinished(s, seq, o, seq <= c.lastPerSubjectEnd)
	}
}

// describeGone describes a removed message whose outcome may be 0, but is not that of a delivery.
func (c *Consumer) describeGone(s *api.ConsumerMessageState, seq uint64, o store.Outcome) {
	isUndelivered := seq > c.reached() || (c.observer.Passed.Has(seq) && seq > c.Marks().Reached)
	mayBeUnwanted := c.mayHaveSkipped(seq) || !c.MatchesAllSubjects()
	switch {
	case o == store.OutcomeRemoved, o == store.OutcomeSkipped:
		*s = c.DescribeMissed(mayBeUnwanted)
	case seq < c.startSeq:
		c.describeBeforeStart(s)
	case seq > c.reached() && c.mayHaveMissed(seq):
		*s = c.DescribeMissed(mayBeUnwanted)
	case c.wasRefilteredWhileWaiting(seq) && (isUndelivered || c.observer.Passed.MayHave(seq)):
		*s = c.DescribeMissed(true)
	case isUndelivered && o == 0 && seq > c.Marks().ForgottenUpTo && !slices.Contains(c.Filters(), ">") && seq > c.lastPerSubjectEnd:
		s.State = api.StateFiltered
	case isUndelivered:
		*s = c.DescribeMissed(mayBeUnwanted)
	default:
		c.describeFinished(s, seq, o, seq < c.wantsAllFrom() && (mayBeUnwanted || seq <= c.Marks().HolesUpTo || c.stream.Config().Mirror != nil))
	}
}

const beforeLastPerSubject = "the consumer began with the last message of each subject"

func (c *Consumer) describeBeforeStart(s *api.ConsumerMessageState) {
	s.State = api.StateBeforeStart
	s.Detail = fmt.Sprintf("it starts at sequence %d, and its deliver_policy is %s", c.startSeq, c.cfg.DeliverPolicy)
	if c.cfg.DeliverPolicy == api.DeliverAll {
		s.Detail = fmt.Sprintf("the consumer was created at %s, and the message was gone by then", c.created.UTC().Format(time.RFC3339))
	}
}

// describeUndelivered describes a stored message that is ahead of the consumer, and that matches its filter.
func (c *Consumer) describeUndelivered(s *api.ConsumerMessageState, seq uint64) {
	switch {
	case seq <= c.lastPerSubjectEnd && !c.lastPerSubjectSeqs.has(seq):
		s.State, s.Detail = api.StateBeforeStart, beforeLastPerSubject
		return
	case seq <= c.lastPerSubjectEnd:
		s.State, s.Ahead = api.StateWaiting, c.lastPerSubjectSeqs.countBefore(seq)
	default:
		s.State = api.StateWaiting
		s.Ahead, s.AheadAtMost = c.countAhead(seq)
	}
	if c.Paused() {
		s.Detail = "the consumer is paused"
	} else if c.isAtMaxAckPending() {
		s.Detail = fmt.Sprintf("the consumer has reached its max_ack_pending of %d", c.maxAckPending)
	} else {
		s.AwaitsPull = !c.cfg.Push()
	}
}

// A store counts the matches of a filter in one step, for which the stream's publishers wait. These limits keep it
// short. [I-3]
const (
	maxCountedMessages = 100_000
	maxCountedSubjects = 1024
)

// countAhead returns how many messages wait before the waiting one at seq, or an upper bound if counting would take too
// long.
func (c *Consumer) countAhead(seq uint64) (n uint64, isBound bool) {
	all, st := c.numPending(), c.env.Messages.State()
	bound := min(max(all, 1)-1, seq-c.nextSeq)
	isNearEnd := min(st.LastSeq-seq, st.Messages) <= maxCountedMessages
	hasFewSubjects := st.Subjects <= maxCountedSubjects || !slices.ContainsFunc(c.Filters(), subject.HasWildcard)
	isSelective := hasFewSubjects && all <= maxCountedMessages
	switch isEachWaiting := c.nextSeq+all == st.LastSeq+1; {
	case bound == 0, isEachWaiting:
		return bound, false
	case isNearEnd, isSelective, c.MatchesAllSubjects():
		return all - min(all, c.env.Messages.NumPending(c.filter, seq)), false
	}
	return bound, true
}

// describeFinished describes a message behind the consumer's position whose outcome is 0 or unknown. mayBeUnwanted is
// set if the consumer may have had a good reason not to deliver it.
func (c *Consumer) describeFinished(s *api.ConsumerMessageState, seq uint64, outcome store.Outcome, mayBeUnwanted bool) {
	o := &c.observer
	switch {
	case outcome == store.OutcomeUnknown:
		c.describeSettled(s, "that was under a server that kept no record of it")
		return
	case seq <= c.Marks().ForgottenUpTo:
		c.describeSettled(s, "too many messages were left unacknowledged since")
		return
	case c.cfg.AckPolicy == api.AckNone:
		s.State, s.Implied = api.StateAcknowledged, true
		s.Detail = "by its delivery, because ack_policy is none"
	default:
		s.State, s.Implied = api.StateAcknowledged, c.cfg.AckPolicy == api.AckAll
		if o.Receivers[1].Client != nil {
			s.Holder = event.ShowClient(o.FindHolder(seq), disclosure.Operator())
		}
	}
	if e := o.FindEnding(seq); e != nil && e.IsAcked {
		s.Time, s.Deliveries = new(clock.UnixTime(e.Time)), e.Deliveries
		s.Implied, s.Holder = false, nil
		s.Detail = "late, after the consumer had given it up"
		if e.Kind == event.Removed {
			s.Detail = "after the stream had removed it"
		} else if e.After.Kind == event.TimedOut {
			s.LastFailure = api.FailedByTimeout
		}
	} else if mayBeUnwanted && o.Passed.MayHave(seq) && !o.Inherited.Has(seq) {
		s.Uncertain, s.Detail = true, "unless it was not meant for this consumer"
	}
}

func (c *Consumer) describeSettled(s *api.ConsumerMessageState, why string) {
	s.State, s.Detail = api.StateSettled, why
	s.Started = new(c.created.UTC())
	if in := c.incidents; in != nil && !in.reset.At.IsZero() {
		s.Started = new(in.reset.At.UTC())
	}
}

// describePending describes an unacknowledged message, without its subject and id.
func (c *Consumer) describePending(p store.Pending, asker disclosure.Asker) api.PendingMessage {
	now := c.env.Clock.Now()
	m := api.PendingMessage{Seq: p.StreamSeq, Deliveries: c.countDeliveries(p.StreamSeq), Holder: event.ShowClient(c.observer.FindHolder(p.StreamSeq), asker)}
	m.FirstDelivered = unixTimeOrNil(c.observer.FindDelivery(p.StreamSeq, 1).Start)
	if _, isQueued := c.redelivery.queued[p.StreamSeq]; isQueued {
		m.NextDelivery = unixTimeOrNil(min(now, c.redelivery.dueAt(c, p)))
	} else if !c.hasReachedMaxDeliver(p.StreamSeq) {
		m.NextDelivery = unixTimeOrNil(c.redelivery.dueAt(c, p))
	}
	return m
}

func unixTimeOrNil(nanos int64) *time.Time {
	if nanos == 0 {
		return nil
	}
	return new(clock.UnixTime(nanos))
}
