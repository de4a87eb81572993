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
	outOverBudget                        // the queue has grown although outboundBudget is used up
)

// Outbound is a connection's queue of bytes that have yet to be written to the socket. No I/O is done under its
// mutex, and no lock is acquired but that of queuedPayloads.
type Outbound struct {
	mu    sync.Mutex
	flags uint8

	// The queue consists of the full blocks, in order, followed by tail, which is still being filled. All buffers
	// come from bufpool.
	blocks           queue.Deque[outboundBlock]
	tail             []byte       // the last buffer of the queue, to which data is appended
	tailShared       *sharedParts // nil unless shared payloads are sent within tail
	tailChargedBytes int64
	// lastTailLen is the length that tail had when it was last taken for writing. A new tail starts with that capacity.
	lastTailLen int

	pendingBytes   int64 // bytes queued but not yet written to the socket
	maxPending     int64 // if the backlog exceeds this, the connection is a slow consumer
	fullBytes      int64 // maxPending, or less; see setPaceLocked
	stallThreshold int64 // if the backlog exceeds this, publishers are stalled

	writtenBytes int64 // bytes written so far
	unheldBytes  int64 // of all bytes ever queued, those that took no memory when holdsMoreLocked last counted

	sent               Traffic       // messages and bytes queued so far, whether or not they have been written yet
	writtenMsgs        int64         // messages in all blocks that have been written completely
	msgsAtLastActivity int64         // value of sent.Msgs when Conn.lastActivity was last updated by a flush
	stalls             int64         // how often a publisher was stalled
	stallEnded         chan struct{} // closed when the backlog falls below stallThreshold; nil when nobody waits
	flushEnded         chan struct{} // closed when the current flush ends; nil when nobody waits
}

// setLimit sets the backlog, in bytes, above which the connection is a slow consumer. Publishers are stalled when the
// backlog exceeds 75 % of that limit. [P-24]
func (o *Outbound) setLimit(maxPending int64, isLink bool) {
	o.mu.Lock()
	o.maxPending = maxPending
	o.setPaceLocked(isLink)
	o.mu.Unlock()
}

// isBehindLocked reports whether the publisher that has just queued data must call checkBacklog.
func (o *Outbound) isBehindLocked() bool {
	return o.pendingBytes > o.stallThreshold || o.flags&outOverBudget != 0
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
		o.tail = bufpool.Get(min(max(need, roundTailSize(o.lastTailLen)), blockBytes))[:0]
	case cap(o.tail) < blockBytes:
		want := roundTailSize(max(4*cap(o.tail), len(o.tail)+need))
		bigger := append(bufpool.Get(want)[:0], o.tail...)
		bufpool.Put(o.tail)
		o.tail = bigger
	case len(o.tail) > 0:
		o.blocks.Push(o.takeTailLocked())
		o.tail = bufpool.Get(blockBytes)[:0]
	}
	o.chargeTailLocked()
	return o.tail
}

// roundTailSize rounds size up in large steps, because each growth of a tail costs a copy.
func roundTailSize(size int) int {
	for _, step := range [...]int{bufpool.Small, bufpool.Medium, bufpool.Large} {
		if size <= step {
			return step
		}
	}
	return blockBytes
}

// takeTailLocked removes and returns the tail.
func (o *Outbound) takeTailLocked() outboundBlock {
	b := outboundBlock{o.tail, o.tailShared, o.sent.Msgs, o.tailChargedBytes}
	o.tail, o.tailShared = nil, nil
	o.tailChargedBytes = 0
	return b
}

// finishMsgLocked finishes queuing a message. The caller has obtained the buffer b from reserveLocked, when its length
// was oldLen, and has appended the control line to it. finishMsgLocked appends wire, the rest of the message, and adds
// further blocks if b is too small.
func (o *Outbound) finishMsgLocked(b []byte, oldLen int, wire []byte) {
	o.pendingBytes += int64(len(b) - oldLen + len(wire))
	// A message that is larger than a block is split across several blocks.
	for len(b)+len(wire) > cap(b) {
		n := cap(b) - len(b)
		o.tail = append(b, wire[:n]...)
		wire = wire[n:]
		b = o.growLocked(len(wire))
	}
	o.tail = append(b, wire...)
}

// appendLocked queues raw bytes, without adding a control line.
func (o *Outbound) appendLocked(bytes []byte) {
	b := o.reserveLocked(len(bytes))
	o.finishMsgLocked(b, len(b), bytes)
}

// reserveBeforeSharedLocked is like reserveLocked, for the control line of a message with a shared payload. It ends a
// block that has enough shared bytes, because a block keeps its payloads until all of it is written.
func (o *Outbound) reserveBeforeSharedLocked(need int) []byte {
	if o.tailShared != nil && o.tailShared.size >= blockBytes {
		o.blocks.Push(o.takeTailLocked())
	}
	o.lastTailLen = 0
	return o.reserveLocked(need)
}

// appendSharedLocked queues part, which is within s, after the control line in the tail. The caller gives the queue one
// reference to s, and calls chargeTailLocked afterwards.
func (o *Outbound) appendSharedLocked(s *sharedPayload, part []byte) {
	if o.tailShared == nil {
		o.tailShared = idleParts.Get().(*sharedParts)
	}
	o.tailShared.list = append(o.tailShared.list, sharedPart{len(o.tail), part, s})
	o.tailShared.size += len(part)
	o.pendingBytes += int64(len(part))
}

// reserveMsgLocked is like reserveLocked, for a control line of at most lineBytes and the message m.
func (o *Outbound) reserveMsgLocked(lineBytes int, m *Msg) []byte {
	if m.shared == nil {
		return o.reserveLocked(lineBytes + len(m.Wire))
	}
	return o.reserveBeforeSharedLocked(lineBytes + len(m.Wire) - len(m.shared.bytes))
}

// finishSharedMsgLocked is like finishMsgLocked for a message that ends with the bytes of s.
func (o *Outbound) finishSharedMsgLocked(b []byte, oldLen int, wire []byte, s *sharedPayload) {
	n := min(len(wire), len(s.bytes))
	o.finishMsgLocked(b, oldLen, wire[:len(wire)-n])
	s.refs.Add(1)
	o.appendSharedLocked(s, s.bytes[len(s.bytes)-n:])
	o.chargeTailLocked()
}

// popBlockLocked removes and returns the next block to write. Its bytes are nil if nothing is queued.
func (o *Outbound) popBlockLocked() outboundBlock {
	if o.blocks.Len() > 0 {
		return o.blocks.Pop()
	}
	if len(o.tail) == 0 {
		return outboundBlock{}
	}
	o.lastTailLen = len(o.tail)
	return o.takeTailLocked()
}

// endWriteLocked records that n bytes of the block from popBlockLocked have been written. It frees a complete block,
// and returns any other to the front of the queue.
func (o *Outbound) endWriteLocked(b *outboundBlock, n int, isComplete bool) {
	o.recordWriteLocked(n)
	if !isComplete {
		o.blocks.PushFront(*b)
		return
	}
	o.writtenMsgs = b.msgs
	b.free()
}

// recordWriteLocked subtracts n written bytes from the backlog, and wakes the waiting publishers if the connection has
// caught up. If the queue was discarded during the write, pendingBytes is already 0 and stays 0.
func (o *Outbound) recordWriteLocked(n int) {
	o.pendingBytes = max(o.pendingBytes-int64(n), 0)
	o.writtenBytes += int64(n)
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

// popAllBlocksLocked removes and returns the queued blocks, which will not be written. The caller frees them.
func (o *Outbound) popAllBlocksLocked() (blocks []outboundBlock) {
	for o.blocks.Len() > 0 {
		blocks = append(blocks, o.blocks.Pop())
	}
	if o.tail != nil {
		blocks = append(blocks, o.takeTailLocked())
	}
	o.pendingBytes = 0
	o.wakePublishersLocked()
	return blocks
}

// discardLocked discards all queued data.
func (o *Outbound) discardLocked() {
	for _, b := range o.popAllBlocksLocked() {
		b.free()
	}
}
