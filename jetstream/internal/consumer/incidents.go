package consumer

// This file has the evidence for the notes about a consumer. [I-15]

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

// incidents is what has moved a consumer past messages, or back to them.
type incidents struct {
	losses []diagnosis.Loss // two at most for each cause; see findLoss
	reset  diagnosis.Reset
}

func (c *Consumer) ensureIncidents() *incidents {
	if c.incidents == nil {
		c.incidents = new(incidents)
	}
	return c.incidents
}

// findLoss returns the entry for the delivered or the other messages that one cause has removed, or nil.
func (in *incidents) findLoss(cause api.RemovalCause, wasDelivered bool) *diagnosis.Loss {
	for i := range in.losses {
		if l := &in.losses[i]; l.Cause == cause && l.WasDelivered == wasDelivered {
			return l
		}
	}
	return nil
}

// RecordLoss notes that messages up to seq were removed before the consumer had handled them. See diagnosis.Loss for
// the counts.
func (c *Consumer) RecordLoss(cause api.RemovalCause, wasDelivered bool, seq, count, possible uint64) {
	in, now := c.ensureIncidents(), c.now()
	l := in.findLoss(cause, wasDelivered)
	if l == nil {
		in.losses = append(in.losses, diagnosis.Loss{})
		l = &in.losses[len(in.losses)-1]
	}
	if l.Cause == "" || now.Unix()-l.At.Unix() > int64(diagnosis.RareMemory.Seconds()) {
		*l = diagnosis.Loss{Cause: cause, WasDelivered: wasDelivered}
	}
	l.Count = l.Count + count
	l.Possible = l.Possible + possible
	l.At = now
	l.Seq = seq
}

// TakeBackLoss corrects the notes, because a client has acknowledged a message after its removal. [I-33]
func (c *Consumer) TakeBackLoss(cause api.RemovalCause, seq uint64) {
	if l := c.ensureIncidents().findLoss(cause, true); l != nil && l.Count > 0 {
		l.Count--
		if l.Seq == seq {
			l.Seq = 0
		}
	}
}

// shiftIncidents keeps the ages of the incidents right after a step of the clock.
func (c *Consumer) shiftIncidents(step time.Duration) {
	in := c.incidents
	if in == nil {
		return
	}
	for i := range in.losses {
		clock.Shift(&in.losses[i].At, step)
	}
	clock.Shift(&in.reset.At, step)
}

// addIncidents adds the facts that only notes need.
func (c *Consumer) addIncidents(f *diagnosis.Facts, asker disclosure.Asker) {
	if in := c.incidents; in != nil {
		f.Losses, f.Reset = slices.Clone(in.losses), in.reset
	}
	f.GivenUpLately, f.Terminated = c.describeEndings(event.GivenUp, asker), c.describeEndings(event.Terminated, asker)
	f.Failed, f.GivenUpSince = new(c.CountFailed()), timeOrZero(c.Marks().GivenUpSince)
	f.ReplayDue = timeOrZero(c.replay.dueAt)
	f.IsRateLimited = c.cfg.RateLimit > 0 && c.push.rateHeldUntil > c.env.Clock.Real.Now()-int64(time.Second)
	for _, p := range c.pulls.list {
		if !c.pulls.priorityPolicyAllows(c, p) {
			f.Standby++
		}
	}
	if c.cfg.Push() {
		if other := c.env.Interest.findOther(c); other != nil {
			f.SharesDeliverSubject = true
			if other.env.Stream == c.env.Stream {
				f.SharingConsumer = other.name
			}
		}
	}
	c.addHold(f, asker)
}

func (c *Consumer) describeEndings(kind event.Kind, asker disclosure.Asker) (d diagnosis.Endings) {
	o, since := &c.observer, c.env.Clock.Now()-int64(diagnosis.RareMemory)
	var last *event.Ending
	for i := range o.Endings {
		if e := &o.Endings[i]; e.Is(kind) && e.Time > since && event.EndOf(c.Marks().Find(e.Seq).Outcome) == kind {
			d.Count, last = d.Count+1, e
		}
	}
	if last != nil {
		d.At = clock.UnixTime(last.Time)
		d.Seq, d.Deliveries = last.Seq, last.Deliveries
		d.Client = event.ShowClient(last.Client, asker)
		d.IsByPlainNak = last.After == event.Failure{Kind: event.Nak}
		d.IsPartial = o.EndingsForgottenUpTo > 0 && o.Endings[0].Time > since
	}
	return d
}

// addHold adds who has the oldest message that is with a client, and how many wait for the delay of a NAK instead.
func (c *Consumer) addHold(f *diagnosis.Facts, asker disclosure.Asker) {
	h, inspected := &f.Hold, 0
	var holder *core.ClientIdentity
	c.state.State().EachPending(func(p store.Pending) bool {
		_, isQueued := c.redelivery.queued[p.StreamSeq]
		switch other := c.observer.FindReceiver(p.StreamSeq); {
		case isQueued:
		case c.isPutOff(p), p.Time > c.env.Clock.Now():
			f.Delayed++
		case h.Count == 0 && !c.hasReachedMaxDeliver(p.StreamSeq):
			holder = other
			*h = diagnosis.Hold{
				Count: 1, Seq: p.StreamSeq, Since: clock.UnixTime(p.Time), Due: timeOrZero(c.redelivery.dueAt(c, p)),
				Client: event.ShowClient(holder, asker), IsKnown: event.IsNamed(holder), HasLeft: c.findDeparture(holder) != nil,
			}
			first := c.observer.FindDelivery(p.StreamSeq, 1) // unlike the receiver, it outlasts a restart
			if first.IsOpen && first.Start != 0 && first.Start < p.Time {
				h.Delivered = clock.UnixTime(first.Start)
				h.Client = event.ShowClient(first.Client, asker)
			}
		case h.IsKnown && other != nil && *other == *holder:
			h.Count++
		}
		inspected++
		return inspected < maxInspectedPending
	})
	if h.IsKnown && h.Count == f.Unacked && h.Count > 1 {
		f.UnservedPulls = c.countPullsOfOthers(holder)
	}
}

// countPullsOfOthers returns the number of waiting pull requests whose inbox is not known to be that of a client.
func (c *Consumer) countPullsOfOthers(client *core.ClientIdentity) (n int) {
	for _, p := range c.pulls.list[:min(c.pulls.len(), maxInspectedPending)] {
		key := hashInbox(p.reply)
		isNamedSo := slices.ContainsFunc(c.inboxes, func(b *inbox) bool { return b.key == key && *b.client == *client })
		if !isNamedSo && !c.env.Account.IsSubscriber(client, p.reply) {
			n++
		}
	}
	return n
}
