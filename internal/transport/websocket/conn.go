package websocket

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/gobwas/ws"

	"github.com/midge-nats/midge/protocol"
)

// readBuffer is the size of the buffer for frame headers and small frames, in bytes.
// Larger reads bypass it.
const readBuffer = 4 << 10

// farewellTime bounds the last frame, and the response to a PING frame.
const farewellTime = time.Second

// Conn is a connection whose bytes travel in WebSocket messages.
type Conn struct {
	net.Conn // the socket, or the TLS connection on it

	// Immutable after construction.
	Path    string // of the request
	deflate bool   // permessage-deflate was agreed on
	mask    bool   // frames to the peer are masked
	cookies map[string]string

	in receiver // owned by the reader

	mu  sync.Mutex // held around each frame that is written; guards the field below
	out sender

	deadlineMu sync.Mutex // guards the field below
	deadline   time.Time  // of writes, as the owner set it
}

// agreement is the result of a handshake.
type agreement struct {
	side       ws.State // StateServerSide or StateClientSide
	masked     bool     // frames of the client are masked
	deflate    bool     // permessage-deflate, each message by itself
	maxMessage int64    // in bytes, decompressed
	early      []byte   // received together with the handshake
}

func newConn(nc net.Conn, a agreement) *Conn {
	c := &Conn{Conn: nc, deflate: a.deflate, mask: a.masked && a.side.ClientSide()}
	src := io.Reader(nc)
	if len(a.early) > 0 {
		src = io.MultiReader(bytes.NewReader(bytes.Clone(a.early)), nc)
	}
	c.in = receiver{src: bufio.NewReaderSize(src, readBuffer), control: c.handleControl, deflate: a.deflate, maxMessage: a.maxMessage}
	if a.masked {
		c.in.side = a.side
	}
	return c
}

// WebSocket marks the connection for netx.WebSocket.
func (c *Conn) WebSocket() {}

// NetConn returns the underlying connection, for netx.TLS.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Deflate reports whether messages are compressed.
func (c *Conn) Deflate() bool { return c.deflate }

// Cookie returns a cookie of the request, if the rules asked to keep it.
func (c *Conn) Cookie(name string) string { return c.cookies[name] }

// Read returns the payload of the messages as one stream. An invalid frame ends the connection
// with the status code for it.
func (c *Conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	n, err := c.in.read(p)
	if e, ok := errors.AsType[*violation](err); ok {
		c.sendClose(e.code, e.text)
	}
	return n, err
}

// Write sends p in one or more messages. Only one goroutine may call it at a time. Responses to the peer's
// control frames may be sent between the messages.
func (c *Conn) Write(p []byte) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(p) > 0 && err == nil {
		part := p[:min(len(p), maxFrame)]
		if err = c.writeLocked(ws.OpBinary, part); err == nil {
			n += len(part)
			p = p[len(part):]
		}
	}
	return n, err
}

// SetWriteDeadline sets the deadline of Write, also of a call under way. Responses to control frames have
// their own deadline.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	c.deadline = t
	return c.Conn.SetWriteDeadline(t)
}

// writeLocked sends one frame.
func (c *Conn) writeLocked(op ws.OpCode, payload []byte) error {
	if c.out.closed {
		return net.ErrClosed
	}
	frame, err := c.out.frame(op, payload, c.deflate && op.IsData(), c.mask)
	if err == nil {
		_, err = c.Conn.Write(frame)
	}
	if err != nil {
		c.out.closed = true // the frame may have been sent in part
	}
	c.out.release()
	return err
}

// handleControl responds to a control frame, whose payload is at most 125 bytes. The response waits for a
// write in progress, and both have a deadline, so a peer that sends PINGs and reads nothing blocks only its
// own connection.
func (c *Conn) handleControl(op ws.OpCode, payload []byte) error {
	switch op {
	case ws.OpPing:
		c.mu.Lock()
		defer c.mu.Unlock()
		if err := c.Conn.SetWriteDeadline(time.Now().Add(farewellTime)); err != nil {
			return err
		}
		if err := c.writeLocked(ws.OpPong, payload); err != nil {
			return err
		}
		c.deadlineMu.Lock()
		defer c.deadlineMu.Unlock()
		return c.Conn.SetWriteDeadline(c.deadline)
	case ws.OpClose:
		return c.handleClose(payload)
	}
	return nil
}

// handleClose responds to a close frame with a close frame. [RFC 6455 5.5.1]
func (c *Conn) handleClose(payload []byte) error {
	if len(payload) < 2 {
		c.sendClose(0, "")
		return io.EOF
	}
	code, reason := ws.ParseCloseFrameData(payload)
	if err := ws.CheckCloseFrameData(code, reason); err != nil {
		return refuse(ws.StatusProtocolError, err.Error())
	}
	c.sendClose(code, reason)
	return io.EOF
}

// Close ends the connection without a reason.
func (c *Conn) Close() error { return c.CloseWithReason(protocol.ClientClosed) }

// CloseWithReason sends the reason to the peer, if that is possible without waiting, and
// closes the connection.
func (c *Conn) CloseWithReason(reason protocol.CloseReason) error {
	if code := closeCode(reason); code != 0 {
		c.sendClose(code, reason.String())
	}
	return c.Conn.Close()
}

// sendClose sends the closing frame, after which nothing is sent. It does not wait for a write
// under way, because that may be blocked by a peer that does not read.
func (c *Conn) sendClose(code ws.StatusCode, reason string) {
	if !c.mu.TryLock() {
		return
	}
	defer c.mu.Unlock()
	if c.out.closed {
		return
	}
	var body []byte
	if code != 0 {
		body = ws.NewCloseFrameBody(code, reason)
	}
	// Errors change nothing: the connection ends.
	if c.Conn.SetWriteDeadline(time.Now().Add(farewellTime)) == nil {
		_ = c.writeLocked(ws.OpClose, body[:min(len(body), ws.MaxControlFramePayloadSize)])
	}
	c.out.closed = true
}

// closeCode returns the code for a reason, 0 where no frame can be sent any more.
func closeCode(reason protocol.CloseReason) ws.StatusCode {
	switch reason {
	case protocol.WriteError, protocol.ReadError, protocol.TLSHandshakeFailure:
		return 0
	case protocol.ClientClosed:
		return ws.StatusNormalClosure
	case protocol.ServerShutdown, protocol.StaleConnection:
		return ws.StatusGoingAway
	case protocol.ProtocolViolation, protocol.ParseError, protocol.BadClientProtocolVersion:
		return ws.StatusProtocolError
	case protocol.MaxPayloadExceeded:
		return ws.StatusMessageTooBig
	}
	return ws.StatusPolicyViolation
}
