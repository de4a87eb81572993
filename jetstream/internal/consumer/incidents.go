package consumer

// This file has the evidence for the notes about a consumer. [I-15]

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/investigate/diagnosis"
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

// shiftIncidents keeps the ages of the incidents right after a step of the clock.
func (c *Consumer) shiftIncidents(step time.Duration) {
	for i := range c.outcomes.endings {
		c.outcomes.endings[i].at += int64(step)
	}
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
func (c *Consumer) addIncidents(f *diagnosis.Facts, showsClients bool) {
	if in := c.incidents; in != nil {
		f.Losses, f.Reset = slices.Clone(in.losses), in.reset
	}
	f.GivenUpLately, f.Terminated = c.describeEndings(endedByMaxDeliver, showsClients), c.describeEndings(endedByClient, showsClients)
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
	c.addHold(f, showsClients)
}

func (c *Consumer) describeEndings(kind endingKind, showsClients bool) (d diagnosis.Endings) {
	o, since := &c.outcomes, c.env.Clock.Now()-int64(diagnosis.RareMemory)
	var last *ending
	for i := range o.endings {
		if e := &o.endings[(o.nextEnding+i)%len(o.endings)]; e.kind == kind && e.at > since {
			d.Count, last = d.Count+1, e
		}
	}
	if last != nil {
		d.At = clock.UnixTime(last.at)
		d.Seq = last.seq
		d.Deliveries = last.deliveries
		d.Client = c.showClient(last.holder, showsClients)
		d.IsByPlainNak = last.failure == failedByNak
		d.IsPartial = o.forgottenUpTo > 0 && o.endings[o.nextEnding].at > since
	}
	return d
}

// addHold adds who has the oldest message that is with a client, and how many wait for the delay of a NAK instead.
func (c *Consumer) addHold(f *diagnosis.Facts, showsClients bool) {
	h, inspected := &f.Hold, 0
	var holder *core.ClientIdentity
	c.state.State().EachPending(func(p store.Pending) bool {
		_, isQueued := c.redelivery.queued[p.StreamSeq]
		switch other := c.holders.find(p.StreamSeq).holder; {
		case isQueued:
		case c.isPutOff(p), p.Time > c.env.Clock.Now():
			f.Delayed++
		case h.Count == 0 && !c.hasReachedMaxDeliver(p.StreamSeq):
			holder = other
			*h = diagnosis.Hold{
				Count: 1, Seq: p.StreamSeq, Since: clock.UnixTime(p.Time), Due: timeOrZero(c.redelivery.dueAt(c, p)),
				Client: c.showClient(holder, showsClients), IsKnown: isNamed(holder), HasLeft: c.findDeparture(holder) != nil,
			}
			a := c.currentAttempt(p) // unlike the holders, it outlasts a restart
			isFirstAndOpen := a.delivery == 1 && a.end == attemptOpen
			if isFirstAndOpen && a.start != 0 && a.start < p.Time {
				h.Delivered = clock.UnixTime(a.start)
				h.Client = c.showClient(a.client, showsClients)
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
		isNamedSo := slices.ContainsFunc(c.holders.inboxes, func(b *inbox) bool { return b.key == key && *b.client == *client })
		if !isNamedSo && !c.env.Account.IsSubscriber(client, p.reply) {
			n++
		}
	}
	return n
}
