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
	st := c.state.State()
	s := api.ConsumerMessageState{Name: c.name}
	p, isPending := st.GetPending(seq)
	switch e := c.observer.FindEnding(seq); {
	case isPending:
		m := c.describePending(p, disclosure.Operator())
		s.State = api.StateUnacknowledged
		s.Deliveries = m.Deliveries
		s.Time = m.FirstDelivered
		s.NextDelivery = m.NextDelivery
		s.Holder = m.Holder
	case e != nil && seq <= st.Delivered.Stream:
		c.describeEnding(&s, e)
	case st.Redelivered[seq] > 0: // only giving up leaves the count of a message that is not pending
		s.State, s.Deliveries = api.StateMaxDeliveries, st.Redelivered[seq]
	case subj != nil && !c.MatchesSubject(subj):
		s.State = api.StateFiltered
	case seq < c.startSeq:
		s.State, s.Detail = api.StateBeforeStart, fmt.Sprintf("it starts at sequence %d", c.startSeq)
		wasReset := c.incidents != nil && !c.incidents.reset.At.IsZero()
		s.Skipped = (wasReset && seq >= c.incidents.reset.From) || (subj != nil && c.cfg.DeliverPolicy == api.DeliverAll)
		if c.cfg.DeliverPolicy != api.DeliverAll {
			s.Detail += fmt.Sprintf(", and its deliver_policy is %s", c.cfg.DeliverPolicy)
		} else if !wasReset {
			// Only a reset could move the start, and one of an earlier term is forgotten.
			s.Detail = fmt.Sprintf("the consumer was created at %s, and the message was gone by then", c.created.UTC().Format(time.RFC3339))
			if c.evidence.resumedAt != 0 {
				s.Detail += ", unless a reset has skipped it"
			}
		}
	case seq > st.Delivered.Stream || c.observer.Passed.Has(seq):
		c.describeUndelivered(&s, seq, subj == nil)
	default:
		c.describeFinished(&s, seq, subj == nil)
	}
	if s.State == api.StateFiltered {
		s.Filters = c.cfg.Filters()
	}
	return s
}

func (c *Consumer) describeEnding(s *api.ConsumerMessageState, e *event.Ending) {
	if e.Kind == 0 {
		s.State, s.Detail = api.StateSettled, "it was given up or terminated once, and then the consumer went back to it"
		return
	}
	s.Time, s.Deliveries = new(clock.UnixTime(e.Time)), e.Deliveries
	if e.After.Kind == event.TimedOut {
		s.LastFailure = api.FailedByTimeout
	}
	switch {
	case e.IsAcked && e.Kind == event.Removed:
		s.State, s.Detail = api.StateAcknowledged, "after the stream had removed it"
		return
	case e.IsAcked:
		s.State, s.Detail = api.StateAcknowledged, "late, after the consumer had given it up"
		return
	case e.Kind == event.Terminated:
		s.State, s.Reason = api.StateTerminated, e.Reason
	case e.Kind == event.Removed:
		s.State, s.Missed = api.StateTerminated, true
		s.Detail = RemovedAfterDelivery
	default:
		s.State = api.StateMaxDeliveries
	}
	if e.After.Kind == event.Nak {
		s.LastFailure, s.Detail = api.FailedByNak, "the client refused the last one with NAK"
	} else if e.After.Kind == event.TimedOut {
		s.Detail = "no acknowledgement of the last one arrived in time; the ack wait is " + c.ackWait(e.Deliveries).String()
	}
	s.Holder = event.ShowClient(e.Client, disclosure.Operator())
}

// describeUndelivered describes a message that the consumer has not delivered, and that matches its filter unless it is
// gone.
func (c *Consumer) describeUndelivered(s *api.ConsumerMessageState, seq uint64, isGone bool) {
	o, isPassed := &c.observer, seq <= c.state.State().Delivered.Stream
	hasFilter := !slices.Contains(c.Filters(), ">")
	mayBeSkipped := seq <= max(o.SkippedUpTo, c.lastPerSubjectEnd)
	switch {
	case isGone && hasFilter && !mayBeSkipped && seq > o.MissedUpTo:
		s.State = api.StateFiltered
	case isGone:
		*s = c.DescribeMissed(mayBeSkipped || !c.MatchesAllSubjects())
	case seq <= c.lastPerSubjectEnd && (isPassed || !c.lastPerSubjectSeqs.has(seq)):
		s.State, s.Detail = api.StateBeforeStart, "the consumer began with the last message of each subject"
	case isPassed || seq < c.nextSeq:
		s.State, s.Detail = api.StateBeforeStart, "the consumer was reset past it, had another filter then, or could not read it"
		s.Skipped = true
	case seq <= c.lastPerSubjectEnd:
		s.State, s.Ahead = api.StateWaiting, c.lastPerSubjectSeqs.countBefore(seq)
	default:
		s.State = api.StateWaiting
		s.Ahead, s.AheadAtMost = c.countAhead(seq)
	}
	if s.State != api.StateWaiting || isGone {
		return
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

// describeFinished describes a message behind the consumer's position of which there is no record.
func (c *Consumer) describeFinished(s *api.ConsumerMessageState, seq uint64, isGone bool) {
	o := &c.observer
	isInherited := o.Inherited.Has(seq)
	mayBePassed := !isInherited && o.Passed.MayHave(seq) && (isGone || seq <= max(o.SkippedUpTo, c.lastPerSubjectEnd))
	s.State = api.StateSettled
	switch {
	case isGone && o.Abandoned.Has(seq):
		s.State = api.StateUnacknowledged
		s.Missed = true
		s.Detail = RemovedAfterDelivery
	case o.Unknown.MayHave(seq) && !isInherited:
		s.Detail = "that was before the last restart or change of leader"
	case o.Abandoned.MayHave(seq):
		s.Detail = "a reset or purge may have ended the wait for its acknowledgement"
	case seq <= o.EndingsForgottenUpTo:
		s.Detail = "too many messages were given up or terminated since"
	case mayBePassed:
		s.Detail = "the consumer may have passed over it"
	case c.cfg.AckPolicy == api.AckNone:
		s.State = api.StateAcknowledged
		s.Implied = true
		s.Detail = "by its delivery, because ack_policy is none"
	default:
		s.State, s.Implied = api.StateAcknowledged, c.cfg.AckPolicy == api.AckAll
		if o.Receivers[1].Client != nil {
			s.Holder = event.ShowClient(o.FindHolder(seq), disclosure.Operator())
		}
	}
	// The state keeps a given-up message while the stream has it, unless max_deliver is 1 on a limits stream; see
	// stopRedelivery.
	mayBeGivenUp := isGone || (c.cfg.MaxDeliver <= 1 && c.stream.Config().Retention == api.LimitsRetention)
	if s.State != api.StateSettled {
		return
	}
	started := c.created.UTC()
	if in := c.incidents; in != nil && !in.reset.At.IsZero() {
		started = in.reset.At.UTC()
	}
	if mayBeGivenUp {
		s.Started = &started
	} else {
		s.StartedIfTerminated = &started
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
