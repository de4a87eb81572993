package core

import (
	"errors"
	"net"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

// Close closes the connection with the given reason. It may be called from any goroutine and does not block; only the
// first call has an effect. Queued data is still written if the reason allows it. Then the socket is closed, and the
// read loop ends and cleans up.
func (c *Conn) Close(reason protocol.CloseReason) {
	if c.setCloseReason(reason) {
		c.broker.Go("close", func() { c.flushAndClose(reason) })
	}
}

// Fail sends the error e to the peer, and closes the connection if e.Close is set. Such a fatal error is the last thing
// that the peer is sent, and no further operation of the peer is processed. Fail may be called from any goroutine. A
// connection that is already closing is not sent a second fatal error.
func (c *Conn) Fail(e *protocol.Error) {
	var line []byte
	if e.Text != "" && c.mqtt == nil {
		line = protocol.AppendErr(nil, e.Text)
	}
	if !e.Close {
		if line != nil {
			c.Send(line)
		}
		return
	}
	// Record the reason before sending the error. The peer may close its end as soon as it reads the error, and
	// would then count as having left by itself.
	if !c.setCloseReason(e.Reason) {
		return
	}
	c.hasFailed.Store(true)
	if line != nil {
		c.sendLast(line)
	}
	c.broker.Go("close", func() { c.flushAndClose(e.Reason) })
}

// sendLast is like Send followed by SealOutput, but nothing can be queued between the two.
func (c *Conn) sendLast(bytes []byte) {
	o := &c.outbound
	o.mu.Lock()
	if o.flags&outClosed == 0 {
		o.appendLocked(bytes)
		o.flags |= outClosed
	}
	o.mu.Unlock()
	c.flush(true, mono.Now())
}

// setCloseReason records why the connection is closing, unless a reason is recorded already. It returns true for the
// first caller, which must then close the connection.
func (c *Conn) setCloseReason(reason protocol.CloseReason) bool {
	return c.closeReason.CompareAndSwap(0, uint32(reason)+1)
}

// closeFromReadLoop is like Close, but is called on the connection's own read loop and returns when the queued data is
// written. It does not close the socket; teardown does, after it has removed the connection. Otherwise a client that
// reconnects at once could find its old connection still counted against max_connections.
func (c *Conn) closeFromReadLoop(reason protocol.CloseReason) {
	if c.setCloseReason(reason) {
		c.endInput()
		c.flushForClose(reason)
		c.closedInline = true
	}
}

// Disconnect writes the batch's output and closes the connection whose read loop is running p. The messages that have
// been read already are still processed; see IsDisconnected.
func (p *Publisher) Disconnect(reason protocol.CloseReason) {
	p.flush()
	p.conn.closeFromReadLoop(reason)
}

// IsDisconnected reports whether the connection's own read loop has closed it. Call it on that read loop.
func (c *Conn) IsDisconnected() bool { return c.closedInline }

func (c *Conn) flushAndClose(reason protocol.CloseReason) {
	c.flushForClose(reason)
	c.closeSocket(reason)
}

// flushForClose ends the read loop, and writes or discards the queued data.
func (c *Conn) flushForClose(reason protocol.CloseReason) {
	c.broker.closing.Store(c, nil)
	if c.valve != nil {
		c.valve.Closing()
	}
	c.ping.stop()
	c.broker.routes.Delete(c)
	c.broker.gatewayConns.Delete(c)
	if c.Kind().IsRoute() {
		c.broker.gatewayPings.finishAllOf(c)
	}
	c.reportLinkClosing()
	if o := c.linkObserver.Load(); o != nil {
		(*o).LinkClosing()
	}
	nc := c.Transport()
	if err := nc.SetReadDeadline(time.Unix(1, 0)); err != nil {
		c.broker.log.Debugf("%s - Read deadline: %v", c, err)
	}
	c.startLinger(nc, reason)
	if c.queueDisconnect(reason) || flushesBeforeClose(reason) {
		c.drain(nc)
	} else {
		o := &c.outbound
		o.mu.Lock()
		o.flags |= outClosed
		if reason == protocol.SlowConsumerPendingBytes || reason == protocol.SlowConsumerWriteDeadline {
			c.discardForSlowConsumerLocked()
		} else {
			o.discardLocked()
		}
		o.mu.Unlock()
	}
	c.countUnsentAsDropped(reason)
	if f := c.broker.dropFinder; f != nil && c.Kind().IsLink() {
		f.LinkClosed(c)
	}
}

func (c *Conn) closeSocket(reason protocol.CloseReason) {
	defer c.broker.closing.Delete(c)
	end := closeTransport
	if c.linger != nil {
		end = c.linger.endOutput
	}
	if err := end(c.Transport(), reason); err != nil {
		c.broker.log.Debugf("%s - Close: %v", c, err)
	}
}

// AbortCloses closes the sockets of closed connections whose peers have not yet taken the last data.
func (b *Broker) AbortCloses() {
	for key := range b.closing.Range {
		netx.Innermost(key.(*Conn).Transport()).Close()
	}
}

// SealOutput makes the connection queue nothing more, so that no PONG or other response confirms what it reads from now
// on.
func (c *Conn) SealOutput() {
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	c.outbound.flags |= outClosed
}

// EndOutput closes only the writing half of the connection, once the queued data is written. The input is processed
// until the peer closes its end or Close is called. A transport that cannot close one half is closed altogether.
// EndOutput does not block.
func (c *Conn) EndOutput() {
	c.isOutputEnded.Store(true)
	c.SealOutput()
	c.broker.Go("end output", func() {
		nc := c.Transport()
		c.drain(nc)
		if err := closeWrite(nc, protocol.ServerShutdown); err != nil {
			c.Close(protocol.ServerShutdown)
		}
	})
}

// HasClosingMessage reports whether the transport announces its end within the stream, as TLS and WebSocket do.
func (c *Conn) HasClosingMessage() bool {
	_, hasTLS := netx.FindTLSConn(c.Transport())
	return hasTLS || netx.IsWebSocket(c.Transport())
}

// closeWrite tells the peer, in each layer of the transport nc, that nothing more follows.
func closeWrite(nc net.Conn, reason protocol.CloseReason) error {
	if s, ok := nc.(reasonSender); ok {
		s.SendCloseReason(reason)
	}
	var err error
	if tc, ok := netx.FindTLSConn(nc); ok {
		err = tc.CloseWrite()
	}
	socket, ok := netx.Innermost(nc).(interface{ CloseWrite() error })
	if !ok {
		return errors.ErrUnsupported
	}
	return errors.Join(err, socket.CloseWrite())
}

// reasonSender is implemented by transports that can send the close reason to the peer without closing the socket.
type reasonSender interface {
	SendCloseReason(reason protocol.CloseReason)
}

// reasonCloser is implemented by transports that can send the close reason to the peer, as WebSocket can.
type reasonCloser interface {
	CloseWithReason(reason protocol.CloseReason) error
}

func closeTransport(nc net.Conn, reason protocol.CloseReason) error {
	if e, ok := nc.(reasonCloser); ok {
		return e.CloseWithReason(reason)
	}
	return nc.Close()
}

// flushesBeforeClose reports whether queued data is still written to a connection that closes for this reason. It is
// not written if the peer cannot be expected to read it.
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
	r := c.closeReason.Load()
	if r == 0 {
		return 0, false
	}
	return protocol.CloseReason(r - 1), true
}

// SetCloseDetail records the error that ends a connection, which says more than the close reason. The first text
// counts. [I-24]
func (c *Conn) SetCloseDetail(text string) {
	if text != "" {
		c.closeDetail.CompareAndSwap(nil, new(text))
	}
}

// CloseDetail returns the text of SetCloseDetail, or "".
func (c *Conn) CloseDetail() string {
	if text := c.closeDetail.Load(); text != nil {
		return *text
	}
	return ""
}

// AbortHandshake closes and cleans up a connection whose handshake failed. Call it instead of Serve, on the goroutine
// that would have called Serve.
func (c *Conn) AbortHandshake(reason protocol.CloseReason) {
	c.closeFromReadLoop(reason)
	c.teardown()
}

// LogHandshakeError logs the error of the named handshake. It logs nothing if this server has interrupted the handshake
// by closing the connection, as it does in a shutdown. [V-22]
func (c *Conn) LogHandshakeError(handshake string, err error) {
	if _, isClosed := c.Closed(); !isClosed {
		c.SetCloseDetail(err.Error())
		c.broker.log.Errorf("%s - %s handshake error: %v", c, handshake, err)
	}
}

// ExcludeFromConnCount removes the connection from the broker's count of open connections, so that a connection that is
// being refused does not count against max_connections. Call it on the goroutine that serves the connection.
func (c *Conn) ExcludeFromConnCount() {
	if !c.uncounted {
		c.uncounted = true
		c.broker.openConns[c.Kind()].Add(-1)
	}
}

// ExcludeFromAccountCount removes a client that is about to be closed from its account's connections, and reports the
// new count.
func (c *Conn) ExcludeFromAccountCount() {
	acc := c.Account()
	acc.removeConn(c)
	if e := c.broker.events; e != nil {
		e.LeftAccount(acc)
	}
}

// teardown removes a closed connection and its subscriptions from its account and from the broker. It runs once, on
// the goroutine that served the connection.
func (c *Conn) teardown() {
	reason, _ := c.Closed()
	c.endInput()
	c.mu.Lock()
	c.stopExpiryLocked()
	c.mu.Unlock()
	c.removeAllSubscriptions()
	c.leaveFlows()
	c.noteClosing(reason)
	c.peer.Closed(reason)
	if g := c.grant.Load(); g != nil && g.Account != nil {
		g.Account.removeConn(c)
	}
	c.broker.conns.Delete(c.id)
	c.ExcludeFromConnCount()
	if c.closedInline {
		c.closeSocket(reason)
	}
	c.broker.log.Debugf("%s - %s connection closed: %s", c, c.Kind(), reason)
	if e := c.broker.events; e != nil {
		e.Closed(c, reason)
	}
}
