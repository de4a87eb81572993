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
// larger message.
const (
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
	defer func() { bufpool.Put(buf) }()
	buffered, smallReads := 0, 0
	for c.closeReason.Load() == 0 {
		n, err := c.nc.Read(buf[buffered:])
		if c.valve != nil && c.valve.Wait() != nil {
			return
		}
		if n > 0 {
			buffered += n
			c.awaitClientsResume()
			c.lastRead.Store(mono.Now())
			used, need, opErr := c.peer.Process(buf[:buffered])
			c.publisher.yieldToReadLoops(n)
			c.publisher.EndBatch()
			if opErr != nil {
				c.closeWithError(opErr)
				return
			}
			c.publisher.awaitThrottles()
			smallReads = countSmallReads(smallReads, buffered, len(buf))
			buffered = copy(buf, buf[used:buffered])
			if want := nextReadSize(len(buf), buffered, n, need, smallReads); want != len(buf) {
				buf = resizeReadBuffer(buf, buffered, want)
				smallReads = 0
			}
		}
		if err != nil {
			c.closeAfterReadError(err)
			return
		}
	}
}

// countSmallReads counts consecutive reads that used less than half of the buffer. It returns smallReads+1 after such a
// read, and 0 after any other.
func countSmallReads(smallReads, buffered, size int) int {
	if buffered < size/2 {
		return smallReads + 1
	}
	return 0
}

// nextReadSize returns the size of the read buffer for the next read. The arguments are, in order: the current size of
// the buffer, the number of unprocessed bytes in it, the number of bytes that the last read returned, the number of
// bytes missing from the incomplete operation, and the result of countSmallReads.
func nextReadSize(size, buffered, n, need, smallReads int) int {
	switch {
	case buffered+need > size:
		// Grow the buffer to fit the incomplete operation, but in limited steps, because the peer may never send the
		// bytes that it has announced. At least double the size, because an incomplete control line announces no
		// length.
		return min(max(buffered+need, 2*size), 2*max(size, maxReadBuffer))
	case size > maxReadBuffer && buffered == 0 && smallReads > 0:
		return maxReadBuffer
	case buffered+n >= size && size < maxReadBuffer:
		return 2 * size
	case smallReads > smallReadsBeforeShrink && size > minReadBuffer && buffered+need <= size/2:
		return size / 2
	}
	return size
}

// resizeReadBuffer replaces buf with a pooled buffer whose length is at least the want argument, and copies
// buf[:buffered] to it. The new buffer uses any extra capacity of the pooled block, up to maxReadBuffer.
func resizeReadBuffer(buf []byte, buffered, want int) []byte {
	next := bufpool.Get(want)
	next = next[:max(want, min(cap(next), maxReadBuffer))]
	copy(next, buf[:buffered])
	bufpool.Put(buf)
	return next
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
