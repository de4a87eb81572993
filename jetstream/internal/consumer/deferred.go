package consumer

import (
	"time"

	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

// deferredChanges holds changes to pending messages for which the stream's commit had no room. A step of the clock, or the end of
// the last ack wait, can concern all pending messages of all consumers at once, which may be more than a Raft entry takes.
type deferredChanges struct {
	timer   clock.Timer
	times   map[uint64]int64   // the delivery times that replace the stored ones, by stream sequence
	giveUps map[uint64]failure // the messages that have reached max_deliver
}

// deferralDelay is the time between two attempts to propose deferred changes.
const deferralDelay = time.Millisecond

// deliveryTime returns the time from which the ack wait of a pending message counts.
func (d *deferredChanges) deliveryTime(p store.Pending) int64 {
	if at, ok := d.times[p.StreamSeq]; ok {
		return at
	}
	return p.Time
}

// dropOutdated drops the changes that ch replaces.
func (d *deferredChanges) dropOutdated(ch *StateChange) {
	if ch.Kind == Reset {
		d.times, d.giveUps = nil, nil
	} else if ch.Kind == Deliver && d.times != nil {
		delete(d.times, ch.Delivery.StreamSeq)
	}
}

func (c *Consumer) deferDeliveryTime(seq uint64, at int64) {
	if c.deferred.times == nil {
		c.deferred.times = make(map[uint64]int64)
	}
	c.deferred.times[seq] = at
	c.setDeferralTimer()
}

func (c *Consumer) deferGiveUp(seq uint64, how failure) {
	if c.deferred.giveUps == nil {
		c.deferred.giveUps = make(map[uint64]failure)
	}
	c.deferred.giveUps[seq] = how
	c.setDeferralTimer()
}

func (c *Consumer) setDeferralTimer() {
	c.env.Clock.Real.SetTimerIfEarlier(&c.deferred.timer, store.Later(c.env.Clock.Real.Now(), deferralDelay))
}

// proposeDeferred proposes as many deferred changes as the next commit has room for.
func (c *Consumer) proposeDeferred() {
	d, st := &c.deferred, c.state.State()
	for seq, at := range d.times {
		if !c.stream.HasRoomForChanges() {
			c.setDeferralTimer()
			return
		}
		delete(d.times, seq)
		if _, isPending := st.GetPending(seq); isPending {
			c.setDeliveryTime(seq, at)
		}
	}
	d.times = nil
	for seq, how := range d.giveUps {
		if !c.stream.HasRoomForChanges() {
			c.setDeferralTimer()
			return
		}
		delete(d.giveUps, seq)
		if _, isPending := st.GetPending(seq); isPending {
			c.redelivery.queueOrGiveUp(c, seq, how) // an update may have raised max_deliver
			c.stream.WakeConsumer(c)
		}
	}
	d.giveUps = nil
}
