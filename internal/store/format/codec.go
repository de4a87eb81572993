package format

import (
	"crypto/cipher"
	"encoding/binary"
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
)

// This file is on the hot path of message handling.

// ErrFrame is the error for a frame that fails verification.
var ErrFrame = errors.New("frame does not verify")

// Codec encodes and decodes the frames of one segment. The offsets that its methods take are offsets in the segment's
// file. The zero Codec is for unencrypted frames outside a segment.
type Codec struct {
	seed uint32      // initial value of the frame checksums
	aead cipher.AEAD // nil if the segment is not encrypted
}

// BeginFrame appends the head of a frame. The caller appends the body, and then calls End.
func (c *Codec) BeginFrame(b []byte, k Kind, flags byte) []byte {
	if c.aead != nil && k.needsEncryption() {
		flags |= flagEncrypted
	}
	return append(b, 0, 0, 0, 0, byte(k), flags)
}

// FinishFrame completes the frame b[start:], which will be stored at offset off. It encrypts the body in place if
// required, and fills in the length and checksum.
func (c *Codec) FinishFrame(b []byte, start int, off int64) []byte {
	if flags := b[start+5]; flags&flagEncrypted != 0 {
		area := start + unencryptedBytes(Kind(b[start+4]), flags)
		b = append(b, make([]byte, tagBytes)...)
		plain := b[area : len(b)-tagBytes]
		var nonce [nonceBytes]byte
		c.aead.Seal(plain[:0], nonceAt(&nonce, uint64(off)), plain, b[start+4:area])
	}
	binary.LittleEndian.PutUint32(b[start:], uint32(len(b)-start+checksumBytes))
	return binary.LittleEndian.AppendUint32(b, frameChecksum(c.seed, off, b[start:]))
}

// AppendFrame appends a whole frame that will be stored at offset off. It returns nil if the body is too short for the
// frame's kind.
func (c *Codec) AppendFrame(b []byte, off int64, k Kind, flags byte, body []byte) []byte {
	if FrameHeaderBytes+len(body) < unencryptedBytes(k, flags) {
		return nil
	}
	return c.FinishFrame(append(c.BeginFrame(b, k, flags), body...), len(b), off)
}

// VerifyFrame verifies the frame at the front of b, which was read from offset off. It returns the frame, or nil if it
// is not valid.
func (c *Codec) VerifyFrame(b []byte, off int64) Frame {
	if len(b) < FrameOverhead {
		return nil
	}
	n := FrameLen(b)
	if n == 0 || n > len(b) {
		return nil
	}
	f := b[:n]
	if binary.LittleEndian.Uint32(f[n-checksumBytes:]) != frameChecksum(c.seed, off, f[:n-checksumBytes]) {
		return nil
	}
	return f
}

// PlaintextBody returns the plaintext body of a frame other than a message. It decrypts in place.
func (c *Codec) PlaintextBody(f Frame, off int64) ([]byte, bool) {
	b, err := c.decryptFrame(f, FrameHeaderBytes, off)
	return b, err == nil
}

// decryptFrame decrypts a frame in place from index cipherStart on, and returns the plaintext. The bytes before that
// index are never encrypted.
func (c *Codec) decryptFrame(f Frame, cipherStart int, off int64) ([]byte, error) {
	b := f[cipherStart : len(f)-checksumBytes]
	if f[5]&flagEncrypted == 0 {
		return b, nil
	}
	if c.aead == nil {
		return nil, store.ErrKey
	}
	var nonce [nonceBytes]byte
	plain, err := c.aead.Open(b[:0], nonceAt(&nonce, uint64(off)), b, f[4:cipherStart])
	if err != nil {
		return nil, ErrFrame
	}
	return plain, nil
}
