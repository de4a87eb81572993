package websocket

import (
	"bufio"
	"errors"
	"io"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsflate"
)

// protocolViolation is an error for an invalid frame, with the status code to close with.
type protocolViolation struct {
	code ws.StatusCode
	text string
}

// Error returns the text.
func (v *protocolViolation) Error() string { return v.text }

func newViolation(code ws.StatusCode, text string) error { return &protocolViolation{code, text} }

var errTooBig = newViolation(ws.StatusMessageTooBig, "message too big")

// receiver reads WebSocket frames. It copies their payload directly into the caller's buffer, so a long message needs
// no extra memory.
type receiver struct {
	// Immutable after construction.
	src           *bufio.Reader
	side          ws.State // client or server, which decides whether frames must be masked; 0 if masking is off
	deflate       bool     // permessage-deflate was negotiated
	maxMessage    int64    // maximum message size in bytes, after decompression
	handleControl func(op ws.OpCode, payload []byte) error

	// The current frame.
	header        [ws.MaxHeaderSize]byte
	unreadBytes   int64 // payload bytes not yet read
	mask          [4]byte
	masked        bool
	payloadOffset int // payload bytes already read; the offset for unmasking
	isFinalFrame  bool

	// The current message.
	inMessage   bool
	compression wsflate.MessageState // records whether the message is compressed
	inflater    *inflater            // nil unless the message is compressed
	skipPayload bool                 // the compressed data has ended; the remaining payload is discarded
	size        int64                // bytes read so far, after decompression
}

// read reads message payload into p. It blocks until it can return at least one byte or an error.
func (r *receiver) read(p []byte) (int, error) {
	for {
		if !r.inMessage {
			if err := r.nextMessage(); err != nil {
				return 0, err
			}
		}
		n, err := r.readMessage(p)
		r.size += int64(n)
		if r.size > r.maxMessage {
			return 0, errTooBig
		}
		if r.skipPayload {
			n = 0
		}
		if errors.Is(err, io.EOF) {
			r.endMessage()
			err = nil
		}
		if n > 0 || err != nil {
			return n, err
		}
	}
}

// nextMessage waits for the next message.
func (r *receiver) nextMessage() error {
	if err := r.nextFrame(); err != nil {
		return err
	}
	r.inMessage = true
	r.skipPayload = false
	r.size = 0
	if r.compression.IsCompressed() {
		r.inflater = getInflater((*payloadReader)(r))
	}
	return nil
}

// endMessage is called when the current message has returned io.EOF. Compressed data may end before the message's
// last frame does; the remaining payload is padding and is skipped. [RFC 7692 7.2.3.4]
func (r *receiver) endMessage() {
	if r.inflater == nil {
		r.inMessage = false
		return
	}
	r.releaseInflater()
	r.skipPayload = true
}

// releaseInflater returns the inflater to the pool.
func (r *receiver) releaseInflater() {
	if r.inflater != nil {
		r.inflater.release()
		r.inflater = nil
	}
}

// readMessage returns decompressed bytes of the message, and io.EOF at its end.
func (r *receiver) readMessage(p []byte) (int, error) {
	if r.inflater == nil {
		return (*payloadReader)(r).Read(p)
	}
	n, err := r.inflater.Read(p)
	if isCorruptInput(err) {
		err = newViolation(ws.StatusInvalidFramePayloadData, err.Error())
	}
	return n, err
}

// nextFrame reads the header of the next data frame, and responds to any control frames that precede that frame.
func (r *receiver) nextFrame() error {
	for {
		h, err := ws.ReadHeaderBuffer(r.src, r.header[:])
		if err != nil {
			return r.convertReadError(err)
		}
		if err := r.checkHeader(&h); err != nil {
			return err
		}
		if !h.OpCode.IsControl() {
			r.unreadBytes = h.Length
			r.mask = h.Mask
			r.masked = h.Masked
			r.payloadOffset = 0
			r.isFinalFrame = h.Fin
			return nil
		}
		body := r.header[:0]
		if h.Length > 0 {
			body = make([]byte, h.Length)
		}
		if _, err := io.ReadFull(r.src, body); err != nil {
			return r.convertReadError(err)
		}
		if h.Masked {
			ws.Cipher(body, h.Mask, 0)
		}
		if err := r.handleControl(h.OpCode, body); err != nil {
			return err
		}
	}
}

// checkHeader validates a frame header, and clears its compression bit.
func (r *receiver) checkHeader(h *ws.Header) error {
	var err error
	if r.deflate {
		*h, err = r.compression.UnsetBits(*h)
		if err != nil {
			return newViolation(ws.StatusProtocolError, err.Error())
		}
	}
	state := r.side
	if r.inMessage {
		state = state.Set(ws.StateFragmented)
	}
	if err := ws.CheckHeader(*h, state); err != nil {
		return newViolation(ws.StatusProtocolError, err.Error())
	}
	if h.Length > r.maxMessage {
		return errTooBig
	}
	return nil
}

// convertReadError converts an error from reading the socket. A malformed frame header becomes a violation, and io.EOF
// in the middle of a message becomes io.ErrUnexpectedEOF.
func (r *receiver) convertReadError(err error) error {
	switch {
	case errors.Is(err, ws.ErrHeaderLengthMSB), errors.Is(err, ws.ErrHeaderLengthUnexpected):
		return newViolation(ws.StatusProtocolError, err.Error())
	case errors.Is(err, io.EOF) && r.inMessage:
		return io.ErrUnexpectedEOF
	}
	return err
}

// payloadReader is a reader for the raw payload of the current message's frames, before decompression.
type payloadReader receiver

// Read reads the message's raw payload, and returns io.EOF at the end of the message.
func (m *payloadReader) Read(p []byte) (int, error) {
	r := (*receiver)(m)
	if err := r.advanceToPayload(); err != nil {
		return 0, err
	}
	n, err := r.src.Read(p[:min(int64(len(p)), r.unreadBytes)])
	r.unmask(p[:n])
	if err != nil {
		err = r.convertReadError(err)
	}
	return n, err
}

// ReadByte returns one byte of the message.
func (m *payloadReader) ReadByte() (byte, error) {
	r := (*receiver)(m)
	if err := r.advanceToPayload(); err != nil {
		return 0, err
	}
	b, err := r.src.ReadByte()
	if err != nil {
		return 0, r.convertReadError(err)
	}
	one := [1]byte{b}
	r.unmask(one[:])
	return one[0], nil
}

// advanceToPayload advances to the next frame of the message that has unread payload. It returns io.EOF at the end of
// the message.
func (r *receiver) advanceToPayload() error {
	for r.unreadBytes == 0 {
		if r.isFinalFrame {
			return io.EOF
		}
		if err := r.nextFrame(); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF // the connection was closed in the middle of a message
			}
			return err
		}
	}
	return nil
}

// unmask unmasks the payload bytes b in place, if the frame is masked, and advances the position in the frame.
func (r *receiver) unmask(b []byte) {
	if r.masked {
		ws.Cipher(b, r.mask, r.payloadOffset)
	}
	r.payloadOffset += len(b)
	r.unreadBytes -= int64(len(b))
}
