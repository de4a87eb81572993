package consumer

import (
	"time"

	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

// deferredChanges holds changes to pending messages for which the stream's commit had no room. A step of the clock, the
// end of the last ack wait or a purge can concern all unacknowledged messages of all consumers at once, which would
// make a huge Raft entry. [JC-191]
type deferredChanges struct {
	timer   clock.Timer
	times   map[uint64]int64         // the delivery times that replace the stored ones, by stream sequence
	giveUps map[uint64]event.Failure // the messages that have reached max_deliver
	// removals has the removed messages that the state still lists, and whether each was purged. A new leader finds
	// them again with ForgetRemovedDeliveries.
	removals map[uint64]bool
	// removedBefore stands for the removed messages before this sequence that had reached max_deliver. A purge may
	// concern millions of them, and would take long if it listed each.
	removedBefore uint64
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
		d.times = nil
		d.giveUps = nil
		d.removals = nil
		d.removedBefore = 0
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

func (c *Consumer) deferGiveUp(seq uint64, how event.Failure) {
	if c.deferred.giveUps == nil {
		c.deferred.giveUps = make(map[uint64]event.Failure)
	}
	c.deferred.giveUps[seq] = how
	c.setDeferralTimer()
}

func (c *Consumer) deferRemoval(seq uint64, purged, isPending bool) {
	c.setDeferralTimer()
	if firstSeq := c.env.Messages.State().FirstSeq; seq < firstSeq && !isPending {
		c.deferred.removedBefore = firstSeq
		return
	}
	if c.deferred.removals == nil {
		c.deferred.removals = make(map[uint64]bool)
	}
	c.deferred.removals[seq] = purged
}

// isRemovalDeferred reports whether a message that the state lists is known to be removed.
func (c *Consumer) isRemovalDeferred(seq uint64) bool {
	if seq < c.deferred.removedBefore {
		if _, isPending := c.state.State().GetPending(seq); !isPending {
			return true
		}
	}
	_, isDeferred := c.deferred.removals[seq]
	return isDeferred
}

// countUnacked returns num_ack_pending and num_redelivered, without the removed messages that the state still lists.
func (c *Consumer) countUnacked() (numPending, numRedelivered int) {
	st := c.state.State()
	numPending = st.NumPending()
	for seq := range c.deferred.removals {
		if _, isPending := st.GetPending(seq); isPending {
			numPending--
		}
	}
	for seq, count := range st.Redelivered {
		if count > 1 && !c.isRemovalDeferred(seq) {
			numRedelivered++
		}
	}
	return numPending, numRedelivered
}

func (c *Consumer) setDeferralTimer() {
	c.env.Clock.Real.SetTimerIfEarlier(&c.deferred.timer, store.Later(c.env.Clock.Real.Now(), deferralDelay))
}

// proposeDeferred proposes as many deferred changes as the next commit has room for.
func (c *Consumer) proposeDeferred() {
	if !c.proposeDeferredRemovals() {
		c.setDeferralTimer()
		return
	}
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

// maxReplacedEntries is how many messages a state may list that is proposed as a whole instead of the changes that lead
// to it.
const maxReplacedEntries = 256

// proposeDeferredRemovals takes removed messages out of the state while the next commit has room, and reports whether
// none is left.
func (c *Consumer) proposeDeferredRemovals() (done bool) {
	d := &c.deferred
	if len(d.removals) == 0 && d.removedBefore == 0 {
		return true
	}
	if !c.stream.HasRoomForChanges() {
		return false
	}
	c.replaceStateIfMostlyRemoved()
	for seq, purged := range d.removals {
		if !c.stream.HasRoomForChanges() {
			return false
		}
		delete(d.removals, seq)
		c.dropDelivery(seq, purged)
	}
	d.removals = nil
	if d.removedBefore == 0 {
		return true
	}
	for seq := range c.state.State().Redelivered {
		if !c.isRemovalDeferred(seq) {
			continue
		}
		if !c.stream.HasRoomForChanges() {
			return false
		}
		c.dropDelivery(seq, true)
	}
	d.removedBefore = 0
	return true
}

// replaceStateIfMostlyRemoved proposes the state without the removed messages, if that is smaller than their removals.
func (c *Consumer) replaceStateIfMostlyRemoved() {
	st := c.state.State()
	if st.NumPending() > 0 {
		return
	}
	left := make(map[uint64]uint64)
	for seq, count := range st.Redelivered {
		if c.isRemovalDeferred(seq) {
			continue
		}
		left[seq] = count
		if len(left) == maxReplacedEntries {
			return
		}
	}
	if numRemoved := len(st.Redelivered) - len(left); numRemoved > len(left) {
		rest := &store.ConsumerState{Delivered: st.Delivered, AckFloor: st.Delivered, Redelivered: left}
		c.propose(StateChange{Kind: Reset, State: rest})
	}
}
