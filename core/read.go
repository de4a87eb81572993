package core

// Hot path.

import (
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/protocol"
)

// The read buffer starts at minRead, doubles while reads fill it, up to
// maxRead, and shrinks again after shrinkAfter reads that would have fit into
// half of it. It grows beyond maxRead only for a message that needs it.
const (
	minRead     = 512
	maxRead     = 128 << 10
	shrinkAfter = 8
)

// Serve reads and processes the peer's input until the connection closes, and then cleans up. It runs on the caller's
// goroutine.
func (c *Conn) Serve() {
	c.readLoop()
	c.teardown()
}

func (c *Conn) readLoop() {
	buf := bufpool.Get(minRead)
	buf = buf[:cap(buf)]
	defer func() { bufpool.Put(buf) }()
	have, small := 0, 0
	for c.reason.Load() == 0 {
		n, err := c.nc.Read(buf[have:])
		if n > 0 {
			have += n
			c.lastRead.Store(time.Now().UnixNano())
			used, need, opErr := c.peer.Process(buf[:have])
			c.publisher.EndBatch()
			if opErr != nil {
				c.closeWithError(opErr)
				return
			}
			c.publisher.awaitThrottles()
			small = shrinkCount(small, have, len(buf))
			have = copy(buf, buf[used:have])
			if want := nextReadSize(len(buf), have, n, need, small); want != len(buf) {
				buf = resize(buf, have, want)
				small = 0
			}
		}
		if err != nil {
			c.closeAfterReadError(err)
			return
		}
	}
}

// shrinkCount returns the updated number of consecutive reads that used less than half of the buffer, given the
// previous number, smallReads.
func shrinkCount(small, have, size int) int {
	if have < size/2 {
		return small + 1
	}
	return 0
}

// nextReadSize returns the size of the read buffer for the next read. The buffer has the given size, and buffered is
// the number of unprocessed bytes in it. The last read returned n bytes, need is the number of bytes missing from the
// incomplete operation, and smallReads is the count from shrinkCount.
func nextReadSize(size, have, n, need, small int) int {
	switch {
	case have+need > size:
		// Grow in limited steps, because the peer may never send the bytes that it has announced. But at least double
		// the size, because the length of an incomplete control line is unknown.
		return min(max(have+need, 2*size), 2*max(size, maxRead))
	case size > maxRead && have == 0 && small > 0:
		return maxRead
	case have+n >= size && size < maxRead:
		return 2 * size
	case small > shrinkAfter && size > minRead && have+need <= size/2:
		return size / 2
	}
	return size
}

// resize replaces buf with a pooled buffer of at least want bytes, and copies buf[:buffered] to it. The new buffer
// uses any extra capacity of the pooled block, up to maxRead.
func resize(buf []byte, have, want int) []byte {
	next := bufpool.Get(want)
	next = next[:max(want, min(cap(next), maxRead))]
	copy(next, buf[:have])
	bufpool.Put(buf)
	return next
}

// closeWithError sends the peer the error and closes the connection.
func (c *Conn) closeWithError(err error) {
	reason := protocol.ProtocolViolation
	if e, ok := errors.AsType[*protocol.Error](err); ok {
		c.ReplyErr(e)
		reason = e.Reason
	}
	c.publisher.EndBatch()
	c.closeInline(reason)
}

// closeAfterReadError closes the connection with the reason that fits err.
func (c *Conn) closeAfterReadError(err error) {
	reason := protocol.ReadError
	if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe) || errors.Is(err, os.ErrDeadlineExceeded) {
		reason = protocol.ClientClosed
	} else {
		c.broker.log.Debugf("%s - read error: %v", c, err)
	}
	c.closeInline(reason)
}
