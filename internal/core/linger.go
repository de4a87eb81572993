package core

// This file closes the socket of an MQTT client in two steps. Closing a socket with unread input resets the connection,
// so a client that is still writing would get an error instead of the server's DISCONNECT or CONNACK.

import (
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/protocol"
)

const (
	maxLinger           = 5 * time.Second // from the end of the output
	maxLingerAtShutdown = time.Second
	lingerPollInterval  = 100 * time.Millisecond
	maxLingeringSockets = 4096 // further sockets are closed at once
)

// lingeringSocket is the socket of a closed connection, whose input is discarded until the client closes its end.
type lingeringSocket struct {
	socket      *net.TCPConn
	outputEnded chan struct{}
}

// mayLinger reports whether the client may have to read something after the server has closed for this reason.
func (c *Conn) mayLinger(reason protocol.CloseReason) bool {
	if c.mqtt == nil || reason == protocol.ClientClosed || c.lastRead.Load() == mono.From(c.startTime) {
		return false
	}
	return flushesBeforeClose(reason) || reason == protocol.SlowConsumerPendingBytes
}

// startLinger begins to discard the input of a closing connection, if that is useful. It does so before the queued data
// is written, because a client that is blocked in a write may not read.
func (c *Conn) startLinger(nc net.Conn, reason protocol.CloseReason) {
	if !c.mayLinger(reason) {
		return
	}
	socket, ok := netx.Innermost(nc).(*net.TCPConn)
	if !ok {
		return
	}
	b := c.broker
	if b.numLingering.Add(1) > maxLingeringSockets {
		b.numLingering.Add(-1)
		return
	}
	l := &lingeringSocket{socket: socket, outputEnded: make(chan struct{})}
	c.linger = l
	b.Go("linger", func() {
		defer b.numLingering.Add(-1)
		<-c.inputEnded
		l.discardInput(b)
		<-l.outputEnded
		if err := socket.Close(); err != nil {
			b.log.Debugf("%s - Close: %v", c, err)
		}
	})
}

// endInput records that the read loop reads no more. Only the read loop calls it.
func (c *Conn) endInput() {
	if c.inputEnded != nil && !wake.IsClosed(c.inputEnded) {
		close(c.inputEnded)
	}
}

// discardInput reads until the client closes its end, or has had enough time to read the output.
func (l *lingeringSocket) discardInput(b *Broker) {
	for waited := time.Duration(0); waited < maxLinger; {
		hasEnded := wake.IsClosed(l.outputEnded)
		if l.socket.SetReadDeadline(time.Now().Add(lingerPollInterval)) != nil {
			return
		}
		n, err := io.Copy(io.Discard, l.socket)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		if !hasEnded {
			continue
		}
		waited += lingerPollInterval
		isStopping := b.closeAllReason.Load() != 0
		if isStopping && (n == 0 || waited >= maxLingerAtShutdown) {
			return
		}
	}
}

// endOutput closes the writing half of the transport nc.
func (l *lingeringSocket) endOutput(nc net.Conn, reason protocol.CloseReason) error {
	defer close(l.outputEnded)
	return closeWrite(nc, reason)
}
