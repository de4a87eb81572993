package websocket

import (
	"io"

	"github.com/gobwas/ws"

	"github.com/midge-nats/midge/internal/base/bufpool"
)

// maxFramePayload is the maximum payload size of an outgoing frame. It is chosen so that the payload and the header fit
// into one pooled buffer.
const maxFramePayload = bufpool.Large - ws.MaxHeaderSize

// minDeflateSize is the minimum size in bytes of a message that gets compressed.
const minDeflateSize = 64

// sender builds outgoing frames. It is guarded by the connection's mutex.
type sender struct {
	frameBuf []byte // pooled buffer with the current frame
	header   [ws.MaxHeaderSize]byte
	unsent   []byte // what the socket has yet to take of the current data frame
	// numFramed is the number of bytes at the start of the next write that are in a frame already.
	numFramed int
	err       error // why nothing can be sent any more
}

// buildFrame builds a frame for payload. The result is valid until endFrame is called. Each frame is a complete
// message; messages are never fragmented.
func (s *sender) buildFrame(op ws.OpCode, payload []byte, deflate, mask bool) ([]byte, error) {
	h := ws.Header{Fin: true, OpCode: op, Length: int64(len(payload))}
	if deflate && len(payload) >= minDeflateSize {
		packed, err := compressMessage(payload)
		if err != nil {
			return nil, err
		}
		defer packed.release()
		if b := packed.buf.Bytes(); len(b) < len(payload) {
			payload = b
			h.Length = int64(len(b))
			h.Rsv = ws.Rsv(true, false, false)
		}
	}
	if mask {
		h.Masked, h.Mask = true, ws.NewMask()
	}
	s.frameBuf = bufpool.Get(ws.HeaderSize(h) + len(payload))[:0]
	if err := ws.WriteHeaderBuffer((*frameAppender)(s), h, s.header[:]); err != nil {
		return nil, err
	}
	begin := len(s.frameBuf)
	s.frameBuf = append(s.frameBuf, payload...)
	if mask {
		ws.Cipher(s.frameBuf[begin:], h.Mask, 0)
	}
	return s.frameBuf, nil
}

// beginData builds the data frame for payload, and leaves it in s.unsent.
func (s *sender) beginData(payload []byte, deflate, mask bool) error {
	frame, err := s.buildFrame(ws.OpBinary, payload, deflate, mask)
	if err != nil {
		return s.endFrame(err)
	}
	s.unsent, s.numFramed = frame, len(payload)
	return nil
}

// advanceData records that the socket has taken n more bytes of the data frame. It returns how many bytes of the
// payload thereby count as written, at most limit. A part of a frame counts too, because a peer that reads slowly has
// not stopped. The payload's last byte is held back, so that the caller goes on until the frame is complete.
func (s *sender) advanceData(n, limit int) (written int) {
	s.unsent = s.unsent[n:]
	if len(s.unsent) == 0 {
		written = min(s.numFramed, limit)
		_ = s.endFrame(nil) // it returns its argument
	} else {
		written = min(n, s.numFramed-1, limit)
	}
	s.numFramed -= written
	return written
}

// endFrame frees the current frame, and returns err, the result of writing it. After an error, part of the frame may
// have been sent, so no further frame can follow.
func (s *sender) endFrame(err error) error {
	bufpool.Put(s.frameBuf)
	s.frameBuf, s.unsent = nil, nil
	s.err = err
	return err
}

// frameAppender is an io.Writer that appends to the frame that a sender is building.
type frameAppender sender

var _ io.Writer = (*frameAppender)(nil)

// Write appends p to the frame. It never fails.
func (a *frameAppender) Write(p []byte) (int, error) {
	a.frameBuf = append(a.frameBuf, p...)
	return len(p), nil
}
