package consumer

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/diagnosis"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// maxInspectedPending limits the unacknowledged messages that one diagnosis looks at, so that it takes microseconds.
const maxInspectedPending = 1024

// Facts returns what is known about the consumer, for package diagnosis. isOperator is set if the result is for the system
// account. Call it on the stream's goroutine; the result may be used on any. [I-10]
func (c *Consumer) Facts(isOperator bool) *diagnosis.Facts {
	c.pulls.removeAbandoned(c)
	e, st, msgs := &c.evidence, c.state.State(), c.env.Messages.State()
	f := &diagnosis.Facts{
		Stream: c.env.Stream, Consumer: c.name, Config: c.cfg, Now: c.now(), ResumedAt: timeOrZero(e.resumedAt),
		StreamConfig: c.stream.Config(), StreamFirstSeq: msgs.FirstSeq,
		StreamMessages: msgs.Messages, StreamLastSeq: msgs.LastSeq, StartSeq: c.startSeq, HasDelivered: e.hasDelivered,
		Waiting: c.numPending(), Unacked: st.NumPending(), MaxAckPending: max(c.maxAckPending, 0),
		IsPaused: c.Paused(), IsBound: c.push.hasInterest, Pulls: c.pulls.len(), ArePullsHeld: c.pulls.areHeldByPriority(c),
		LastPull: timeOrZero(e.lastPull), LastDelivery: c.lastDeliveryTime, LastAck: c.lastAckTime, LastAnswer: timeOrZero(e.lastAnswer),
		LastFirstDelivery: timeOrZero(e.lastFirstDelivery), LastNak: timeOrZero(e.lastNak), LastTimeout: timeOrZero(e.lastTimeout),
		LastArrival: timeOrZero(e.lastArrival), LastFlowResponseTime: e.lastFlowResponseTime, LastHandlingTime: e.lastHandlingTime,
		RemovesConsumed: c.stream.Config().Retention != api.LimitsRetention, Progress: e.progress.EndingWith(c.takeSample()),
	}
	f.HasClientLeft = c.env.Account.HasLeft(c.holders.last) && !f.LastPull.After(f.LastDelivery)
	// This spares most consumers that have caught up the search, which passes over the subjects whose messages have expired.
	isLastDeliveryStored := e.hasDelivered && e.lastFirstDelivery != 0 && st.Delivered.Stream >= msgs.FirstSeq && msgs.Deleted == 0
	f.MatchesNothing = f.MayMatchNothing() && !isLastDeliveryStored && !c.matchesStoredMessage()
	if p := &c.push; p.flowReplySubject != "" && p.isWindowFull() {
		f.FlowRequested = f.Now.Add(time.Duration(p.flowRequestedAt - c.env.Clock.Real.Now()))
	}
	for i := range c.outcomes.endings {
		if end := &c.outcomes.endings[i]; end.kind == endedByMaxDeliver {
			at := clock.UnixTime(end.at)
			if f.GivenUp++; end.deliveries >= diagnosis.MinFailures && at.After(f.LastAck) && f.Now.Sub(at) < diagnosis.GivenUpMemory {
				f.GivenUpInARow++
			}
		}
	}
	c.addPendingFacts(f)
	c.addTroubles(f, isOperator)
	c.addMissingSubscriber(f, isOperator)
	c.addDeparture(f, isOperator)
	c.addReceivers(f, isOperator)
	c.addIncidents(f, isOperator)
	c.addLostEvidence(f)
	c.addUnreported(f)
	return f
}

// matchesStoredMessage reports whether the filter matches a message. Counting them would visit each matching subject. [I-11]
func (c *Consumer) matchesStoredMessage() bool {
	for range c.env.Messages.Subjects(c.filter) {
		return true
	}
	return false
}

// CountUnmatched returns the number of stored messages after the consumer's position, or 0 if its filter matches one of them. It is
// not part of Facts, because it costs too much for each consumer of a list. Call it on the stream's goroutine.
func (c *Consumer) CountUnmatched() uint64 {
	from := c.state.State().Delivered.Stream + 1
	if c.env.Messages.NumPending(c.filter, from) > 0 {
		return 0
	}
	return c.env.Messages.NumPending(nil, from)
}

func timeOrZero(nanos int64) time.Time {
	if nanos == 0 {
		return time.Time{}
	}
	return clock.UnixTime(nanos)
}

// areHeldByPriority reports whether pull requests wait, and the priority policy lets none of them have a message.
func (q *pullQueue) areHeldByPriority(c *Consumer) bool {
	for _, p := range q.list {
		if q.priorityPolicyAllows(c, p) {
			return false
		}
	}
	return len(q.list) > 0
}

// addPendingFacts adds the facts about the oldest unacknowledged messages.
func (c *Consumer) addPendingFacts(f *diagnosis.Facts) {
	inspected := 0
	c.state.State().EachPending(func(p store.Pending) bool {
		deliveries := c.countDeliveries(p.StreamSeq)
		failures := deliveries - 1
		if _, isQueued := c.redelivery.queued[p.StreamSeq]; isQueued {
			f.Due++
			failures++
		} else if !f.IsWorkedOn && !c.evidence.isDelayedByNak(p.StreamSeq, deliveries) {
			if holder := c.holders.find(p.StreamSeq).holder; holder == nil || holder.ConnID == 0 {
				f.MayBeWorkedOn = true
			} else {
				f.IsWorkedOn = !c.env.Account.HasLeft(holder)
			}
		}
		if failures >= diagnosis.MinFailures {
			if f.Repeated++; deliveries > f.MostDeliveries {
				f.MostRepeated.Seq, f.MostDeliveries = p.StreamSeq, deliveries
			}
		}
		inspected++
		return inspected < maxInspectedPending
	})
	if f.Unacked > inspected {
		f.Due = max(f.Due, min(len(c.redelivery.queued), f.Unacked))
	}
}

func (c *Consumer) addTroubles(f *diagnosis.Facts, isOperator bool) {
	t := c.evidence.troubles
	if t == nil {
		return
	}
	f.Refusal, f.Lateness, f.LastUnreachablePull = t.refusal, t.lateness, timeOrZero(t.lastUnreachablePull)
	f.AckDrop, f.DeliveryDrop, f.Refusal.Denial = c.describeDrop(t.ackDrop, isOperator), c.describeDrop(t.deliveryDrop, isOperator), c.describeDrop(t.pullDenial, isOperator)
}

// addReceivers adds the clients of the recent deliveries, unless there has only been one.
func (c *Consumer) addReceivers(f *diagnosis.Facts, isOperator bool) {
	list := &c.holders.receivers
	if list[1].client == nil {
		return
	}
	for _, r := range list {
		id := c.showClient(r.client, isOperator)
		if id != nil && id.Name != "" && time.Duration(list[0].at-r.at) < receiverMemory &&
			!slices.ContainsFunc(f.Receivers, func(other api.ClientIdentity) bool { return other.Name == id.Name }) {
			f.Receivers = append(f.Receivers, *id)
		}
	}
}

// addMissingSubscriber adds the rule for which the deliver subject, or the inbox of the last pull request, may have no subscriber.
func (c *Consumer) addMissingSubscriber(f *diagnosis.Facts, isOperator bool) {
	var subj string
	if t := c.evidence.troubles; c.cfg.Push() && !f.IsBound {
		subj = c.cfg.DeliverSubject
	} else if t != nil {
		subj = t.unreachableInbox
	}
	if subj == "" || (f.Waiting == 0 && f.Due == 0) || c.hidesTopology(isOperator) {
		return
	}
	if c.cfg.Push() {
		f.OtherGroups = slices.DeleteFunc(c.env.Account.ListQueueGroups(subj), func(name string) bool { return name == c.cfg.DeliverGroup })
	}
	if d := c.env.Account.FindDeniedSubscription(subj); d != nil {
		f.DeniedSubscription = &diagnosis.Drop{Rule: d.Rule}
		if f.SubscriptionLimit, f.IsLeafnodeDenied = d.Limit, d.IsLeafnode; !d.IsLeafnode {
			f.DeniedSubscription.Client = c.showClient(d.Client, isOperator)
		}
	} else {
		f.HidingRule = c.env.Account.DescribeHidingRule(subj)
	}
}

// describeDrop returns nil if d is nil.
func (c *Consumer) describeDrop(d *drop, isOperator bool) *diagnosis.Drop {
	if d == nil {
		return nil
	}
	out := &diagnosis.Drop{
		At: clock.UnixTime(d.at), Seq: d.seq, Reason: d.Reason, IsAtLink: d.IsAtLink, IsForeign: d.IsForeign, Client: c.showClient(d.Client, isOperator),
	}
	if !c.hidesTopology(isOperator) {
		out.Server, out.Rule = d.Server, d.Rule
	}
	if d.Kind == core.NoticePullDenied {
		out.Subject = d.Subject
		return out
	}
	out.Subject = protocol.AckPrefix + c.ackAddress + ".>"
	st := c.state.State()
	if _, isPending := st.GetPending(d.seq); isPending || d.seq >= c.nextSeq {
		out.IsOutstanding = isPending || c.numPending() > 0
	} else if e := c.outcomes.findEnding(d.seq); e != nil && e.kind == endedByMaxDeliver {
		out.IsOutstanding = c.evidence.lastAnswer < max(d.at, e.at)
	}
	return out
}

// addUnreported lists the causes that only the client's server sees, if the latest deliveries have passed one that does not tell. [I-1]
func (c *Consumer) addUnreported(f *diagnosis.Facts) {
	at := c.evidence.lastUnreported
	if at == 0 || f.LastDelivery.Sub(clock.UnixTime(at)) > 2*core.UnreportedInterval {
		return
	}
	if f.Unchecked = append(f.Unchecked, api.CauseDeliveryLost); c.cfg.AckPolicy != api.AckNone {
		f.Unchecked = append(f.Unchecked, api.CauseAckDenied)
	}
	if f.UncheckedReason != "" {
		f.UncheckedReason += "; and "
	}
	f.UncheckedReason += "the deliveries pass a nats-server or an earlier release of midge, which does not report what it drops"
}

// addLostEvidence lists the causes that may have held before this term, and of which nothing has been seen since. [I-12]
func (c *Consumer) addLostEvidence(f *diagnosis.Facts) {
	if f.ResumedAt.IsZero() {
		return
	}
	switch {
	case c.cfg.AckPolicy != api.AckNone && f.LastAck.IsZero():
		f.Unchecked = append(f.Unchecked, api.CauseAckDenied, api.CauseDeliveryLost, api.CauseAckLate)
	case f.LastDelivery.IsZero():
		f.Unchecked = append(f.Unchecked, api.CauseDeliveryLost)
	}
	if !c.cfg.Push() && f.LastPull.IsZero() {
		f.Unchecked = append(f.Unchecked, api.CausePullRefused)
	}
	if f.Waiting > 0 && f.Now.Sub(f.ResumedAt) < diagnosis.ProgressWindow {
		f.Unchecked = append(f.Unchecked, api.CauseFallingBehind)
	}
	if f.TrustsFilter() && f.LastFirstDelivery.IsZero() {
		f.Unchecked = append(f.Unchecked, api.CauseFilterMatchesNothing)
	}
	if len(f.Unchecked) > 0 {
		f.UncheckedReason = "their evidence was lost in a restart or change of leader, " + f.Now.Sub(f.ResumedAt).Round(time.Second).String() + " ago"
	}
}

// OldestPending describes at most limit of the oldest unacknowledged messages, without their subjects and ids. Call it on the
// stream's goroutine.
func (c *Consumer) OldestPending(limit int, isOperator bool) []api.PendingMessage {
	list := []api.PendingMessage{}
	c.state.State().EachPending(func(p store.Pending) bool {
		list = append(list, c.describePending(p, isOperator))
		return len(list) < limit
	})
	return list
}
