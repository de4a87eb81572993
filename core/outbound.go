package core

// This file is on the hot path of message handling.

import (
	"sync"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/base/queue"
)

// blockBytes is the size of a full outbound block, and thus the maximum size of one socket write. A block is large
// enough for the messages of a full read, including their longer outgoing control lines, because an extra system call
// costs more than copying a few kilobytes.
const blockBytes = bufpool.Huge

// The flags of an Outbound.
const (
	outDirty           uint8 = 1 << iota // a publisher has queued data and will flush it
	outFlushing                          // a goroutine is writing; no other may
	outSlow                              // the backlog is above stallThreshold
	outPublisherPaused                   // a publisher waits for the backlog to shrink
	outClosed                            // no more data may be queued
	outHeaders                           // the peer supports headers
	outNoEcho                            // the client does not want its own messages
)

// Outbound is a connection's queue of bytes that have yet to be written to the socket. Its mutex is a leaf lock: no
// other lock is acquired and no I/O is done under it.
type Outbound struct {
	mu     sync.Mutex
	flags  uint8
	isLink bool

	// The queue consists of the full blocks, in order, followed by tail, which is still being filled. All buffers
	// come from bufpool.
	blocks queue.Deque[outboundBlock]
	tail   []byte // the last buffer of the queue, to which data is appended
	// lastTailLen is the length that tail had when it was last taken for writing. A new tail starts with that capacity.
	lastTailLen int

	pendingBytes   int64 // bytes queued but not yet written to the socket
	maxPending     int64 // if the backlog exceeds this, the connection is a slow consumer
	stallThreshold int64 // if the backlog exceeds this, publishers are stalled

	// A memory limit can lower maxPending; see outbound_budget.go.
	configuredMaxPending int64
	chargedBytes         int64 // this queue's part of outboundBudget

	sent Traffic // messages and bytes queued so far, whether or not they have been written yet
	// takenMsgs is the total number of messages in all blocks that have been taken for writing. writtenMsgs is the
	// total number in all blocks that have been written completely.
	takenMsgs, writtenMsgs int64
	msgsAtLastActivity     int64         // value of sent.Msgs when Conn.lastActivity was last updated by a flush
	stalls                 int64         // how often a publisher was stalled
	stallEnded             chan struct{} // closed when the backlog falls below stallThreshold; nil when nobody waits
	flushEnded             chan struct{} // closed when the current flush ends; nil when nobody waits
}

// outboundBlock is a full buffer in a connection's outbound queue.
type outboundBlock struct {
	bytes []byte
	msgs  int64 // running count of the connection's messages, up to the end of this block
}

// setLimit sets the backlog, in bytes, above which the connection is a slow consumer. Publishers are stalled when the
// backlog exceeds 75 % of that limit. [P-24]
func (o *Outbound) setLimit(maxPending int64, isLink bool) {
	o.mu.Lock()
	o.configuredMaxPending, o.isLink = maxPending, isLink
	o.applyLimitLocked(maxPending)
	o.mu.Unlock()
}

func (o *Outbound) applyLimitLocked(maxPending int64) {
	o.maxPending, o.stallThreshold = maxPending, maxPending/4*3
}

// reserveLocked returns the tail buffer with space for the given number of additional bytes, or for as many as fit into
// one block. finishMsgLocked puts any excess into further blocks.
func (o *Outbound) reserveLocked(need int) []byte {
	if free := cap(o.tail) - len(o.tail); need <= free {
		return o.tail
	}
	return o.growLocked(need)
}

// growLocked makes space at the end of the queue and returns the new tail. A tail that is smaller than a full block
// is moved to a larger buffer; a full-sized tail is queued and replaced by an empty one. If there is no tail, the new
// one starts at the size of the last tail written, so that a busy connection does not have to grow it each time.
func (o *Outbound) growLocked(need int) []byte {
	switch {
	case o.tail == nil:
		o.tail = bufpool.Get(min(max(need, o.lastTailLen), blockBytes))[:0]
	case cap(o.tail) < blockBytes:
		want := min(max(4*cap(o.tail), len(o.tail)+need), blockBytes)
		bigger := append(bufpool.Get(want)[:0], o.tail...)
		bufpool.Put(o.tail)
		o.tail = bigger
	case len(o.tail) > 0:
		o.pushBlockLocked(o.tail)
		o.tail = bufpool.Get(blockBytes)[:0]
	}
	return o.tail
}

// finishMsgLocked finishes queuing a message. The caller has obtained the buffer b from reserveLocked, when its length
// was oldLen, and has appended the control line to it. finishMsgLocked appends wire, the rest of the message, and adds
// further blocks if b is too small.
func (o *Outbound) finishMsgLocked(b []byte, oldLen int, wire []byte) {
	o.pendingBytes += int64(len(b) - oldLen + len(wire))
	// A message that is larger than a block is split across several blocks.
	for len(b)+len(wire) > cap(b) {
		n := cap(b) - len(b)
		b = append(b, wire[:n]...)
		wire = wire[n:]
		o.pushBlockLocked(b)
		b = bufpool.Get(blockBytes)[:0]
	}
	o.tail = append(b, wire...)
}

// appendLocked queues raw bytes, without adding a control line.
func (o *Outbound) appendLocked(bytes []byte) {
	b := o.reserveLocked(len(bytes))
	o.finishMsgLocked(b, len(b), bytes)
}

// popBlockLocked removes and returns the next block to write. It returns nil if nothing is queued.
func (o *Outbound) popBlockLocked() []byte {
	if b := o.blocks.Pop(); b.bytes != nil {
		o.takenMsgs = b.msgs
		return b.bytes
	}
	b := o.tail
	if len(b) == 0 {
		return nil
	}
	o.tail = nil
	o.takenMsgs = o.sent.Msgs
	o.lastTailLen = len(b)
	return b
}

// putBackLocked returns the unwritten remainder of a block to the front of the queue.
func (o *Outbound) putBackLocked(rest []byte) { o.blocks.PushFront(outboundBlock{rest, o.takenMsgs}) }

// releaseBlockLocked frees b, the block that popBlockLocked returned last. Call it when all of b has been written.
func (o *Outbound) releaseBlockLocked(b []byte) {
	o.writtenMsgs = o.takenMsgs
	bufpool.Put(b)
}

// recordWriteLocked subtracts n written bytes from the backlog, and wakes the waiting publishers if the connection has
// caught up. If the queue was discarded during the write, pendingBytes is already 0 and stays 0.
func (o *Outbound) recordWriteLocked(n int) {
	o.pendingBytes = max(o.pendingBytes-int64(n), 0)
	o.refundBudgetLocked()
	if o.flags&outSlow != 0 && o.pendingBytes <= o.stallThreshold {
		o.flags &^= outSlow
		o.wakePublishersLocked()
	}
	if o.flags&outPublisherPaused != 0 && o.pendingBytes <= maxBacklog/2 {
		o.flags &^= outPublisherPaused
		o.wakePublishersLocked()
	}
}

// wakePublishersLocked wakes the publishers that are waiting for the backlog to shrink.
func (o *Outbound) wakePublishersLocked() {
	if o.stallEnded != nil {
		close(o.stallEnded)
		o.stallEnded = nil
	}
}

// popAllBlocksLocked removes and returns the queued blocks, which will not be written.
func (o *Outbound) popAllBlocksLocked() (blocks [][]byte) {
	// popBlockLocked changes takenMsgs, but a write in progress still needs the current value.
	taken := o.takenMsgs
	for b := o.popBlockLocked(); b != nil; b = o.popBlockLocked() {
		blocks = append(blocks, b)
	}
	o.takenMsgs = taken
	return blocks
}

// discardLocked discards all queued data.
func (o *Outbound) discardLocked() {
	for _, b := range o.popAllBlocksLocked() {
		bufpool.Put(b)
	}
	if o.tail != nil {
		bufpool.Put(o.tail)
		o.tail = nil
	}
	o.pendingBytes = 0
	o.refundBudgetLocked()
	o.wakePublishersLocked()
}
