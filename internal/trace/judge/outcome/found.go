package outcome

// This file judges what a search has found: the states of consumers, and the records of drops. [I-21] [I-23]

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// Found is a message that is or was in a stream.
type Found struct {
	api.FoundMessage
	// Redacted is set if the subject, the id and the consumers' filters are left out, because the user may not read the
	// message.
	Redacted    bool `json:"redacted,omitempty"`
	IsWorkQueue bool `json:"-"`
	// WasUnwanted is set if a record shows that the stream has only given it a sequence, for lack of interest.
	WasUnwanted bool `json:"-"`
}

// FindConsumer returns the state of the named consumer, or nil.
func (m *Found) FindConsumer(name string) *api.ConsumerMessageState {
	if i := slices.IndexFunc(m.Consumers, func(c api.ConsumerMessageState) bool { return c.Name == name }); i >= 0 {
		return &m.Consumers[i]
	}
	return nil
}

// ListsAllConsumers reports whether a consumer that m does not list does not exist.
func (m *Found) ListsAllConsumers() bool { return !m.MoreConsumers && !m.ConsumersRedacted }

// IsReplaced reports whether a newer message has taken the place of m, which may be nil.
func (m *Found) IsReplaced() bool {
	return m != nil && m.Removal != nil && IsReplacement(m.RemovedBy, m.IsWorkQueue)
}

// HasFired reports whether m was a schedule, and has produced its last message.
func (m *Found) HasFired() bool { return m.Removal != nil && m.RemovedBy == api.RemovedByFiring }

// MayBeAbandoned reports whether m may have been removed because a consumer that needed it was deleted or changed.
// Without a record of the removal, that holds unless a present consumer was to get it.
func (m *Found) MayBeAbandoned() bool {
	if m.Removal == nil || m.WasUnwanted {
		return false
	}
	wasToGet := func(c api.ConsumerMessageState) bool { return m.JudgeConsumer(&c) != 0 }
	return m.UnhandledIncomplete || (m.RemovedBy == api.RemovedByUnknown && !slices.ContainsFunc(m.Consumers, wasToGet))
}

// ListHints returns the hints for a message that looks well only because no consumer is listed against it.
func (m *Found) ListHints() (list []Hint) {
	mayMatch := func(c api.ConsumerMessageState) bool { return c.State != api.StateFiltered }
	mayHaveHad := func(c api.ConsumerMessageState) bool { return mayMatch(c) && c.State != api.StateBeforeStart }
	isUnwanted := m.ListsAllConsumers() && !m.HasFired() && !slices.ContainsFunc(m.Consumers, mayHaveHad)
	needsConsumer := m.State == api.MessageStored && m.CopyOf == nil && !drops.IsBucket(m.Stream)
	switch {
	case m.Abandoned && !m.MayBeAbandoned():
		list = append(list, LeftByDeleted)
	case !isUnwanted && m.MayBeAbandoned():
		list = append(list, MaybeAbandoned)
	case isUnwanted && m.Removal != nil && m.RemovedBy == api.RemovedByAck:
		list = append(list, Abandoned)
	case isUnwanted && needsConsumer && len(m.Consumers) == 0:
		list = append(list, StreamWithoutConsumers)
	}
	if isUnwanted && !m.Schedule && len(m.Consumers) > 0 && !slices.ContainsFunc(m.Consumers, mayMatch) {
		list = append(list, MatchesNoFilter)
	}
	return list
}

// ResolveUncertainStates decides for each consumer that may have lost m whether it has, given the subject that m had.
func (m *Found) ResolveUncertainStates(subj string) {
	for i := range m.Consumers {
		c := &m.Consumers[i]
		if subj == "" || !c.Uncertain || len(c.Filters) == 0 {
			continue
		}
		if slices.ContainsFunc(c.Filters, func(f string) bool { return subject.Matches(subj, f) }) {
			*c = api.ConsumerMessageState{Name: c.Name, State: c.State, Missed: true, Detail: "it was removed before it was delivered"}
		} else {
			*c = api.ConsumerMessageState{Name: c.Name, State: api.StateFiltered, Filters: c.Filters}
		}
	}
}

// ResolveReplacement takes back the losses of a replaced message, because its stream is configured to keep the newer
// one, and those of a schedule that has fired. [I-26]
func (m *Found) ResolveReplacement() {
	for i := range m.Consumers {
		c := &m.Consumers[i]
		switch {
		case c.Missed && m.IsReplaced():
			c.Detail = "a newer value has replaced it, as the stream is configured"
		case c.Missed && m.HasFired():
			c.Detail = "the schedule has fired first"
		default:
			continue
		}
		if c.Uncertain {
			c.Detail += "; it may not have matched the filter"
		}
		c.Missed = false
		c.Uncertain = false
		c.Filters = nil
	}
}

// ResolveSettled tells from the record d how the consumer c has settled its message, if the leader no longer knows.
// The history outlasts a leader's term. [I-21] [I-33]
func ResolveSettled(c *api.ConsumerMessageState, d *drops.Entry) {
	started, isTerminated := c.Started, d.Reason == drops.Terminated.String()
	if isTerminated {
		started = cmp.Or(started, c.StartedIfTerminated)
	}
	resolve := func(state api.DeliveryState, at *time.Time, detail string) {
		*c = api.ConsumerMessageState{Name: c.Name, State: state, Time: at, Detail: detail, Attempts: c.Attempts}
	}
	switch {
	case c.State != api.StateSettled:
	case d.IsRemoval() && d.IsLateAck:
		resolve(api.StateAcknowledged, nil, "after the stream had removed it")
	case d.IsRemoval():
		c.Detail = "it may have been delivered and handled, so check that before publishing it again"
	case !d.IsGivenUp(), started != nil && !d.Time.After(*started):
	case d.IsLateAck:
		resolve(api.StateAcknowledged, nil, "late, after the consumer had given it up")
	case started != nil && isTerminated:
		resolve(api.StateTerminated, new(d.Time), "according to the history")
	case started != nil:
		resolve(api.StateMaxDeliveries, new(d.Time), "according to the history, which has no later acknowledgement; the leader no longer knows")
	}
}

var attemptEnds = map[api.AttemptEnd]Code{
	api.AttemptOpen: Unacknowledged, api.AttemptAcknowledged: Acknowledged, api.AttemptRefused: NAK,
	api.AttemptTimedOut: TimedOut, api.AttemptTerminated: Terminated,
}

var failureEnds = map[string]Code{api.FailedByNak: NAK, api.FailedByTimeout: TimedOut}

// JudgeRepetition returns the Drop.Repetition for d, which has the trace id of m, but is about no message in a stream.
// A worker passes that id on, and does all its work again when it gets m again.
func (m *Found) JudgeRepetition(d *drops.Entry) (code Code) {
	for i := range m.Consumers {
		c := &m.Consumers[i]
		if m.JudgeConsumer(c) != Acknowledged || d.Time.Before(m.Time) {
			continue
		}
		if len(c.Attempts) == 0 && c.MayBeRedelivered {
			code = MaybeRepeated
		}
		if len(c.Attempts) < 2 {
			continue
		}
		first, last := c.Attempts[0], c.Attempts[len(c.Attempts)-1]
		isSender := func(a api.Attempt) bool { return a.Client == nil || d.From == nil || a.Client.Name == d.From.Name }
		isBetween := !d.Time.Before(first.Start) && d.Time.Before(last.Start)
		if isBetween && last.End == api.AttemptAcknowledged && slices.ContainsFunc(c.Attempts[:len(c.Attempts)-1], isSender) {
			return Repeated
		}
	}
	return code
}

// JudgeAttempt returns how a delivery by the consumer c has ended.
func JudgeAttempt(a *api.Attempt, c *api.ConsumerMessageState) Code {
	switch {
	case a.Implied:
		return Implied
	case a.End == api.AttemptGivenUp:
		return cmp.Or(failureEnds[c.LastFailure], Settled)
	}
	return cmp.Or(attemptEnds[a.End], Settled)
}

// JudgeConsumer returns how far c has come with m, or 0 if c was not to get it.
func (m *Found) JudgeConsumer(c *api.ConsumerMessageState) Code {
	var last api.Attempt
	if n := len(c.Attempts); n > 0 {
		last = c.Attempts[n-1]
	}
	if c.Retrying && c.State != api.StateUnacknowledged {
		return AwaitsRetry
	}
	isGone, isLost := m.Removal != nil || m.Damaged, (c.Missed && !c.Uncertain) || m.IsReplaced()
	switch c.State {
	case api.StateFiltered, api.StateBeforeStart:
		if c.Skipped {
			return Skipped
		}
		return 0
	case api.StateAcknowledged:
		isOwn := func(a api.Attempt) bool {
			return (a.End == api.AttemptAcknowledged && !a.Implied) || a.AcknowledgedAfter > 0
		}
		switch {
		case c.Uncertain && m.Removal != nil && (m.RemovedBy == api.RemovedByUnknown || (m.IsWorkQueue && m.RemovedBy != api.RemovedByAck)):
			return Settled // it may have been lost with no consumer to miss it
		case !c.Implied || slices.ContainsFunc(c.Attempts, isOwn):
			return Acknowledged
		case c.Ordered: // its client asks again for what it misses
			return Sent
		}
		return Implied
	case api.StateTerminated:
		if c.Dismissed {
			return Dismissed
		}
		return Terminated
	case api.StateMaxDeliveries:
		if c.LastFailure == api.FailedByNak {
			return MaxDeliveriesByNAK
		}
		return MaxDeliveries
	case api.StateWaiting:
		switch {
		case isLost:
			return Lost
		case isGone && !c.Missed && !m.Damaged:
			return 0
		case !isGone && c.AwaitsPull:
			return NotPulled
		case !isGone:
			return NotPushed
		}
	case api.StateUnacknowledged:
		switch {
		case isLost:
			return LostUnacknowledged
		case !isGone && attemptEnds[last.End].Status() == UnderWay:
			return attemptEnds[last.End]
		case !isGone:
			return Unacknowledged
		}
	}
	return Settled
}

// Drop is the record of a drop, with what the search has found out about it.
type Drop struct {
	*drops.Entry
	Message          *Found // that it is about, or is another publish of; may be nil
	MayBeOther       bool   // Message may share only its id with the dropped one
	MayBeRetried     bool   // the stream would no longer know of an acknowledged retry
	HasFoundMessages bool   // the search has found any message
	IsInWorkQueue    bool
	// Repetition is Repeated or MaybeRepeated if the drop is, or may be, from an attempt that a later one has made
	// good.
	Repetition Code

	// Only the remedy depends on these.
	HasLeader bool          // the stream has one now
	Streams   *SubjectHint  // how the streams relate to the subject; may be nil
	Absence   drops.Absence // who had subscribed
}

// Judge returns what the drop has meant for its message.
func (d *Drop) Judge() Code {
	m := d.Message
	switch {
	case d.FiredSeq != 0:
		return Fired
	case d.IsLateAck:
		return Harmless
	case d.Reason == drops.ConsumerDeleted.String(), d.Reason == drops.Unlisted.String():
		return LeftUnhandled
	case d.IsDuplicate() && !d.IsOtherMessage() && !d.IsRetry():
		return MaybeRetry
	case d.IsDuplicate():
		return lostIf(d.IsOtherMessage())
	case d.IsAskedForAgain():
		return lostIf(!d.HasFoundMessages) // it has yet to arrive
	case d.IsRemoval() && (m.IsReplaced() || IsReplacement(d.RemovedBy, d.IsJob || d.IsInWorkQueue)):
		return ValueReplaced
	case d.IsConflict() && drops.IsBucket(d.Stream):
		return Conflict
	case d.Repetition != 0:
		return d.Repetition
	case d.MayBeRetried:
		return MaybeRetried
	case m == nil, d.Reason == drops.StreamNoInterest.String() && m.State == api.MessageRemoved: // the latter has a sequence, but was never stored
		return Dropped
	case d.Consumer != "":
		return judgeForConsumer(d.Entry, m)
	case d.Seq != 0 && (m.Redacted || d.IsMadeByStream()): // no consumer had it, or the record does not name it
		isDone := func(c api.ConsumerMessageState) bool {
			return c.State == api.StateAcknowledged && (!c.Implied || c.Ordered)
		}
		haveAllHandledIt := len(m.Consumers) > 0 && m.ListsAllConsumers() &&
			!slices.ContainsFunc(m.Consumers, func(c api.ConsumerMessageState) bool { return !isDone(c) })
		return lostIf(drops.IsLoss(d.Reason) && !haveAllHandledIt)
	case d.To != nil && d.To.Kind == "Client" && drops.IsLoss(d.Reason): // a subscriber does not get it from the stream
		return Dropped
	case d.MayBeOther:
		return MaybeStored
	}
	return StoredAnyway
}

// judgeForConsumer returns the outcome of a drop that names a consumer of m's stream.
func judgeForConsumer(d *drops.Entry, m *Found) Code {
	c := m.FindConsumer(d.Consumer)
	switch {
	case c == nil && d.IsDelivery() && m.ListsAllConsumers():
		return ConsumerGone
	case c == nil, d.IsRemoval() && d.Messages > 1: // the state is only that of the last message
		return Dropped
	case c.Ordered && d.IsDelivery():
		return ReadAgain
	case c.State == api.StateAcknowledged && (!c.Implied || d.Reason == drops.MaxDeliveries.String()):
		return AcknowledgedLater
	case d.IsGivenUp() && m.JudgeConsumer(c).Status() == UnderWay:
		return DeliveredAgain
	case c.State == api.StateSettled && d.IsSentByConsumer():
		return SettledSince
	}
	return Dropped
}

func lostIf(isLost bool) Code {
	if isLost {
		return Dropped
	}
	return Harmless
}

// Remedy returns what to do about the drop, or "". It may have text from the network.
func (d *Drop) Remedy() string {
	mayBeTypo := d.Mapping == nil && !d.Imported
	var similar string
	if d.Streams != nil && d.Streams.Stream != "" {
		similar = subject.CorrectTypo(d.Subject, d.Streams.StreamSubject)
	}
	switch {
	case d.Reason == drops.StreamNoLeader.String() && d.HasLeader:
		return "The stream has a leader again, so publish the message again. A publisher that waits for its acknowledgement learns of such a loss."
	case d.Absence.Subscriber != nil, mayBeTypo && d.Absence.Similar != "":
		return d.Absence.Remedy(d.Time)
	case mayBeTypo && similar != "":
		return fmt.Sprintf("Check the spelling of the subject: a stream has %.200q.", similar)
	}
	return drops.Remedy(d.Reason, &d.Record)
}

// isUnintended reports whether drops for the named reason are losses, or messages that nobody subscribes to. Those
// often have a misspelled subject.
func isUnintended(reason string) bool {
	return drops.IsLoss(reason) || reason == drops.NoInterest.String()
}

// mayBeLoss reports whether the message of a record is lost, unless something has made up for the drop since.
func mayBeLoss(x *drops.Entry) bool {
	isFailure := (&Drop{Entry: x}).Judge().Status() == Failed && !x.IsAskedForAgain()
	return isFailure && (isUnintended(x.Reason) || x.IsOtherMessage())
}
