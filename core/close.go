package core

import (
	"net"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// Close closes the connection for a reason, from any goroutine. Only the first call counts, and it
// does not wait. Queued data is still written if the reason allows it; then the socket is closed,
// and the read loop ends and cleans up.
func (c *Conn) Close(reason protocol.CloseReason) {
	if c.setCloseReason(reason) {
		c.broker.Go("close", func() { c.flushAndClose(reason) })
	}
}

// setCloseReason sets why the connection ends, and reports whether this was the first
// reason: then the caller has to close the connection.
func (c *Conn) setCloseReason(reason protocol.CloseReason) bool {
	return c.reason.CompareAndSwap(0, uint32(reason)+1)
}

// closeInline is Close for the read loop itself. It returns when the queued data is written, and leaves
// the socket to teardown: a client that sees it close and reconnects at once must not find its old
// connection counted against max_connections.
func (c *Conn) closeInline(reason protocol.CloseReason) {
	if c.setCloseReason(reason) {
		c.flushForClose(reason)
		c.closedInline = true
	}
}

func (c *Conn) flushAndClose(reason protocol.CloseReason) {
	c.flushForClose(reason)
	c.closeSocket(reason)
}

// flushForClose ends the read loop, and writes or discards the queued data.
func (c *Conn) flushForClose(reason protocol.CloseReason) {
	c.ping.stop()
	c.broker.routes.Delete(c)
	nc := c.Transport()
	if err := nc.SetReadDeadline(time.Unix(1, 0)); err != nil {
		c.broker.log.Debugf("%s - Read deadline: %v", c, err)
	}
	if flushesBeforeClose(reason) {
		c.drain(nc)
	} else {
		o := &c.outbound
		o.mu.Lock()
		o.flags |= outClosed
		o.discardLocked()
		o.mu.Unlock()
	}
	c.countUnsent(reason)
}

func (c *Conn) closeSocket(reason protocol.CloseReason) {
	if err := closeTransport(c.Transport(), reason); err != nil {
		c.broker.log.Debugf("%s - Close: %v", c, err)
	}
}

// reasonCloser is a transport that can tell the peer why it closes: WebSocket.
type reasonCloser interface {
	CloseWithReason(reason protocol.CloseReason) error
}

func closeTransport(nc net.Conn, reason protocol.CloseReason) error {
	if e, ok := nc.(reasonCloser); ok {
		return e.CloseWithReason(reason)
	}
	return nc.Close()
}

// flushesBeforeClose reports whether the peer may still read what is queued.
func flushesBeforeClose(reason protocol.CloseReason) bool {
	switch reason {
	case protocol.SlowConsumerPendingBytes, protocol.SlowConsumerWriteDeadline,
		protocol.WriteError, protocol.ReadError, protocol.TLSHandshakeFailure:
		return false
	}
	return true
}

// Closed reports whether the connection has ended, and why.
func (c *Conn) Closed() (protocol.CloseReason, bool) {
	r := c.reason.Load()
	if r == 0 {
		return 0, false
	}
	return protocol.CloseReason(r - 1), true
}

// Discard ends a connection that was never served: its handshake failed. It
// runs on the goroutine that would have served it.
func (c *Conn) Discard(reason protocol.CloseReason) {
	c.closeInline(reason)
	c.teardown()
}

// teardown removes what a closed connection held. It runs once, on the goroutine
// that served it.
func (c *Conn) teardown() {
	reason, _ := c.Closed()
	c.mu.Lock()
	c.stopExpiryLocked()
	c.mu.Unlock()
	c.endSubscriptions()
	c.peer.Closed(reason)
	if g := c.grant.Load(); g != nil && g.Account != nil {
		g.Account.removeConn(c)
	}
	c.broker.conns.Delete(c.id)
	c.broker.openConns[c.Kind()].Add(-1)
	if c.closedInline {
		c.closeSocket(reason)
	}
	c.broker.log.Debugf("%s - %s connection closed: %s", c, c.Kind(), reason)
	if e := c.broker.events; e != nil {
		e.Closed(c, reason)
	}
}
