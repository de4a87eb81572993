package consumer

import (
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
		StreamMessages: msgs.Messages, StreamLastSeq: msgs.LastSeq, StartSeq: c.startSeq, HasDelivered: e.hasDelivered,
		Waiting: c.numPending(), Unacked: st.NumPending(), MaxAckPending: max(c.maxAckPending, 0),
		IsPaused: c.Paused(), IsBound: c.push.hasInterest, Pulls: c.pulls.len(), ArePullsHeld: c.pulls.areHeldByPriority(c),
		LastPull: timeOrZero(e.lastPull), LastDelivery: c.lastDeliveryTime, LastAck: c.lastAckTime, LastAnswer: timeOrZero(e.lastAnswer),
		LastFirstDelivery: timeOrZero(e.lastFirstDelivery), LastNak: timeOrZero(e.lastNak), LastTimeout: timeOrZero(e.lastTimeout),
		LastArrival: timeOrZero(e.lastArrival), LastFlowResponseTime: e.lastFlowResponseTime,
	}
	f.MatchesNothing = f.MayMatchNothing() && c.env.Messages.NumPending(c.filter, msgs.FirstSeq) == 0
	if p := &c.push; p.flowReplySubject != "" && p.isWindowFull() {
		f.FlowRequested = f.Now.Add(time.Duration(p.flowRequestedAt - c.env.Clock.Real.Now()))
	}
	if len(e.samples) > 1 {
		for _, s := range append(e.samples[:len(e.samples):len(e.samples)], c.takeSample()) {
			f.Progress = append(f.Progress, diagnosis.Sample{At: clock.UnixTime(s.at), Arrived: s.arrived, Finished: s.finished})
		}
	}
	for i := range c.outcomes.endings {
		if c.outcomes.endings[i].kind == endedByMaxDeliver {
			f.GivenUp++
		}
	}
	c.addPendingFacts(f)
	c.addTroubles(f, isOperator)
	c.addUnchecked(f)
	return f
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
		} else if !f.IsWorkedOn {
			f.IsWorkedOn = !c.env.Account.HasLeft(c.holders.find(p.StreamSeq).holder)
		}
		if failures >= diagnosis.MinFailures {
			f.Repeated, f.MostDeliveries = f.Repeated+1, max(f.MostDeliveries, deliveries)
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

// addUnchecked lists the causes that may have held before this term, and of which nothing has been seen since. [I-12]
func (c *Consumer) addUnchecked(f *diagnosis.Facts) {
	if f.ResumedAt.IsZero() {
		return
	}
	f.UncheckedReason = "their evidence was lost in a restart or change of leader, " + f.Now.Sub(f.ResumedAt).Round(time.Second).String() + " ago"
	switch {
	case c.cfg.AckPolicy != api.AckNone && f.LastAck.IsZero():
		f.Unchecked = append(f.Unchecked, api.CauseAckDenied, api.CauseDeliveryLost, api.CauseAckLate)
	case f.LastDelivery.IsZero():
		f.Unchecked = append(f.Unchecked, api.CauseDeliveryLost)
	}
	if !c.cfg.Push() && f.LastPull.IsZero() {
		f.Unchecked = append(f.Unchecked, api.CausePullRefused)
	}
	if f.Waiting > 0 && f.Now.Sub(f.ResumedAt) < diagnosis.MaxSamples*diagnosis.SampleInterval {
		f.Unchecked = append(f.Unchecked, api.CauseFallingBehind)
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
