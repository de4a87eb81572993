package core

import (
	"net"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

// connStall is one period in which a connection of a test server neither reads nor writes.
type connStall struct {
	ended chan struct{}
}

// abandoned is the permanent stall of a connection that was closed while it was stalled.
var abandoned = new(connStall)

// Stall stops the connection's input and output until Resume, as a frozen network would, and reports whether it was
// running. Output is queued meanwhile, up to max_pending. If the server closes a stalled connection, the peer gets nothing
// more. Stall is for the connections of a sandbox.
func (c *Conn) Stall() bool {
	if !c.stall.CompareAndSwap(nil, &connStall{ended: make(chan struct{})}) {
		return false
	}
	if _, closed := c.Closed(); closed { // the close may have missed the stall
		c.abandonIfStalled()
	}
	return true
}

// Resume ends a stall, and reports whether there was one.
func (c *Conn) Resume() bool { return c.replaceStall(nil) }

// IsStalled reports whether Stall has stopped the connection.
func (c *Conn) IsStalled() bool { return c.stall.Load() != nil }

// replaceStall ends the current stall and puts next in its place. It returns false if there is no stall that can end.
func (c *Conn) replaceStall(next *connStall) bool {
	s := c.stall.Load()
	if s == nil || s == abandoned || !c.stall.CompareAndSwap(s, next) {
		return false
	}
	close(s.ended)
	return true
}

// abandonIfStalled closes the socket of a stalled connection, below any TLS or WebSocket layer that would say goodbye.
func (c *Conn) abandonIfStalled() {
	if c.replaceStall(abandoned) {
		netx.Innermost(c.Transport()).Close()
	}
}

// awaitResume waits while the connection is stalled. It returns an error if the connection is closed meanwhile.
func (c *Conn) awaitResume() error {
	for s := c.stall.Load(); s != nil; s = c.stall.Load() {
		if s == abandoned {
			return net.ErrClosed
		}
		<-s.ended
	}
	return nil
}

// stallableWriter is the non-blocking writer of a connection in a sandbox. During a stall it acts like a full socket.
type stallableWriter struct {
	netx.TryWriter
	conn *Conn
}

// TryWrite implements netx.TryWriter.
func (w stallableWriter) TryWrite(b []byte) (int, error) {
	if w.conn.IsStalled() {
		return 0, nil
	}
	return w.TryWriter.TryWrite(b)
}

// AbortAll is like CloseAll, but sends nothing more on any connection, as if the process had crashed. It stalls all
// connections before it closes the first, because the loss of one is announced on the others.
func (b *Broker) AbortAll() {
	b.aborted.Store(true)
	b.EachConn(func(c *Conn) bool {
		c.Stall()
		return true
	})
	b.CloseAll(protocol.ServerShutdown)
}
