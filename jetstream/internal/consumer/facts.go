package consumer

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/internal/trace/record/notice"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// maxInspectedPending limits the unacknowledged messages that one diagnosis looks at, so that it takes microseconds.
const maxInspectedPending = 1024

// Facts returns what is known about the consumer, for package diagnosis. It names what the asker may learn.
// Call it on the stream's goroutine; the result may be used on any. [I-10]
func (c *Consumer) Facts(asker disclosure.Asker) *diagnosis.Facts {
	c.pulls.removeAbandoned(c)
	e := &c.evidence
	st := c.state.State()
	msgs := c.env.Messages.State()
	f := &diagnosis.Facts{
		Stream: c.env.Stream, Consumer: c.name, Config: c.cfg, Now: c.now(), ResumedAt: timeOrZero(e.resumedAt),
		StreamConfig: c.stream.Config(), StreamFirstSeq: msgs.FirstSeq, StreamBytes: msgs.Bytes,
		StreamMessages: msgs.Messages, StreamLastSeq: msgs.LastSeq, StartSeq: c.startSeq, HasDelivered: e.hasDelivered,
		Waiting: c.numPending() + c.countWaitingRetries(), Unacked: st.NumPending(),
		MaxAckPending: max(c.maxAckPending, 0), AckPendingCap: c.findAckPendingCap(),
		IsPaused: c.Paused(), IsBound: c.push.hasInterest, Pulls: c.pulls.len(), ArePullsHeld: c.pulls.areHeldByPriority(c),
		LastAnswer:   timeOrZero(e.lastAnswer),
		LastDelivery: cmp.Or(c.lastDeliveryTime, e.earlierDelivery), LastAck: cmp.Or(c.lastAckTime, e.earlierAck),
		IsLooping: c.isLooping(), IsLastNakPlain: e.isLastNakPlain, LastNak: timeOrZero(e.lastNak), LastTimeout: timeOrZero(e.lastTimeout),
		LastHandlingTime: e.lastHandlingTime,
		RemovesConsumed:  c.stream.Config().Retention != api.LimitsRetention, Progress: e.progress,
	}
	f.Progress.Latest = c.takeSample()
	// This spares most consumers that have caught up the search, which passes over the subjects whose messages have
	// expired.
	isLastDeliveryStored := e.hasDelivered && e.lastFirstDelivery != 0 && st.Delivered.Stream >= msgs.FirstSeq && msgs.Deleted == 0
	f.MatchesNothing = f.MayMatchNothing() && !isLastDeliveryStored && !c.matchesStoredMessage()
	f.IsMisspelled = f.MayBeMisspelled() && diagnosis.LooksMisspelled(c.cfg.Filters(), c.eachSubject)
	if p := &c.push; p.flowReplySubject != "" && p.isWindowFull() {
		f.FlowRequested = f.Now.Add(time.Duration(p.flowRequestedAt - c.env.Clock.Real.Now()))
	}
	c.pulls.addCutPull(c, f)
	c.addSilence(f)
	c.addPendingFacts(f)
	c.addGivenUp(f)
	c.addTroubles(f, asker)
	c.addMissingSubscriber(f, asker)
	c.addLastClient(f, asker)
	c.addReceivers(f, asker)
	c.addIncidents(f, asker)
	c.addLostEvidence(f)
	c.addUnreported(f)
	return f
}

// matchesStoredMessage reports whether the filter matches a message. Counting them would visit each matching subject.
// [I-11]
func (c *Consumer) matchesStoredMessage() bool {
	for range c.env.Messages.Subjects(c.filter) {
		return true
	}
	return false
}

// eachSubject returns the stream's subjects that match a filter.
func (c *Consumer) eachSubject(filter string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for s := range c.env.Messages.Subjects(store.NewFilter(filter)) {
			if !yield(s.Subject) {
				return
			}
		}
	}
}

// findAckPendingCap returns the highest max_ack_pending that the stream, the account and the server allow, or 0 if they
// allow any.
func (c *Consumer) findAckPendingCap() int {
	limit := max(c.env.MaxAckPending(), 0)
	if own := c.stream.Config().ConsumerLimits.MaxAckPending; own > 0 && (limit == 0 || own < limit) {
		return own
	}
	return limit
}

// CountStranded returns the number of stored messages that match the filter, but that the consumer neither needs nor
// will deliver. On a work queue it has never delivered them, or they would be gone. Call it on the stream's goroutine.
func (c *Consumer) CountStranded() uint64 {
	st, first := c.state.State(), c.env.Messages.State().FirstSeq
	if first >= c.NextSeq() {
		return 0
	}
	// This counts a redelivered message twice if it is not examined, so the result errs on the low side.
	needed := c.numPending() + uint64(st.NumPending()+len(st.Redelivered)-c.countRedeliveredPending())
	matching := c.env.Messages.NumPending(c.filter, first)
	return matching - min(matching, needed)
}

// countRedeliveredPending returns how many of the oldest unacknowledged messages have had several deliveries.
func (c *Consumer) countRedeliveredPending() (n int) {
	st, inspected := c.state.State(), 0
	st.EachPending(func(p store.Pending) bool {
		if st.Redelivered[p.StreamSeq] > 0 {
			n++
		}
		inspected++
		return inspected < maxInspectedPending && n < len(st.Redelivered)
	})
	return n
}

// CountUnmatched returns the number of stored messages after the consumer's position, or 0 if its filter matches one of
// them. It is not part of Facts, because it costs too much for each consumer of a list. Call it on the stream's
// goroutine.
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
	f.Deliveries = c.state.State().Delivered.Consumer
	inspected := 0
	c.state.State().EachPending(func(p store.Pending) bool {
		deliveries := c.countDeliveries(p.StreamSeq)
		f.UnackedDeliveries += deliveries
		failures := c.countAttempts(p.StreamSeq, deliveries) - 1
		switch _, isQueued := c.redelivery.queued[p.StreamSeq]; {
		case isQueued:
			f.Due++
			failures++
			c.addWaitOfDue(f, p)
		case c.isPutOff(p):
			failures++
		case !f.IsWorkedOn:
			f.IsWorkedOn = c.findDeparture(c.observer.FindReceiver(p.StreamSeq)) == nil
		}
		if failures >= diagnosis.MinFailures {
			f.Repeated++
			if deliveries > f.MostDeliveries {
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

// addGivenUp adds the messages that have reached max_deliver. The stored state has them as counts of messages that are
// not pending.
func (c *Consumer) addGivenUp(f *diagnosis.Facts) {
	for i := range c.observer.Endings {
		e := &c.observer.Endings[i]
		isRecent := e.Seq > c.activity.deliveredAtAck && f.Now.Sub(clock.UnixTime(e.Time)) < diagnosis.RoutineMemory
		if e.Is(event.GivenUp) && e.Deliveries >= diagnosis.MinFailures && isRecent && c.isStillGivenUp(e.Seq) {
			f.GivenUpInARow++
		}
	}
	st := c.state.State()
	f.GivenUpStored = max(len(st.Redelivered)-c.countRedeliveredPending()-max(f.Unacked-maxInspectedPending, 0), 0)
	if f.GivenUpStored == 0 || len(st.Redelivered) > maxInspectedPending {
		return
	}
	for seq := range st.Redelivered {
		if _, isPending := st.GetPending(seq); !isPending {
			f.LastGivenUpStored = max(f.LastGivenUpStored, seq)
		}
	}
}

func (c *Consumer) addTroubles(f *diagnosis.Facts, asker disclosure.Asker) {
	t := c.evidence.troubles
	if t == nil {
		return
	}
	f.Refusal = t.refusal
	f.Lateness = t.lateness
	f.LastUnreachablePull = timeOrZero(t.lastUnreachablePull)
	f.AckDrop = c.describeDrop(t.ackDrop, asker)
	f.DeliveryDrop = c.describeDrop(t.deliveryDrop, asker)
	f.Refusal.Denial = c.describeDrop(t.pullDenial, asker)
}

// addReceivers adds the clients of the recent deliveries, unless there has only been one.
func (c *Consumer) addReceivers(f *diagnosis.Facts, asker disclosure.Asker) {
	list := &c.observer.Receivers
	if list[1].Client == nil {
		return
	}
	for _, r := range list {
		id := event.ShowClient(r.Client, asker)
		if id != nil && id.Name != "" && time.Duration(list[0].Time-r.Time) < event.ReceiverMemory &&
			!slices.ContainsFunc(f.Receivers, func(other api.ClientIdentity) bool { return other.Name == id.Name }) {
			f.Receivers = append(f.Receivers, *id)
		}
	}
}

// addMissingSubscriber adds the rule for which the deliver subject, or the inbox of the last pull request, may have no
// subscriber.
func (c *Consumer) addMissingSubscriber(f *diagnosis.Facts, asker disclosure.Asker) {
	var subj string
	if t := c.evidence.troubles; c.cfg.Push() && !f.IsBound {
		subj = c.cfg.DeliverSubject
	} else if t != nil {
		subj = t.unreachableInbox
	}
	if subj == "" || (f.Waiting == 0 && f.Due == 0) {
		return
	}
	denied := notice.FindDeniedSubscription(c.env.Account, subj)
	var otherGroups []string
	if c.cfg.Push() {
		otherGroups = slices.DeleteFunc(c.env.Account.ListQueueGroups(subj), func(name string) bool { return name == c.cfg.DeliverGroup })
		f.IsSubscriberKeptOut = denied != nil || len(otherGroups) > 0
	}
	if !asker.SeesClients() {
		return
	}
	if c.cfg.Push() {
		f.OtherGroups = otherGroups
	} else if !strings.HasPrefix(subj, protocol.ServiceReplyPrefix) && !protocol.ForGateways(subj) { // it is the client's own
		f.UnreachableInbox = subj
	}
	if d := denied; d != nil {
		f.DeniedSubscription = &diagnosis.Drop{Rule: d.Rule, IsLifted: d.IsLifted, IsRechecked: !d.HasLeft}
		f.SubscriptionLimit, f.IsLeafnodeDenied = d.Limit, d.IsLeafnode
		if !d.IsLeafnode {
			f.DeniedSubscription.Client = event.ShowClient(d.Client, asker)
		}
	} else {
		f.HidingRule = c.env.Account.DescribeHidingRule(subj)
	}
}

// describeDrop returns nil if d is nil.
func (c *Consumer) describeDrop(d *drop, asker disclosure.Asker) *diagnosis.Drop {
	if d == nil {
		return nil
	}
	out := &diagnosis.Drop{
		At: clock.UnixTime(d.at), Seq: d.seq, Reason: d.Reason, IsAtLink: d.IsAtLink, IsForeign: d.IsForeign, Client: event.ShowClient(d.Client, asker),
	}
	out.IsLifted, out.IsRechecked = d.RecheckDenial(c.env.Account)
	if asker.SeesClients() {
		out.Server, out.Rule = d.Server, d.Rule
	}
	if d.Kind == notice.PullDenied {
		out.Subject = d.Subject
		return out
	}
	out.Subject = protocol.AckPrefix + c.ackAddress() + ".>"
	st := c.state.State()
	if _, isPending := st.GetPending(d.seq); isPending || d.seq >= c.nextSeq {
		out.IsOutstanding = isPending || c.numPending() > 0
	} else if e := c.observer.FindEnding(d.seq); e.Is(event.GivenUp) {
		out.IsOutstanding = c.evidence.lastAnswer < max(d.at, e.Time)
	}
	return out
}

// addUnreported lists the causes that only the client's server sees, if the latest deliveries have passed one that does
// not tell. [I-1]
func (c *Consumer) addUnreported(f *diagnosis.Facts) {
	at := c.evidence.lastUnreported
	if at == 0 || f.LastDelivery.Sub(clock.UnixTime(at)) > 2*notice.UnreportedInterval {
		return
	}
	f.Unchecked = append(f.Unchecked, api.CauseDeliveryLost)
	if c.cfg.AckPolicy != api.AckNone {
		f.Unchecked = append(f.Unchecked, api.CauseAckDenied)
	}
	if f.UncheckedReason != "" {
		f.UncheckedReason += "; and "
	}
	f.UncheckedReason += "the deliveries pass a nats-server, which does not report what it drops"
}

// addLostEvidence lists the causes that may have held before this term, and of which nothing has been seen since.
// [I-12]
func (c *Consumer) addLostEvidence(f *diagnosis.Facts) {
	if f.ResumedAt.IsZero() {
		return
	}
	switch {
	case c.cfg.AckPolicy != api.AckNone && c.lastAckTime.IsZero():
		f.Unchecked = append(f.Unchecked, api.CauseAckDenied, api.CauseDeliveryLost, api.CauseAckLate)
	case c.lastDeliveryTime.IsZero():
		f.Unchecked = append(f.Unchecked, api.CauseDeliveryLost)
	}
	if !c.cfg.Push() && c.evidence.lastPull == 0 {
		f.Unchecked = append(f.Unchecked, api.CausePullRefused)
	}
	if f.Waited > diagnosis.StuckAfter(c.cfg) && !f.Progress.IsKnown() {
		f.Unchecked = append(f.Unchecked, api.CauseFallingBehind)
	}
	if f.TrustsFilter() && c.evidence.lastFirstDelivery == 0 {
		f.Unchecked = append(f.Unchecked, api.CauseFilterMatchesNothing)
	}
	if len(f.Unchecked) > 0 {
		f.UncheckedReason = "the evidence may be out of date after a restart, a change of leader or a step of the clock, " +
			f.Now.Sub(f.ResumedAt).Round(time.Second).String() + " ago"
	}
}

// OldestPending describes at most limit of the oldest unacknowledged messages, without their subjects and ids. Call it
// on the stream's goroutine.
func (c *Consumer) OldestPending(limit int, asker disclosure.Asker) []api.PendingMessage {
	list := []api.PendingMessage{}
	c.state.State().EachPending(func(p store.Pending) bool {
		list = append(list, c.describePending(p, asker))
		return len(list) < limit
	})
	return list
}
