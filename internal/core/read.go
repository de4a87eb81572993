package core

// This file is on the hot path of message handling.

import (
	"errors"
	"io"
	"net"
	"os"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/protocol"
)

// The read buffer starts at minReadBuffer bytes, and doubles whenever a read fills it, up to maxReadBuffer. It shrinks
// again after smallReadsBeforeShrink reads that used less than half of it. It grows beyond maxReadBuffer only to hold a
// larger message. After an operation of more than largeOpBytes it shrinks at once, because the next read may wait for
// hours, and one more read costs little beside such a message.
const (
	largeOpBytes           = 32 << 10
	minReadBuffer          = 512
	maxReadBuffer          = 128 << 10
	smallReadsBeforeShrink = 8
)

// Serve reads and processes the peer's input until the connection closes, and then cleans up. It runs on the caller's
// goroutine.
func (c *Conn) Serve() {
	c.readLoop()
	c.teardown()
}

func (c *Conn) readLoop() {
	buf := bufpool.Get(minReadBuffer)
	buf = buf[:cap(buf)]
	charge := newReadCharge(c)
	defer func() {
		bufpool.Put(buf)
		charge.release()
	}()
	buffered := 0
	var sizer readSizer
	for c.closeReason.Load() == 0 {
		n, err := c.nc.Read(buf[buffered:])
		charge.endRead()
		if c.valve != nil && c.valve.Wait() != nil {
			return
		}
		if n > 0 {
			buffered += n
			c.awaitClientsResume()
			c.beginBatch()
			c.lastRead.Store(mono.Now())
			used, need, opErr := c.peer.Process(buf[:buffered])
			c.publisher.yieldToReadLoops(n)
			c.publisher.EndBatch()
			c.finishBatch()
			if opErr != nil {
				c.closeWithError(opErr)
				return
			}
			c.publisher.awaitThrottles()
			sizer.countRead(buffered, len(buf))
			size, isDrained := len(buf), buffered < len(buf)
			buffered = copy(buf, buf[used:buffered])
			want := sizer.nextSize(size, buffered, n, need)
			buf = charge.resize(buf, want, readProgress{buffered: buffered, need: need, isSameOp: used == 0, isDrained: isDrained})
			if len(buf) != size {
				sizer.smallReads = 0
			}
		}
		if err != nil {
			c.closeAfterReadError(err)
			return
		}
	}
}

// readSizer chooses the size of a read buffer.
type readSizer struct {
	smallReads int  // consecutive reads that used less than half of the buffer
	hasLargeOp bool // the buffer has grown for an operation of more than largeOpBytes
	largest    int  // the largest buffer that has shrunk after such an operation
}

// countRead is called after a read, with the number of bytes in the buffer and its size.
func (r *readSizer) countRead(buffered, size int) {
	if buffered < size/2 {
		r.smallReads++
	} else {
		r.smallReads = 0
	}
}

// nextSize returns the size of the read buffer for the next read. The arguments are, in order: the current size of the
// buffer, the number of unprocessed bytes in it, the number of bytes that the last read returned, and the number of
// bytes missing from the incomplete operation.
func (r *readSizer) nextSize(size, buffered, n, need int) int {
	switch {
	case buffered+need > size:
		// Grow the buffer to fit the incomplete operation, but in limited steps, because the peer may never send the
		// bytes that it has announced. At least double the size, because an incomplete control line announces no
		// length.
		r.hasLargeOp = r.hasLargeOp || buffered+need > largeOpBytes
		return min(max(buffered+need, 2*size), max(2*size, 2*maxReadBuffer, r.largest))
	case r.hasLargeOp && buffered == 0:
		r.hasLargeOp, r.largest = false, max(r.largest, size)
		return bufpool.Medium
	case buffered+n >= size && size < maxReadBuffer:
		return min(2*size, maxReadBuffer)
	case r.smallReads > smallReadsBeforeShrink && size > minReadBuffer && buffered+need <= size/2:
		return size / 2
	}
	return size
}

// closeWithError sends the peer the error and closes the connection.
func (c *Conn) closeWithError(err error) {
	reason := protocol.ProtocolViolation
	if e, ok := errors.AsType[*protocol.Error](err); ok {
		c.ReplyErr(e)
		c.SetCloseDetail(e.Text)
		reason = e.Reason
	}
	c.publisher.EndBatch()
	c.closeFromReadLoop(reason)
}

// closeAfterReadError closes the connection with the reason that fits err.
func (c *Conn) closeAfterReadError(err error) {
	reason := protocol.ReadError
	if c.isOutputEnded.Load() {
		reason = protocol.ServerShutdown
	} else if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe) || errors.Is(err, os.ErrDeadlineExceeded) {
		reason = protocol.ClientClosed
	} else {
		c.SetCloseDetail(err.Error())
		c.broker.log.Debugf("%s - read error: %v", c, err)
	}
	c.closeFromReadLoop(reason)
}
