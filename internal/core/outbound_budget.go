package core

import (
	"math"
	"time"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

// In a process with a memory limit, max_pending alone does not protect the server: a few slow consumers would exceed
// the limit together. So all outbound queues share a budget. When that is used up, senders wait, and the connections
// that do not read are closed. One that reads is closed only for its own backlog.
var outboundBudget memlimit.Share

// These divide the memory limit.
const (
	// overdraftDivisor gives the overdraft at which all senders wait that can. A link waits no earlier, because it
	// serves many clients.
	overdraftDivisor = 32
	// criticalDivisor gives the overdraft at which there is no time to wait for stalledAfter. Only senders that cannot
	// wait get this far.
	criticalDivisor = 12
	// largeBacklogDivisor gives the backlog for which even a connection that reads is closed at that overdraft.
	largeBacklogDivisor = 16
	// linkPaceDivisor gives the backlog of a link at which its senders wait.
	linkPaceDivisor = 64
)

const (
	// minLinkPace is the lowest such backlog.
	minLinkPace = 4 << 20
	// budgetBacklogDivisor limits a sender that can wait: it queues at most the free budget divided by this for one
	// client.
	budgetBacklogDivisor = 32
)

const (
	stalledAfter         = time.Second // a peer that takes no byte for this long does not read
	criticalStalledAfter = 100 * time.Millisecond
	stallCheckInterval   = 50 * time.Millisecond
	maxBudgetWait        = 2 * stalledAfter
	budgetPollInterval   = time.Millisecond
)

// partOfLimit returns the memory limit divided by divisor, or a huge number if there is no limit.
func partOfLimit(divisor int) int64 { return int64(memlimit.Cap(math.MaxInt, divisor)) }

func isBudgetCritical() bool { return outboundBudget.Free() < -partOfLimit(criticalDivisor) }

// ResizeLinkQueues adjusts the open links to a new memory limit.
func (b *Broker) ResizeLinkQueues() {
	b.EachConn(func(c *Conn) bool {
		c.outbound.mu.Lock()
		defer c.outbound.mu.Unlock()
		c.outbound.setPaceLocked(c.Kind().IsLink())
		return true
	})
}

// setPaceLocked sets the backlog at which senders wait. A link's senders fill its queue up to that at any time, so a
// memory limit lowers it.
func (o *Outbound) setPaceLocked(isLink bool) {
	o.fullBytes = o.maxPending
	if isLink {
		o.fullBytes = min(o.maxPending, max(partOfLimit(linkPaceDivisor), minLinkPace))
	}
	o.stallThreshold = o.fullBytes / 4 * 3
}

// isOverLimitLocked reports whether the connection must be closed as a slow consumer.
func (o *Outbound) isOverLimitLocked(isLink bool) bool {
	if isBudgetCritical() && o.holdsMoreLocked(partOfLimit(largeBacklogDivisor)) {
		return true
	}
	if isLink {
		return o.holdsMoreLocked(o.maxPending * linkPendingFactor)
	}
	return o.pendingBytes > o.maxPending
}

// chargeTailLocked brings the charge for the tail up to date. A small tail is part of what any connection takes.
func (o *Outbound) chargeTailLocked() {
	if !memlimit.IsLimited() || (cap(o.tail) <= bufpool.Medium && o.tailShared == nil) {
		return
	}
	size := cap(o.tail)
	if o.tailShared != nil {
		size += cap(o.tailShared.list) * sharedPartBytes
	}
	outboundBudget.Set(&o.tailChargedBytes, int64(size))
	if outboundBudget.Free() <= 0 {
		o.flags |= outOverBudget
	}
}

// isBackloggedLocked reports whether a sender that can wait should do so.
func (o *Outbound) isBackloggedLocked() bool {
	free := outboundBudget.Free()
	return o.pendingBytes > min(o.maxPending/2, max(free, 0)/budgetBacklogDivisor) || free < -partOfLimit(overdraftDivisor)
}

// awaitBudget is called when p has queued data for c. While the budget is used up, it waits until c has taken that
// data. So a publisher overdraws the budget by one message or burst, and is not held up by the backlog of connections
// to which it sends nothing.
func (p *Publisher) awaitBudget(c *Conn) {
	free := outboundBudget.Free()
	if free > 0 {
		return
	}
	p.broker.watchStalledReaders()
	var floor int64
	if p.kind.IsLink() {
		floor = -partOfLimit(overdraftDivisor)
	}
	if free > floor || p.conn == nil || p.conn == c || p.broker.noStall.Load() {
		return
	}
	p.flush()
	c.flush(true, p.BatchStart()) // another publisher may have listed c
	mustWait := func() bool { return outboundBudget.Free() <= floor && c.hasBacklog() }
	if !mustWait() {
		return
	}
	p.broker.stalls.Add(1)
	c.outbound.mu.Lock()
	c.outbound.stalls++
	c.outbound.mu.Unlock()
	for began := time.Now(); mustWait() && time.Since(began) < maxBudgetWait; {
		time.Sleep(budgetPollInterval)
	}
}

func (c *Conn) hasBacklog() bool {
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	return c.outbound.pendingBytes > 0
}

// RelieveOutboundQueues starts to close the connections that do not read, if the budget is used up.
func (b *Broker) RelieveOutboundQueues() {
	if outboundBudget.Free() <= 0 {
		b.watchStalledReaders()
	}
}

// watchStalledReaders closes the connections that do not read, in the background, until a quarter of the budget is
// free.
func (b *Broker) watchStalledReaders() {
	if b.isWatchingReaders.Load() || b.isWatchingReaders.Swap(true) {
		return
	}
	b.Go("stalled readers", func() {
		defer b.isWatchingReaders.Store(false)
		var seen map[*Conn]writeProgress
		for b.closeAllReason.Load() == 0 && outboundBudget.Used()/3 > max(outboundBudget.Free(), 0) {
			seen = b.closeStalledReaders(seen)
			time.Sleep(stallCheckInterval)
		}
	})
}

// writeProgress tells whether a peer reads. The completed writes alone do not, because the kernel wakes a blocked
// writer only when much of the socket's buffer is free, which may be megabytes.
type writeProgress struct {
	writtenBytes int64
	unsentBytes  int // in the socket's buffer
	since        time.Time
}

// closeStalledReaders closes connections that have made no progress for too long. It takes the result of its last
// call. TCP opens a window in large steps, so a slow reader can look stalled. To spare it, each call closes only those
// that hold the most memory, unless there is no time.
func (b *Broker) closeStalledReaders(before map[*Conn]writeProgress) map[*Conn]writeProgress {
	seen := make(map[*Conn]writeProgress, len(before))
	isCritical := isBudgetCritical()
	candidates := make(map[*Conn]int64)
	var largest int64
	b.EachConn(func(c *Conn) bool {
		now, isBlocked := c.writeProgress()
		if !isBlocked {
			return true
		}
		if last, ok := before[c]; ok && last.writtenBytes == now.writtenBytes && last.unsentBytes == now.unsentBytes {
			now.since = last.since
		}
		seen[c] = now
		stalled := time.Since(now.since)
		isStalled := stalled >= stalledAfter || (isCritical && stalled >= criticalStalledAfter)
		if c.Kind().IsLink() { // closing it loses the messages of many clients
			isStalled = isCritical && stalled >= stalledAfter
		}
		if isStalled {
			candidates[c] = c.outbound.countHeldBytes()
			largest = max(largest, candidates[c])
		}
		return true
	})
	for c, held := range candidates {
		if isCritical || held >= largest/2 {
			c.SealOutput() // or an MQTT client would be given time to read a DISCONNECT
			c.closeSlowConsumer(protocol.SlowConsumerPendingBytes)
		}
	}
	return seen
}

// holdsMoreLocked reports whether the queue takes more memory than limit. A link has one message for each consumer or
// get behind it, but holds their payload once. The blocks are counted only if enough has been queued since last time.
func (o *Outbound) holdsMoreLocked(limit int64) bool {
	queued := o.writtenBytes + o.pendingBytes
	if min(o.pendingBytes, queued-o.unheldBytes) <= limit {
		return false
	}
	held := o.pendingBytes
	for _, b := range o.blocks.Items() {
		if b.shared == nil {
			continue
		}
		for _, part := range b.shared.list {
			size := int64(len(part.bytes))
			held -= size - size/int64(part.payload.refs.Load())
		}
	}
	o.unheldBytes = queued - held
	return held > limit
}

// countHeldBytes returns the memory of the queued blocks. Of a shared payload, each reference has an equal part.
func (o *Outbound) countHeldBytes() (n int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, b := range o.blocks.Items() {
		n += int64(len(b.bytes))
		if b.shared == nil {
			continue
		}
		for _, part := range b.shared.list {
			n += int64(len(part.bytes)) / int64(part.payload.refs.Load())
		}
	}
	return n
}

// writeProgress returns the state of a connection whose queue waits for the peer, and false for any other.
func (c *Conn) writeProgress() (_ writeProgress, isBlocked bool) {
	o := &c.outbound
	o.mu.Lock()
	written, isWriting := o.writtenBytes, o.flags&outFlushing != 0
	o.mu.Unlock()
	if !isWriting {
		return writeProgress{}, false
	}
	// With an empty socket, the writer waits only for a processor.
	unsent, isKnown := netx.UnsentBytes(c.Transport())
	return writeProgress{written, unsent, time.Now()}, unsent > 0 || !isKnown
}
