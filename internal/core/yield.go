package core

// This file is on the hot path of message handling.
//
// A write to a link and a Raft entry cost about as much for one small message as for ten. A read loop therefore lets
// the others that have input run before it ends its batch, and their messages share that cost. It waits for nothing
// that has yet to arrive. On a server without such input, or with goroutines that run for long, a yield only delays the
// batch, so a read loop stops yielding when that has not paid.

import (
	"runtime"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

const (
	// maxYieldingReadBytes is the largest read whose batch yields. A larger one has enough messages of its own.
	maxYieldingReadBytes = 16 << 10
	// maxPaidYieldTime is the time beyond which a yield has cost more than it can save.
	maxPaidYieldTime = time.Millisecond
	// toleratedYields is the number of yields in a row that may fail to pay. Under load, about half of them do.
	toleratedYields = 8
	// maxYieldBackoff limits the batches between two attempts to 1,024, as a power of two.
	maxYieldBackoff = 10
)

// yieldBackoff decides which batches of a read loop yield. The zero value lets the next one do so.
type yieldBackoff struct {
	numUnpaid uint8  // yields since the last one that has paid
	numToSkip uint16 // batches before the next yield
}

// takeTurn reports whether the current batch yields.
func (b *yieldBackoff) takeTurn() bool {
	if b.numToSkip == 0 {
		return true
	}
	b.numToSkip--
	return false
}

// record notes whether other batches have joined during a yield, and how long that took.
func (b *yieldBackoff) record(wasJoined bool, took time.Duration) {
	if wasJoined && took < maxPaidYieldTime {
		b.numUnpaid = 0
		return
	}
	b.numUnpaid = min(b.numUnpaid+1, toleratedYields+maxYieldBackoff)
	if b.numUnpaid > toleratedYields {
		b.numToSkip = 1 << (b.numUnpaid - toleratedYields)
	}
}

// yieldToReadLoops may let other goroutines run before the batch of a read of the given size ends.
func (p *Publisher) yieldToReadLoops(readBytes int) {
	if readBytes > maxYieldingReadBytes || p.publishState == nil {
		return
	}
	p.endBurst()
	if !p.isBatchShareable() {
		return
	}
	own := p.broker.numShareableBatches.Add(1)
	if !p.yields.takeTurn() {
		return
	}
	began := mono.Now()
	p.yield()
	p.yields.record(p.broker.numShareableBatches.Load() != own, mono.Since(began))
}

// isBatchShareable reports whether the batch will write to a link, or has work that may lead to a Raft entry.
func (p *Publisher) isBatchShareable() bool {
	if p.work.isPending() && p.broker.streams.Load() != nil {
		return true
	}
	return slices.ContainsFunc(p.toFlush, func(c *Conn) bool { return c.Kind().IsLink() })
}

// YieldBeforeFlush lets other goroutines run before p's batch ends. If they publish to the same connections, one socket
// write carries the output of all. Their output does not wait for p.
func (p *Publisher) YieldBeforeFlush() {
	if len(p.toFlush) > 0 {
		p.yield()
	}
}

func (p *Publisher) yield() {
	p.commitStats()
	for _, c := range p.toFlush {
		c.outbound.mu.Lock()
		c.outbound.flags &^= outDirty
		c.outbound.mu.Unlock()
	}
	runtime.Gosched()
}
