package websocket

import (
	"io"

	"github.com/gobwas/ws"

	"github.com/midge-nats/midge/internal/base/bufpool"
)

// maxFrame is the payload of the largest frame that is sent: with its header it
// fits into a pooled block.
const maxFrame = bufpool.Large - ws.MaxHeaderSize

// deflateFrom is the smallest size of a message that is compressed, in bytes.
const deflateFrom = 64

// sender builds frames. Guarded by the connection's mutex.
type sender struct {
	block  []byte // the current frame, from the pool
	header [ws.MaxHeaderSize]byte
	closed bool // nothing can be sent any more
}

// frame returns one frame, valid until release. Every frame is a message of its
// own.
func (s *sender) frame(op ws.OpCode, payload []byte, deflate, mask bool) ([]byte, error) {
	h := ws.Header{Fin: true, OpCode: op, Length: int64(len(payload))}
	if deflate && len(payload) >= deflateFrom {
		packed, err := pack(payload)
		if err != nil {
			return nil, err
		}
		defer packed.release()
		if b := packed.buf.Bytes(); len(b) < len(payload) {
			payload, h.Length, h.Rsv = b, int64(len(b)), ws.Rsv(true, false, false)
		}
	}
	if mask {
		h.Masked, h.Mask = true, ws.NewMask()
	}
	s.block = bufpool.Get(ws.HeaderSize(h) + len(payload))[:0]
	if err := ws.WriteHeaderBuffer((*appender)(s), h, s.header[:]); err != nil {
		return nil, err
	}
	begin := len(s.block)
	s.block = append(s.block, payload...)
	if mask {
		ws.Cipher(s.block[begin:], h.Mask, 0)
	}
	return s.block, nil
}

// release returns the block to the pool.
func (s *sender) release() {
	bufpool.Put(s.block)
	s.block = nil
}

// appender writes to the block.
type appender sender

var _ io.Writer = (*appender)(nil)

// Write never fails.
func (a *appender) Write(p []byte) (int, error) {
	a.block = append(a.block, p...)
	return len(p), nil
}
