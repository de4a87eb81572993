package core

// This file charges read buffers to the memory budget. It is on the hot path of message handling.
//
// A read buffer is large for one of two reasons. It may save system calls, and then it is the first to go when memory
// gets short. Or a message has to fit, and then the reader waits for its turn, which pushes back on the publisher. A
// turn is for the whole message, so readers cannot block each other with parts of theirs.

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/wake"
)

const (
	// unchargedReadBuffer is the size up to which a read buffer is a part of its connection.
	unchargedReadBuffer = bufpool.Medium
	// maxTurnSilence is how long a peer may pause within a message while others wait for its memory.
	maxTurnSilence = 2 * time.Second
	// A reader that has waited for longTurnWait allows only shortTurnSilence, because many may have stopped before it.
	longTurnWait, shortTurnSilence = 5 * time.Second, 250 * time.Millisecond
	// turnCheckInterval is how often the first waiting reader looks for memory that other queues have freed.
	turnCheckInterval = 50 * time.Millisecond
)

var readBudget memlimit.Share

// readTurns has the readers of the process that have a turn, or wait for one.
type readTurns struct {
	line       sync.Mutex // held by the first reader that waits
	numWaiting atomic.Int32
	ended      wake.Signal

	mu      sync.Mutex // guards holders
	holders map[*readCharge]struct{}
}

// Messages that fit into a usual read buffer take turns of their own, so that they never wait for larger ones.
var smallTurns, largeTurns readTurns

// readCharge is a read loop's part of readBudget.
type readCharge struct {
	conn      *Conn
	bytes     int64
	hasTurn   bool
	turns     *readTurns  // in which it has a turn, or waits for one
	readSince mono.Atomic // when the read that is under way has begun, during a turn; otherwise 0
}

// newReadCharge also charges the connection's socket.
func newReadCharge(c *Conn) *readCharge {
	memlimit.AddSockets(1)
	return &readCharge{conn: c}
}

// endRead is called when a read has returned.
func (r *readCharge) endRead() {
	if r.hasTurn {
		r.readSince.Store(0)
	}
}

// readProgress is the state of a read loop between two reads.
type readProgress struct {
	buffered  int  // the bytes of an incomplete operation, at the start of the buffer
	need      int  // the bytes that it lacks
	isSameOp  bool // the last read has completed no operation
	isDrained bool // the last read has not filled the buffer, so the next may take for ever
}

// resize returns the buffer for the next read. That has the length want, as far as the budget allows.
func (r *readCharge) resize(buf []byte, want int, p readProgress) []byte {
	if r.hasTurn {
		if p.isSameOp && p.buffered+p.need <= len(buf) {
			r.readSince.Store(mono.Now())
			return buf
		}
		want = unchargedReadBuffer
		buf = r.replace(buf, p.buffered, max(want, p.buffered))
		r.endTurn()
	}
	required := p.buffered + p.need
	switch {
	case !memlimit.IsLimited() || max(want, required) <= unchargedReadBuffer:
	case required <= want && r.mayKeep(want, p):
	case required <= unchargedReadBuffer:
		want = unchargedReadBuffer
	case required > want && want > len(buf) && r.mayKeep(want, p): // a step towards a very large message
	default:
		return r.resizeInTurn(buf, p)
	}
	if want != len(buf) {
		buf = r.replace(buf, p.buffered, want)
	}
	return buf
}

// mayKeep reports whether the connection may have a buffer of the given size without a turn. Nothing takes such a
// buffer from a peer that falls silent, so they get only a small part of the budget. Routes and gateways are few, and
// never wait, because they also carry what lets the other queues shrink.
func (r *readCharge) mayKeep(size int, p readProgress) bool {
	if !isClientOrLeafnode(r.conn.Kind()) {
		return true
	}
	used := readBudget.Used() - r.bytes + int64(size)
	if size > maxReadBuffer || (p.isDrained && p.buffered == 0) {
		return used < readBudget.Free()/8
	}
	return used < readBudget.Free()/2
}

// replace returns a buffer of at least size bytes in place of buf, with a copy of buf[:buffered].
func (r *readCharge) replace(buf []byte, buffered, size int) []byte {
	if len(buf) > largeOpBytes {
		r.conn.publisher.trimBuffers()
	}
	next := bufpool.Get(size)
	next = next[:cap(next)]
	copy(next, buf[:buffered])
	bufpool.Put(buf)
	r.set(len(next))
	return next
}

func (r *readCharge) set(size int) {
	if size <= unchargedReadBuffer {
		size = 0
	}
	readBudget.Set(&r.bytes, int64(size))
}

// resizeInTurn waits for a turn, and returns a buffer for the incomplete operation.
func (r *readCharge) resizeInTurn(buf []byte, p readProgress) []byte {
	// An incomplete control line needs more than it says.
	size := p.buffered + max(p.need, min(p.buffered, unchargedReadBuffer))
	r.turns = &largeTurns
	if size <= maxReadBuffer {
		r.turns = &smallTurns
	}
	if r.turns.numWaiting.Load() > 0 || !r.tryTurn(size) {
		if len(buf) > 2*max(p.buffered, unchargedReadBuffer) {
			buf = r.replace(buf, p.buffered, max(p.buffered, unchargedReadBuffer))
		}
		if !r.awaitTurn(size) {
			return buf
		}
	}
	buf = r.replace(buf, p.buffered, size)
	r.readSince.Store(mono.Now())
	return buf
}

// tryTurn begins a turn with size bytes if that leaves memory for smaller messages, or if nobody else has one.
func (r *readCharge) tryTurn(size int) bool {
	r.turns.mu.Lock()
	defer r.turns.mu.Unlock()
	if len(r.turns.holders) > 0 && 4*int64(size) > readBudget.Free() {
		return false
	}
	if r.turns.holders == nil {
		r.turns.holders = make(map[*readCharge]struct{})
	}
	r.turns.holders[r], r.hasTurn = struct{}{}, true
	r.set(size)
	return true
}

// awaitTurn is like tryTurn, but fails only if the connection is closed.
func (r *readCharge) awaitTurn(size int) bool {
	began := time.Now()
	r.turns.numWaiting.Add(1)
	defer r.turns.numWaiting.Add(-1)
	r.turns.line.Lock()
	defer r.turns.line.Unlock()
	for r.conn.closeReason.Load() == 0 {
		ended := r.turns.ended.Next()
		if r.tryTurn(size) {
			return true
		}
		silence := maxTurnSilence
		if time.Since(began) > longTurnWait {
			silence = shortTurnSilence
		}
		r.turns.closeSilentHolders(silence)
		waitUntilClosed(ended, turnCheckInterval)
	}
	return false
}

// closeSilentHolders closes the peers that have stopped in the middle of a message.
func (t *readTurns) closeSilentHolders(silence time.Duration) {
	t.mu.Lock()
	holders := slices.Collect(maps.Keys(t.holders))
	t.mu.Unlock()
	for _, r := range holders {
		c, since := r.conn, r.readSince.Load()
		if since != 0 && mono.Since(since) > silence {
			r.readSince.Store(0)
			c.broker.log.Noticef("%s - Closed, since it has stopped within a message whose memory others wait for", c)
			c.broker.Go("close", c.CloseStale)
		}
	}
}

func (r *readCharge) endTurn() {
	r.hasTurn = false
	r.turns.mu.Lock()
	delete(r.turns.holders, r)
	r.turns.mu.Unlock()
	r.turns.ended.Notify()
}

// release is called when the read loop ends.
func (r *readCharge) release() {
	memlimit.AddSockets(-1)
	r.set(0)
	if r.hasTurn {
		r.endTurn()
	}
}
