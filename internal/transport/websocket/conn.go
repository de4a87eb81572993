package websocket

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/gobwas/ws"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
)

// readBufferBytes is the size of the buffer for frame headers and small frames, in bytes.
// Larger reads bypass it.
const readBufferBytes = 4 << 10

// controlWriteTimeout is the write timeout for control frames: the close frame, and the PONG that responds to a PING
// frame.
const controlWriteTimeout = time.Second

// Conn is a net.Conn that carries its byte stream in WebSocket messages.
type Conn struct {
	net.Conn // the socket, or the TLS connection on it

	// Immutable after construction.
	Path    string // URL path of the handshake request
	deflate bool   // permessage-deflate was negotiated
	mask    bool   // frames to the peer are masked
	cookies map[string]string

	forwardedFor string         // see ForwardedFor
	tryWriter    netx.TryWriter // nil if the connection supports only blocking writes

	in receiver // used only by the goroutine that reads

	mu  sync.Mutex // held around each frame that is written; guards the field below
	out sender

	deadlineMu sync.Mutex // guards the field below
	deadline   time.Time  // write deadline last set by SetWriteDeadline
}

// connParams holds the connection parameters that were negotiated in the handshake.
type connParams struct {
	side       ws.State // StateServerSide or StateClientSide
	masked     bool     // the client masks its frames
	deflate    bool     // permessage-deflate is on; each message is compressed independently
	maxMessage int64    // maximum message size in bytes, after decompression
	readAhead  []byte   // bytes that followed the handshake and were already read with it
}

func newConn(nc net.Conn, a connParams) *Conn {
	c := &Conn{Conn: nc, deflate: a.deflate, mask: a.masked && a.side.ClientSide(), tryWriter: netx.NewTryWriter(nc)}
	src := io.Reader(nc)
	if len(a.readAhead) > 0 {
		src = io.MultiReader(bytes.NewReader(bytes.Clone(a.readAhead)), nc)
	}
	c.in = receiver{src: bufio.NewReaderSize(src, readBufferBytes), handleControl: c.handleControl, deflate: a.deflate, maxMessage: a.maxMessage}
	if a.masked {
		c.in.side = a.side
	}
	return c
}

// WebSocket is a marker method by which netx.IsWebSocket recognizes a WebSocket connection.
func (c *Conn) WebSocket() {}

// NetConn returns the underlying connection, for netx.FindTLSConn.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// UsesDeflate reports whether messages are compressed.
func (c *Conn) UsesDeflate() bool { return c.deflate }

// Cookie returns the value of the named cookie from the handshake request. Only the cookies listed in
// AcceptOptions.Cookies are available.
func (c *Conn) Cookie(name string) string { return c.cookies[name] }

// Read reads the payloads of the incoming messages as one byte stream. On an invalid frame, it sends a close frame
// with the matching status code and returns an error.
func (c *Conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	n, err := c.in.read(p)
	if e, ok := errors.AsType[*protocolViolation](err); ok {
		c.sendClose(e.code, e.text)
	}
	return n, err
}

// Write sends p in one or more messages. Only one goroutine may call it at a time. Responses to the peer's control
// frames may be sent between the messages. After a timeout, the next write must begin with the unwritten bytes.
func (c *Conn) Write(p []byte) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n < len(p) && c.out.err == nil {
		if c.out.numFramed == 0 {
			if err := c.out.beginData(p[n:min(len(p), n+maxFramePayload)], c.deflate, c.mask); err != nil {
				return n, err
			}
		}
		sent := 0
		if len(c.out.unsent) > 0 {
			sent, err = c.Conn.Write(c.out.unsent)
		}
		n += c.out.advanceData(sent, len(p)-n)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if err != nil {
			return n, c.out.endFrame(err)
		}
	}
	return n, c.out.err
}

// TryWrite implements netx.TryWriter. It begins nothing that needs compression or several frames, because that would
// delay the caller. The payload of a new frame counts as written only if the whole frame is sent.
func (c *Conn) TryWrite(p []byte) (int, error) {
	if c.tryWriter == nil || len(p) == 0 || !c.mu.TryLock() { // the response to a control frame may be blocked
		return 0, nil
	}
	defer c.mu.Unlock()
	if c.out.err != nil {
		return 0, c.out.err
	}
	isNew := c.out.numFramed == 0
	if isNew {
		needsDeflate := c.deflate && len(p) >= minDeflateSize
		if needsDeflate || len(p) > maxFramePayload {
			return 0, nil
		}
		if err := c.out.beginData(p, false, c.mask); err != nil {
			return 0, err
		}
	}
	sent, err := c.tryWriter.TryWrite(c.out.unsent)
	if isNew && sent < len(c.out.unsent) {
		c.out.unsent = c.out.unsent[sent:]
		return 0, err
	}
	return c.out.advanceData(sent, len(p)), err
}

// SetWriteDeadline sets the deadline for Write, including a call that is in progress. Responses to control frames
// have their own deadline.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	c.deadline = t
	return c.Conn.SetWriteDeadline(t)
}

// writeControlLocked sends a control frame.
func (c *Conn) writeControlLocked(op ws.OpCode, payload []byte) error {
	if err := c.finishFrameLocked(); err != nil {
		return err
	}
	frame, err := c.out.buildFrame(op, payload, false, c.mask)
	if err == nil {
		_, err = c.Conn.Write(frame)
	}
	return c.out.endFrame(err)
}

// finishFrameLocked sends the rest of a data frame. It returns an error if no further frame can be sent.
func (c *Conn) finishFrameLocked() error {
	if c.out.err != nil || len(c.out.unsent) == 0 {
		return c.out.err
	}
	_, err := c.Conn.Write(c.out.unsent)
	return c.out.endFrame(err)
}

// handleControl responds to a control frame, whose payload is at most 125 bytes. The response waits for any Write in
// progress. That Write and the response each have a deadline, so a peer that sends PINGs and reads nothing blocks only
// its own connection.
func (c *Conn) handleControl(op ws.OpCode, payload []byte) error {
	switch op {
	case ws.OpPing:
		c.mu.Lock()
		defer c.mu.Unlock()
		if err := c.Conn.SetWriteDeadline(time.Now().Add(controlWriteTimeout)); err != nil {
			return err
		}
		if err := c.writeControlLocked(ws.OpPong, payload); err != nil {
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
		return newViolation(ws.StatusProtocolError, err.Error())
	}
	c.sendClose(code, reason)
	return io.EOF
}

// Close closes the connection with the status code for a normal closure.
func (c *Conn) Close() error { return c.CloseWithReason(protocol.ClientClosed) }

// CloseWithReason sends the reason to the peer, if that is possible without waiting, and
// closes the connection.
func (c *Conn) CloseWithReason(reason protocol.CloseReason) error {
	c.SendCloseReason(reason)
	return c.Conn.Close()
}

// SendCloseReason is like CloseWithReason, but leaves the underlying connection open.
func (c *Conn) SendCloseReason(reason protocol.CloseReason) {
	if code := closeCode(reason); code != 0 {
		c.sendClose(code, reason.String())
	}
}

// sendClose sends the close frame, after which nothing more is sent. If a write is in progress, sendClose sends
// nothing rather than wait, because that write may be blocked by a peer that does not read.
func (c *Conn) sendClose(code ws.StatusCode, reason string) {
	if !c.mu.TryLock() {
		return
	}
	defer c.mu.Unlock()
	if c.out.err != nil {
		return
	}
	defer func() { c.out.err = net.ErrClosed }()
	if len(c.out.unsent) > 0 {
		return
	}
	var body []byte
	if code != 0 {
		body = ws.NewCloseFrameBody(code, reason)
	}
	// Errors are ignored, because the connection is being closed anyway.
	if c.Conn.SetWriteDeadline(time.Now().Add(controlWriteTimeout)) == nil {
		_ = c.writeControlLocked(ws.OpClose, body[:min(len(body), ws.MaxControlFramePayloadSize)])
	}
}

// closeCode returns the WebSocket status code for a close reason. It returns 0 for reasons, such as a write error,
// after which no close frame can be sent.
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
